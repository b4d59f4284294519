// The commands for a cluster with voters, as a script uses them: above all, their exit statuses.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads) final class VoterCommandTests {
  private let directory = FileManager.default.temporaryDirectory.appendingPathComponent("voters-\(UUID().uuidString)")

  init() throws { try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true) }

  deinit { try? FileManager.default.removeItem(at: directory) }

  private func run(_ line: String) async throws -> Outcome {
    try await Running.run(line.split(separator: " ").map(String.init))
  }

  /// The only voter of its cluster, once it agrees with itself.
  private func voter(initial: String) async throws -> RunningNode {
    let node = try await RunningNode("a", options: ["--voters", "a", "--data", directory.path, "--initial", initial])
    try await eventually("the founding") { try await node.get("/get?linearizable") != nil }
    return node
  }

  @Test func `a write that is refused has status 4, and changes nothing`() async throws {
    let node = try await voter(initial: "7.10")
    for (line, status, output) in [
      ("add -3", 0, "7\n"), ("get --etag", 0, "8.7\n"), ("set 1 --if 7.10", 4, ""), ("add 1 --if 8.6", 4, ""),
      ("add \(Int64.max)", 4, ""), ("set -1 --if 8.7", 0, "-1\n"), ("add 3 --if 9.-1 --wait all", 0, "2\n"),
      ("get --linearizable --etag --timeout 2m", 0, "10.2\n"), ("add 1 --etag --timeout 1m", 0, "11.3\n"),
      ("set 5 --if 11.3 --etag --wait all --timeout 1m", 0, "12.5\n"),
    ] {
      let outcome = try await run("\(line) \(node.http)")
      #expect(outcome.status == status && outcome.standardOutput == output, "\(line): \(outcome)")
      #expect(outcome.complaints.count == (status == 0 ? 0 : 1), "\(line): \(outcome)")
    }
    let refusal = try await run("set 1 --if 7.10 --json \(node.http)")
    #expect(refusal.status == 4 && refusal.standardOutput.contains("\"condition_failed\""), "\(refusal)")
  }

  @Test(.enabled(if: TestMachine.isLinux, "needs /dev/full"))
  func `an add that was applied never has the status of one that was not`() async throws {
    let node = try await voter(initial: "0")
    #expect(try await run("add 1 --wait 2 --timeout 3s \(node.http)").status == 3)
    let script = "exec \"$0\" add 1 \(node.http) > /dev/full"
    #expect(try await Running.run(["-c", script, Running.unum], program: "/bin/bash").status == 3)
    #expect(try await node.get("/get") == "2")
  }

  @Test func `a write that is not applied has status 1, and says what is missing`() async throws {
    let plain = try await RunningNode("plain")
    let lonely = try await RunningNode("a", options: ["--voters", "a,bert,carl", "--data", directory.path])
    for (node, words) in [(plain, "--voters"), (lonely, "bert")] {
      try await node.waitUntilReady()
      for line in ["add 1", "set 1 --timeout 1s", "set 1 --if 0.42", "get --linearizable"] {
        let outcome = try await run("\(line) \(node.http)")
        #expect(outcome.status == 1 && outcome.standardError.contains(words), "\(line): \(outcome)")
      }
      #expect(try await run("get --etag \(node.http)").standardOutput == "0.42\n")
    }
  }

  @Test(arguments: [
    ("add x", "as in unum add 5"), ("set 5 --if 5", "--if 5: not a stamp"), ("get --etag --json", "--etag or --json"),
    ("add 1 --etag --json", "--etag or --json"), ("add 1 --timeout 3m", "at most 120 s"),
    ("set 1 --timeout 0", "--timeout 0: "), ("get --timeout 1s", "add --linearizable"),
    ("health 127.0.0.1", "only for --voter"),
    ("--name a --voters a,b,c", "--data"), ("local --voters a,b,c", "give 1, 3 or 5"),
    ("local --voters 2", "give 1, 3 or 5"), ("local --voters 3 --voters 1", "more than once"),
    ("local --nodes 2 --voters 3", "more voters than nodes"),
  ])
  func `a wrong command is one line that says what to do`(line: String, words: String) async throws {
    let outcome = try await run(line)
    #expect(outcome.status == 64 && outcome.complaints.count == 1, "\(outcome)")
    #expect(outcome.standardError.contains(words), "\(outcome)")
  }

  @Test func `local voters need no set-up, and leave nothing behind`() async throws {
    let local = try Running(
      ["local", "--nodes", "4", "--voters", "3", "--http-port", "0"], environment: ["TMPDIR": directory.path])
    try await eventually("the welcome") { local.standardOutput.contains("Ctrl-C") }
    let follower = try #require(local.standardOutput.firstMatch(of: /node4  (\S+)/)).1
    try await eventually("the founding") { try await run("get --linearizable \(follower)").status == 0 }
    #expect(try await run("add 1 \(follower)").standardOutput == "43\n")
    let members = try await run("members \(follower)").standardOutput.split(separator: "\n")
    #expect(members.filter { $0.hasSuffix(" follower") }.map { $0.prefix(5) } == ["node4"], "\(members)")
    #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path).count == 1)
    local.send(SIGINT)
    #expect(try await local.outcome().status == 0)
    #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path) == [])
  }
}
