// Pings that a helper sends for another member, and the acks and nacks that it returns.

import Testing

@testable import UnumCore

struct IndirectPingsTests {
  @Test func `a helper pings the target, and relays the ack with the asker's nonce`() throws {
    var fixture = NodeFixture.settled(peers: 3)
    let request = Message.Body.pingRequest(target: Peer(2).address, deadline: 200)
    fixture.responding = []
    let ping = try #require(fixture.receive(request, from: Peer(1), nonce: 77).sent(.ping, to: Peer(2).address).first)
    let acks = fixture.receive(.ack, from: Peer(2), nonce: ping.message.nonce).sent(.indirectAck)
    #expect(acks.map(\.to) == [Peer(1).address])
    #expect(acks.map(\.message.nonce) == [77])
    #expect(acks[0].message.body == .indirectAck(target: Peer(2).address, incarnation: Peer(2).incarnation))
  }

  @Test func `a helper that considers the target dead sends a nack at once, and no ping`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.responding.removeAll { $0 == Peer(2) }
    #expect(fixture.advance(atMost: .seconds(10)) { $0.member(Peer(2))?.status == .dead })
    let request = Message.Body.pingRequest(target: Peer(2).address, deadline: 200)
    let sent = fixture.receive(request, from: Peer(1), nonce: 77).sent
    #expect(sent.filter { $0.to == Peer(2).address }.isEmpty)
    #expect(sent.filter { $0.message.body == .nack }.map(\.message.nonce) == [77])
  }

  @Test func `a helper sends a nack at 80 % of the asker's deadline, and still relays a late ack`() throws {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.responding = []
    let request = Message.Body.pingRequest(target: Peer(2).address, deadline: 200)
    let ping = try #require(fixture.receive(request, from: Peer(1), nonce: 77).sent(.ping, to: Peer(2).address).first)
    let nacks = fixture.timeline(.milliseconds(400)).filter { ![$0.effect].sent(.nack).isEmpty }
    #expect(nacks.map(\.at) == [160])
    #expect([nacks[0].effect].sent[0].message.nonce == 77)
    let late = fixture.receive(.ack, from: Peer(2), nonce: ping.message.nonce)
    #expect(late.sent(.indirectAck, to: Peer(1).address).count == 1)
  }

  @Test func `unacknowledged relays expire, and make room for later ones`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.responding.removeAll { $0 == Peer(2) }
    let request = Message.Body.pingRequest(target: Peer(2).address, deadline: 100)
    func isServed(_ asker: Peer = Peer(1)) -> Bool {
      let before = fixture.status.counters.dropCount(.flood)
      let pings = fixture.receive(request, from: asker, nonce: 7).sent(.ping, to: Peer(2).address)
      return !pings.isEmpty && fixture.status.counters.dropCount(.flood) == before
    }
    // More is a flood. It takes nothing from others, and the node keeps nothing of it for longer than a few seconds.
    let served = (1...400).count { _ in isServed() }
    #expect((20...60).contains(served), "\(served) of 400")
    fixture.advance(by: .milliseconds(100))
    #expect(!isServed())
    #expect(isServed(Peer(3)))
    // The node still pings it, or it would have died of its silence by then.
    fixture.responding.append(Peer(2))
    fixture.advance(by: .seconds(6))
    #expect(isServed())
  }

  @Test func `the relay that is due first sets the deadline, whichever was requested first`() {
    let context = Context.withPeers(3)
    for deadlines in [[100, 300], [300, 100]] as [[UInt16]] {
      var relays = IndirectPings()
      var outbox = Outbox()
      for (index, deadline) in deadlines.enumerated() {
        let asker = Peer(index + 1).address
        let dropReason = relays.accept(
          Peer(3).address, for: asker, timeoutMilliseconds: deadline, nonce: 1, context, into: &outbox)
        #expect(dropReason == nil)
      }
      let share = Int64(100_000 * context.settings.nackShare)
      #expect(relays.deadline == start + .microseconds(share))
    }
  }

  @Test func `a helper pings no member on its own behalf, and limits the relays of each member`() {
    let context = NodeFixture().joined([Peer(1), Peer(2), Peer(3)]).node.context
    var relays = IndirectPings()
    var outbox = Outbox()
    func ask(_ asker: Int, for target: Int) -> DropReason? {
      relays.accept(
        Peer(target).address, for: Peer(asker).address, timeoutMilliseconds: 350, nonce: 1, context, into: &outbox)
    }
    #expect(ask(1, for: 1) == .notMember)
    let accepted = (1...100).count { _ in ask(1, for: 2) == nil }
    #expect(accepted == IndirectPings.maximumPerRequester)
    #expect(ask(3, for: 2) == nil)
    #expect(ask(1, for: 3) == .flood)
  }

  @Test(arguments: [(60, true), (80, false)])
  func `only in a small cluster does a helper go on to probe a silent target`(members: Int, isProbed: Bool) {
    var fixture = NodeFixture.preloaded(peers: members)
    let target = fixture.responding.remove(at: 30)
    fixture.receive(.pingRequest(target: target.address, deadline: 100), from: Peer(1), nonce: 7)
    #expect(fixture.advance(by: .milliseconds(250)).sent(.pingRequest).isEmpty != isProbed)
  }
}

extension NodeFixture {
  /// With these as members.
  fileprivate func joined(_ peers: [Peer]) -> NodeFixture {
    var fixture = self
    fixture.join(peers)
    return fixture
  }
}
