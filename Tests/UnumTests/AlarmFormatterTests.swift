// Which facts make which alarm, and its words.

import Foundation
import SocketFixtures
import Testing

@testable import Unum
@testable import UnumCore

struct AlarmFormatterTests {
  private let address = Address(ipv4: 0x0A00_0001, port: 7946)

  /// The faults of a healthy node after this change.
  private func faults(
    size: Int? = nil, keys: KeyRing<ClusterKey>? = nil,
    _ change: (inout HealthSnapshot) -> Void = { _ in }
  ) -> [Alarm] {
    var configuration = UnumNode.Configuration.test()
    configuration.size = size
    var health = HealthSnapshot(state: NodeState(), activeCount: 1, latest: .initial)
    health.state.waitReason = nil
    health.state.connectivity = .first
    change(&health)
    let formatter = AlarmFormatter(
      name: "n3", configuration: configuration, advertised: AdvertisedAddress(address: address, source: .bound),
      seeds: ["a", "b:8080"], unresolved: [0: "unknown"])
    return formatter.faults(in: health, keys: keys)
  }

  private func expect(_ faults: [Alarm], _ kind: Alarm.Kind, says words: String, at: SourceLocation = #_sourceLocation)
  {
    #expect(faults.map(\.kind) == [kind], sourceLocation: at)
    #expect(faults.map { "\($0.headline). \($0.remedy)" }.joined().contains(words), sourceLocation: at)
  }

  private func consensus(_ problem: ConsensusProblem?) -> ConsensusStatus {
    ConsensusStatus(
      voters: [VoterStatus(name: "n2", state: .away)], duplicated: [], problem: problem, ballot: 1, round: 1,
      outcomes: OutcomeCounts())
  }

  @Test func `the disk and the voters say what is wrong with them`() {
    #expect(faults { $0.consensus = consensus(nil) }.isEmpty)
    expect(
      faults { $0.state.diskFailure = "no room" }, .diskFailed,
      says: "n3 takes no writes, because its disk failed (no room)")
    expect(
      faults { $0.consensus = consensus(.noMajority) }, .noQuorum,
      says: "no quorum (n2 is away). Start or reconnect n2.")
    expect(faults { $0.consensus = consensus(.disksLost) }, .noQuorum, says: "Stop the writers")
    expect(faults { $0.consensus = consensus(.noSeat) }, .noSeat, says: "has a new disk")
  }

  @Test func `a cut-off node says what it lacks`() {
    expect(faults { $0.state.connectivity = .alone }, .cutOff, says: "n3 reaches no other node")
    expect(
      faults(size: 5) { ($0.state.connectivity, $0.activeCount) = (.alone, 2) }, .cutOff,
      says: "n3 reaches only 1 other node")
    expect(
      faults { ($0.state.connectivity, $0.consensus, $0.activeCount) = (.alone, consensus(nil), 2) }, .cutOff,
      says: "no majority of the voters")
  }

  @Test func `a node that waits for a majority or for silent seeds is cut off`() {
    expect(
      faults { $0.state.waitReason = .withoutMajority(met: 1, needed: 2) }, .cutOff,
      says: "not ready (a majority is 2 nodes)")
    #expect(faults { $0.state.waitReason = .starting }.isEmpty)
    let silent = faults { ($0.state.waitReason, $0.areSeedsSilent) = (.starting, true) }
    expect(silent, .cutOff, says: "(a does not resolve: unknown, b:8080); 8080 is usually an HTTP port")
  }

  @Test func `a refused write counts the missing members that it does not name`() {
    _ = faults { health in
      (health.missingMembers, health.omittedMissingCount) = (["n1"], 2)
      let formatter = FailureFormatter(name: "n3", health: health)
      let error = formatter.notReady(.withoutMajority(met: 1, needed: 3), .notWritten)
      #expect(error.description.hasSuffix("Start or reconnect n1 and 2 more."))
    }
  }

  @Test func `a cut-off node names who is missing, or else the seeds that it has not reached`() {
    let raised = faults {
      ($0.state.connectivity, $0.areSeedsSilent, $0.reachedSeeds) = (.alone, true, [0])
      ($0.missingMembers, $0.omittedMissingCount) = (["n1", "10.0.0.3:7946"], 2)
    }
    expect(
      raised, .cutOff, says: "n3 cannot reach n1, 10.0.0.3:7946 and 2 more, so its value may be out of date. Start")
    let new = faults { ($0.state.connectivity, $0.areSeedsSilent, $0.reachedSeeds) = (.alone, true, [0]) }
    expect(new, .cutOff, says: "no seed has answered (b:8080)")
  }

  @Test func `seeds are not called silent if none is needed, or one is incompatible`() {
    #expect(faults { $0.areSeedsSilent = true }.isEmpty)
    let peer = IncompatiblePeer(.cluster, address)
    let incompatible = faults { ($0.state.connectivity, $0.areSeedsSilent, $0.incompatiblePeer) = (.alone, true, peer) }
    #expect(incompatible.first?.detail?.contains("no seed") == false)
    #expect(incompatible.first?.remedy == "Fix the alarm seed_incompatible first")
  }

  @Test func `a blocked member is blamed on UDP unless datagrams arrive with other keys`() {
    var member = HealthSnapshot.BlockedMember(name: "n2", address: address)
    expect(faults { $0.blockedMember = member }, .gossipBlocked, says: "n2 at 10.0.0.1:7946 over TCP but not UDP")
    member.unreadable = IncompatiblePeer(.otherKey, address)
    expect(faults { $0.blockedMember = member }, .gossipBlocked, says: "does not have. Give all nodes the same keys")
  }

  @Test func `the advice about an address depends on the complaint`() {
    let unreachable = AddressComplaint(problem: .unreachable, reporter: address)
    let bound = faults { $0.state.addressComplaint = unreachable }
    expect(bound, .addressUnreachable, says: "cannot reach n3 at its advertised address 10.0.0.1:7946")
    expect(bound, .addressUnreachable, says: "advertise to an address that leads to n3. If")
    let taken = faults { $0.state.addressComplaint = AddressComplaint(problem: .taken, reporter: address) }
    expect(taken, .addressUnreachable, says: "find another process")
  }

  @Test func `a wrong address raises no alarms for its consequences`() {
    let raised = faults {
      $0.state.addressComplaint = AddressComplaint(problem: .unreachable, reporter: address)
      $0.state.connectivity = .alone
      $0.blockedMember = HealthSnapshot.BlockedMember(name: "n2", address: address)
    }
    #expect(raised.map(\.kind) == [.addressUnreachable])
  }

  @Test func `a voter with a wrong address does not advise a recovery`() {
    let raised = faults {
      $0.state.addressComplaint = AddressComplaint(problem: .unreachable, reporter: address)
      $0.consensus = consensus(.noMajority)
    }
    #expect(raised.first { $0.kind == .noQuorum }?.remedy == "Fix the alarm address_unreachable first")
  }

  @Test func `a node says whether it waits for an incompatible seed`() {
    let peer = IncompatiblePeer(.otherKey, address)
    expect(faults { $0.incompatiblePeer = peer }, .seedIncompatible, says: "n3 ignores a seed")
    let held = faults { ($0.incompatiblePeer, $0.state.waitReason) = (peer, .blockedByPeer(peer)) }
    expect(held, .seedIncompatible, says: "n3 cannot join")
  }

  @Test func `a wrong key is copied, but a first key takes three steps`() throws {
    let peer = IncompatiblePeer(.otherKey, address)
    let keys = KeyRing([try EncryptionFixtures.key(1)])
    expect(faults(keys: keys) { $0.incompatiblePeer = peer }, .seedIncompatible, says: "Copy the current key file")
    expect(faults { $0.incompatiblePeer = peer }, .seedIncompatible, says: "three steps")
  }

  @Test func `a node says until when it cannot force a write`() {
    expect(faults { $0.cannotForceReason = .beforeRelease }, .cannotForce, says: "clock is set")
    let ahead = faults {
      $0.cannotForceReason = .stampAhead(milliseconds: 5_000)
      $0.latest = Stamp(generation: 2_000_000_000_123, value: 1)
    }
    expect(ahead, .cannotForce, says: "until 2033-05-18T03:33:20")
  }

  @Test func `a change of keys is finished when one key is required`() throws {
    let (one, two) = (try EncryptionFixtures.key(1), try EncryptionFixtures.key(2))
    #expect(faults(keys: KeyRing([one])).isEmpty)
    expect(faults(keys: KeyRing([one, two])), .keyChangeUnfinished, says: "key \(one.id) and key \(two.id)")
    for mode in [EncryptionMode.accept, .prefer] {
      expect(faults(keys: KeyRing([one], mode: mode)), .keyChangeUnfinished, says: "and plain datagrams")
    }
  }
}
