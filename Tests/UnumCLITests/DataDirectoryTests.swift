// What people do to a data directory: they copy it, and they remove or restore it under a running node.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads) final class DataDirectoryTests {
  private let root = FileManager.default.temporaryDirectory.appendingPathComponent("unum-\(UUID().uuidString)").path

  init() throws { try FileManager.default.createDirectory(atPath: root, withIntermediateDirectories: false) }

  deinit { try? FileManager.default.removeItem(atPath: root) }

  private func shell(_ line: String) async throws {
    let outcome = try await Running.run(["-c", "cd \(root) && \(line)"], program: "/bin/sh")
    try #require(outcome.status == 0, "\(line): \(outcome.standardError)")
  }

  /// A node that holds 6, and a directory `backup` from when it held 5.
  private func nodeWithBackup() async throws -> RunningNode {
    let node = try await RunningNode("keeper", options: ["--data", root + "/data"])
    #expect(try await node.get("/set/5") == "5")
    try await shell("cp -R data backup")
    #expect(try await node.get("/set/6") == "6")
    return node
  }

  @Test(arguments: [
    ("rm -r data", "removed or renamed"), ("mv data away", "removed or renamed"),
    ("rm data/value", "removed or renamed"),
    ("cp -R data twin && mv data away && mv twin data", "was replaced"), ("mv backup/value data/value", "was replaced"),
    ("cp backup/value data/value", "no longer holds"), (": > data/value", "no longer holds"),
    ("echo >> data/value", "no longer holds"),
  ])
  func `no write is confirmed once the file is not ours any more`(line: String, reason: String) async throws {
    let node = try await nodeWithBackup()
    try await shell(line)
    let answer = try await Running.curl(["-w", "%{http_code}"], "http://\(node.http)/set/7?wait=1").standardOutput
    #expect(["503", "504"].contains(answer.suffix(3)) && answer.contains(reason), "\(answer)")
    let next = try await Running.curl(["-w", "%{http_code}"], "http://\(node.http)/set/8").standardOutput
    #expect(next.hasSuffix("503"), "a write after the failure is certainly not taken: \(next)")
    #expect(try await node.get("/get") == "6")
    #expect(try await node.get("/readyz") == nil)
  }

  @Test func `an idle node notices too, and leaves a restored backup as it is`() async throws {
    let node = try await nodeWithBackup()
    try await shell("cp backup/value data/value")
    try await eventually("the log says so") {
      node.process.standardError.contains("The disk failed (the file 'value' no longer holds")
    }
    #expect(try await node.get("/readyz") == nil)
    // This stamp would go to the disk at once, and again when the node stops.
    #expect(try await node.get("/notify/9/9") == "")
    node.process.send(SIGTERM)
    #expect(try await node.process.outcome().status == 0)
    try await shell("cmp backup/value data/value")
  }

  @Test(arguments: [(["--join", "none"], [:]), ([], ["CLUSTER_ADDR": "none"])])
  func `a copy that was started with none never finds the original`(
    options: [String], environment: [String: String]
  ) async throws {
    let original = try await RunningNode("original")
    let keeper = try await RunningNode("keeper", join: [original.gossip], options: ["--data", root + "/data"])
    try await eventually("the list of members") {
      FileManager.default.fileExists(atPath: root + "/data/members")
    }
    try await shell("cp -R data copy && cp -R data moved")
    let copy = try await RunningNode("copy", options: ["--data", root + "/copy"] + options, environment: environment)
    #expect(try await copy.get("/set/0") == "0")
    #expect(copy.process.standardError.contains("this node ignores the members of its last run (1)"))
    copy.process.send(SIGKILL)
    _ = try await copy.process.outcome()
    // Somebody forgets the option.
    let again = try await RunningNode("copy", options: ["--data", root + "/copy"])
    #expect(try await again.get("/set/1") == "1")
    // Without the option the list is used. This node starts last, so the others had more time to find the original.
    let moved = try await RunningNode("moved", options: ["--data", root + "/moved"])
    _ = try await waitFor("the list is used") { try await original.members()[moved.name] }
    #expect(Set(try await original.members().keys) == [original.name, keeper.name, moved.name])
    #expect(try await original.get("/get") == "42")
    #expect(try await again.members().count == 1)
  }
}
