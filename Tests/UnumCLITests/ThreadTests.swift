// A node has a handful of threads, however many processors there are. Services and containers limit their number, and a
// process that cannot start one ends.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads, .enabled(if: TestMachine.isLinux, "needs /proc")) struct ThreadTests {
  @Test func `a trace takes one more thread on a machine with many processors`() async throws {
    // Only NIO's shared pools would start a thread for each processor. These variables simulate 64.
    let node = try await RunningNode(
      "many", environment: ["NIO_SINGLETON_BLOCKING_POOL_THREAD_COUNT": "64", "NIO_SINGLETON_GROUP_LOOP_COUNT": "64"])
    let before = try threads(of: node)
    #expect(try await node.get("/trace")?.hasSuffix("the replay ended in the node's own state.") == true)
    let after = try threads(of: node)
    #expect(after.count < before.count + 32, "\(after)")
    #expect(!after.contains { $0.contains("SGLTN") }, "\(after)")
  }

  /// Their names.
  private func threads(of node: RunningNode) throws -> [String] {
    let tasks = "/proc/\(node.process.pid)/task"
    return try FileManager.default.contentsOfDirectory(atPath: tasks).map {
      (try? String(contentsOfFile: "\(tasks)/\($0)/comm", encoding: .utf8)) ?? ""
    }
  }
}
