// Pings that a helper sends for another member, and the acks and nacks that it returns.
//
// The node under test is the helper. A *relay* is a request that it has accepted. Deadlines are in milliseconds.

import Testing

@testable import UnumCore

struct IndirectPingsTests {
  @Test func `a helper pings the target, and relays the ack with the requester's nonce`() throws {
    var fixture = NodeFixture.settled(peers: 3)
    let request = Message.Body.pingRequest(target: Peer(2).address, deadline: 200)
    fixture.responding = []
    let relayed = fixture.receive(request, from: Peer(1), nonce: 77)
    let ping = try #require(relayed.sent(.ping, to: Peer(2).address).first)

    let acks = fixture.receive(.ack, from: Peer(2), nonce: ping.message.nonce).sent(.indirectAck)

    #expect(acks.map(\.to) == [Peer(1).address])
    #expect(acks.map(\.message.nonce) == [77])
    #expect(acks[0].message.body == .indirectAck(target: Peer(2).address, incarnation: Peer(2).incarnation))
  }

  @Test func `a helper that considers the target dead sends a nack at once, and no ping`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.silence(Peer(2))
    fixture.advance(until: Peer(2), is: .dead, within: .seconds(10))
    let request = Message.Body.pingRequest(target: Peer(2).address, deadline: 200)

    let sent = fixture.receive(request, from: Peer(1), nonce: 77).sent

    #expect(sent.filter { $0.to == Peer(2).address }.isEmpty)
    #expect(sent.filter { $0.message.body == .nack }.map(\.message.nonce) == [77])
  }

  @Test func `a helper sends a nack at 80 % of the requester's deadline, and still relays a late ack`() throws {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.responding = []
    let request = Message.Body.pingRequest(target: Peer(2).address, deadline: 200)
    let relayed = fixture.receive(request, from: Peer(1), nonce: 77)
    let ping = try #require(relayed.sent(.ping, to: Peer(2).address).first)

    let timeline = fixture.timeline(.milliseconds(400))
    #expect(timeline.sendTimes(of: .nack) == [160])
    #expect(timeline.effects.sent(.nack).map(\.message.nonce) == [77])

    let late = fixture.receive(.ack, from: Peer(2), nonce: ping.message.nonce)
    #expect(late.sent(.indirectAck, to: Peer(1).address).count == 1)
  }

  @Test func `unacknowledged relays expire, and make room for later ones`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.silence(Peer(2))
    let request = Message.Body.pingRequest(target: Peer(2).address, deadline: 100)

    /// Sends the request, and returns whether the node relays it.
    func isRelayed(for requester: Peer) -> Bool {
      let before = fixture.dropCount(.flood)
      let pings = fixture.receive(request, from: requester, nonce: 7).sent(.ping, to: Peer(2).address)
      return !pings.isEmpty && fixture.dropCount(.flood) == before
    }
    // A flood of requests is cut off, but only for its sender.
    let relayed = (1...400).count { _ in isRelayed(for: Peer(1)) }
    // Each requester may have 32 relays, which last for five seconds.
    #expect((20...60).contains(relayed), "\(relayed) of 400")

    fixture.advance(by: .milliseconds(100))
    #expect(!isRelayed(for: Peer(1)))
    #expect(isRelayed(for: Peer(3)))

    // The target responds again, so that it is still alive when the relays have expired.
    fixture.responding.append(Peer(2))
    fixture.advance(by: .seconds(6))
    #expect(isRelayed(for: Peer(1)))
  }

  @Test func `the relay that is due first sets the deadline, whichever was requested first`() {
    let context = Context.withPeers(3)
    for deadlines in [[100, 300], [300, 100]] as [[UInt16]] {
      var relays = IndirectPings()
      var outbox = Outbox()
      for (index, deadline) in deadlines.enumerated() {
        let requester = Peer(index + 1).address
        let dropReason = relays.accept(
          Peer(3).address, for: requester, timeoutMilliseconds: deadline, nonce: 1, context, into: &outbox)
        #expect(dropReason == nil)
      }
      let shorterDeadlineMicroseconds = 100_000.0
      let nackDelay = Int64(shorterDeadlineMicroseconds * IndirectPings.nackShare)
      #expect(relays.deadline == start + .microseconds(nackDelay))
    }
  }

  @Test func `a helper relays no ping from a member to itself, and limits the relays of each member`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1), Peer(2), Peer(3)])
    let context = fixture.node.context
    var relays = IndirectPings()
    var outbox = Outbox()

    func requestPing(of target: Peer, by requester: Peer) -> DropReason? {
      relays.accept(target.address, for: requester.address, timeoutMilliseconds: 350, nonce: 1, context, into: &outbox)
    }

    #expect(requestPing(of: Peer(1), by: Peer(1)) == .notMember)
    let accepted = (1...100).count { _ in requestPing(of: Peer(2), by: Peer(1)) == nil }
    #expect(accepted == IndirectPings.maximumPerRequester)
    #expect(requestPing(of: Peer(2), by: Peer(3)) == nil)
    #expect(requestPing(of: Peer(3), by: Peer(1)) == .flood)
  }

  /// A cluster is small up to 64 members.
  @Test(arguments: [(members: 60, shouldProbe: true), (members: 80, shouldProbe: false)])
  func `only in a small cluster does a helper go on to probe a silent target`(members: Int, shouldProbe: Bool) {
    var fixture = NodeFixture.preloaded(peers: members)
    let target = fixture.responding.remove(at: 30)

    fixture.receive(.pingRequest(target: target.address, deadline: 100), from: Peer(1), nonce: 7)
    let effects = fixture.advance(by: .milliseconds(250))

    // Only a probe of the node's own asks helpers.
    let didProbe = !effects.sent(.pingRequest).isEmpty
    #expect(didProbe == shouldProbe)
  }
}
