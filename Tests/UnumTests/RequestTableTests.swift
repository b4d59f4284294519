// Some 240 requests, good and bad, and the answers that the RFCs ask for (`Requests/requests.txt`).

import Foundation
import NIOConcurrencyHelpers
import NIOEmbedded
import Testing

@testable import Unum

@Suite(.ownThreads) struct RequestTableTests {
  private struct Row: CustomStringConvertible {
    var line: Int
    /// For each answer the statuses that are right, such as `400` or `4xx`.
    var expected: [[Substring]]
    var bytes: [UInt8]
    var description: String

    func matches(_ statuses: [Int]) -> Bool {
      statuses.count == expected.count
        && zip(statuses, expected).allSatisfy { status, right in
          right.contains { $0 == "\(status)" || $0 == "\(status / 100)xx" }
        }
    }
  }

  /// Fails for a line that is not a row, so that none drops out of the table.
  private static func rows() throws -> [Row] {
    let path = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent(
      "Requests/requests.txt")
    let text = try String(contentsOf: path, encoding: .utf8)
    return try text.split(separator: "\n", omittingEmptySubsequences: false).enumerated().compactMap { index, line in
      guard !line.isEmpty, !line.hasPrefix("#") else { return nil }
      let match = try #require(try /([0-9x,|]+)  (\d+ [\d.]+)  "(.*)"  (.+)/.wholeMatch(in: line), "line \(index + 1)")
      return Row(
        line: index + 1, expected: match.1.split(separator: ",").map { $0.split(separator: "|") },
        bytes: try unescaped(match.3), description: "line \(index + 1): \(match.4) (RFC \(match.2))")
    }
  }

  private static func unescaped(_ text: Substring) throws -> [UInt8] {
    var bytes: [UInt8] = []
    var rest = text.utf8[...]
    while let byte = rest.popFirst() {
      guard byte == UInt8(ascii: "\\") else {
        bytes.append(byte)
        continue
      }
      let escape = rest.popFirst()
      switch try #require(escape) {
      case UInt8(ascii: "r"): bytes.append(13)
      case UInt8(ascii: "n"): bytes.append(10)
      case UInt8(ascii: "t"): bytes.append(9)
      case UInt8(ascii: "x"):
        let digits = String(decoding: rest.prefix(2), as: UTF8.self)
        bytes.append(try #require(UInt8(digits, radix: 16)))
        rest = rest.dropFirst(2)
      case let other: bytes.append(other)
      }
    }
    return bytes
  }

  @Test func `each request gets the answers that the RFCs ask for`() throws {
    let rows = try RequestTableTests.rows()
    #expect(rows.count >= 200)
    for row in rows {
      for isWhole in [true, false] {
        let connection = try TestConnection(FakeBackend())
        for piece in isWhole ? [row.bytes] : row.bytes.map({ [$0] }) where connection.isOpen {
          try connection.send(piece)
        }
        var text = try connection.answers()
        if text.hasSuffix("100 Continue\r\n\r\n") { text += try connection.exchange("ab") }
        // A body that comes in pieces is asked for, because nobody knows that it is on its way.
        let got = statuses(text).filter { isWhole || $0 != 100 || row.expected.count > 1 }
        #expect(row.matches(got), "\(row): \(statuses(text))")
      }
    }
  }
}
