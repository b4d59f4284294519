// A node that gets another address while a client waits is listed twice, but holds one copy.
//
// The client waits for copies of its write on several nodes. After 500 ms it gives up, and gets a receipt with the
// count. `renumber` changes a running host's address, and `detect` makes its node notice.

import Testing
import UnumCore

@testable import UnumSimulation

@Suite(.simulationThreads) struct MovingCopiesTests {
  /// Three nodes that hold a write. A client of host 1 waits for four copies, which only double counting could give.
  private func clusterAwaitingFourCopies() -> Cluster {
    var settings = Settings()
    // Otherwise a closed connection would reveal at once that the old address is dead.
    settings.monitoredMembers = 0
    var cluster = Cluster.settled(hosts: 3, settings: settings)
    cluster.perform(.write(1, Write(.set(5)).waiting(for: .count(4))))
    cluster.run(for: .milliseconds(10))
    return cluster
  }

  private static let moveWhileRunning: [Action] = [.renumber(2), .detect(2)]
  private static let moveWithRestart: [Action] = [.vanish(2), .move(2), .start(2)]

  @Test(arguments: [moveWhileRunning, moveWithRestart])
  func `a datagram from the old address that arrives after the move makes no second copy`(move: [Action]) throws {
    var cluster = clusterAwaitingFourCopies()
    let lateDatagram = cluster.gossip(cluster.ownRecord(of: 2), stamp: cluster.stamp(of: 2), from: 2, to: 1)
    cluster.send(.send(lateDatagram, to: cluster.hosts[1].address), from: 2, delay: .milliseconds(400))

    for action in move { cluster.perform(action) }
    cluster.run(for: .milliseconds(390))
    // Host 1 now lists host 2 under both addresses.
    let holders = cluster.status(of: 1).members.count { $0.status != .dead && $0.stamp?.value == 5 }
    try #require(holders == 4)
    // The late datagram arrives, and then the wait times out.
    cluster.run(for: .milliseconds(200))

    try cluster.check()
    let copies = cluster.lastReceipt?.copies
    #expect(copies == 3)
  }

  @Test func `a writer that moves counts each node once`() throws {
    var cluster = clusterAwaitingFourCopies()

    cluster.perform(.renumber(1))
    cluster.perform(.detect(1))
    cluster.run(for: .milliseconds(600))

    try cluster.check()
    let copies = cluster.lastReceipt?.copies
    #expect(copies == 3)
  }
}
