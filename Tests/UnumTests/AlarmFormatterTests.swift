// Which health snapshot raises which alarm, and with what text.
//
// The node is n3. Its seeds are "a" (index 0), which does not resolve, and "b:8080" (index 1). `activeCount` includes
// the node itself.

import Foundation
import SocketFixtures
import SystemPackage
import Testing

@testable import Unum
@testable import UnumCore

struct AlarmFormatterTests {
  private let address = Address(ipv4: 0x0A00_0001, port: 7946)

  private func healthySnapshot() -> HealthSnapshot {
    var health = HealthSnapshot(state: NodeState(), activeCount: 1, latest: .initial)
    health.state.waitReason = nil
    // The first node of a cluster needs no peers.
    health.state.connectivity = .first
    return health
  }

  /// The faults of a healthy node after this change.
  private func faults(
    size: Int? = nil, keys: KeyRing<ClusterKey>? = nil, diskError: DiskError? = nil,
    refusal: UDPTransport.Refusal? = nil, seedsInOtherFamily: Set<Int> = [],
    _ change: (inout HealthSnapshot) -> Void = { _ in }
  ) -> [Alarm] {
    var configuration = UnumNode.Configuration.test()
    configuration.size = size
    var health = healthySnapshot()
    change(&health)
    let formatter = AlarmFormatter(
      name: "n3", configuration: configuration, advertised: AdvertisedAddress(address: address, source: .bound),
      bound: address, seeds: ["a", "b:8080"], unresolved: [0: "unknown"], seedsInOtherFamily: seedsInOtherFamily,
      diskError: diskError, refusal: refusal)
    return formatter.faults(in: health, keys: keys)
  }

  /// Expects exactly one alarm, of this kind, whose headline and remedy contain the text.
  private func expectAlarm(
    _ faults: [Alarm], _ kind: Alarm.Kind, containing text: String, sourceLocation: SourceLocation = #_sourceLocation
  ) {
    let message = faults.map { "\($0.headline). \($0.remedy)" }.joined()
    #expect(faults.map(\.kind) == [kind], sourceLocation: sourceLocation)
    #expect(message.contains(text), sourceLocation: sourceLocation)
  }

  private func consensus(_ problem: ConsensusProblem?) -> ConsensusStatus {
    ConsensusStatus(
      voters: [VoterStatus(name: "n2", state: .away)], duplicated: [], problem: problem, ballot: 1, round: 1,
      outcomes: OutcomeCounts())
  }

  @Test(arguments: [
    (error: DiskError?.none, advice: "its disk hangs (why). Check that disk; n3 needs no restart"),
    (error: .writeFailed(cause: "why"), advice: "its disk failed (why). Repair the disk, and restart n3"),
    (error: DiskError(ofWrite: Errno.noSpace), advice: "its disk is full (why). Make room, and restart n3"),
    (error: .removed, advice: "because why. If it was moved, move it back"),
    (error: .modified, advice: "because why. Find out what changed"),
  ])
  func `each failure of the store has its own remedy`(error: DiskError?, advice: String) {
    expectAlarm(faults(diskError: error) { $0.state.diskFailure = "why" }, .diskFailed, containing: advice)
  }

  @Test func `each problem of the voters raises an alarm with the cause`() {
    #expect(faults { $0.consensus = consensus(nil) }.isEmpty)
    expectAlarm(
      faults { $0.consensus = consensus(.noQuorum) }, .noQuorum,
      containing:
        "no quorum of the voters (n2 is away). Ask another host first. If none reaches a quorum, start or reconnect n2."
    )
    expectAlarm(faults { $0.consensus = consensus(.disksLost) }, .noQuorum, containing: "Stop the writers")
    expectAlarm(faults { $0.consensus = consensus(.noSeat) }, .noSeat, containing: "with a new disk")
  }

  @Test func `a cut-off node says what it lacks`() {
    expectAlarm(faults { $0.state.connectivity = .cutOff }, .cutOff, containing: "n3 reaches no other node")

    let inMinority = faults(size: 5) {
      $0.state.connectivity = .cutOff
      $0.activeCount = 2
    }
    expectAlarm(inMinority, .cutOff, containing: "n3 expects 5 nodes, but knows only 2")

    let withVoters = faults {
      $0.state.connectivity = .cutOff
      $0.consensus = consensus(nil)
      $0.activeCount = 2
    }
    expectAlarm(withVoters, .cutOff, containing: "no majority of the voters")
  }

  @Test func `a node that waits for a majority or for silent seeds is cut off`() {
    expectAlarm(
      faults { $0.state.waitReason = .withoutMajority(met: 1, needed: 2) }, .cutOff,
      containing: "not ready (a majority is 2 nodes)")
    #expect(faults { $0.state.waitReason = .starting }.isEmpty)

    let silent = faults {
      $0.state.waitReason = .starting
      $0.areSeedsSilent = true
    }
    expectAlarm(silent, .cutOff, containing: "(a does not resolve: unknown, b:8080); 8080 is usually an HTTP port")
  }

  @Test(arguments: [
    (SilentSeed.own("b:8080"), "n3 has no value, and its seed b:8080 does not answer"),
    (.ofMember("n2"), "n3 has no value, and a seed of n2 does not answer"),
  ])
  func `a node without a value names the silent seed, and each way to start without it`(
    seed: SilentSeed, detail: String
  ) {
    let remedy =
      "Start that seed, or let UDP through to it. Only if nobody has written yet, begin without it: "
      + "force a write (?force or --force), or restart with the setting size or the setting startsAlone"

    #expect(faults { $0.state.waitReason = .silentSeed(seed) } == [Alarm(.cutOff, detail, remedy: remedy)])
  }

  @Test func `a node without a value whose seeds are all silent says what is wrong with each`() {
    let raised = faults {
      $0.state.waitReason = .silentSeed(.own("a"))
      $0.areSeedsSilent = true
    }

    expectAlarm(
      raised, .cutOff, containing: "n3 has no value, and no seed has answered (a does not resolve: unknown, b")
  }

  @Test func `a seed with another cluster's value has a remedy for joining, and one for staying apart`() {
    let raised = faults { $0.incompatiblePeer = IncompatiblePeer(.otherValue, address) }

    expectAlarm(raised, .seedIncompatible, containing: "10.0.0.1:7946 and n3 hold the values of different clusters")
    #expect(
      raised.first?.remedy
        == "To join them, stop the side whose value may be lost, and empty its data directories. "
        + "To keep them apart, correct the setting seeds on n3")
  }

  @Test func `a refused write does not say to start a member that may be retired`() {
    var health = healthySnapshot()
    health.missing = MissingNodes(names: ["n1", "n2"], size: 2, activeCount: 1)
    let formatter = FailureFormatter(name: "n3", health: health, configuration: .test())

    let error = formatter.notReady(.withoutMajority(met: 1, needed: 3), .notWritten)

    #expect(error.description.hasSuffix("Start or reconnect some of n1, n2, but none that you have retired."))
  }

  @Test func `a cut-off node names who is missing, or else the seeds that it has not reached`() {
    let raised = faults {
      $0.state.connectivity = .cutOff
      $0.areSeedsSilent = true
      $0.reachedSeeds = [0]
      $0.missing = MissingNodes(names: ["n1", "n2"], size: 3, activeCount: 1)
    }
    expectAlarm(
      raised, .cutOff,
      containing: "n3 cannot reach n1, n2, so its value may be out of date. Start")

    let withoutMissingMembers = faults {
      $0.state.connectivity = .cutOff
      $0.areSeedsSilent = true
      $0.reachedSeeds = [0]
    }
    expectAlarm(withoutMissingMembers, .cutOff, containing: "no seed has answered (b:8080)")
  }

  @Test func `a node whose peers were stopped does not blame the network`() {
    let raised = faults {
      $0.state.connectivity = .cutOff
      $0.missing = MissingNodes(names: ["n1", "n2"], size: 3, activeCount: 1, left: ["n1", "n2"])
    }

    expectAlarm(raised, .cutOff, containing: "n3 cannot reach n1, n2 (stopped), so")
    expectAlarm(raised, .cutOff, containing: #"Start them. If gone for good, follow "Retire a host" in"#)
  }

  @Test func `seeds are not called silent if none is needed, or one is incompatible`() {
    #expect(faults { $0.areSeedsSilent = true }.isEmpty)

    let peer = IncompatiblePeer(.cluster, address)
    let incompatible = faults {
      $0.state.connectivity = .cutOff
      $0.areSeedsSilent = true
      $0.incompatiblePeer = peer
    }
    #expect(incompatible.first?.detail?.contains("no seed") == false)
    #expect(incompatible.first?.remedy == "Fix the alarm seed_incompatible first")
  }

  @Test func `the advice about another cluster's seed says how the value can be lost`() {
    let raised = faults { $0.incompatiblePeer = IncompatiblePeer(.cluster, address) }

    expectAlarm(raised, .seedIncompatible, containing: "on all nodes starts a new cluster, without the value")
    expectAlarm(raised, .seedIncompatible, containing: #"follow "Turn voters on or off, or rename a cluster" in"#)
  }

  @Test func `a blocked member is blamed on UDP unless datagrams arrive with other keys`() {
    var member = HealthSnapshot.BlockedMember(name: "n2", address: address)
    expectAlarm(
      faults { $0.blockedMember = member }, .gossipBlocked,
      containing: "n2 runs, but n3 gets no answer over UDP from 10.0.0.1:7946. Open that UDP port")

    member.unreadable = IncompatiblePeer(.otherKey, address)
    expectAlarm(
      faults { $0.blockedMember = member }, .gossipBlocked, containing: "does not have. Give all nodes the same keys")
  }

  @Test func `the advice about an address depends on the complaint`() {
    let unreachable = AddressComplaint(problem: .unreachable, reporter: address)
    let raised = faults { $0.state.addressComplaint = unreachable }
    expectAlarm(raised, .addressUnreachable, containing: "cannot reach n3 at its advertised address 10.0.0.1:7946")
    expectAlarm(raised, .addressUnreachable, containing: "advertise to an address that leads to n3. If")

    let taken = faults { $0.state.addressComplaint = AddressComplaint(problem: .taken, reporter: address) }
    expectAlarm(taken, .addressUnreachable, containing: "find another process")
  }

  @Test func `a refused node that gets no acks either blames its port, and not its address`() {
    let raised = faults {
      $0.state.addressComplaint = AddressComplaint(problem: .unreachable, reporter: address)
      $0.isIsolated = true
    }
    expectAlarm(raised, .addressUnreachable, containing: "no datagram reaches it at 10.0.0.1:7946. Open that UDP port")
  }

  @Test func `a node that is cut off from a running member does not advise to start it`() {
    let raised = faults {
      $0.state.connectivity = .cutOff
      $0.blockedMember = HealthSnapshot.BlockedMember(name: "n2", address: address)
      $0.isIsolated = true
    }
    #expect(Set(raised.map(\.remedy)) == ["Let UDP pass between n3 and n2, in both directions"])
  }

  @Test(arguments: [
    (target: "10.0.0.2:7946", error: Errno.notPermitted, remedy: "Check the outgoing firewall and the routes on n3"),
    (target: "[fd00::2]:7946", error: .addressFamilyNotSupported, remedy: "to [::]:7946, which takes IPv4 and IPv6"),
  ])
  func `the consequences of a refused datagram share its remedy`(target: String, error: Errno, remedy: String) throws {
    let target = try #require(Address(text: target))

    let raised = faults(refusal: UDPTransport.Refusal(error: error, target: target)) {
      $0.state.connectivity = .cutOff
      $0.consensus = consensus(.noQuorum)
      $0.blockedMember = HealthSnapshot.BlockedMember(name: "n2", address: target)
    }

    #expect(raised.map(\.kind) == [.noQuorum, .sendRefused, .cutOff, .gossipBlocked])
    for alarm in raised { #expect(alarm.remedy.hasSuffix(remedy)) }
  }

  @Test func `seeds of the other address family have the bind address as their remedy`() {
    let raised = faults(seedsInOtherFamily: [0]) {
      $0.state.waitReason = .starting
      $0.areSeedsSilent = true
      $0.reachedSeeds = [1]
    }
    expectAlarm(raised, .cutOff, containing: "(a has no IPv4 address). Set ")
    expectAlarm(raised, .cutOff, containing: "bind to [::]:7946")
  }

  @Test func `a wrong address raises no alarms for its consequences`() {
    let raised = faults {
      $0.state.addressComplaint = AddressComplaint(problem: .unreachable, reporter: address)
      $0.state.connectivity = .cutOff
      $0.blockedMember = HealthSnapshot.BlockedMember(name: "n2", address: address)
    }
    #expect(raised.map(\.kind) == [.addressUnreachable])
  }

  @Test func `a voter with a wrong address does not advise a recovery`() {
    let raised = faults {
      $0.state.addressComplaint = AddressComplaint(problem: .unreachable, reporter: address)
      $0.consensus = consensus(.noQuorum)
    }
    #expect(raised.first { $0.kind == .noQuorum }?.remedy == "Fix the alarm address_unreachable first")
  }

  @Test func `a node says whether it waits for an incompatible seed`() {
    let peer = IncompatiblePeer(.noKey, address)
    expectAlarm(faults { $0.incompatiblePeer = peer }, .seedIncompatible, containing: "but n3 requires one. Give")

    let blocked = faults {
      $0.incompatiblePeer = peer
      $0.state.waitReason = .blockedByPeer(peer)
    }
    expectAlarm(blocked, .seedIncompatible, containing: "n3 cannot join")
  }

  @Test func `the remedy for a wrong key is to copy the file, and for a missing key to add one in three steps`() throws
  {
    let peer = IncompatiblePeer(.otherKey, address)
    let keys = KeyRing([try EncryptionFixtures.key(1)])

    expectAlarm(
      faults(keys: keys) { $0.incompatiblePeer = peer }, .seedIncompatible, containing: "the same key file. If either")
    expectAlarm(faults { $0.incompatiblePeer = peer }, .seedIncompatible, containing: "three steps")
  }

  @Test(arguments: [
    (ours: ["n2", "n3"], theirs: ["n1"], detail: "n1 has a different key from n2, n3"),
    (ours: ["n3"], theirs: ["n1", "n2"], detail: "n3 has a different key from n1, n2"),
  ])
  func `a wrong key is blamed on the smaller group`(ours: [String], theirs: [String], detail: String) throws {
    let raised = faults(keys: KeyRing([try EncryptionFixtures.key(1)])) {
      $0.incompatiblePeer = IncompatiblePeer(.otherKey, address)
      $0.incompatiblePeerName = "n1"
      $0.compatibleNames = ours
      $0.incompatibleNames = theirs
    }

    #expect(raised == [Alarm(.seedIncompatible, detail, remedy: "Give all nodes the same key file")])
  }

  @Test(arguments: [
    (HealthSnapshot.ClockFault.unset, "the clock of n3 is not set", "Set the clock"),
    (
      .behindCluster, "the clock of n3 is more than a second behind the cluster's clock",
      "Check the clocks of all nodes"
    ),
    (
      .aheadOfCluster, "the clock of n3 is more than a second ahead of the cluster's clock",
      "Check the clocks of all nodes"
    ),
    (
      .generationAhead, "the next generation is more than a second ahead of the clock of n3",
      "Check the clocks of all nodes. A small lead ends by itself; otherwise follow "
        + "\"Discard a stamp that is years ahead\" in \(Alarm.runbooks)"
    ),
  ])
  func `each fault of the clock has its own text`(fault: HealthSnapshot.ClockFault, detail: String, remedy: String) {
    let raised = faults { $0.clockFault = fault }

    #expect(raised.map(\.name) == ["clock_wrong"])
    #expect(raised.first?.detail == detail)
    #expect(raised.first?.remedy == remedy)
  }

  @Test func `a change of keys is finished when one key is required`() throws {
    let one = try EncryptionFixtures.key(1)
    let two = try EncryptionFixtures.key(2)

    #expect(faults(keys: KeyRing([one])).isEmpty)
    expectAlarm(faults(keys: KeyRing([one, two])), .keyChangeUnfinished, containing: "key \(one.id) and key \(two.id)")
    for mode in [EncryptionMode.accept, .prefer] {
      expectAlarm(faults(keys: KeyRing([one], mode: mode)), .keyChangeUnfinished, containing: "and plain datagrams")
    }
  }
}
