// The file in which commands keep what they have seen.

import Foundation
import Testing
import Unum
import UnumCore

@testable import UnumCLI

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

  @Test(arguments: ["notes\n", "1.0\nnotes\n"]) func `a file with something else in it stays as it is`(text: String)
    throws
  {
    try text.write(toFile: file.path, atomically: false, encoding: .utf8)
    #expect(throws: ConfigurationError.self) { try file.merge(.initial) }
    #expect(try String(contentsOfFile: file.path, encoding: .utf8) == text)
    #expect(throws: ConfigurationError.self) { try SessionFile(path: "/dev/null").merge(nil) }
    #expect(throws: OutputFailure.self) { try SessionFile(path: file.path + "/below").merge(nil) }
  }

  @Test func `while one command has the file, no other gets it`() throws {
    let (one, other) = (try StoredFile(sharing: file.path), try #require(FileHandle(forReadingAtPath: file.path)))
    defer { one.shut() }
    #expect(flock(other.fileDescriptor, LOCK_SH | LOCK_NB) == -1)
  }
}
