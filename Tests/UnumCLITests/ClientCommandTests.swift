// `unum get`, `set`, `watch` and `members` as somebody at a shell uses them.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads) struct ClientCommandTests {
  private func run(_ arguments: String...) async throws -> Outcome { try await Running.run(arguments) }

  @Test func `a value is written on one node and read on another, and a session never goes back`() async throws {
    let one = try await RunningNode("one")
    // It has the cluster's name, but the two never meet.
    let two = try await RunningNode("two")
    let session = FileManager.default.temporaryDirectory.appendingPathComponent("session-\(UUID().uuidString)").path
    defer { try? FileManager.default.removeItem(atPath: session) }
    #expect(try await run("set", "-5", one.http, "--session", session).standardOutput == "-5\n")
    #expect(try await run("get", two.http).standardOutput == "42\n")
    #expect(
      try await Running.run(["get", two.http], environment: ["UNUM_SESSION": session]).standardOutput == "-5\n")
    // Too few hold it, and it is written all the same.
    let lonely = try await run("set", "6", one.http, "--wait", "2", "--timeout", "1ms", "--session", session)
    #expect(lonely.status == 1 && lonely.standardError.hasPrefix("unum: The value is written here, as generation 2"))
    #expect(
      try await run("get", two.http, "--session", session, "--json").standardOutput
        == "{\"generation\":2,\"text\":\"6\",\"value\":6}\n")
    #expect(try await run("members", one.http).standardOutput.contains("this node"))
    let other = try await RunningNode("other", cluster: "another")
    for command in [["get"], ["set", "7"], ["watch"]] {
      let outcome = try await Running.run(command + [other.http, "--session", session])
      #expect(outcome.status == 1 && outcome.standardError.contains("one file for each cluster"), "\(outcome)")
    }
    #expect(try await other.get("/get") == "42")
  }

  @Test func `the next node is asked when one does not answer, and the status says how it ended`() async throws {
    let node = try await RunningNode("node")
    let silent = "127.0.0.1:1"
    #expect(try await run("get", silent, "http://\(node.http)/").standardOutput == "42\n")
    #expect(try await Running.run(["get"], environment: ["UNUM_ADDR": "\(silent),\(node.http)"]).status == 0)
    let nobody = try await run("get", silent)
    #expect(nobody.status == 2 && nobody.complaints.count == 1 && nobody.standardError.contains("no node answered"))
    #expect(try await run("watch", silent).status == 2)
    for wrong in [
      ["set", "x"], ["set"], ["get", "a b"], ["set", "5", "--wait", "most"], ["trace", "--last", "soon"],
    ] {
      let outcome = try await Running.run(wrong)
      #expect(outcome.status == 64 && outcome.complaints.count == 1, "\(wrong): \(outcome.standardError)")
    }
  }

  @Test func `changes are shown as they come, and a session remembers them`() async throws {
    let node = try await RunningNode("one two")
    let session = FileManager.default.temporaryDirectory.appendingPathComponent("session-\(UUID().uuidString)").path
    defer { try? FileManager.default.removeItem(atPath: session) }
    let watch = try Running(["watch", node.http, "--json", "--session", session])
    let members = try Running(["members", node.http, "--watch"])
    // A name with a space must not look like more than one word.
    try await eventually("the member") {
      members.standardOutput == "\"one two\" \(node.gossip) alive\n"
    }
    try await eventually("the first value") { watch.standardOutput.hasSuffix("\"value\":42}\n") }
    _ = try await node.get("/set/5")
    try await eventually("the next value") {
      watch.standardOutput.split(separator: "\n").last?.hasSuffix("\"value\":5}") == true
    }
    try await eventually("the session") {
      (try? String(contentsOfFile: session, encoding: .utf8))?.contains("\"value\":5}") == true
    }
  }

  @Test func `a node says what it did, and why`() async throws {
    let node = try await RunningNode("n3")
    _ = try await node.get("/set/5")
    let trace = try await run("trace", node.http)
    #expect(trace.status == 0 && trace.standardOutput.contains(": set 5\n"), "\(trace)")
    #expect(trace.standardOutput.hasSuffix("the replay ended in the node's own state.\n"))
    let recent = try await run("trace", node.http, "--about", "n3", "--last", "4s")
    #expect(recent.status == 0 && recent.standardOutput.hasSuffix("the node's own state.\n"), "\(recent)")
    let about = try await run("trace", node.http, "--about", "n3", "--last", "600s", "--json")
    #expect(about.standardOutput.hasPrefix("{\"lines\":") && about.standardOutput.contains("\"exact\":true"))
    let nobody = try await run("trace", node.http, "--about", "n9")
    #expect(nobody.standardOutput.hasPrefix("Nothing in this time mentions n9; "), "\(nobody)")
    #expect(!trace.standardOutput.contains("Nothing in this time"))
  }

  @Test(arguments: [("trace", "--last", 600), ("set 5 --wait all", "--timeout", 300)])
  func `a time that no node takes is refused with the limit`(command: String, flag: String, limit: Int) async throws {
    let outcome = try await Running.run(command.split(separator: " ").map(String.init) + [flag, "1h"])
    #expect(outcome.status == 64)
    #expect(outcome.standardError.hasPrefix("unum: \(flag) 1h: not a time of at most \(limit) s; "))
  }

  @Test func `without a terminal, top prints the members once`() async throws {
    let node = try await RunningNode("n3")
    let top = try await run("top", node.http)
    #expect(top.status == 0 && top.standardOutput.contains("n3") && !top.standardOutput.contains("\u{1B}"))
    #expect(try await run("top", "127.0.0.1:1").status == 2)
  }

  @Test func `a watcher ends when nobody reads what it prints`() async throws {
    let node = try await RunningNode("one")
    let shell = try Running(["-c", "\"$0\" watch \"$1\" | head -1", Running.unum, node.http], program: "/bin/bash")
    try await eventually("the first value") { shell.standardOutput == "42\n" }
    var value = 0
    try await eventually("the end") {
      value += 1
      _ = try await node.get("/set/\(value)")
      return !shell.isRunning
    }
  }

  /// Also if that takes longer than nodes are usually silent.
  @Test(arguments: ["1ms", "6s"])
  func `a write that too few hold is not written on the next node as well`(timeout: String) async throws {
    let one = try await RunningNode("one")
    let two = try await RunningNode("two", cluster: "another")
    let outcome = try await run("set", "5", one.http, two.http, "--wait", "2", "--timeout", timeout)
    #expect(outcome.status == 1 && outcome.standardError.contains("is written here"))
    #expect(try await two.get("/get") == "42")
  }

  /// The second node is behind the first one. What it has meanwhile is older than what was shown.
  @Test func `a watcher that changes nodes does not go back`() async throws {
    let first = try await RunningNode("first")
    let second = try await RunningNode("second")
    for value in [5, 6] { _ = try await first.get("/set/\(value)") }
    _ = try await second.get("/set/7")
    let watch = try Running(["watch", first.http, second.http])
    try await eventually("the value is shown") { watch.standardOutput.hasSuffix("6\n") }
    first.process.send(SIGKILL)
    try await eventually("the second node is watched") {
      try await second.get("/metrics")?.contains("unum_http_watchers 1\n") == true
    }
    for value in [3, 9] { _ = try await second.get("/set/\(value)") }
    try await eventually("the next value is shown") { watch.standardOutput.hasSuffix("9\n") }
    // Generation 2 with the value 3 comes before generation 2 with the value 6.
    #expect(watch.standardOutput.hasSuffix("6\n9\n"))
  }

  @Test func `a write whose node dies before it answers is unknown`() async throws {
    let (one, two) = (try await RunningNode("one"), try await RunningNode("two"))
    try await one.waitUntilReady()
    let set = try Running(["set", "5", one.http, two.http, "--wait", "2", "--timeout", "300s"])
    try await eventually("the write") { try await one.get("/get") == "5" }
    one.process.send(SIGKILL)
    let outcome = try await set.outcome(within: .seconds(60))
    #expect(outcome.status == 3 && outcome.standardError.contains("unknown"), "\(outcome)")
    #expect(try await two.get("/get") == "42")
  }
}
