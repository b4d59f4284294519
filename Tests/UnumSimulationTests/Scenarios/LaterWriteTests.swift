// The later write wins: across a partition, and beside wrong clocks. Where it cannot, its node says so.
//
// Clients write only 0 and 1. A node "warns" by counting a write of its own as overwritten, or its fate as unknown.

import Testing
import UnumCore

@testable import UnumSimulation

private let year = Duration.seconds(365 * 86_400)

@Suite(.simulationThreads) struct LaterWriteTests {
  /// Cuts `lone` off, writes 1 and 0 on `other` and then 1 on `lone`, or the other way round, and heals the partition.
  private func writeAcrossPartition(_ cluster: inout Cluster, lone: Int, loneWritesLast: Bool = true) throws {
    let others = cluster.hosts.indices.filter { $0 != lone }
    let (first, last) = loneWritesLast ? (others[0], lone) : (lone, others[0])
    cluster.partition(others, [lone])
    for (value, host) in [(1, first), (0, first), (1, last)] as [(Int64, Int)] {
      cluster.run(for: .seconds(2))
      cluster.write(value, on: host)
    }
    cluster.run(for: .seconds(2))
    cluster.heal()
    try cluster.requireConvergence(within: .seconds(60))
    // Nodes warn at the latest two seconds after a loss.
    cluster.run(for: .seconds(3))
    try cluster.check()
  }

  private func expectLastWriteWon(in cluster: Cluster, sourceLocation: SourceLocation = #_sourceLocation) {
    #expect(cluster.distinctValues == [1], sourceLocation: sourceLocation)
    #expect(cluster.reportedLosses == (overwritten: 0, unknown: 0), sourceLocation: sourceLocation)
  }

  /// Writes on a host, and expects that the generation is the true time, to within a network delay.
  private func expectTrueTime(
    ofWriteOn host: Int, _ cluster: inout Cluster, sourceLocation: SourceLocation = #_sourceLocation
  ) {
    cluster.write(1, on: host)
    let error = Int64(cluster.stamp(of: host).generation) - Int64(HostClock.epoch) - cluster.time.microseconds
    #expect(abs(error) < 1000, sourceLocation: sourceLocation)
  }

  // MARK: Right clocks

  @Test(arguments: [false, true], [false, true])
  func `the last write wins across a partition`(hasDisks: Bool, loneWritesLast: Bool) throws {
    var cluster = Cluster.sized(hosts: 3, hasDisks: hasDisks)
    try writeAcrossPartition(&cluster, lone: 2, loneWritesLast: loneWritesLast)
    expectLastWriteWon(in: cluster)
  }

  /// The lone host ends the timer on its own, after the others have replaced the timed write.
  @Test func `the end of a timer does not undo a later write on the other side of a partition`() throws {
    var cluster = Cluster.sized(hosts: 3)
    cluster.perform(.write(2, Write(.setTimed(1, for: .seconds(5), then: 0))))
    cluster.run(for: .seconds(1))
    cluster.partition([0, 1], [2])
    cluster.write(1, on: 0)
    cluster.run(for: .seconds(6))
    try #require(cluster.values == [1, 1, 0])

    cluster.heal()
    try cluster.requireConvergence(within: .seconds(60))
    cluster.run(for: .seconds(3))

    expectLastWriteWon(in: cluster)
  }

  // MARK: One wrong clock

  @Test(arguments: [.seconds(-120), .seconds(120), year * 10, HostClock.unset] as [Duration], [false, true])
  func `a host with a wrong clock writes in order, also while it is cut off`(error: Duration, loneWritesLast: Bool)
    throws
  {
    var cluster = Cluster.sized(hosts: 3, clockOffsets: [.zero, .zero, error])
    try writeAcrossPartition(&cluster, lone: 2, loneWritesLast: loneWritesLast)
    expectLastWriteWon(in: cluster)
    expectTrueTime(ofWriteOn: 2, &cluster)
  }

  @Test(arguments: [.seconds(-3600), year * 10] as [Duration])
  func `a host that keeps restarting at new addresses does not outvote the right clocks`(error: Duration) throws {
    var cluster = Cluster.sized(hosts: 4, clockOffsets: [.zero, .zero, .zero, error])

    for _ in 0..<8 {
      for action in [.crash(3), .move(3), .start(3)] as [Action] { cluster.perform(action) }
      cluster.run(for: .seconds(5))
      for host in 0..<4 {
        expectTrueTime(ofWriteOn: host, &cluster)
        cluster.run(for: .milliseconds(10))
      }
    }

    try cluster.check()
  }

  @Test(arguments: [.seconds(-120), .seconds(120)] as [Duration], [false, true])
  func `a host whose clock has stepped writes in order once it has compared it again`(
    step: Duration, loneWritesLast: Bool
  ) throws {
    var cluster = Cluster.sized(hosts: 3)
    cluster.perform(.turnClock(2, by: step))
    cluster.run(for: .seconds(3))
    try writeAcrossPartition(&cluster, lone: 2, loneWritesLast: loneWritesLast)
    expectLastWriteWon(in: cluster)
  }

  @Test func `a clock that is set right counts at once, without the comparisons from before the step`() throws {
    var cluster = Cluster.sized(hosts: 3, clockOffsets: [.zero, .zero, .seconds(-120)])
    cluster.perform(.turnClock(2, by: .seconds(120)))
    expectTrueTime(ofWriteOn: 2, &cluster)
    try writeAcrossPartition(&cluster, lone: 2, loneWritesLast: false)
    expectLastWriteWon(in: cluster)
  }

  /// The host tells the others that the stamp is a year old.
  @Test func `a jump of one host's uptime moves no generation`() throws {
    var cluster = Cluster.sized(hosts: 3)
    cluster.write(0, on: 0)
    cluster.run(for: .seconds(3))
    cluster.perform(.shiftUptime(2, by: year))
    try cluster.requireConvergence(within: .seconds(60))
    cluster.run(for: .seconds(10))

    for host in 0..<3 {
      expectTrueTime(ofWriteOn: host, &cluster)
      cluster.run(for: .milliseconds(10))
    }
    try writeAcrossPartition(&cluster, lone: 2)
    expectLastWriteWon(in: cluster)
  }

  /// The winner's age leaves out the ten seconds in the socket, which would make it look later than the write.
  @Test(arguments: 1...12 as ClosedRange<UInt64>)
  func `a wait is not confirmed by datagrams that waited through a stall`(seed: UInt64) throws {
    var cluster = Cluster.sized(hosts: 3, seed: seed)
    cluster.perform(.turnClock(2, by: .seconds(-120)))
    cluster.partition([0, 1], [2])
    cluster.write(0, on: 0)
    cluster.run(for: .seconds(2))
    cluster.perform(.write(2, Write(.set(1)).waiting(for: .majority, within: .seconds(5))))
    cluster.run(for: .milliseconds(100))

    cluster.perform(.pause(2))
    cluster.heal()
    cluster.run(for: .seconds(3))
    cluster.partition([0, 1], [2])
    cluster.run(for: .seconds(10))
    cluster.perform(.resume(2))
    cluster.heal()
    try cluster.requireConvergence(within: .seconds(60))

    #expect(cluster.values == [0, 0, 0])
    #expect(cluster.lastReceipt?.outcome == .overwritten)
  }

  // MARK: The limits

  @Test func `with no clock set, writes count on in order, and take the time once the clocks are set`() throws {
    var cluster = Cluster.sized(hosts: 3, clockOffsets: Array(repeating: HostClock.unset, count: 3))
    for (number, host) in [0, 1, 2, 1, 0].enumerated() {
      cluster.write(Int64(number % 2), on: host)
      cluster.run(for: .milliseconds(100))
      #expect(cluster.distinctValues == [Int64(number % 2)])
    }
    #expect(cluster.stamp(of: 0).generation < Settings().released)

    for host in 0..<3 { cluster.perform(.turnClock(host, by: .zero - HostClock.unset)) }

    expectTrueTime(ofWriteOn: 1, &cluster)
    try cluster.check()
  }

  /// Freezes host 2 with both of its clocks for a minute. In the middle of that minute, the others write 0.
  private func clusterWithResumedMachine() -> Cluster {
    var cluster = Cluster.sized(hosts: 3)
    cluster.perform(.pause(2))
    // A frozen machine receives nothing.
    cluster.partition([0, 1], [2])
    cluster.run(for: .seconds(30))
    cluster.write(0, on: 0)
    cluster.run(for: .seconds(30))
    cluster.heal()
    cluster.perform(.turnClock(2, by: .seconds(-60)))
    cluster.perform(.shiftUptime(2, by: .seconds(-60)))
    cluster.perform(.resume(2))
    return cluster
  }

  @Test func `a resumed machine that writes before it has heard anybody loses, and says so`() throws {
    var cluster = clusterWithResumedMachine()

    cluster.perform(.write(2, Write(.set(1)).waiting(for: .majority, within: .seconds(20))))
    try cluster.requireConvergence(within: .seconds(60))

    #expect(cluster.values == [0, 0, 0])
    #expect(cluster.lastReceipt?.outcome == .overwritten)
    #expect(cluster.reportedLosses == (overwritten: 1, unknown: 0))
  }

  @Test func `a resumed machine that has heard the others writes in order`() throws {
    var cluster = clusterWithResumedMachine()
    try cluster.requireConvergence(within: .seconds(60))
    cluster.run(for: .seconds(3))

    try writeAcrossPartition(&cluster, lone: 2)

    expectLastWriteWon(in: cluster)
  }
}
