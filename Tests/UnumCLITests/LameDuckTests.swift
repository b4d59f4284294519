// A node that is told to stop, and that serves on until load balancers have noticed.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads) struct LameDuckTests {
  /// Longer than the time that a stop may take without it, so that the limit must have grown too; and long enough for
  /// the requests of this test when all others run as well, on a slow machine.
  private static let seconds = 30

  @Test func `a node that drains is not ready, reads and writes as before, and then ends`() async throws {
    let node = try await RunningNode("drained", options: ["--drain", "\(LameDuckTests.seconds)"])
    try await node.waitUntilReady()
    let begun = ContinuousClock.now
    node.process.send(SIGTERM)
    let url = "http://\(node.http)"
    try await eventually("not ready") {
      try await Running.curl([], url + "/readyz").standardOutput == "not ready: leaving the cluster\n"
    }
    // The second request goes over the connection of the first, which a node that ends would have closed.
    let both = try await Running.curl(["-w", " %{num_connects}\n", url + "/set/7"], url + "/get")
    #expect(both.standardOutput == "7 1\n7 0\n", "\(node.process.standardError)")
    let outcome = try await node.process.outcome(within: .seconds(4 * LameDuckTests.seconds))
    #expect(ContinuousClock.now - begun >= .seconds(LameDuckTests.seconds))
    #expect(outcome.status == 0, "\(outcome.standardError)")
    let line = "Leaving: not ready any more, but serving for another \(LameDuckTests.seconds) s\n"
    #expect(outcome.standardError.contains(line))
  }

  @Test func `a second signal ends a node that drains at once`() async throws {
    let node = try await RunningNode("hurried", options: ["--drain", "600"])
    node.process.send(SIGTERM)
    try await eventually("the drain") { node.process.standardError.contains("serving for another") }
    node.process.send(SIGINT)
    let outcome = try await node.process.outcome()
    #expect(outcome.status == 128 + SIGINT)
    #expect(outcome.standardError.hasSuffix("unum: SIGINT again: ending at once\n"))
  }
}
