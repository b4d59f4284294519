import Testing

@testable import UnumCore

struct PendingRequestsTests {
  private func at(_ seconds: Int64) -> Instant { Instant(microseconds: seconds * 1_000_000) }

  @Test func `a request accepts one response`() {
    var pending = PendingRequests(key: SecretKey(low: 1, high: 2))
    let nonce = pending.addRequest(to: Peer(1).address, for: .probe, at: at(0))
    #expect(pending.find(nonce)?.target == Peer(1).address)
    #expect(pending.recordResponse(nonce) == true)
    #expect(pending.recordResponse(nonce) == false)
    pending.reopen(nonce)
    #expect(pending.recordResponse(nonce) == true)
    #expect(pending.recordResponse(nonce &+ 1) == false)
  }

  /// There are thousands a second while clients wait, and probes need the room.
  @Test func `an acknowledged ping for a copy takes no room`() {
    var pending = PendingRequests(key: SecretKey(low: 1, high: 2))
    let probe = pending.addRequest(to: Peer(1).address, for: .probe, at: at(0))
    for number in 0..<10_000 as Range<Int64> {
      let nonce = pending.addRequest(to: Peer(2).address, for: .copy, at: Instant(microseconds: 250 * number))
      // The network may bring the response twice.
      let counted = (0..<2).map { _ in pending.recordResponse(nonce) }
      #expect(counted == [true, false])
      #expect(pending.find(nonce) != nil)
    }
    #expect(pending.find(probe) != nil)
  }

  @Test func `a response after five seconds matches no request`() {
    var pending = PendingRequests(key: SecretKey(low: 1, high: 2))
    let old = pending.addRequest(to: Peer(1).address, for: .probe, at: at(0))
    let young = pending.addRequest(to: Peer(1).address, for: .probe, at: at(5))
    #expect(pending.find(old) != nil)
    _ = pending.addRequest(to: Peer(1).address, for: .probe, at: at(6))
    #expect(pending.find(old) == nil)
    #expect(pending.find(young) != nil)
  }

  @Test func `a flood of requests evicts the oldest, so the list stays short`() {
    var pending = PendingRequests(key: SecretKey(low: 1, high: 2))
    let nonces = (0..<5_000).map { _ in
      pending.addRequest(to: Peer(1).address, for: .probe, at: at(0))
    }
    #expect(nonces.count { pending.find($0) != nil } == 4_096)
    #expect(pending.find(nonces[4_999]) != nil)
  }

  @Test func `no nonce is zero, which means that no response is wanted, and none repeats`() {
    var pending = PendingRequests(key: SecretKey(low: 1, high: 2))
    let nonces = (0..<1_000).map { _ in
      pending.addRequest(to: Peer(1).address, for: .probe, at: at(0))
    }
    #expect(Set(nonces).count == 1_000)
    #expect(!nonces.contains(0))
  }

  @Test func `a response with a guessed nonce, or from the wrong sender, is refused`() throws {
    var fixture = NodeFixture()
    fixture.join([Peer(1), Peer(2)], responding: false)
    let before = fixture.node.outbox.counters.dropCount(.unsolicited)
    let ping = try #require(fixture.advance(by: .seconds(1)).sent(.ping, to: Peer(1).address).last)
    let trip = fixture.member(Peer(1))?.roundTrip
    fixture.receive(.ack, from: Peer(1), nonce: ping.message.nonce &+ 1)
    fixture.receive(.ack, from: Peer(2), nonce: ping.message.nonce)
    fixture.receive(.page(more: false), from: Peer(1), nonce: ping.message.nonce)
    #expect(fixture.node.outbox.counters.dropCount(.unsolicited) == before + 3)
    #expect(fixture.member(Peer(1))?.roundTrip == trip)
    fixture.receive(.ack, from: Peer(1), nonce: ping.message.nonce)
    #expect(fixture.node.outbox.counters.dropCount(.unsolicited) == before + 3)
    #expect(fixture.member(Peer(1))?.roundTrip != trip)
  }

  @Test func `an incompatible response is matched to its join by hash, and a bare header by its source`() {
    var pending = PendingRequests(key: SecretKey(low: 1, high: 2))
    let (contact, header) = ([1, 2, 3] as [UInt8], Header(cluster: 7))
    pending.joinSent(contact, nonce: pending.addRequest(to: Peer(1).address, for: .join, at: at(0)))
    #expect(pending.joinTarget(forResponse: header.response(to: contact), from: Peer(2).address) == Peer(1).address)
    #expect(pending.joinTarget(forResponse: header.response(to: [1, 2]), from: Peer(1).address) == nil)
    #expect(pending.joinTarget(forResponse: header.bytes, from: Peer(2).address) == Peer(2).address)
    #expect(pending.joinTarget(forResponse: header.bytes + [0], from: Peer(2).address) == nil)
  }
}
