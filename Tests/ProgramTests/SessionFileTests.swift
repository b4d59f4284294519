// The file in which commands keep what they have seen.

import Foundation
import Gossip
import Testing

@testable import unum

@Suite final class SessionFileTests: Sendable {
  private let file = SessionFile(
    path: FileManager.default.temporaryDirectory.appendingPathComponent("session-\(UUID())").path)

  deinit { try? FileManager.default.removeItem(atPath: file.path) }

  @Test func `it begins empty, and keeps the greatest stamp and nothing else`() throws {
    let (older, newer) = (Stamp(generation: 1, value: .min), Stamp(generation: 2, value: 5))
    #expect(
      try [nil, nil, older, newer, older, nil].map { try file.merge($0) } == [nil, nil, older, newer, newer, newer])
    #expect(try String(contentsOfFile: file.path, encoding: .utf8) == "2.5\n")
  }

  @Test func `a file with something else in it stays as it is`() throws {
    try "notes\n".write(toFile: file.path, atomically: false, encoding: .utf8)
    #expect(throws: ConfigurationError.self) { try file.merge(.initial) }
    #expect(try String(contentsOfFile: file.path, encoding: .utf8) == "notes\n")
    #expect(throws: OutputFailure.self) { try SessionFile(path: file.path + "/below").merge(nil) }
  }

  @Test func `commands that run at the same time never bring back an older stamp`() async throws {
    let setbacks = try await withThrowingTaskGroup { [file] group in
      for value in 1...4 as ClosedRange<Int64> {
        group.addTask {
          var last = Stamp.initial
          return try (0..<2000).count { _ in
            let written = Stamp(generation: last.generation + 1, value: value)
            try file.merge(written)
            last = try file.merge(nil) ?? .initial
            return last < written
          }
        }
      }
      return try await group.reduce(0, +)
    }
    #expect(setbacks == 0)
  }
}
