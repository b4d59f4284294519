// A node that gets another address while a client waits is listed twice, but holds one copy.

import Testing
import UnumCore

@testable import UnumSimulation

@Suite(.simulationThreads) struct MovingCopiesTests {
  /// Three nodes that hold a write, for which a client of the second wants four copies.
  private func waiting() -> Cluster {
    var settings = Settings()
    // Otherwise a closed connection gives the old address away at once.
    settings.monitoredMembers = 0
    var cluster = Cluster.settled(3, settings)
    cluster.perform(.set(1, 5))
    cluster.perform(.awaitCopies(1, .count(4)))
    cluster.run(for: .milliseconds(10))
    return cluster
  }

  @Test(arguments: [[Action.renumber(2), .detect(2)], [.vanish(2), .move(2), .start(2)]])
  func `a datagram from the old address that arrives after the move makes no second copy`(move: [Action]) throws {
    var cluster = waiting()
    let late = cluster.gossip(cluster.ownRecord(of: 2), stamp: cluster.stamp(of: 2), from: 2, to: 1)
    cluster.send(.send(late, to: cluster.hosts[1].address), from: 2, delay: .milliseconds(400))
    for action in move { cluster.perform(action) }
    cluster.run(for: .milliseconds(390))
    let holders = cluster.status(of: 1).members.count { $0.status != .dead && $0.stamp?.value == 5 }
    try #require(holders == 4)
    cluster.run(for: .milliseconds(200))
    try cluster.check()
    let copies = cluster.lastReceipt?.copies
    #expect(copies == 3)
  }

  @Test func `a writer that moves counts each node once`() throws {
    var cluster = waiting()
    cluster.perform(.renumber(1))
    cluster.perform(.detect(1))
    cluster.run(for: .milliseconds(600))
    try cluster.check()
    let copies = cluster.lastReceipt?.copies
    #expect(copies == 3)
  }
}
