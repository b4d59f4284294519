// Pushes of a new stamp by fan-out: their receivers, repeats and rate limits. `DirectMailTests` has small clusters.
//
// The *first round* goes at once to the two neighbours and to two random members. *Repeats* follow after 10 and 30 ms.
// Writes within 100 ms of each other are a *stream*, and get only the last repeat.

import Testing

@testable import UnumCore

struct StampPushTests {
  private static let others = Peer.numbered(1...8)
  /// The node's neighbours on the ring of addresses.
  private static let neighbours: Set = [Peer(1).address, Peer(8).address]

  /// A node with eight active members and nothing left to push. One of them has just pinged it, so it does not ask
  /// whether others can reach its address.
  private static func fixture(_ configure: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    var fixture = NodeFixture {
      $0.notifyInterval = .seconds(1000)
      $0.smallCluster = 0  // A small cluster would send each write to all members.
      configure(&$0)
    }
    fixture.join(others)
    fixture.receivePing(from: Peer(1))
    fixture.advance(by: .seconds(2))
    return fixture
  }

  /// Advances, and returns the millisecond of each push.
  private static func pushTimes(_ fixture: inout NodeFixture, within duration: Duration) -> [Int] {
    fixture.timeline(duration).sendTimes(of: .gossip)
  }

  @Test func `a write is pushed to four members at once, and again after 10 and 30 ms, then no more`() {
    var fixture = Self.fixture()

    let first = fixture.requestSet(7)
    #expect(first.sent(.gossip).count == 4)
    #expect(Set(first.sent(.gossip).map(\.to)).count == 4)
    #expect(first.sent.allSatisfy { $0.message.stamp == fixture.stamp(7) })

    let repeatTimes = Self.pushTimes(&fixture, within: .milliseconds(300))
    #expect(repeatTimes == [10, 10, 10, 10, 30, 30, 30, 30])
  }

  /// Pushes to random members alone would miss a node now and then.
  @Test func `each first round goes to both neighbours in address order, and to random others`() {
    var receivers: Set<Address> = []
    for seed: UInt64 in 1...20 {
      var fixture = NodeFixture(seed: seed) {
        $0.notifyInterval = .seconds(1000)
        $0.smallCluster = 0  // A small cluster would send each write to all members.
      }
      fixture.join(Self.others)
      fixture.advance(by: .seconds(2))
      let first = fixture.requestSet(7).sent(.gossip).map(\.to)
      #expect(Self.neighbours.isSubset(of: first))
      receivers.formUnion(first)
    }
    #expect(receivers.count == Self.others.count)
  }

  /// The node handles one datagram from each peer in a single batch, as if all had been waiting in its socket.
  private static func handleTogether(_ peers: [Peer], on fixture: inout NodeFixture) -> [Effect] {
    peers.indices.flatMap { index in
      let datagram = Wire.encode(peers[index].message(.gossip), cluster: NodeFixture.cluster)
      let event = Event.received(datagram, from: peers[index].address)
      return fixture.node.handle(event, at: fixture.now, moreFollow: index < peers.count - 1)
    }
  }

  private static func peers(_ numbers: some Sequence<Int>, generation: UInt64) -> [Peer] {
    numbers.map { number in
      var peer = Peer(number)
      peer.stamp = Stamp(generation: generation, value: 1)
      return peer
    }
  }

  @Test func `when several writes arrive together, only the last is pushed`() {
    var fixture = Self.fixture()
    let peers = Self.peers([2], generation: 1) + Self.peers([3], generation: 2) + Self.peers([4], generation: 3)

    let pushed = Self.handleTogether(peers, on: &fixture).sent(.gossip)

    #expect(pushed.count == 4)
    #expect(pushed.allSatisfy { $0.message.stamp == peers[2].stamp })
  }

  /// So nodes that share a busy processor send fewer datagrams.
  @Test(arguments: [
    (senders: 1, pushes: 4),
    (senders: 2, pushes: 3),
    (senders: 3, pushes: 2),
    (senders: 4, pushes: 2),
    (senders: 6, pushes: 2),
  ])
  func `each other member that sent the write too saves a random push, and never a neighbour's`(
    senders: Int, pushes: Int
  ) {
    var fixture = Self.fixture()
    let peers = Self.peers((2...).prefix(senders), generation: 5)

    let pushed = Self.handleTogether(peers, on: &fixture).sent(.gossip).map(\.to)

    #expect(pushed.count == pushes)
    #expect(Self.neighbours.isSubset(of: pushed))
  }

  @Test func `a member with an older stamp saves no push, and gets ours`() {
    var fixture = Self.fixture()
    let peers = Self.peers([2], generation: 5) + Self.peers([3], generation: 4)

    let pushed = Self.handleTogether(peers, on: &fixture).sent(.gossip)

    #expect(pushed.count == 5, "four pushes and one reply")
  }

  @Test func `a member that sends the write twice saves only one push`() {
    var fixture = Self.fixture()
    // Peer 2 brings the write, and peer 3 saves the push.
    let effects = Self.handleTogether(Self.peers([2, 3, 3, 2], generation: 5), on: &fixture)
    #expect(effects.sent(.gossip).count == 3)
  }

  @Test func `a write that all receivers of the first round have sent us is still repeated`() {
    var fixture = Self.fixture()

    let effects = Self.handleTogether(Self.peers([1, 2, 3, 4, 5, 8], generation: 5), on: &fixture)
    #expect(effects.sent(.gossip).isEmpty)

    let repeatTimes = Self.pushTimes(&fixture, within: .milliseconds(300))
    // Only peers 6 and 7 may still lack the stamp.
    #expect(repeatTimes == [10, 10, 30, 30])
  }

  @Test func `a neighbour that has the stamp is passed over for a random one`() {
    var fixture = Self.fixture()
    var peer = Peer(1)
    peer.stamp = Stamp(generation: 5, value: 1)

    let pushed = fixture.receive(from: peer).sent(.gossip).map(\.to)

    #expect(pushed.count == 4)
    #expect(!pushed.contains(peer.address))
  }

  @Test func `a newer stamp ends the repeats of the one before, and its first round waits for no repeat`() {
    var fixture = Self.fixture()
    fixture.responding = []
    fixture.requestSet(7)
    fixture.advance(by: .milliseconds(11))

    let second = fixture.requestSet(8, id: 2)
    #expect(second.sent(.gossip).count == 4)

    let later = fixture.advance(by: .milliseconds(60)).sent(.gossip)
    #expect(later.count == 4)
    #expect(later.allSatisfy { $0.message.stamp.value == 8 })
  }

  /// This halves the cost of fifty writes a second, and the last write of the stream is still repeated.
  @Test func `in a stream a write is repeated once, after 30 ms, unless the next one comes first`() {
    var fixture = Self.fixture()
    fixture.requestSet(0)
    fixture.advance(by: .milliseconds(9))
    for value in 1...20 {
      let effects = fixture.requestSet(Int64(value))
      #expect(effects.sent(.gossip).count == 4)
      let repeatTimes = Self.pushTimes(&fixture, within: .milliseconds(20))
      #expect(repeatTimes.isEmpty)
    }

    // The last write is 20 ms old by now.
    let lastRepeatTimes = Self.pushTimes(&fixture, within: .milliseconds(300))
    #expect(lastRepeatTimes == [10, 10, 10, 10])

    // The stream is over.
    fixture.requestSet(99)
    let singleWriteRepeatTimes = Self.pushTimes(&fixture, within: .milliseconds(300))
    #expect(singleWriteRepeatTimes == [10, 10, 10, 10, 30, 30, 30, 30])
  }

  @Test func `repeats leave room in the rate limit for the first rounds of newer stamps`() {
    // Fifty writes a second need 200 pushes for their first rounds. One repeat of each would exceed the limit.
    var fixture = Self.fixture { $0.pushRate = 220 }

    var firstRoundPushes = 0
    for value in 0..<200 {
      firstRoundPushes += fixture.requestSet(Int64(value)).sent(.gossip).count
      fixture.advance(by: .milliseconds(20))
    }

    #expect(firstRoundPushes == 800)
  }

  @Test func `a write does not end the rounds of member news, even to those who hold the stamp`() {
    var fixture = Self.fixture { $0.smallCluster = 64 }  // Only a small cluster repeats news of members.

    let effects = fixture.receive(from: Peer(2), rumours: [Peer(3).record(.left)])
    #expect(effects.sent(.gossip).count == 4)

    for var peer in Self.others where peer != Peer(3) {
      peer.stamp = Stamp(generation: 1, value: 7)
      fixture.receive(from: peer)
    }

    // All active members hold the stamp, so their pushes are the two repeats of the news that peer 3 left.
    let pushed = fixture.advance(by: .milliseconds(35)).sent(.gossip).filter { $0.to != Peer(3).address }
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
    fixture.requestSet(7)

    for peer in Self.others.dropLast(2) { fixture.receive(from: peer.holding(fixture.node.stamp)) }
    let pushed = fixture.advance(by: .milliseconds(10)).sent(.gossip).map(\.to)
    #expect(Set(pushed) == Set(Self.others.suffix(2).map(\.address)))

    for peer in Self.others { fixture.receive(from: peer.holding(fixture.node.stamp)) }
    let lastRound = fixture.advance(by: .milliseconds(25))
    #expect(lastRound.sent(.gossip).isEmpty)
  }

  @Test func `writes within a millisecond travel as the newest only`() {
    var fixture = Self.fixture()

    var sent: [Sent] = []
    for value in 0..<10 {
      sent += fixture.requestSet(Int64(value)).sent(.gossip)
      sent += fixture.advance(by: .microseconds(100)).sent(.gossip)
    }
    sent += fixture.advance(by: .milliseconds(1)).sent(.gossip)

    #expect(sent.count == 8, "one round for the first write, and one for the last")
    #expect(sent.suffix(4).allSatisfy { $0.message.stamp == fixture.node.stamp })
    #expect(fixture.node.stamp.value == 9)
  }

  @Test func `a storm of writes costs eight hundred pushes a second and never delays the results`() {
    var fixture = Self.fixture()

    var pushes = 0
    for value in 0..<5_000 {
      let effects = fixture.requestSet(Int64(value))
      #expect(effects.results.count == 1)
      pushes += effects.sent(.gossip).count + effects.sent(.ping).count
      pushes += fixture.advance(by: .milliseconds(1)).sent(.gossip).count
    }
    // A burst of 260, and five seconds at 800.
    #expect((4_000...4_300).contains(pushes), "\(pushes) in 5 s")

    let later = fixture.advance(by: .seconds(1))
    #expect(later.sent.allSatisfy { $0.message.stamp.value == 4_999 })
  }

  /// A new node uses fan-out, and turns to direct mail about halfway through this storm.
  @Test func `a storm of writes causes as many pushes with two peers as with many`() {
    var fixture = NodeFixture()
    fixture.join(Array(Self.others.prefix(2)))
    fixture.advance(by: .seconds(1))

    var pushes = 0
    for value in 0..<5_000 {
      var effects = fixture.requestSet(Int64(value))
      effects += fixture.advance(by: .milliseconds(1))
      pushes += effects.sent(.gossip).count + effects.sent(.directMail).count
    }

    // The limit counts datagrams. If it charged four for each round, there would be half as many pushes.
    #expect((4_000...4_300).contains(pushes), "\(pushes) in 5 s")
  }

  @Test func `a member that sends an older stamp gets ours in response`() {
    var fixture = Self.fixture()
    fixture.requestSet(7)
    fixture.advance(by: .seconds(2))
    var peer = Peer(3)
    peer.stamp = .initial

    let afterOlderStamp = fixture.receive(from: peer)
    #expect(afterOlderStamp.sent(.gossip).map(\.to) == [peer.address])

    let afterSameStamp = fixture.receive(from: peer.holding(fixture.node.stamp))
    #expect(afterSameStamp.sent(.gossip).isEmpty)
  }

  @Test func `a stream of stale datagrams gets no more than a hundred responses a second, and starves no push`() {
    var fixture = Self.fixture()
    fixture.requestSet(7)
    fixture.advance(by: .seconds(2))

    var responses = 0
    for _ in 0..<1_000 { responses += fixture.receive(from: Peer(3)).sent(.gossip).count }
    #expect(responses == Settings.replyBurst)

    let afterWrite = fixture.requestSet(8, id: 2)
    #expect(afterWrite.sent(.gossip).count == 4)
  }

  @Test func `a change of members is pushed like a stamp, even to members that hold the stamp`() {
    var fixture = Self.fixture { $0.smallCluster = 64 }  // Only a small cluster repeats news of members.

    let effects = fixture.accuse(Peer(1), by: Peer(2))
    #expect(effects.sent(.gossip).count == 4)
    #expect(effects.sent(.gossip).allSatisfy { $0.message.rumours.contains { $0.state == .suspect } })

    // The accused acknowledges our ping within two milliseconds, but has not refuted, so the rounds go on.
    let repeatTimes = Self.pushTimes(&fixture, within: .milliseconds(35))
    #expect(repeatTimes.contains(30))
  }

  @Test func `a cluster of two pushes a write at once, too`() {
    var fixture = NodeFixture.settled(peers: 1)
    let effects = fixture.requestSet(5)
    #expect(effects.sent(.gossip, to: Peer(1).address).count == 1)
  }

  @Test func `members with an older stamp get a hundred responses a second, and no more`() {
    var fixture = NodeFixture { $0.notifyInterval = .seconds(1000) }
    fixture.join([Peer(1)])
    fixture.requestSet(7)
    fixture.advance(by: .milliseconds(100))

    var replies = 0
    for _ in 0..<2_000 {
      replies += fixture.receive(from: Peer(1)).sent(.gossip).count
      fixture.advance(by: .milliseconds(1))
    }

    // A burst of 60, and two seconds at 100.
    #expect((220...262).contains(replies))
  }

  @Test func `a newcomer that is accused before its news has spread is gossiped with its accuser`() {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.join([Peer(3)])

    fixture.accuse(Peer(3), by: Peer(2))
    let effects = fixture.advance(by: .milliseconds(400))

    let accusations = effects.rumours(about: Peer(3).address).filter { $0.state == .suspect }
    #expect(!accusations.isEmpty)
    #expect(accusations.allSatisfy { $0.accuser != nil })
  }
}
