// Nodes with keys as processes: the first key, a rotation, a wrong key.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads) struct SealedNodeTests {
  /// A node with a file of keys, without a terminal, so that SIGHUP does not end it.
  private final class Node {
    let process: Running
    let keys: URL
    let gossip: String
    let http: String

    /// - Parameter lines: of its file of keys.
    init(_ name: String, _ lines: [String], join: [String] = [], gossip: String = "127.0.0.1:0", options: [String] = [])
      async throws
    {
      keys = FileManager.default.temporaryDirectory.appendingPathComponent("unum-keys-\(UUID().uuidString)")
      try Node.write(lines, to: keys)
      let node = try await RunningNode(
        name, join: join, gossip: gossip, options: ["--key-file", keys.path] + options, isService: true)
      (process, self.gossip, http) = (node.process, node.gossip, node.http)
    }

    deinit { try? FileManager.default.removeItem(at: keys) }

    private static func write(_ lines: [String], to file: URL) throws {
      let text = Data((lines + [""]).joined(separator: "\n").utf8)
      try #require(
        FileManager.default.createFile(atPath: file.path, contents: text, attributes: [.posixPermissions: 0o600]))
    }

    /// Changes the file, and waits until the node has read it.
    func change(_ lines: [String]) async throws {
      let before = read
      try Node.write(lines, to: keys)
      process.send(SIGHUP)
      try await eventually("new keys") { read > before }
    }

    private var read: Int { process.standardError.components(separatedBy: "Reloaded the keys").count }

    func get(_ path: String) async throws -> String? { try await Running.curl("http://\(http)\(path)") }

    /// The number of datagrams that its seal dropped.
    func refused() async throws -> Int {
      let metrics = try await get("/metrics") ?? ""
      let found = metrics.matches(of: /unum_refused_total{reason="(?:sealed|unsealed|forged|replayed)"} (\d+)/)
      #expect(found.count == 4)
      return found.reduce(0) { $0 + (Int($1.output.1) ?? 0) }
    }
  }

  private func key() async throws -> String {
    let outcome = try await Running.run(["keygen"])
    return outcome.standardOutput.trimmingCharacters(in: .newlines)
  }

  /// What `unum keys` says at its end.
  private func uses(_ node: Node) async throws -> [String] {
    let said = try await Running.run(["keys", node.http]).standardOutput
    return said.split(separator: "\n").filter { $0.contains(" active member") }.map(String.init)
  }

  @Test func `a running cluster gets its first key and a second one, and drops no datagram`() async throws {
    let (first, second) = (try await key(), try await key())
    let one = try await Node("one", [first, "accept"])
    let nodes = [one, try await Node("two", [first, "accept"], join: [one.gossip])]
    for node in nodes {
      try await eventually("both know each other") {
        try await uses(node) == ["2 active members use no key"]
      }
    }
    let steps = [[first, "prefer"], [first], [first, second], [second, first], [second]]
    var names: [String] = []
    for (step, lines) in steps.enumerated() {
      for node in nodes { try await node.change(lines) }
      // Only the fourth step begins to use another key.
      let former = step == 3 ? names.last : nil
      for node in nodes {
        let use = try await waitFor("all use one key after step \(step)") {
          let uses = try await uses(node)
          return uses.count == 1 && !uses[0].hasSuffix("no key") && uses[0] != former ? uses[0] : nil
        }
        if node === one { names.append(use) } else { #expect(use == names.last) }
      }
      let value = "\(step + 5)"
      #expect(try await nodes[0].get("/set/\(value)?wait=all") == value)
      #expect(try await nodes[1].get("/get") == value)
    }
    #expect(names[0] == names[2] && names[2] != names[3] && names[3] == names[4])
    for node in nodes {
      #expect(try await node.refused() == 0)
      #expect(try await node.get("/metrics")?.contains(/\nunum_members_keys{key="[0-9a-f]{16}"} 2\n/) == true)
      #expect(!node.process.standardError.contains(first.prefix(12)))
      // A busy machine may make somebody suspect for a moment, but nobody may die of a change of keys.
      #expect(!node.process.standardError.contains(" is dead"))
    }
    // Somebody without a key cannot tell a node anything.
    let answer = try await Running.curl(["-o", "/dev/null", "-w", "%{http_code}"], "http://\(one.http)/notify/1/99")
    #expect(answer.standardOutput == "401")
  }

  @Test func `the start says what keys and tokens do not cover`() async throws {
    let plain = try await Node("a", [try await key()], options: ["--seal", "accept"])
    try await eventually("the warning") {
      plain.process.standardError.contains("does not seal ours yet")
    }
    let file = FileManager.default.temporaryDirectory.appendingPathComponent("unum-tokens-\(UUID().uuidString)")
    defer { try? FileManager.default.removeItem(at: file) }
    let tokens = Data("write abcdefghijklmnopqrstuv\n".utf8)
    try #require(
      FileManager.default.createFile(atPath: file.path, contents: tokens, attributes: [.posixPermissions: 0o600]))
    let (here, all) = ("127.0.0.1:0", "0.0.0.0:0")
    for (gossip, http, options, open) in [
      (all, all, [], "UDP.* or HTTP.* require a key .* and a token"), (here, all, [], "HTTP.* require a token"),
      (all, here, [], "UDP.* require a key"), (all, all, ["--token-file", file.path], "UDP.* require a key"),
      (here, all, ["--token-file", file.path], nil), (here, here, [], nil),
    ] {
      let node = try Running(["--bind", gossip, "--http", http, "--join", "none"] + options)
      try await eventually("the start") { node.standardError.contains(" Ready: ") }
      let said = node.standardError.split(separator: "\n").filter { $0.contains("Anyone who can reach") }
      let wanted = try open.map { try Regex("Anyone who can reach \($0)[^(]*\\([^)]*\\), or keep") }
      #expect(
        said.count == (open == nil ? 0 : 1) && said.allSatisfy { line in wanted.map { line.contains($0) } ?? false })
    }
  }

  @Test func `a node with a wrong key says so, and takes no writes until it has the right one`() async throws {
    let (right, wrong) = (try await key(), try await key())
    let one = try await Node("one", [right])
    #expect(try await one.get("/set/77") == "77")
    let two = try await Node("two", [right], join: [one.gossip])
    try await eventually("the value is on two") { try await two.get("/get") == "77" }
    // Each is a seed of the other, as in compose and on Kubernetes. Three starts last, because it waits for its seeds only
    // for a few seconds; its first run is just for an address.
    let first = try await Node("three", [wrong])
    for node in [one, first] {
      node.process.send(SIGTERM)
      _ = try await node.process.outcome()
    }
    let again = try await Node("one", [right], join: [two.gossip, first.gossip], gossip: one.gossip)
    let three = try await Node("three", [wrong], join: [one.gossip, two.gossip], gossip: first.gossip)
    try await eventually("an explanation") {
      let said = try await Running.curl([], "http://\(three.http)/readyz").standardOutput
      return said.contains("seals its datagrams with a key that this node does not have (KEY_FILE)")
    }
    #expect(try await three.get("/set/1") == nil)
    try await three.change([right])
    try await eventually("the value is on three") { try await three.get("/get") == "77" }
    #expect(try await again.get("/get") == "77")
  }

  @Test func `a file that others may read is refused`() async throws {
    let file = FileManager.default.temporaryDirectory.appendingPathComponent("unum-open-\(UUID().uuidString)")
    defer { try? FileManager.default.removeItem(at: file) }
    let text = Data(try await key().utf8)
    try #require(
      FileManager.default.createFile(atPath: file.path, contents: text, attributes: [.posixPermissions: 0o644]))
    let outcome = try await Running.run(["--key-file", file.path])
    #expect(outcome.status == 64 && outcome.complaints.count == 1)
    #expect(
      outcome.standardError.contains(
        "every user of this machine may read or change it; take that away with chmod o= and make"))
  }
}
