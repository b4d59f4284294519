// A firewall closes the gossip port of node c. Its datagrams still leave, and responses to its joins still arrive,
// because those use a short-lived port. Its seed is node a, or z, a load balancer that leads to a.

import Testing

@testable import UnumCore

struct ClosedPortTests {
  private static let seeds = ["a", "z"]
  private static let forcedWrite = Event.writeRequested(Write(.set(1), isForced: true), RequestID(99))

  /// Nodes a and b, which hold 5.
  private func twoNodes() -> Harness {
    var harness = Harness()
    harness.balancers = ["z": "a"]
    harness.startCluster(["a", "b"])
    harness.run(.seconds(3))
    harness.set("a", 5)
    return harness
  }

  /// Three nodes, half a minute after the port of c has closed.
  private func withClosedPort(seed: String) -> Harness {
    var harness = twoNodes()
    harness.start("c", seeds: [seed])
    harness.run(.seconds(3))
    harness.closedPorts = ["c"]
    harness.run(.seconds(30))
    return harness
  }

  @Test(arguments: seeds) func `the member stays dead, and no list changes`(seed: String) {
    var harness = withClosedPort(seed: seed)

    let effects = harness.run(.seconds(60)).map(\.effect)

    #expect(harness.status(of: "c", on: "a") == .dead)
    for member in Peer.numbered(1...3) { #expect(effects.changes(of: member) == []) }
    #expect(effects.states == [])
  }

  @Test(arguments: seeds) func `the member has the evidence that its own port is closed`(seed: String) {
    let health = withClosedPort(seed: seed)["c"].health

    #expect(health.state.addressComplaint?.problem == .unreachable)
    #expect(health.isIsolated)
  }

  @Test(arguments: seeds) func `the member takes a forced write, which reaches the others`(seed: String) {
    var harness = withClosedPort(seed: seed)

    harness.handle("c", Self.forcedWrite)
    harness.run(.seconds(5))

    #expect(harness["b"].stamp.value == 1)
  }

  @Test(arguments: seeds) func `the member returns when the port opens`(seed: String) {
    var harness = withClosedPort(seed: seed)

    harness.closedPorts = []
    harness.run(.seconds(5))

    for name in ["a", "b", "c"] { #expect(harness[name].activeMembers.count == 3) }
    #expect(harness["c"].state == .ready(.synchronised))
  }

  @Test(arguments: seeds) func `a newcomer gets the value, but is neither listed nor ready`(seed: String) {
    var harness = twoNodes()
    harness.closedPorts = ["c"]

    harness.start("c", seeds: [seed])
    harness.run(.seconds(60))

    #expect(harness["c"].stamp.value == 5)
    #expect(harness["c"].state.valueState == .unready)
    #expect(harness.status(of: "c", on: "a") == nil)
  }

  @Test func `a newcomer that knows no member to notify refuses a forced write`() {
    var harness = twoNodes()
    harness.closedPorts = ["c"]
    harness.start("c", seeds: ["z"])
    harness.run(.seconds(10))

    harness.handle("c", Self.forcedWrite)

    #expect(harness["c"].stamp.value == 5)
  }
}
