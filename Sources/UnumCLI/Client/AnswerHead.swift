// Reads the few parts of a node's HTTP answer that a client needs.

import Unum
import UnumCore

/// The head of an answer.
struct AnswerHead: Equatable, Sendable {
  var status: Int
  /// The stamp that the answer is about.
  var stamp: Stamp?

  /// Splits an answer into its head and its body; nil if the text is not an HTTP answer.
  static func split(_ text: String) -> (AnswerHead, body: String)? {
    guard let end = text.firstRange(of: "\r\n\r\n") else { return nil }
    let lines = text[..<end.lowerBound].split(separator: "\r\n")
    let words = lines.first?.split(separator: " ") ?? []
    guard words.count >= 2, words[0].hasPrefix("HTTP/1."), let status = Int(words[1]) else { return nil }
    let tag = lines.first { $0.lowercased().hasPrefix("etag: ") }?.dropFirst(6)
    return (AnswerHead(status: status, stamp: tag.flatMap { Stamp(text: String($0)) }), String(text[end.upperBound...]))
  }
}
