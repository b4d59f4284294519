// The log of a node whose standard error leads to systemd's journal, with a file in its place.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads, .enabled(if: TestMachine.isLinux, "needs /proc and GNU stat"))
struct JournalTests {
  /// Starts a node with this `JOURNAL_STREAM`, stops it once it is ready, and returns its whole log.
  private func log(stream: String, _ options: [String] = []) async throws -> [Substring] {
    let node = try Running(
      [
        "-c", "JOURNAL_STREAM=\(stream) exec \"$0\" \"$@\"", Running.unum, "--bind", "127.0.0.1:0", "--http",
        "127.0.0.1:0",
      ]
        + options,
      program: "/bin/bash")
    try await eventually("readiness") { node.standardError.contains("Ready: ") }
    node.send(SIGTERM)
    return try await node.outcome().complaints
  }

  /// What systemd would say of standard error.
  private static let ownStream = "$(stat --dereference --format %d:%i /proc/self/fd/2)"

  @Test func `the journal learns how urgent a line is`() async throws {
    let lines = try await log(stream: JournalTests.ownStream)
    // A very busy machine may add a warning.
    let form = /<6>\S+ info .*|<5>\S+ notice .*|<4>\S+ warning .*/
    #expect(lines.count > 3 && lines.allSatisfy { $0.wholeMatch(of: form) != nil }, "\(lines)")
    #expect(lines.contains { $0.hasPrefix("<5>") && $0.hasSuffix(" notice Stopping: SIGTERM") }, "\(lines)")
  }

  @Test func `it also learns why a node does not start`() async throws {
    let lines = try await Running.run(
      [
        "-c", "JOURNAL_STREAM=\(JournalTests.ownStream) exec \"$0\" --bind x:y",
        Running.unum,
      ],
      program: "/bin/bash"
    ).complaints
    #expect(lines.count == 1 && lines[0].hasPrefix("<3>unum: "), "\(lines)")
  }

  /// A program inherits the variable even if its log goes elsewhere.
  @Test(arguments: ["1:2", "''", "x"]) func `nobody else gets priorities`(stream: String) async throws {
    let lines = try await log(stream: stream)
    #expect(lines.allSatisfy { $0.first?.isNumber == true }, "\(lines)")
  }

  @Test func `a line of JSON stays plain JSON`() async throws {
    let lines = try await log(stream: JournalTests.ownStream, ["--log-format", "json"])
    #expect(lines.allSatisfy { $0.hasPrefix("{") }, "\(lines)")
  }
}
