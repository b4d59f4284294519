// Timed writes in scripted runs, where we know when each timer must end. The rules check that no timer ends early.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct TimedWriteTests {
  /// A cluster that has converged, with wall clocks that are hours apart.
  private func makeCluster(hosts: Int, seed: UInt64 = 1, disks: [Int] = [], voters: [Int] = []) -> Cluster {
    var configuration = ClusterConfiguration(seed: seed, hosts: hosts)
    configuration.disks = disks
    configuration.clockOffsets = (0..<hosts).map { host in .seconds(3600) * (host % 3) }
    if !voters.isEmpty { configuration.roles = ConsensusRoles(voters: voters, hosts: hosts) }
    var cluster = Cluster(configuration)
    cluster.run(for: .seconds(5))
    return cluster
  }

  /// Writes 1 for this duration, followed by 0, and lets the write spread. Returns when its timer is due.
  private func startTimer(for duration: Duration, on host: Int, _ cluster: inout Cluster) -> Instant {
    let end = cluster.time + duration
    cluster.perform(.write(host, Write(.setTimed(1, for: duration, then: 0))))
    cluster.run(for: .milliseconds(500))
    return end
  }

  /// Expects that all running nodes show 1 until just before `end`, and 0 once `lateness` has passed too.
  private func expectTimerEnd(
    at end: Instant, within lateness: Duration, _ cluster: inout Cluster,
    sourceLocation: SourceLocation = #_sourceLocation
  ) throws {
    cluster.run(until: end - .milliseconds(1))
    let before = cluster.distinctValues
    cluster.run(until: end + lateness)
    try cluster.check()
    let after = cluster.distinctValues
    #expect(before == [1], sourceLocation: sourceLocation)
    #expect(after == [0], sourceLocation: sourceLocation)
  }

  @Test(arguments: [false, true])
  func `twenty nodes end a timer within 5 ms, also without the writer`(killsWriter: Bool) throws {
    var cluster = makeCluster(hosts: 20)

    let end = startTimer(for: .seconds(5), on: 7, &cluster)
    if killsWriter { cluster.perform(.crash(7)) }

    try expectTimerEnd(at: end, within: .milliseconds(5), &cluster)
    #expect(cluster.reportedLosses.overwritten == 0)
    #expect(cluster.reportedLosses.unknown == 0)
  }

  @Test(arguments: [false, true])
  func `after a restart of all nodes, a timer goes by the clock, or with voters by the disks`(hasVoters: Bool) throws {
    var cluster = hasVoters ? makeCluster(hosts: 3, voters: [0, 1, 2]) : makeCluster(hosts: 3, disks: [0, 1, 2])
    // A process stores the time left once a minute, but more often just after its start.
    cluster.run(for: .seconds(60))
    let end = startTimer(for: .seconds(80), on: 0, &cluster)
    cluster.run(until: end - .seconds(15))

    for host in 0..<3 { cluster.perform(.crash(host)) }
    cluster.run(for: .seconds(8))
    cluster.startProcesses(on: 0..<3)

    // The last store was 60 s into the 80 s, so 20 s are left on the disks.
    try expectTimerEnd(at: hasVoters ? cluster.time + .seconds(20) : end, within: .milliseconds(100), &cluster)
  }

  @Test func `the rules excuse a late end if its wake-up was set while the host was busy`() throws {
    var cluster = makeCluster(hosts: 1)
    var lateEnds = 0

    // The host runs up to 200 ms late for the first 550 ms of a one-second timer. We repeat that, because the end is on
    // time if the node happens to wake for something else in between.
    for _ in 0..<10 {
      cluster.perform(.slow(0, .milliseconds(200)))
      cluster.perform(.write(0, Write(.setTimed(1, for: .seconds(1), then: 0))))
      cluster.run(for: .milliseconds(550))
      cluster.perform(.slow(0, .zero))
      cluster.run(for: .milliseconds(460))
      // The timer was due 10 ms ago.
      if cluster.distinctValues == [1] { lateEnds += 1 }
      cluster.run(for: .milliseconds(300))
      #expect(cluster.distinctValues == [0])
    }

    try cluster.check()
    #expect(lateEnds > 0)
  }

  @Test func `members correct the time left of a node that restarts`() throws {
    var cluster = makeCluster(hosts: 3, disks: [2])
    let end = startTimer(for: .seconds(10), on: 0, &cluster)

    cluster.perform(.crash(2))
    cluster.run(for: .seconds(5))
    cluster.perform(.start(2))
    cluster.run(for: .seconds(1))

    let shownTimeLeft = try #require(cluster.status(of: 2).timeLeft)
    let trueTimeLeft = end - cluster.time
    #expect(shownTimeLeft - trueTimeLeft < .milliseconds(5))
    try expectTimerEnd(at: end, within: .milliseconds(5), &cluster)
  }

  @Test(arguments: 1...5 as ClosedRange<UInt64>)
  func `a node that joins while a timer runs is ready only with the timed stamp`(seed: UInt64) throws {
    var cluster = makeCluster(hosts: 3, seed: seed)
    let end = startTimer(for: .seconds(5), on: 0, &cluster)
    let newcomer = cluster.addHost(seeds: .hosts(1))

    cluster.perform(.start(newcomer))
    let isReady = cluster.run(until: cluster.time + .milliseconds(100)) { cluster in
      cluster.status(of: newcomer).state.waitReason == nil
    }

    #expect(isReady)
    let timer = Stamp.Timer(duration: .seconds(5), then: 0)
    #expect(cluster.stamp(of: newcomer) == Stamp(generation: cluster.stamp(of: 0).generation, value: 1, timer: timer))
    try expectTimerEnd(at: end, within: .milliseconds(5), &cluster)
  }

  @Test(arguments: [10, 2000])
  func `voters end a timer within 0.1 s although their proposer is killed`(millisecondsBeforeEnd: Int) throws {
    var cluster = makeCluster(hosts: 5, voters: [0, 1, 2])
    let end = startTimer(for: .seconds(5), on: 4, &cluster)
    cluster.run(until: end - .milliseconds(millisecondsBeforeEnd))
    let proposerName = cluster.status(of: 0).consensus?.proposer
    let proposer = try #require((0..<3).first { "n\($0)" == proposerName })

    cluster.perform(.crash(proposer))

    try expectTimerEnd(at: end, within: .milliseconds(100), &cluster)
  }

  @Test(arguments: [false, true])
  func `voters end a timed initial stamp once, also if its time is up before they have met`(meetLate: Bool) throws {
    var configuration = ClusterConfiguration(seed: 1, hosts: 4)
    configuration.roles = ConsensusRoles(voters: [0, 1, 2], hosts: 4)
    configuration.roles?.initial = Stamp(generation: 70, value: 1, timer: Stamp.Timer(duration: .seconds(10), then: 0))
    var cluster = Cluster(configuration)
    // The timer is due after 10 s, but voters that meet only after 15 s cannot end it before then.
    let end = cluster.time + .seconds(meetLate ? 15 : 10)

    if meetLate {
      // Without voter 2, the voters cannot bootstrap.
      cluster.partition([0, 1, 3], [2])
      cluster.run(until: end - .milliseconds(1))
      cluster.heal()
    }
    try expectTimerEnd(at: end, within: .seconds(5), &cluster)

    // The follower has no disk, so it begins with the timer again.
    cluster.perform(.crash(3))
    cluster.perform(.start(3))
    cluster.run(for: .seconds(15))
    try cluster.check()
    #expect(cluster.distinctStamps == [Stamp(generation: 71, value: 0)])
  }

  @Test func `a timer that is due without a quorum ends as soon as the quorum returns`() throws {
    var cluster = makeCluster(hosts: 4, voters: [0, 1, 2])
    let end = startTimer(for: .seconds(2), on: 3, &cluster)

    for host in [1, 2] { cluster.perform(.crash(host)) }
    cluster.run(until: end + .seconds(5))
    #expect(cluster.status(of: 0).timeLeft == .zero)

    cluster.perform(.start(1))
    try expectTimerEnd(at: cluster.time, within: .seconds(2), &cluster)
  }
}
