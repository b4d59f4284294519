import Testing

@testable import UnumCore

struct StampPushTests {
  private static let others = (1...8).map { Peer($0) }

  /// A node with eight active members and nothing left to push. One of them has just pinged it, so it does not ask
  /// whether others can reach its address.
  private static func fixture(_ change: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    var fixture = NodeFixture {
      $0.notifyInterval = .seconds(1000)
      $0.smallCluster = 0
      change(&$0)
    }
    fixture.join(others)
    fixture.receive(.ping(target: Peer(0).address), from: others[0], nonce: 1)
    fixture.advance(by: .seconds(2))
    return fixture
  }

  /// When each gossip datagram went out, in milliseconds after now.
  private static func rounds(_ fixture: inout NodeFixture, for duration: Int) -> [Int: Int] {
    var rounds: [Int: Int] = [:]
    for millisecond in 1...duration {
      let sent = fixture.advance(by: .milliseconds(1)).sent(.gossip).count
      if sent > 0 { rounds[millisecond] = sent }
    }
    return rounds
  }

  @Test func `a write is pushed to four members at once, and again after 10 and 30 ms, then no more`() {
    var fixture = Self.fixture()
    let first = fixture.handle(.setRequested(7, RequestID(1)))
    #expect(first.sent(.gossip).count == 4)
    #expect(Set(first.sent(.gossip).map(\.to)).count == 4)
    #expect(first.sent.allSatisfy { $0.message.stamp == Stamp(generation: 1, value: 7) })
    #expect(Self.rounds(&fixture, for: 300) == [10: 4, 30: 4])
  }

  /// Random members alone miss a node now and then; its neighbour does not.
  @Test func `each first round goes to both neighbours in address order, and to random others`() {
    var others: Set<Address> = []
    for seed in 1...20 as ClosedRange<UInt64> {
      var fixture = NodeFixture(seed: seed) {
        $0.notifyInterval = .seconds(1000)
        $0.smallCluster = 0
      }
      fixture.join(Self.others)
      fixture.advance(by: .seconds(2))
      let first = fixture.handle(.setRequested(7, RequestID(1))).sent(.gossip).map(\.to)
      #expect(first.contains(Self.others[0].address) && first.contains(Self.others[7].address))
      others.formUnion(first)
    }
    #expect(others.count == Self.others.count)
  }

  /// What the node sends once it has handled datagrams that were all waiting: one of each peer, with the peer's stamp.
  private static func handleTogether(_ peers: [Peer], on fixture: inout NodeFixture) -> [Effect] {
    peers.indices.flatMap { index in
      let datagram = Wire.encode(peers[index].message(.gossip), cluster: NodeFixture.cluster)
      let event = Event.received(datagram, from: peers[index].address)
      return fixture.node.handle(event, at: fixture.now, moreFollow: index < peers.count - 1)
    }
  }

  private static func holding(_ generation: UInt64, _ numbers: ClosedRange<Int>) -> [Peer] {
    others[numbers].map { peer in
      var peer = peer
      peer.stamp = Stamp(generation: generation, value: 1)
      return peer
    }
  }

  @Test func `when several writes arrive together, only the last is pushed`() {
    var fixture = Self.fixture()
    let peers = (1...3).flatMap { Self.holding(UInt64($0), $0...$0) }
    let pushed = Self.handleTogether(peers, on: &fixture).sent(.gossip)
    #expect(pushed.count == 4)
    #expect(pushed.allSatisfy { $0.message.stamp == peers[2].stamp })
  }

  /// With this, nodes that share a processor send fewer datagrams the busier it is.
  @Test(arguments: [(1, 4), (2, 3), (3, 2), (4, 2), (6, 2)])
  func `each other member that sent the write too saves a random push, and never a neighbour's`(
    senders: Int, pushes: Int
  ) {
    var fixture = Self.fixture()
    let pushed = Self.handleTogether(Self.holding(5, 1...senders), on: &fixture).sent(.gossip).map(\.to)
    #expect(pushed.count == pushes)
    #expect(pushed.contains(Self.others[0].address) && pushed.contains(Self.others[7].address))
  }

  @Test func `a member with an older stamp saves no push, and gets ours`() {
    var fixture = Self.fixture()
    let pushed = Self.handleTogether(Self.holding(5, 1...1) + Self.holding(4, 2...2), on: &fixture).sent(.gossip)
    #expect(pushed.count == 5)
  }

  @Test func `a member that sends the write twice saves only one push`() {
    var fixture = Self.fixture()
    let one = Self.holding(5, 1...1)[0]
    let other = Self.holding(5, 2...2)[0]
    #expect(Self.handleTogether([one, other, other, one], on: &fixture).sent(.gossip).count == 3)
  }

  @Test func `a write that all receivers of the first round have sent us is still repeated`() {
    var fixture = Self.fixture()
    #expect(Self.handleTogether(Self.holding(5, 0...4) + Self.holding(5, 7...7), on: &fixture).sent(.gossip).isEmpty)
    #expect(Self.rounds(&fixture, for: 300) == [10: 2, 30: 2])
  }

  @Test func `a neighbour that has the stamp is passed over for a random one`() {
    var fixture = Self.fixture()
    var peer = Self.others[0]
    peer.stamp = Stamp(generation: 5, value: 1)
    let pushed = fixture.receive(from: peer).sent(.gossip).map(\.to)
    #expect(pushed.count == 4)
    #expect(!pushed.contains(peer.address))
  }

  @Test func `a newer stamp ends the repeats of the one before, and its first round waits for no repeat`() {
    var fixture = Self.fixture()
    fixture.responding = []
    _ = fixture.handle(.setRequested(7, RequestID(1)))
    fixture.advance(by: .milliseconds(11))
    let second = fixture.handle(.setRequested(8, RequestID(2)))
    #expect(second.sent(.gossip).count == 4)
    let later = fixture.advance(by: .milliseconds(60)).sent(.gossip)
    #expect(later.count == 4)
    #expect(later.allSatisfy { $0.message.stamp.value == 8 })
  }

  /// Fifty writes a second cost half of what they would otherwise, and the one that ends the stream is still repeated.
  @Test func `in a stream a write is repeated once, after 30 ms, unless the next one comes first`() {
    var fixture = Self.fixture()
    _ = fixture.handle(.setRequested(0, RequestID(1)))
    fixture.advance(by: .milliseconds(9))
    for value in 1...20 {
      #expect(fixture.handle(.setRequested(Int64(value), RequestID(1))).sent(.gossip).count == 4)
      #expect(Self.rounds(&fixture, for: 20) == [:])
    }
    #expect(Self.rounds(&fixture, for: 300) == [10: 4])
    // The stream is over.
    _ = fixture.handle(.setRequested(99, RequestID(1)))
    #expect(Self.rounds(&fixture, for: 300) == [10: 4, 30: 4])
  }

  @Test func `repeats leave room in the rate limit for the first rounds of newer stamps`() {
    // First rounds of fifty writes a second are 200 pushes, and with one repeat of each they are 400: above the limit.
    var fixture = Self.fixture { $0.pushRate = 220 }
    var firsts = 0
    for value in 0..<200 {
      firsts += fixture.handle(.setRequested(Int64(value), RequestID(1))).sent(.gossip).count
      fixture.advance(by: .milliseconds(20))
    }
    #expect(firsts == 800)
  }

  @Test func `a write does not end the rounds of member news, even to those who hold the stamp`() {
    var fixture = Self.fixture { $0.smallCluster = 64 }
    #expect(fixture.receive(from: Self.others[1], rumours: [Self.others[2].record(.left)]).sent(.gossip).count == 4)
    for var peer in Self.others where peer != Self.others[2] {
      peer.stamp = Stamp(generation: 1, value: 7)
      fixture.receive(from: peer)
    }
    // Everybody has it, so pushes now are for the change of members. The node asks the one that left, with the stamp.
    let pushed = fixture.advance(by: .milliseconds(35)).sent(.gossip).filter { $0.to != Self.others[2].address }
    #expect(pushed.count == 8)
  }

  @Test func `a stamp from a peer is pushed on like one from a client`() {
    var fixture = Self.fixture()
    var peer = Peer(3)
    peer.stamp = Stamp(generation: 5, value: 1)
    let effects = fixture.receive(from: peer)
    #expect(effects.published == [peer.stamp])
    #expect(effects.sent(.gossip).count == 4)
    #expect(!effects.sent(.gossip).contains { $0.to == peer.address })
  }

  @Test func `members known to hold the stamp get no push`() {
    var fixture = Self.fixture()
    fixture.responding = []
    _ = fixture.handle(.setRequested(7, RequestID(1)))
    for var peer in Self.others.dropLast(2) {
      peer.stamp = Stamp(generation: 1, value: 7)
      fixture.receive(from: peer)
    }
    let pushed = fixture.advance(by: .milliseconds(10)).sent(.gossip).map(\.to)
    #expect(Set(pushed) == Set(Self.others.suffix(2).map(\.address)))
    for var peer in Self.others {
      peer.stamp = Stamp(generation: 1, value: 7)
      fixture.receive(from: peer)
    }
    #expect(fixture.advance(by: .milliseconds(25)).sent(.gossip).isEmpty)
  }

  @Test func `writes within a millisecond travel as the newest only`() {
    var fixture = Self.fixture()
    var sent: [Sent] = []
    for value in 0..<10 {
      sent += fixture.handle(.setRequested(Int64(value), RequestID(1))).sent(.gossip)
      sent += fixture.advance(by: .microseconds(100)).sent(.gossip)
    }
    sent += fixture.advance(by: .milliseconds(1)).sent(.gossip)
    #expect(sent.count == 8)
    #expect(sent.suffix(4).allSatisfy { $0.message.stamp == Stamp(generation: 10, value: 9) })
  }

  @Test func `a storm of writes costs eight hundred pushes a second and never delays the results`() {
    var fixture = Self.fixture()
    var pushes = 0
    for value in 0..<5_000 {
      let effects = fixture.handle(.setRequested(Int64(value), RequestID(1)))
      #expect(effects.results.count == 1)
      pushes += effects.sent(.gossip).count + effects.sent(.ping).count
      pushes += fixture.advance(by: .milliseconds(1)).sent(.gossip).count
    }
    // The burst and five seconds' worth.
    #expect((4_000...4_300).contains(pushes), "\(pushes) in 5 s")
    #expect(fixture.advance(by: .seconds(1)).sent.allSatisfy { $0.message.stamp.generation == 5_000 })
  }

  /// A new node uses fan-out, and turns to direct mail about halfway through this storm.
  @Test func `a storm of writes causes as many pushes with two peers as with many`() {
    var fixture = NodeFixture()
    fixture.join(Array(Self.others.prefix(2)))
    fixture.advance(by: .seconds(1))
    var pushes = 0
    for value in 0..<5_000 {
      let effects = fixture.handle(.setRequested(Int64(value), RequestID(1))) + fixture.advance(by: .milliseconds(1))
      pushes += effects.sent(.gossip).count + effects.sent(.directMail).count
    }
    // If each round counted as four, there would be half as many.
    #expect((4_000...4_300).contains(pushes), "\(pushes) in 5 s")
  }

  @Test func `a member that sends an older stamp gets ours in response`() {
    var fixture = Self.fixture()
    _ = fixture.handle(.setRequested(7, RequestID(1)))
    fixture.advance(by: .seconds(2))
    var peer = Peer(3)
    peer.stamp = .initial
    #expect(fixture.receive(from: peer).sent(.gossip).map(\.to) == [peer.address])
    peer.stamp = Stamp(generation: 1, value: 7)
    #expect(fixture.receive(from: peer).sent(.gossip).isEmpty)
  }

  @Test func `a stream of stale datagrams gets no more than a hundred responses a second, and starves no push`() {
    var fixture = Self.fixture()
    _ = fixture.handle(.setRequested(7, RequestID(1)))
    fixture.advance(by: .seconds(2))
    let responses = (0..<1_000).reduce(0) { count, _ in count + fixture.receive(from: Peer(3)).sent(.gossip).count }
    #expect(responses == Settings().replyBurst)
    #expect(fixture.handle(.setRequested(8, RequestID(2))).sent(.gossip).count == 4)
  }

  @Test func `a change of members is pushed like a stamp, even to members that hold the stamp`() {
    var fixture = Self.fixture { $0.smallCluster = 64 }
    let effects = fixture.accuse(Peer(1), by: Peer(2))
    #expect(effects.sent(.gossip).count == 4)
    #expect(effects.sent(.gossip).allSatisfy { $0.message.rumours.contains { $0.state == .suspect } })
    // The accused acknowledges our ping within two milliseconds, but has not refuted, so the rounds go on.
    #expect(Self.rounds(&fixture, for: 35).keys.contains(30))
  }

  @Test func `a cluster of two pushes a write at once, too`() {
    var fixture = NodeFixture.settled(peers: 1)
    let effects = fixture.handle(.setRequested(5, RequestID(1)))
    #expect(effects.sent(.gossip, to: Peer(1).address).count == 1)
  }

  @Test func `members with an older stamp get a hundred responses a second, and no more`() {
    var fixture = NodeFixture { $0.notifyInterval = .seconds(1000) }
    fixture.join([Peer(1)])
    _ = fixture.handle(.setRequested(7, RequestID(1)))
    fixture.advance(by: .milliseconds(100))
    var replies = 0
    for _ in 0..<2_000 {
      replies += fixture.receive(from: Peer(1)).sent(.gossip).count
      fixture.advance(by: .milliseconds(1))
    }
    // In two seconds, with those at once.
    #expect((220...262).contains(replies), "\(replies)")
  }

  @Test func `a newcomer that is accused before its news has spread is gossiped with its accuser`() {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.join([Peer(3)])
    fixture.accuse(Peer(3), by: Peer(2))
    let told = fixture.advance(by: .milliseconds(400)).rumours(about: Peer(3).address).filter { $0.state == .suspect }
    #expect(!told.isEmpty && told.allSatisfy { $0.accuser != nil }, "\(told)")
  }
}
