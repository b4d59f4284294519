// Writes in a stream: how many are lost, how long they take, and what they cost.
//
// The budget of pushes was chosen from a curve (`Tests/Benchmarks/results/streams.csv`). This prints it,
// in some minutes of one core: `UNUM_CURVE=1 swift test -c release -Xswiftc -enable-testing --filter StreamTests`.

import Foundation
import TestHelpers
import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct StreamTests {
  /// A few hundred writes from one client, each on a random node.
  private func stream(
    _ hosts: Int, perSecond rate: Double, writes: Int = 300, loss: Double = 0, _ settings: Settings = Settings()
  ) throws -> WriteStreamResult {
    var conditions = NetworkConditions.lan
    conditions.loss = loss
    return try Experiment(hosts: hosts, conditions: conditions, settings: settings).stream(writes, perSecond: rate)
  }

  /// Writes 1,000 times a second on host 0 of five, which is five times as often as that host may push.
  /// - Parameter age: how long the faults have lasted when the stream begins.
  private func fastStream(
    writes: Int, despite faults: [Impairment] = [], age: Duration = .zero, seed: Int = 1
  ) throws -> WriteStreamResult {
    try Experiment(hosts: 5, seed: UInt64(seed)).measure { cluster in
      cluster.perform(.impair(FaultID(1), faults))
      cluster.run(for: age)
      var generator = Generator(seed: 1)
      return WriteStreamResult.run(on: &cluster, writes: writes, perSecond: 1000, at: 0, using: &generator)
    }
  }

  @Test(arguments: [(5, 20.0), (20, 30), (50, 80)])
  func `at fifty writes a second none is lost, and each is on all nodes in milliseconds`(
    hosts: Int, milliseconds: Double
  ) throws {
    let found = try stream(hosts, perSecond: 50)
    #expect(found.accepted == 300)
    #expect(found.lost == 0)
    #expect(found.overwritten == 0)
    #expect(found.unfinished == 0)
    #expect(found.convergence.percentile(99) < milliseconds, "\(found.convergence)")
  }

  /// The next round of pushes reaches the nodes that one round misses.
  @Test func `losing a tenth of all datagrams costs few writes`() throws {
    let found = try stream(20, perSecond: 50, loss: 0.1)
    #expect(found.lostShare <= 0.01 && found.unfinished == 0, "\(found)")
  }

  @Test(arguments: [5, 20, 50])
  func `at two hundred writes a second at most one of fifty is lost`(hosts: Int) throws {
    let found = try stream(hosts, perSecond: 200)
    #expect(found.lostShare <= 0.02, "\(found)")
    #expect(found.lost <= found.overwritten + found.unknown, "\(found)")
  }

  /// The others notice nothing, so it has to tell them.
  @Test func `one node with a bad link costs no writes`() throws {
    let experiment = Experiment(hosts: 20)
    let found = try experiment.measure { cluster in
      let others = (0..<20).filter { $0 != 7 }
      cluster.perform(
        .impair(
          FaultID(1),
          [
            Impairment(from: [7], to: others, loss: 0.2), Impairment(from: others, to: [7], loss: 0.2),
          ]))
      cluster.run(for: .seconds(20))
      var generator = Generator(seed: 1)
      return WriteStreamResult.run(on: &cluster, writes: 2_000, perSecond: 200, using: &generator)
    }
    #expect(found.lost <= 4, "\(found)")
  }

  /// With fan-out, the five nodes would send some 4,600 datagrams a second.
  @Test func `in a fast stream on one of five nodes, the others hardly push`() throws {
    let found = try fastStream(writes: 2_000)
    #expect(5 * found.sent.packets < 1_600, "\(found.sent)")
    #expect(found.timeToAgree < .milliseconds(7))
  }

  /// The writer notices a fault at one of its next probes, and turns to fan-out. Until then, a member that misses the
  /// last write gets it with the others' repeats, after 10 or 30 ms.
  @Test(arguments: [(Duration.seconds(10), Duration.milliseconds(10)), (.zero, .milliseconds(40))])
  func `the last write of a fast stream reaches everybody despite loss or a broken link`(
    ageOfFault: Duration, limit: Duration
  ) throws {
    let everybody = Array(0..<5)
    let loss = [Impairment(from: everybody, to: everybody, loss: 0.2)]
    for host in 1..<5 {
      let brokenLink = Impairment.partition([[0], [host]])
      for faults in [loss, brokenLink] {
        let found = try fastStream(writes: 200, despite: faults, age: ageOfFault, seed: host)
        #expect(found.timeToAgree < limit, "\(faults)")
      }
    }
  }

  /// At 1,000 writes a second the nodes reach their rate limits, so a push is sometimes too late for the next write.
  @Test(arguments: [(500.0, 0), (1000, 4)])
  func `five nodes keep the writes of a fast stream on random nodes`(rate: Double, mostLost: Int) throws {
    let found = try stream(5, perSecond: rate, writes: 2_000)
    #expect(found.lost <= mostLost, "\(found)")
  }

  /// A write takes longer to arrive than the next one to start, so nearly all are lost; but nobody is flooded.
  @Test func `ten thousand writes a second cost what the limit allows, and all agree when they end`() throws {
    let found = try stream(5, perSecond: 10_000, writes: 10_000)
    let settings = Settings()
    let limit = settings.pushRate + settings.pushBurst + settings.replyRate + settings.replyBurst
    // And fifty for the probes and their acks.
    #expect(found.sent.packets < Double(limit + 50), "\(found.sent.packets)")
    #expect(found.lost > 0)
    #expect(found.lost <= found.overwritten + found.unknown)
    #expect(found.unfinished == 0)
  }

  @Test(.enabled(if: TestVariable.isOn("UNUM_CURVE"), "It is a measurement; UNUM_CURVE=1 runs it."))
  func `the curve of rate, size, loss and bytes`() throws {
    print(
      "direct mail,fanout,neighbours,pushes a second,nodes,loss,writes a second,lost,median ms,99 % ms,packets,bytes")
    for (mail, fanout, neighbours, rate) in [
      (64, 4, 2, 800), (0, 4, 2, 800), (0, 4, 0, 100), (0, 4, 0, 800), (0, 4, 1, 800), (0, 3, 2, 600), (0, 2, 2, 400),
    ] {
      var settings = Settings()
      settings.smallCluster = mail
      (settings.fanout, settings.ringNeighbours, settings.pushRate) = (fanout, neighbours, rate)
      for hosts in [5, 20, 50] {
        for loss in [0, 0.2] {
          for writes in [10.0, 50, 200, 1000] {
            let found = try stream(hosts, perSecond: writes, writes: Int(min(writes, 200)) * 10, loss: loss, settings)
            let figures = [
              found.lostShare, found.convergence.median, found.convergence.percentile(99), found.sent.packets,
              found.sent.bytes,
            ]
            let text = figures.map { String(format: "%.4g", $0) }.joined(separator: ",")
            print("\(mail),\(fanout),\(neighbours),\(rate),\(hosts),\(loss),\(Int(writes)),\(text)")
          }
        }
      }
    }
  }
}
