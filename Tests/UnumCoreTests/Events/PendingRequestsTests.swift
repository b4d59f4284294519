// The table of requests that await a response, and how responses are matched to them.
//
// A response names its request by a nonce. The table holds 4,096 requests, for five seconds. `start` is time zero.

import Testing

@testable import UnumCore

struct PendingRequestsTests {
  @Test func `a request accepts one response`() {
    var pending = PendingRequests(key: SecretKey(low: 1, high: 2))
    let nonce = pending.addRequest(to: Peer(1).address, for: .probe, at: start)
    #expect(pending.find(nonce)?.target == Peer(1).address)
    #expect(pending.recordResponse(nonce) == true)
    #expect(pending.recordResponse(nonce) == false)

    // A request is reopened after a helper's nack, because an indirect ack may still follow.
    pending.reopen(nonce)
    #expect(pending.recordResponse(nonce) == true)
    #expect(pending.recordResponse(nonce &+ 1) == false)
  }

  /// A `.copy` ping asks whether a member holds a write. A node sends thousands a second while clients wait for copies,
  /// and they must not evict its probes.
  @Test(arguments: [PendingRequests.Purpose.copy, .status])
  func `an acknowledged ping for a client takes no room`(purpose: PendingRequests.Purpose) {
    var pending = PendingRequests(key: SecretKey(low: 1, high: 2))
    let probe = pending.addRequest(to: Peer(1).address, for: .probe, at: start)

    for number: Int64 in 0..<10_000 {
      let nonce = pending.addRequest(to: Peer(2).address, for: purpose, at: Instant(microseconds: 250 * number))
      // The network may bring the response twice.
      let isFirstAccepted = pending.recordResponse(nonce)
      let isDuplicateAccepted = pending.recordResponse(nonce)
      #expect(isFirstAccepted)
      #expect(!isDuplicateAccepted)
      #expect(pending.find(nonce) != nil)
    }

    #expect(pending.find(probe) != nil)
  }

  @Test func `a response after five seconds matches no request`() {
    var pending = PendingRequests(key: SecretKey(low: 1, high: 2))
    let old = pending.addRequest(to: Peer(1).address, for: .probe, at: start)
    let young = pending.addRequest(to: Peer(1).address, for: .probe, at: start + .seconds(5))
    #expect(pending.find(old) != nil)

    // Old requests expire only when a new one is added.
    _ = pending.addRequest(to: Peer(1).address, for: .probe, at: start + .seconds(6))
    #expect(pending.find(old) == nil)
    #expect(pending.find(young) != nil)
  }

  @Test func `a flood of requests evicts the oldest, so the list stays short`() {
    var pending = PendingRequests(key: SecretKey(low: 1, high: 2))
    let nonces = (0..<5_000).map { _ in
      pending.addRequest(to: Peer(1).address, for: .probe, at: start)
    }

    #expect(nonces.count { pending.find($0) != nil } == 4_096)
    #expect(pending.find(nonces[4_999]) != nil)
  }

  @Test func `no nonce is zero, which means that no response is wanted, and none repeats`() {
    var pending = PendingRequests(key: SecretKey(low: 1, high: 2))
    let nonces = (0..<1_000).map { _ in
      pending.addRequest(to: Peer(1).address, for: .probe, at: start)
    }

    #expect(Set(nonces).count == 1_000)
    #expect(!nonces.contains(0))
  }

  @Test func `a response with a guessed nonce, or from the wrong sender, is refused`() throws {
    var fixture = NodeFixture()
    fixture.join([Peer(1), Peer(2)], responding: false)
    let before = fixture.node.outbox.counters.dropCount(.unsolicited)
    let pings = fixture.advance(by: .seconds(1)).sent(.ping, to: Peer(1).address)
    let ping = try #require(pings.last)
    let roundTripBefore = fixture.member(Peer(1))?.roundTrip

    // The wrong nonce, the wrong sender, and the wrong kind of response.
    fixture.receive(.ack, from: Peer(1), nonce: ping.message.nonce &+ 1)
    fixture.receive(.ack, from: Peer(2), nonce: ping.message.nonce)
    fixture.receive(.page(more: false), from: Peer(1), nonce: ping.message.nonce)
    #expect(fixture.node.outbox.counters.dropCount(.unsolicited) == before + 3)
    #expect(fixture.member(Peer(1))?.roundTrip == roundTripBefore)

    fixture.receive(.ack, from: Peer(1), nonce: ping.message.nonce)
    #expect(fixture.node.outbox.counters.dropCount(.unsolicited) == before + 3)
    #expect(fixture.member(Peer(1))?.roundTrip != roundTripBefore)
  }

  /// A node of another cluster or version responds with its header and a hash of the request, or with the header alone.
  @Test func `an incompatible response is matched to its join by hash, and a bare header by its source`() {
    var pending = PendingRequests(key: SecretKey(low: 1, high: 2))
    let join: [UInt8] = [1, 2, 3]
    let otherJoin: [UInt8] = [1, 2]
    let header = Header(cluster: 7)
    let nonce = pending.addRequest(to: Peer(1).address, for: .join, at: start)
    pending.joinSent(join, nonce: nonce)

    #expect(pending.joinTarget(forResponse: header.response(to: join), from: Peer(2).address) == Peer(1).address)
    #expect(pending.joinTarget(forResponse: header.response(to: otherJoin), from: Peer(1).address) == nil)
    #expect(pending.joinTarget(forResponse: header.bytes, from: Peer(2).address) == Peer(2).address)
    #expect(pending.joinTarget(forResponse: header.bytes + [0], from: Peer(2).address) == nil)
  }
}
