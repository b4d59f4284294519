// Compares "old" nodes, whose address books are full of members that will never return, with "young" nodes that have
// lost no member.

import Testing
import UnumCore

@testable import UnumSimulation

@Suite(.long, .simulationThreads) struct OldNodeTests {
  /// Members that died over an hour ago are contacted only a tenth as often.
  private static let longGone = Duration.seconds(3700)
  private static let ages = [.zero, longGone]
  private static let addressBookSize = Settings().addressBookSize

  /// A seed (host 0) and `others` more nodes. They saw `lost` members die, `age` ago, each at a different address.
  private func makeCluster(others: Int, lost: Int = 0, age: Duration = .zero) -> Cluster {
    var cluster = Cluster.settled(hosts: 1 + others)
    // One host plays all lost members: like a Kubernetes pod, it gets a new address for each start.
    let pod = cluster.addHost(seeds: .hosts(0))
    for _ in 0..<lost {
      cluster.perform(.start(pod))
      cluster.run(for: .seconds(2))
      cluster.perform(.crash(pod))
      cluster.settle(within: .seconds(30))
      cluster.perform(.move(pod))
    }
    cluster.run(for: age)
    return cluster
  }

  /// The mean time in seconds until all nodes list each other after a disturbance, over forty repeats.
  private func meanRecoveryTime(of cluster: Cluster, from disturb: (inout Cluster) -> Void) throws -> Double {
    var undisturbed = cluster
    var total = Duration.zero
    let repeats = 40
    for _ in 0..<repeats {
      // Each repeat disturbs a copy of the cluster at a different moment.
      undisturbed.run(for: .milliseconds(3025))
      var cluster = undisturbed
      disturb(&cluster)
      let start = cluster.time
      cluster.run(until: start + .seconds(60)) { $0.isAcquainted }
      try cluster.check()
      total += cluster.time - start
    }
    return total.inSeconds / Double(repeats)
  }

  private func expectSimilarRecovery(_ label: String, others: Int, age: Duration, _ disturb: (inout Cluster) -> Void)
    throws
  {
    let young = try meanRecoveryTime(of: makeCluster(others: others), from: disturb)
    let old = try meanRecoveryTime(of: makeCluster(others: others, lost: Self.addressBookSize, age: age), from: disturb)
    print("\(label), \(others) nodes, deaths \(age) ago: young \(young) s, old \(old) s")
    #expect(old < 2 * young)
  }

  @Test(arguments: [Action.leave(0), .crash(0)], ages)
  func `an old node finds a moved seed as fast as a young one`(end: Action, age: Duration) throws {
    try expectSimilarRecovery("moved seed after \(end)", others: 1, age: age) { cluster in
      cluster.perform(end)
      cluster.run(for: .seconds(5))
      cluster.perform(.move(0))
      cluster.perform(.start(0))
    }
  }

  @Test(arguments: [2, 6], ages)
  func `old nodes heal a partition without their seed as fast as young ones`(others: Int, age: Duration) throws {
    try expectSimilarRecovery("partition", others: others, age: age) { cluster in
      cluster.perform(.leave(0))
      cluster.run(for: .seconds(2))
      let half = others / 2
      cluster.partition(Array(1...half), Array((half + 1)...others))
      cluster.run(for: .seconds(30))
      cluster.heal()
    }
  }

  /// A node sends one join a second to its address book, or a tenth of that if the members are long gone. A missing
  /// seed gets another join each second. The limits are for 300 seconds.
  @Test(arguments: [(age: Duration.zero, maximumJoins: 300), (age: longGone, maximumJoins: 50)], [false, true])
  func `a full address book does not raise the rate of joins`(
    book: (age: Duration, maximumJoins: Int), isSeedMissing: Bool
  ) throws {
    let seconds = 300
    var cluster = makeCluster(others: 2, lost: Self.addressBookSize, age: book.age)
    if isSeedMissing { cluster.perform(.leave(0)) }
    var joins = 0
    cluster.observeDatagrams { sender, kind, _ in
      if sender == 1, kind == .join { joins += 1 }
    }

    cluster.run(for: .seconds(seconds))

    try cluster.check()
    let joinsToSeed = isSeedMissing ? seconds : 0
    let joinsToBook = joins - joinsToSeed
    #expect((1...book.maximumJoins).contains(joinsToBook))
  }
}
