// `GET /`: an overview, as a page in a browser and as text in a terminal.
//
// The page arrives with the current value, members and log, so it is readable without JavaScript; its script keeps them
// current. It is embedded in the program, and talks only to its node. Only styles and scripts with a fresh nonce run,
// so injected text could not run even if the escaping missed it. The content security policy could name their hashes
// instead, but those would change with every edit.

import Logging
import Unum
import UnumText

enum PageText {
  /// The page, with the last lines of the log, which are given oldest first.
  static func page(_ status: ClusterStatus, _ lines: [LogLine]) -> RouteResponse {
    let localName = status.members.first(where: \.isSelf)?.name ?? ""
    let troubledFirst = status.members.filter(isInTrouble) + status.members.filter { !isInTrouble($0) }
    let hasVoters = !status.voters.isEmpty
    let clause = status.stamp?.generationClause(hasVoters: hasVoters) ?? "generation ?"
    return page([
      "cluster": escaped(UntrustedText.visible(status.cluster)),
      "name": escaped(UntrustedText.visible(localName)),
      "problems": escaped(StatusText.lines(status.problems.map(\.description))),
      "value": status.stamp?.value.description ?? "?",
      "written": clause.prefix(1).uppercased() + clause.dropFirst(),
      "generationHeading": hasVoters ? "Generation" : "Written",
      "countdown": StatusText.lines([StatusText.timer(status.stamp, status.timeLeft)]),
      "copies": escaped(StatusText.lines([StatusText.value(status)] + status.notes)),
      "voters": escaped(StatusText.lines([StatusText.voters(status)])),
      "alarms": status.alarms.map(alarmItem).joined(),
      "members": troubledFirst.map { row($0, hasVoters: hasVoters) }.joined(),
      "lines": lines.reversed().map(logItem).joined(),
    ])
  }

  /// The page for a client that is not allowed to read yet. Its script asks for a token.
  static var lockedPage: RouteResponse {
    page([
      "cluster": "Unum", "value": "?", "written": "Generation ?", "generationHeading": "Written",
      "copies": "This node shows what it knows only to clients with a token.",
    ])
  }

  private static func page(_ values: [String: String]) -> RouteResponse {
    let nonce = nonce()
    var values = values
    values["nonce"] = nonce
    values["style"] = style
    values["script"] = script
    var response = RouteResponse(template.filled(values), type: "text/html; charset=utf-8")
    response.fields.add(["Content-Security-Policy": policy(nonce), "Referrer-Policy": "no-referrer"])
    return response
  }

  /// The overview in plain text, which `curl` gets for the bare address.
  static func summary(_ stamp: Stamp?, timeLeft: Duration?, hasVoters: Bool) -> RouteResponse {
    let lines = Route.allCases.flatMap { exampleLines(of: $0.specification, hasVoters: hasVoters) }
    let value =
      if let stamp {
        ": \(stamp.value) now, \(stamp.generationClause(hasVoters: hasVoters))"
      } else {
        ". It does not know the value yet"
      }
    return RouteResponse(
      """
      This is a node of Unum, a database that holds one integer\(value).
      \(StatusText.lines([StatusText.timer(stamp, timeLeft)]))
      \(lines.joined(separator: "\n"))

      In a browser, this address shows the cluster. Add ?format=json to get JSON.

      """, type: RouteResponse.plainText)
  }

  private static func exampleLines(of route: RouteSpecification, hasVoters: Bool) -> [String] {
    let targetColumnWidth = 24
    var examples = route.examples
    if hasVoters { examples += route.examplesWithVoters }
    return examples.map { suffix, meaning in
      let target = route.path + suffix
      let padding = String(repeating: " ", count: max(targetColumnWidth - target.count, 0))
      return "  \(target) \(padding)\(meaning)"
    }
  }

  /// The content security policy: only the page's own script runs, and it may connect only to this node.
  private static func policy(_ nonce: String) -> String {
    "default-src 'none'; script-src 'nonce-\(nonce)'; style-src 'nonce-\(nonce)'; connect-src 'self'; "
      + "img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
  }

  /// 120 random bits in hexadecimal.
  private static func nonce() -> String {
    var system = SystemRandomNumberGenerator()
    func fifteenDigits() -> String {
      // With its top bit set, the number always has 16 digits. The first is then not fully random, so drop it.
      let topBit: UInt64 = 1 << 63
      let digits = String(system.next() | topBit, radix: 16)
      return String(digits.dropFirst())
    }
    return fifteenDigits() + fifteenDigits()
  }

  private static func alarmItem(_ alarm: Alarm) -> String {
    "<li><b>\(escaped(alarm.headline))</b><p>\(escaped(alarm.remedy)).</p>"
  }

  /// Whether to list a member first. An unknown value is no sign of trouble here, because the page does not ask the
  /// members for their values.
  private static func isInTrouble(_ member: Member) -> Bool {
    member.status == .suspect || member.status == .dead || member.convergence == .behind
  }

  private static func row(_ member: Member, hasVoters: Bool) -> String {
    var name = UntrustedText.visible(member.name)
    if let role = member.role { name += " (\(role.rawValue))" }
    let copy = member.isSelf ? "this node" : member.convergence?.rawValue
    // Narrow screens hide the cells of the class "more".
    let cells = [
      cell(name),
      cell("\(member.address)", cssClass: "more"),
      cell(member.status.rawValue, cssClass: member.status.rawValue),
      cell(member.version ?? "unknown", cssClass: "more"),
      cell(member.stamp?.value.description),
      cell(member.stamp?.generationCell(hasVoters: hasVoters), cssClass: "more"),
      cell(member.roundTrip.map { "\($0.inMilliseconds) ms" }, cssClass: "more"),
      cell(copy),
    ]
    return "<tr>" + cells.joined()
  }

  private static func cell(_ text: String?, cssClass: String = "") -> String {
    let content = escaped(text ?? "–")
    return "<td class=\"\(cssClass)\">\(content)"
  }

  private static func logItem(_ line: LogLine) -> String {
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
