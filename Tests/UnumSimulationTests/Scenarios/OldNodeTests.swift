// Nodes whose address books are full of members that will never return, compared with nodes that have lost nobody.

import Testing
import UnumCore

@testable import UnumSimulation

@Suite(.long, .simulationThreads) struct OldNodeTests {
  /// How long ago the members died: a moment, or long enough to be contacted more rarely.
  private static let ages: [Duration] = [.zero, .seconds(3700)]

  /// A seed and so many other nodes, which have seen so many members die.
  private func cluster(of others: Int, lost: Int = 0, age: Duration = .zero) -> Cluster {
    var cluster = Cluster.settled(1 + others)
    let pod = cluster.addHost(seeds: [[0]])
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
  private func recovery(of cluster: Cluster, from disturb: (inout Cluster) -> Void) throws -> Double {
    var undisturbed = cluster
    var total = Duration.zero
    for _ in 0..<40 {
      undisturbed.run(for: .milliseconds(3025))
      var cluster = undisturbed
      disturb(&cluster)
      let start = cluster.time
      cluster.run(until: start + .seconds(60)) { $0.isAcquainted }
      try cluster.check()
      total += cluster.time - start
    }
    return total.inSeconds / 40
  }

  private func compare(_ what: String, others: Int, age: Duration, _ disturb: (inout Cluster) -> Void) throws {
    let young = try recovery(of: cluster(of: others), from: disturb)
    let old = try recovery(of: cluster(of: others, lost: 64, age: age), from: disturb)
    print("\(what), \(others) nodes, deaths \(age) ago: young \(young) s, old \(old) s")
    #expect(old < 2 * young)
  }

  @Test(arguments: [Action.leave(0), .crash(0)], ages)
  func `an old node finds a moved seed as fast as a young one`(end: Action, age: Duration) throws {
    try compare("moved seed after \(end)", others: 1, age: age) { cluster in
      cluster.perform(end)
      cluster.run(for: .seconds(5))
      cluster.perform(.move(0))
      cluster.perform(.start(0))
    }
  }

  @Test(arguments: [2, 6], ages)
  func `old nodes heal a partition without their seed as fast as young ones`(others: Int, age: Duration) throws {
    try compare("partition", others: others, age: age) { cluster in
      cluster.perform(.leave(0))
      cluster.run(for: .seconds(2))
      cluster.partition(Array(1...others / 2), Array(others / 2 + 1...others))
      cluster.run(for: .seconds(30))
      cluster.heal()
    }
  }

  /// One join a second goes to the book, or a tenth of that to the long gone, and one to a missing seed.
  @Test(arguments: [(ages[0], 300), (ages[1], 50)], [false, true])
  func `an idle old node sends no more joins for that`(book: (age: Duration, joins: Int), missesSeed: Bool) throws {
    var cluster = cluster(of: 2, lost: 64, age: book.age)
    if missesSeed { cluster.perform(.leave(0)) }
    var joins = 0
    cluster.mutation = Mutation()
    cluster.mutation?.effects = { host, _, effects in
      for case .send(let bytes, _) in effects where host == 1 && DatagramPreview(bytes)?.kind == .join { joins += 1 }
      return effects
    }
    cluster.run(for: .seconds(300))
    try cluster.check()
    #expect((1...book.joins).contains(joins - (missesSeed ? 300 : 0)))
  }
}
