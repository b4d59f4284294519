// Server-sent events as text (WHATWG HTML, section 9.2).

import UnumCore

/// The lines of an event stream.
enum EventText {
  /// Tells a browser to reconnect a second after the stream ends. It then sends the id of the last event.
  static let start = "retry: 1000\n\n"
  /// A comment. It shows the client and every proxy on the way that the connection is alive, and shows us if it is not.
  static let heartbeat = ":\n\n"

  /// The value, with its stamp as id.
  static func value(_ stamp: Stamp) -> String {
    "id: \(stamp.text)\nevent: value\ndata: \(JSON.stamp(stamp))\n\n"
  }

  /// A member, as `/members` shows it. It has no id, so that the client keeps the id of the last value.
  static func member(_ member: Member) -> String {
    "event: member\ndata: \(MembersText.member(member))\n\n"
  }

  /// A member that is no longer listed.
  static func forgotten(_ address: Address) -> String {
    let data = JSON.object([("address", JSON.string("\(address)")), ("status", JSON.string("forgotten"))])
    return "event: member\ndata: \(data)\n\n"
  }

  /// A line of the log. It has no id either.
  static func line(_ line: LoggedLine) -> String {
    let data = JSON.object([
      ("time", JSON.string(Timestamp.text(microseconds: line.time))), ("level", JSON.string(line.level)),
      ("message", JSON.string(line.message)),
    ])
    return "event: log\ndata: \(data)\n\n"
  }

  /// A piece of an answer whose length nobody knows yet (RFC 9112, section 7.1).
  static func chunk(_ text: String) -> String { String(text.utf8.count, radix: 16) + "\r\n" + text + "\r\n" }

  /// The end of such an answer.
  static let lastChunk = "0\r\n\r\n"
}
