// Timed writes in scripted runs, where we know when each node must show the end. The rules check that none is early.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct TimedWriteTests {
  /// A cluster that has converged, with wall clocks that are hours apart.
  private func cluster(_ hosts: Int, seed: UInt64 = 1, disks: [Int] = [], voters: [Int] = []) -> Cluster {
    var configuration = ClusterConfiguration(seed: seed, hosts: hosts)
    configuration.disks = disks
    configuration.clockOffsets = (0..<hosts).map { .seconds($0 % 3 * 3600) }
    if !voters.isEmpty { configuration.roles = ConsensusRoles(voters: voters, hosts: hosts) }
    var cluster = Cluster(configuration)
    cluster.run(for: .seconds(5))
    return cluster
  }

  /// Writes 1, with 0 to follow, and lets it spread.
  /// - Returns: when its time is up.
  private func write(for duration: Duration, on host: Int, _ cluster: inout Cluster) -> Instant {
    let end = cluster.time + duration
    cluster.perform(.write(host, .setTimed(1, for: duration, then: 0)))
    cluster.run(for: .milliseconds(500))
    return end
  }

  /// All running nodes show 1 until just before this time, and 0 this long after it.
  private func expectEnd(
    at end: Instant, within lateness: Duration, _ cluster: inout Cluster,
    sourceLocation: SourceLocation = #_sourceLocation
  ) throws {
    cluster.run(until: end - .milliseconds(1))
    let before = values(cluster)
    cluster.run(until: end + lateness)
    try cluster.check()
    let after = values(cluster)
    #expect(before == [1] && after == [0], sourceLocation: sourceLocation)
  }

  private func values(_ cluster: Cluster) -> Set<Int64> { Set(cluster.running.map { cluster.stamp(of: $0).value }) }

  @Test(arguments: [false, true])
  func `twenty nodes end a write within 5 ms, also without the node that took it`(killsWriter: Bool) throws {
    var cluster = cluster(20)
    let end = write(for: .seconds(5), on: 7, &cluster)
    if killsWriter { cluster.perform(.crash(7)) }
    try expectEnd(at: end, within: .milliseconds(5), &cluster)
    #expect(cluster.reportedLosses == (0, 0))
  }

  @Test(arguments: [[], [0, 1, 2]])
  func `after a restart of all, the count goes on from the last minute on the disks`(voters: [Int]) throws {
    var cluster = cluster(3, disks: voters.isEmpty ? [0, 1, 2] : [], voters: voters)
    // A younger process stores more often.
    cluster.run(for: .seconds(60))
    let end = write(for: .seconds(80), on: 0, &cluster)
    cluster.run(until: end - .seconds(15))
    for host in 0..<3 { cluster.perform(.crash(host)) }
    cluster.run(for: .seconds(100))
    for host in 0..<3 { cluster.perform(.start(host)) }
    try expectEnd(at: cluster.time + .seconds(20), within: .milliseconds(100), &cluster)
  }

  @Test func `the rules excuse a late end if its wake-up was set while the host was busy`() throws {
    var cluster = cluster(1)
    var lateEnds = 0
    // In some rounds the node wakes for something else first, and then sets a punctual wake-up.
    for _ in 0..<10 {
      cluster.perform(.slow(0, .milliseconds(200)))
      cluster.perform(.write(0, .setTimed(1, for: .seconds(1), then: 0)))
      cluster.run(for: .milliseconds(550))
      cluster.perform(.slow(0, .zero))
      cluster.run(for: .milliseconds(460))
      if values(cluster) == [1] { lateEnds += 1 }
      cluster.run(for: .milliseconds(300))
      #expect(values(cluster) == [0])
    }
    try cluster.check()
    #expect(lateEnds > 0)
  }

  @Test func `members correct the count of a node that restarts`() throws {
    var cluster = cluster(3, disks: [2])
    let end = write(for: .seconds(10), on: 0, &cluster)
    cluster.perform(.crash(2))
    cluster.run(for: .seconds(5))
    cluster.perform(.start(2))
    cluster.run(for: .seconds(1))
    let left = try #require(cluster.status(of: 2).timeLeft)
    #expect(left - (end - cluster.time) < .milliseconds(5))
    try expectEnd(at: end, within: .milliseconds(5), &cluster)
  }

  @Test(arguments: 1...5 as ClosedRange<UInt64>)
  func `a node that joins while a timer runs is ready only with the timed stamp`(seed: UInt64) throws {
    var cluster = cluster(3, seed: seed)
    let end = write(for: .seconds(5), on: 0, &cluster)
    let newcomer = cluster.addHost(seeds: [[1]])
    cluster.perform(.start(newcomer))
    var first: Stamp?
    cluster.run(until: cluster.time + .milliseconds(100)) { cluster in
      if cluster.status(of: newcomer).state.waitReason == nil { first = cluster.stamp(of: newcomer) }
      return first != nil
    }
    #expect(first == Stamp(generation: 1, value: 1, timer: Stamp.Timer(duration: .seconds(5), then: 0)))
    try expectEnd(at: end, within: .milliseconds(5), &cluster)
  }

  @Test(arguments: [10, 2000])
  func `voters end a write within 0.1 s although their proposer is killed before`(milliseconds: Int) throws {
    var cluster = cluster(5, voters: [0, 1, 2])
    let end = write(for: .seconds(5), on: 4, &cluster)
    cluster.run(until: end - .milliseconds(milliseconds))
    let name = cluster.status(of: 0).consensus?.proposer
    cluster.perform(.crash(try #require((0..<3).first { "n\($0)" == name })))
    try expectEnd(at: end, within: .milliseconds(100), &cluster)
  }

  @Test(arguments: [false, true])
  func `voters end a timed initial stamp once, also if its time is up before they have met`(isLate: Bool) throws {
    var configuration = ClusterConfiguration(seed: 1, hosts: 4)
    configuration.roles = ConsensusRoles(voters: [0, 1, 2], hosts: 4)
    configuration.roles?.initial = Stamp(text: "70.1.10000.0")!
    var cluster = Cluster(configuration)
    let end = cluster.time + .seconds(isLate ? 15 : 10)
    if isLate { cluster.partition([0, 1, 3], [2]) }
    cluster.run(until: end - .milliseconds(1))
    if isLate { cluster.heal() }
    try expectEnd(at: end, within: .seconds(5), &cluster)
    // The follower has no disk, so it begins with the timer again.
    cluster.perform(.crash(3))
    cluster.perform(.start(3))
    cluster.run(for: .seconds(15))
    try cluster.check()
    #expect(Set(cluster.running.map { cluster.stamp(of: $0) }) == [Stamp(generation: 71, value: 0)])
  }

  @Test func `without a quorum the end waits, and it comes as soon as there is one`() throws {
    var cluster = cluster(4, voters: [0, 1, 2])
    let end = write(for: .seconds(2), on: 3, &cluster)
    for host in [1, 2] { cluster.perform(.crash(host)) }
    cluster.run(until: end + .seconds(5))
    #expect(cluster.status(of: 0).timeLeft == .zero)
    cluster.perform(.start(1))
    try expectEnd(at: cluster.time, within: .seconds(2), &cluster)
  }
}
