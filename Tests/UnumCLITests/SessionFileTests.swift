// The file in which commands keep what they have seen.

import Foundation
import Testing
import Unum
import UnumClient
import UnumCore
import UnumText

@testable import UnumCLI

@Suite final class SessionFileTests: Sendable {
  private let file = SessionFile(
    path: FileManager.default.temporaryDirectory.appendingPathComponent("session-\(UUID())").path)

  deinit { try? FileManager.default.removeItem(atPath: file.path) }

  private let older = ClusterSession(stamp: Stamp(generation: 1, value: .min), cluster: "one")
  private let newer = ClusterSession(stamp: Stamp(generation: 2, value: 5), cluster: "one")

  @Test func `it begins empty, and keeps the greatest stamp unless it is reset`() throws {
    #expect(
      try [nil, nil, older, newer, older, nil].map { try file.merge($0) } == [nil, nil, older, newer, newer, newer])
    #expect(try String(contentsOfFile: file.path, encoding: .utf8) == JSON.text(newer) + "\n")
    try file.merge(older, isReset: true)
    #expect(try file.merge(nil) == older)
  }

  @Test func `it takes no stamp of another cluster, and gives none whose cluster is unknown`() throws {
    try file.merge(older)
    #expect(throws: SessionFile.MismatchError.self) {
      try file.merge(ClusterSession(stamp: newer.stamp, cluster: "two"))
    }
    #expect(try file.merge(nil) == older)
    try "2.5\n".write(toFile: file.path, atomically: false, encoding: .utf8)
    #expect(throws: SessionFile.MismatchError.self) { try file.merge(nil) }
  }

  @Test(arguments: ["notes\n", "1.0\nnotes\n"]) func `a file with something else in it stays as it is`(text: String)
    throws
  {
    try text.write(toFile: file.path, atomically: false, encoding: .utf8)
    #expect(throws: ConfigurationError.self) { try file.merge(older) }
    #expect(try String(contentsOfFile: file.path, encoding: .utf8) == text)
    #expect(throws: ConfigurationError.self) { try SessionFile(path: "/dev/null").merge(nil) }
    #expect(throws: OutputError.self) { try SessionFile(path: file.path + "/below").merge(nil) }
  }

  @Test func `while one command has the file, no other gets it`() throws {
    let result = try file.locked { _ in
      let other = try #require(FileHandle(forReadingAtPath: file.path))
      return withExtendedLifetime(other) { flock(other.fileDescriptor, LOCK_SH | LOCK_NB) }
    }
    #expect(result == -1)
  }
}
