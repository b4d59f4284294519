// Reads server-sent events (WHATWG HTML, section 9.2.6), as a node sends them.

import Unum
import UnumCore

/// One event.
struct ServerEvent: Equatable, Sendable {
  var name: String
  var data: String
  /// The stamp in its id.
  var stamp: Stamp?
}

/// Turns bytes into events. The bytes come in pieces, which may end in the middle of a character.
struct EventReader {
  /// Whether the node agreed to send events.
  private(set) var isAnswered = false
  /// Whether it answered something else.
  private(set) var isRefused = false
  /// The status of its answer, once that has come.
  private(set) var status: Int?
  /// The node's explanation, if it refused.
  var errorText: String { String(decoding: bytes, as: UTF8.self) }
  private var bytes: [UInt8] = []

  /// The events that this piece completes.
  mutating func read(_ piece: some Sequence<UInt8>) -> [ServerEvent] {
    bytes += piece
    if !isAnswered {
      guard !isRefused, let head = take(through: Array("\r\n\r\n".utf8)) else { return [] }
      status = AnswerHead.split(head)?.0.status
      isAnswered = status == 200
      isRefused = !isAnswered
      if isRefused { return [] }
    }
    var events: [ServerEvent] = []
    while let block = take(through: Array("\n\n".utf8)) {
      if let event = EventReader.event(block[...]) { events.append(event) }
    }
    return events
  }

  /// Takes the text up to this terminator, if it is there.
  private mutating func take(through end: [UInt8]) -> String? {
    guard let range = bytes.firstRange(of: end) else { return nil }
    defer { bytes.removeFirst(range.upperBound) }
    return String(decoding: bytes[..<range.upperBound], as: UTF8.self)
  }

  private static func event(_ block: Substring) -> ServerEvent? {
    var fields: [Substring: Substring] = [:]
    for line in block.split(separator: "\n") {
      let parts = line.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
      if parts.count == 2, !parts[0].isEmpty { fields[parts[0]] = parts[1].drop { $0 == " " } }
    }
    guard let data = fields["data"] else { return nil }
    return ServerEvent(
      name: String(fields["event"] ?? "message"), data: String(data),
      stamp: fields["id"].flatMap { Stamp(text: String($0)) })
  }
}
