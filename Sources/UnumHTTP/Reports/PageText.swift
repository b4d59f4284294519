// `GET /`: an overview, as a page in a browser and as text in a terminal.
//
// The page arrives with the current value, members and log, so it is readable without JavaScript; its script keeps them
// current. It is embedded in the program, and talks only to its node. Only styles and scripts with a fresh nonce run,
// so text that got past the escaping cannot. Hashes instead of the nonce would change with every edit of the script.

import Logging
import Unum
import UnumText

enum PageText {
  /// The page, with the last lines of the log, which are given oldest first.
  static func page(_ status: ClusterStatus, _ lines: [LogLine]) -> RouteResponse {
    let own = status.members.first(where: \.isSelf)
    return page([
      "cluster": escaped(UntrustedText.visible(status.cluster)),
      "name": escaped(own.map { UntrustedText.visible($0.name) } ?? ""),
      "problems": escaped(StatusText.lines(status.problems)), "value": status.stamp.map { String($0.value) } ?? "?",
      "generation": status.stamp.map { String($0.generation) } ?? "?",
      "countdown": StatusText.lines([StatusText.timer(status.stamp, status.timeLeft)]),
      "copies": escaped(StatusText.lines([StatusText.value(status)] + status.notes)),
      "voters": escaped(StatusText.lines([StatusText.voters(status)])),
      "alarms": status.alarms.map(alarmItem).joined(),
      "members": status.members.sorted { rank($0) < rank($1) }.map(row).joined(),
      "lines": lines.reversed().map(item).joined(),
    ])
  }

  /// The page for a client that is not allowed to read yet. Its script asks for a token.
  static var lockedPage: RouteResponse {
    page([
      "cluster": "Unum", "value": "?", "generation": "?",
      "copies": "This node shows what it knows only to clients with a token.",
    ])
  }

  private static func page(_ values: [String: String]) -> RouteResponse {
    let nonce = nonce()
    let frame = ["nonce": nonce, "style": style, "script": script]
    var response = RouteResponse(
      template.filled(values.merging(frame) { value, _ in value }), type: "text/html; charset=utf-8")
    response.fields.add(["Content-Security-Policy": policy(nonce), "Referrer-Policy": "no-referrer"])
    return response
  }

  /// The overview in plain text, which `curl` gets for the bare address.
  static func summary(_ stamp: Stamp?, timeLeft: Duration?, hasVoters: Bool) -> RouteResponse {
    let lines = Route.allCases.map(\.specification).flatMap { route in
      (route.examples + (hasVoters ? route.examplesWithVoters : [])).map { suffix, meaning in
        "  \(route.path + suffix) \(String(repeating: " ", count: max(24 - (route.path + suffix).count, 0)))\(meaning)"
      }
    }
    let value = stamp.map { ": \($0.value) now, in generation \($0.generation)" } ?? ". It does not know the value yet"
    return RouteResponse(
      """
      This is a node of Unum, a database that holds one integer\(value).
      \(StatusText.lines([StatusText.timer(stamp, timeLeft)]))
      \(lines.joined(separator: "\n"))

      In a browser, this address shows the cluster. Add ?format=json to get JSON.

      """, type: RouteResponse.plainText)
  }

  /// The content security policy: only the page's own script runs, and it may connect only to this node.
  private static func policy(_ nonce: String) -> String {
    "default-src 'none'; script-src 'nonce-\(nonce)'; style-src 'nonce-\(nonce)'; connect-src 'self'; "
      + "img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
  }

  /// 120 random bits in hexadecimal.
  private static func nonce() -> String {
    var system = SystemRandomNumberGenerator()
    return [system.next(), system.next()].map { (number: UInt64) in String(number | 1 << 63, radix: 16).dropFirst() }
      .joined()
  }

  private static func alarmItem(_ alarm: Alarm) -> String {
    "<li><b>\(escaped(alarm.headline))</b><p>\(escaped(alarm.remedy)).</p>"
  }

  /// Members in trouble come first. The page polls no members, so an unheard one does not count as such.
  private static func rank(_ member: Member) -> Int {
    member.status == .suspect || member.status == .dead || member.convergence == .behind ? 0 : 1
  }

  private static func row(_ member: Member) -> String {
    func cell(_ text: String?, _ name: String = "") -> String { "<td class=\"\(name)\">\(escaped(text ?? "–"))" }
    let status = member.status.rawValue
    let name = UntrustedText.visible(member.name) + (member.role.map { " (\($0.rawValue))" } ?? "")
    return "<tr>" + cell(name) + cell("\(member.address)", "more") + cell(status, status)
      + cell(member.version ?? "unknown", "more")
      + cell(member.stamp.map { String($0.value) })
      + cell(member.stamp.map { String($0.generation) }, "more")
      + cell(member.roundTrip.map { "\($0.inMilliseconds) ms" }, "more")
      + cell(member.isSelf ? "this node" : member.convergence?.rawValue)
  }

  private static func item(_ line: LogLine) -> String {
    let time = Timestamp.text(microseconds: line.time)
    return "<li class=\"\(line.level.rawValue)\"><time>\(time)</time>\(escaped(line.message))"
  }

  static func escaped(_ text: String) -> String {
    var result = ""
    for scalar in text.unicodeScalars {
      switch scalar {
      case "&": result += "&amp;"
      case "<": result += "&lt;"
      case ">": result += "&gt;"
      case "\"": result += "&quot;"
      case "'": result += "&#39;"
      default: result.unicodeScalars.append(scalar)
      }
    }
    return result
  }

  static let template = Template(text(PackageResources.page_html))
  private static let style = text(PackageResources.page_css)
  private static let script = text(PackageResources.page_js)
  static let openapi = text(PackageResources.openapi_json)

  private static func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }
}
