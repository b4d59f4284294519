// Writes in a stream: how many overtake the one before, how long they take, and what they cost.
//
// A write is `uninformed` if its node did not hold the previous write yet, and `unfinished` if it did not reach all
// nodes in time. Either way the later write wins. A writer normally sends to every member itself ("direct
// mail"). With "fan-out", each node pushes the write on to a few others.

import TestHelpers
import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct StreamTests {
  /// A few hundred writes from one client, each on a random node.
  private func stream(
    hosts: Int, perSecond rate: Double, writes: Int = 300, loss: Double = 0
  ) throws -> WriteStreamResult {
    try Experiment(hosts: hosts, conditions: .lan(loss: loss)).stream(writes, perSecond: rate)
  }

  /// Writes 1,000 times a second on host 0. Among five hosts, that is five times as often as the host may push.
  /// - Parameter age: how long the faults have lasted when the stream begins.
  private func fastStream(
    hosts: Int = 5, writes: Int, despite faults: [Impairment] = [], age: Duration = .zero, seed: Int = 1
  ) throws -> WriteStreamResult {
    try Experiment(hosts: hosts, seed: UInt64(seed)).measure { cluster in
      cluster.impair(faults)
      cluster.run(for: age)
      var generator = Generator(seed: 1)
      return WriteStreamResult.run(on: &cluster, writes: writes, perSecond: 1000, at: 0, using: &generator)
    }
  }

  /// Writes on host 0 for so long that its direct mail has to wait for tokens.
  private func exhaustTokens(in cluster: inout Cluster) {
    for value: Int64 in 1...300 {
      cluster.write(value, on: 0)
      cluster.run(for: .milliseconds(1))
    }
  }

  @Test(arguments: [5, 7, 20, 50, 64])
  func `at fifty writes a second each is on all nodes in milliseconds, before the next`(hosts: Int) throws {
    let result = try stream(hosts: hosts, perSecond: 50)

    #expect(result.accepted == 300)
    #expect(result.uninformed == 0)
    #expect(result.overwritten == 0)
    #expect(result.unfinished == 0)
    #expect(result.convergence.percentile(99) < 2, "\(result.convergence)")
  }

  /// The next round of pushes reaches the nodes that one round misses.
  @Test func `losing a tenth of all datagrams delays few writes`() throws {
    let result = try stream(hosts: 20, perSecond: 50, loss: 0.1)
    #expect(result.uninformedShare <= 0.01, "\(result)")
    #expect(result.unfinished == 0)
  }

  @Test(arguments: [5, 20, 50])
  func `at two hundred writes a second at most one of fifty arrives after the next`(hosts: Int) throws {
    let result = try stream(hosts: hosts, perSecond: 200)
    #expect(result.uninformedShare <= 0.02, "\(result)")
    #expect(result.overwritten + result.unknown == 0, "\(result)")
  }

  /// The other nodes notice no loss, so the node with the bad link has to tell them.
  @Test func `one node with a bad link delays almost no writes`() throws {
    let experiment = Experiment(hosts: 20)
    let result = try experiment.measure { cluster in
      let badHost = 7
      let others = (0..<20).filter { $0 != badHost }
      let outbound = Impairment(from: [badHost], to: others, loss: 0.2)
      let inbound = Impairment(from: others, to: [badHost], loss: 0.2)
      cluster.impair([outbound, inbound])
      cluster.run(for: .seconds(20))
      var generator = Generator(seed: 1)
      return WriteStreamResult.run(on: &cluster, writes: 2_000, perSecond: 200, using: &generator)
    }

    #expect(result.uninformed <= 4, "\(result)")
  }

  /// With fan-out, each node would send some 1,000 datagrams a second.
  @Test(arguments: [
    (hosts: 5, maximumPackets: 1_600.0, maximumLag: Duration.milliseconds(7)),
    (hosts: 7, maximumPackets: 2_800, maximumLag: .milliseconds(10)),
    (hosts: 20, maximumPackets: 8_000, maximumLag: .milliseconds(26)),
  ])
  func `in a fast stream on one node, the others push little, and lag by one wait for tokens`(
    hosts: Int, maximumPackets: Double, maximumLag: Duration
  ) throws {
    let result = try fastStream(hosts: hosts, writes: 2_000)

    let packetsOfAllNodes = Double(hosts) * result.sent.packets
    #expect(packetsOfAllNodes < maximumPackets)
    #expect(result.convergence.maximum < maximumLag.inSeconds * 1000, "\(result.convergence)")
    #expect(result.timeToAgree < maximumLag)
  }

  /// A datagram takes up to a millisecond.
  @Test(arguments: [7, 20, 64])
  func `a second after a fast stream, a write is on all nodes in one network delay`(hosts: Int) throws {
    let values = try Experiment(hosts: hosts).measure { cluster in
      exhaustTokens(in: &cluster)
      cluster.run(for: .seconds(1))
      cluster.write(-1, on: 0)
      cluster.run(for: .milliseconds(1))
      return cluster.distinctValues
    }

    #expect(values == [-1])
  }

  /// The node stops before it has the tokens for its mail, but the announcement of its leave carries the stamp too.
  @Test func `a write whose mail still waits survives the leave of its node`() throws {
    var cluster = Experiment(hosts: 50).settled()
    exhaustTokens(in: &cluster)
    cluster.write(-1, on: 0)
    cluster.run(for: .milliseconds(2))
    try #require(cluster.values.count { $0 == -1 } == 1)

    cluster.perform(.leave(0))
    cluster.run(for: .milliseconds(10))

    try cluster.check()
    #expect(!cluster.running.contains(0))
    #expect(cluster.distinctValues == [-1])
  }

  /// Mail to 17 followers waits for up to 22 ms.
  @Test func `followers get the last write of a fast stream of agreed writes after one wait for tokens`() throws {
    var experiment = Experiment(hosts: 20)
    experiment.configuration.roles = ConsensusRoles(voters: [0, 1, 2], hosts: 20)
    var cluster = experiment.settled()
    exhaustTokens(in: &cluster)

    cluster.write(-1, on: 0)
    cluster.run(until: cluster.time + .seconds(1)) { $0.distinctValues.contains(-1) }
    cluster.run(for: .milliseconds(23))

    try cluster.check()
    #expect(cluster.distinctValues == [-1])
  }

  /// The writer notices a fault at one of its next probes, and turns to fan-out. Until then, a member that misses the
  /// last write gets it with the others' repeats, after 10 or 30 ms.
  @Test(arguments: [
    (ageOfFault: Duration.seconds(10), limit: Duration.milliseconds(10)),
    (ageOfFault: .zero, limit: .milliseconds(40)),
  ])
  func `the last write of a fast stream reaches everybody despite loss or a broken link`(
    ageOfFault: Duration, limit: Duration
  ) throws {
    let everybody = Array(0..<5)
    let loss = [Impairment(from: everybody, to: everybody, loss: 0.2)]
    for host in 1..<5 {
      let brokenLink = Impairment.partition([[0], [host]])
      for faults in [loss, brokenLink] {
        let result = try fastStream(writes: 200, despite: faults, age: ageOfFault, seed: host)
        #expect(result.timeToAgree < limit, "\(faults)")
      }
    }
  }

  /// At 1,000 writes a second the nodes reach their rate limits, so a push is sometimes too late for the next write.
  @Test(arguments: [(rate: 500.0, maximumUninformed: 0), (rate: 1000, maximumUninformed: 4)])
  func `five nodes keep up with a fast stream on random nodes`(rate: Double, maximumUninformed: Int) throws {
    let result = try stream(hosts: 5, perSecond: rate, writes: 2_000)
    #expect(result.uninformed <= maximumUninformed, "\(result)")
  }

  /// A write takes longer to arrive than the next one to start, but none is lost, and nobody is flooded.
  @Test func `ten thousand writes a second cost what the limit allows, and all agree when they end`() throws {
    let result = try stream(hosts: 5, perSecond: 10_000, writes: 10_000)

    let settings = Settings()
    // The stream lasts one second, so a node may send one second's rate and one burst, of pushes and of replies.
    let limit = settings.pushRate + settings.pushBurst + Settings.replyRate + Settings.replyBurst
    let probeAllowance = 50
    #expect(result.sent.packets < Double(limit + probeAllowance))
    #expect(result.uninformed > 0)
    #expect(result.overwritten + result.unknown == 0)
    #expect(result.unfinished == 0)
  }
}
