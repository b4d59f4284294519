// Rare situations that a rule or a trial can easily misjudge. A random seed stops reproducing a situation when the
// protocol changes, so each test scripts its situation and checks it with `#require`.
//
// `check` throws if any rule was broken. An action's first argument is a host.

import Testing
import UnumCore

@testable import UnumSimulation

@Suite(.simulationThreads) struct RegressionTests {
  // MARK: Voters

  @Test func `a read may miss a write whose voter has not heard of its sync yet`() throws {
    var configuration = ClusterConfiguration(seed: 1, hosts: 1)
    configuration.roles = ConsensusRoles(voters: [0], hosts: 1)
    var cluster = Cluster(configuration)
    cluster.run(for: .seconds(5))

    // The history checker needs each written value to be a multiple of `valueSpacing`.
    cluster.perform(.operate(0, .set(Schedule.valueSpacing), if: nil))
    cluster.run(for: .microseconds(20))
    // The disk syncs the write while the voter is paused.
    cluster.perform(.pause(0))
    cluster.run(for: .milliseconds(20))
    try #require(cluster.invariants.voting?.ledger.stamp.generation == 1)

    cluster.perform(.resume(0))
    cluster.perform(.operate(0, .read, if: nil))
    cluster.run(for: .seconds(1))

    let history = try #require(cluster.invariants.voting?.history)
    // The rules add reads of their own to the history, with a negative start. Find the client's read.
    let read = history.entries.last { $0.start > 0 }
    try #require(read?.stamp == .initial)
    #expect(cluster.stamp(of: 0).generation == 1)
    #expect(cluster.invariants.checkHistory(at: cluster.time) == nil)
  }

  // MARK: Lost writes

  @Test func `a member that lies may pass off its failed disk as a copy in memory`() throws {
    var configuration = ClusterConfiguration(seed: 1, hosts: 2)
    configuration.disks = [0, 1]
    var cluster = Cluster(configuration)
    cluster.run(for: .seconds(5))
    cluster.perform(.breakDisk(1))

    cluster.perform(.write(0, Write(.set(1), waitFor: .all)))
    for _ in 0..<10 {
      cluster.run(for: .milliseconds(100))
      cluster.perform(.forge(0, as: 1))
    }

    try #require(cluster.confirmedWaits == 1)
    try cluster.check()
  }

  /// The rules must not mistake the write's result for the notify's.
  @Test func `the rules track a write that is accepted while a notify is handled`() throws {
    var cluster = Cluster(ClusterConfiguration(seed: 1, hosts: 1))
    // The write waits for `firstStampTimeout`, which passes while the node is paused.
    cluster.run(for: Settings().firstStampTimeout - .milliseconds(1))
    cluster.write(1, on: 0)
    cluster.perform(.pause(0))
    cluster.run(for: .milliseconds(2))
    cluster.perform(.resume(0))
    try #require(cluster.stamp(of: 0) == .initial)

    // The first notify wakes the node, which accepts the write. The second replaces it with a stamp of unknown age.
    cluster.perform(.notify(0, ahead: 0, 0))
    try #require(cluster.values == [1])
    cluster.perform(.notify(0, ahead: 1, 0))
    cluster.run(for: .seconds(4))

    #expect(cluster.invariants.reportedLosses(of: 0) == (overwritten: 0, unknown: 1))
    try cluster.check()
  }

  @Test func `a write that was replaced before the disk had it is not the base of the next`() throws {
    var cluster = Cluster.settled(hosts: 2, disks: [0])
    cluster.perform(.slowDisk(0, .milliseconds(500)))
    cluster.write(1, on: 0)
    cluster.run(for: .milliseconds(1))
    cluster.write(0, on: 1)
    cluster.run(for: .milliseconds(100))
    try #require(cluster.stamp(of: 0).value == 0)
    try #require(cluster.invariants.hasPendingRequest(on: 0))

    cluster.perform(.write(0, Write(.setTimed(1, for: .seconds(60), then: nil))))
    cluster.run(for: .seconds(3))

    #expect(cluster.stamp(of: 1).timer?.then == 0)
    #expect(cluster.reportedLosses == (overwritten: 0, unknown: 0))
    try cluster.check()
  }

  // MARK: The end of the faults

  /// Probes take seconds, as a slow network and poor local health can make them.
  private var slowProbes: Settings {
    var settings = Settings()
    settings.period = .seconds(6)
    settings.probeTimeout = .seconds(5)
    return settings
  }

  /// Waits as a trial does after its faults, in a cluster that agrees for the moment.
  private func awaitLateEffects(_ cluster: inout Cluster) throws {
    try #require(cluster.disagreement() == nil)
    _ = Trial(seed: 1, hosts: cluster.hosts.count).settle(&cluster, lastStart: cluster.time)
    try cluster.check()
  }

  @Test func `a trial waits for the accusation of a probe that began under faults`() throws {
    var cluster = Cluster.settled(hosts: 3, settings: slowProbes)
    // A partition would fail the others' probes too, and sooner.
    cluster.drop([.ping, .pingRequest, .join], from: 0)
    // Wait until host 0 has begun a probe, and has sent all its pings in vain.
    cluster.run(until: cluster.time + slowProbes.period) { $0.nodes[0].probeEnd != nil }
    cluster.run(for: .seconds(1))
    // Let pings through again, but keep dropping joins. The node checks its address with a join now and then, and the
    // response would end the probe.
    cluster.drop([.join], from: 0)
    try #require(cluster.membershipLog.falseAlarms.suspicions == 0)

    try awaitLateEffects(&cluster)

    #expect(cluster.membershipLog.falseAlarms.suspicions > 0)
    cluster.drop([], from: 0)  // Stop dropping.
    QuiescenceCheck.run(on: &cluster)
    try cluster.check()
  }

  @Test(arguments: [false, true])
  func `a trial waits for a delayed stamp whose only holder is gone`(isNotify: Bool) throws {
    var cluster = Cluster.settled(hosts: 3)
    // The partition lasts just long enough to drop the datagrams that announce the write.
    cluster.partition([0, 1], [2])
    cluster.write(7, on: 2)
    cluster.heal()
    let stamp = cluster.stamp(of: 2)
    let receiver = cluster.hosts[0].address
    let target = NotifyTarget(receiver, http: receiver.with(port: DefaultPort.http))
    let notify = Effect.notify(target, stamp, provenance: cluster.hosts[2].provenance)
    let gossip = cluster.gossip(cluster.ownRecord(of: 2), stamp: stamp, from: 2, to: 0)
    let datagram = Effect.send(gossip, to: receiver)
    cluster.send(isNotify ? notify : datagram, from: 2, delay: .seconds(10))
    cluster.perform(.crash(2))
    cluster.settle(within: .seconds(5))
    try #require(cluster.stamp(of: 0) < stamp)

    try awaitLateEffects(&cluster)

    #expect(cluster.stamp(of: 0) == stamp)
    #expect(cluster.stamp(of: 1) == stamp)
  }

  /// The delayed refutation of a dead member brings it back, until the others find it dead again.
  @Test func `a trial settles again after a delayed datagram has ended the first agreement`() throws {
    var cluster = Cluster.settled(hosts: 3, settings: slowProbes)
    // The accusation bypasses the network. The partition drops the refutation that host 2 sends at once.
    cluster.partition([0, 1], [2])
    cluster.accuse(2, by: 1)
    cluster.heal()
    let refutation = cluster.gossip(cluster.ownRecord(of: 2), stamp: .initial, from: 2, to: 0)
    cluster.send(.send(refutation, to: cluster.hosts[0].address), from: 2, delay: .seconds(60))
    cluster.perform(.vanish(2))
    cluster.settle(within: .seconds(50))
    let agreedAt = cluster.time

    try awaitLateEffects(&cluster)

    try #require(cluster.membershipLog.changes.contains { $0.time > agreedAt && $0.to == .alive })
    #expect(cluster.disagreement() == nil)
  }

  /// Hosts 0 to 2 are each the only seed of another host, which could not rejoin without its seed.
  @Test func `a node's only seed returns after the faults, even if it was leaving then`() {
    var hostsLeftDown: Set<Int> = []
    for randomSeed: UInt64 in 1...100 {
      let schedule = Trial(seed: randomSeed, hosts: 7, kinds: []).schedule(from: Instant(microseconds: 0))
      let lastLeaveEnd = schedule.end + Settings().leaveTimeout
      let lateActions = schedule.planned.filter { $0.time > lastLeaveEnd }.map(\.action)
      for host in 0..<7 where !lateActions.contains(.start(host)) { hostsLeftDown.insert(host) }
    }

    let hostsAlwaysRestarted = Set(0..<7).subtracting(hostsLeftDown)
    #expect(hostsAlwaysRestarted == [0, 1, 2])
  }

  // MARK: Members

  /// The rules must allow this: a rumour is sent only a few times, and a node whose clock is a day behind ignores it.
  /// The test imitates such a node by dropping the rumour.
  @Test func `a leave that one member of six misses breaks no rule`() throws {
    var cluster = Cluster.settled(hosts: 7)
    cluster.mutation = Mutation()
    cluster.mutation?.event = { host, event in
      guard host == 0, case .received(let bytes, _) = event else { return event }
      let message = try! Wire.decode(bytes, cluster: Hash.of(Settings().clusterIdentity))
      let announcesLeave = message.rumours.contains { $0.state == .left }
      // Host 0 wakes up, but does not get the datagram.
      return announcesLeave ? .timePassed : event
    }

    // The check makes the last host leave.
    QuiescenceCheck.run(on: &cluster)

    let leaves = cluster.membershipLog.changes.filter { $0.to == .left && $0.observer != 6 }
    #expect(Set(leaves.map(\.observer)) == [1, 2, 3, 4, 5])
    try cluster.check()
  }

  @Test func `a paused node that has forgotten everybody need not accept a member's newer record`() throws {
    var settings = Settings()
    settings.tombstoneLifetime = .seconds(7)
    var cluster = Cluster.settled(hosts: 3, settings: settings)
    cluster.perform(.pause(0))
    cluster.run(for: .seconds(10))
    // Host 1 refutes an accusation, so its record is now newer than the one that host 0 holds.
    cluster.accuse(1, by: 2)
    let record = cluster.ownRecord(of: 1)
    let bytes = cluster.gossip(record, stamp: .initial, from: 1, to: 0)
    let arrival = Event.received(bytes, from: record.address)
    try #require(IncarnationRules.outdatedSenderRecord(for: arrival, in: cluster.nodes[0]) != nil)

    // The datagram is the only one that waits in the socket's buffer.
    cluster.hosts[0].socket = [(Packet(bytes: bytes, source: record.address), cluster.time)]
    cluster.perform(.resume(0))

    #expect(cluster.nodes[0].claim(about: record.address) == nil)
    try cluster.check()
  }

  // MARK: Liars

  /// A cluster in which host 1 has a process that never held the initial stamp, and no longer reaches host 0.
  private func clusterWithRestoredMember() -> Cluster {
    var cluster = Cluster.settled(hosts: 3, disks: [1])
    cluster.write(7, on: 1)
    cluster.run(for: .seconds(1))
    cluster.perform(.crash(1))
    cluster.perform(.start(1))
    cluster.run(for: .seconds(5))
    cluster.partition([0], [1])
    return cluster
  }

  /// Expects that host 0 shows host 1's present incarnation with the initial stamp, and that no rule blames it.
  private func expectLieIsExcused(_ cluster: inout Cluster) throws {
    cluster.run(for: .seconds(1))
    // What host 0 knows about host 1's copy of the value.
    let shown = try #require(cluster.nodes[0].copy(of: cluster.hosts[1].address))
    #expect(shown.incarnation == cluster.ownRecord(of: 1).incarnation)
    #expect(shown.stamp == .initial)
    try cluster.check()
  }

  @Test func `a forged stamp breaks no rule when the member later reaches the forged incarnation`() throws {
    var cluster = clusterWithRestoredMember()
    var lie = cluster.ownRecord(of: 1)
    lie.incarnation += 1
    cluster.invariants.allowClaim(
      Adversary.Claim(address: lie.address, incarnation: lie.incarnation, source: lie.address))

    cluster.receive(Packet(bytes: cluster.gossip(lie, stamp: .initial, from: 1, to: 0), source: lie.address), on: 0)
    cluster.accuse(1, by: 2)

    try expectLieIsExcused(&cluster)
  }

  /// The node knows the member's new incarnation only from others, so the liar is the first to name its stamp.
  @Test func `a forged stamp for a member's current incarnation breaks no rule`() throws {
    var cluster = clusterWithRestoredMember()
    cluster.accuse(1, by: 2)
    cluster.run(for: .seconds(1))

    // The adversary sends host 0 a lie in host 1's name.
    cluster.perform(.forge(0, as: 1))

    try expectLieIsExcused(&cluster)
  }
}
