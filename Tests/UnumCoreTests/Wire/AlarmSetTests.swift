// Alarms on the wire: which datagrams have them, and what their bits mean.

import Testing

@testable import UnumCore

struct AlarmSetTests {
  private static let alarms = AlarmSet(kinds: [.noQuorum])

  /// Pings the node from `peer`, and returns the node's ack.
  private func ack(to peer: Peer, _ fixture: inout NodeFixture) throws -> Sent {
    let effects = fixture.receive(.ping(target: Peer(0).address), from: peer, nonce: 1)
    return try #require(effects.sent(.ack).first)
  }

  @Test func `each bit keeps its meaning, and an unknown one has a number`() {
    let names = [
      "disk_failed", "no_quorum", "no_seat", "address_unreachable", "send_refused", "cut_off", "seed_incompatible",
      "clock_wrong", "watch_failing", "secrets_refused", "certificate_expiring", "key_change_unfinished",
      "disk_degraded", "watch_missing", "duplicate_voter", "initial_values_differ", "gossip_blocked", "alarm_31",
    ]
    let bits0To16And31 = AlarmSet(rawValue: 0x8001_FFFF)
    #expect(bits0To16And31.names == names)

    for kind in Alarm.Kind.allCases { #expect(AlarmSet(kinds: [kind]).names == [kind.name]) }
  }

  @Test func `only acks carry alarms, which take four bytes if there are any`() throws {
    var fixture = NodeFixture.preloaded(peers: 2)

    let effects = fixture.handle(.alarmsChanged(Self.alarms))
    #expect(effects.isEmpty)

    let raised = try ack(to: Peer(1), &fixture)
    let otherDatagrams = fixture.advance(by: .seconds(1)).sent
    #expect(!otherDatagrams.isEmpty)
    #expect(otherDatagrams.allSatisfy { $0.message.alarms?.isEmpty == true })

    _ = fixture.handle(.alarmsChanged([]))
    let ended = try ack(to: Peer(1), &fixture)
    #expect(raised.message.alarms == Self.alarms)
    #expect(ended.message.alarms?.isEmpty == true)
    #expect(ended.size == raised.size - 4)
  }

  @Test func `an unverified peer is not told which alarms there are`() throws {
    var fixture = NodeFixture.preloaded(peers: 2)
    let unverifiedPeer = Peer(9)
    let before = try ack(to: unverifiedPeer, &fixture)
    _ = fixture.handle(.alarmsChanged(Self.alarms))
    let after = try ack(to: unverifiedPeer, &fixture)

    // An empty set means that there are no alarms. Nil means that there are some, but that they are withheld.
    #expect(before.message.alarms?.isEmpty == true)
    #expect(after.message.alarms == nil)
    #expect(after.size == before.size)
  }
}
