// In a small cluster without loss, a node sends its own writes to all members itself, and these pass them on only
// later.
//
// That is *direct mail*. Otherwise a write goes by *fan-out*: as gossip to four members, who pass it on at once. Either
// is *repeated* to four members after 10 and 30 ms. Writes within 100 ms of each other are a *stream*. The rate limit
// allows `pushBurst` datagrams at once, and one more every 1.25 ms.

import Testing

@testable import UnumCore

struct DirectMailTests {
  private static let others = Peer.numbered(1...8)

  /// A node with eight other members, which has measured that no datagrams get lost.
  private static func fixture(_ configure: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    var fixture = NodeFixture {
      $0.notifyInterval = .seconds(1000)
      configure(&$0)
    }
    fixture.join(others)
    fixture.receivePing(from: Peer(1))
    fixture.advance(by: .seconds(8))
    return fixture
  }

  /// A node that has just spent its tokens on two writes. The next mail has to wait between 9 and 10 ms.
  private static func fixtureWithoutTokens() -> NodeFixture {
    var fixture = Self.fixture { $0.pushBurst = 2 * others.count }
    write(1, to: &fixture)
    fixture.advance(by: .milliseconds(1))
    write(2, to: &fixture)
    return fixture
  }

  /// Sets the value, and returns the pushes that go out at once.
  @discardableResult
  private static func write(_ value: Int64, to fixture: inout NodeFixture) -> [Sent] {
    let effects = fixture.requestSet(value)
    return effects.sent.filter { [.gossip, .directMail].contains($0.message.body) }
  }

  /// Receives a member's write by direct mail. Returns the millisecond of each push that follows.
  private static func receiveMail(generation: UInt64, on fixture: inout NodeFixture, thenWait duration: Duration)
    -> [Int]
  {
    var writer = Peer(4)
    writer.stamp = Stamp(generation: generation, value: 1)
    let immediatePushes = fixture.receive(.directMail, from: writer).sent(.gossip)
    let laterTimes = fixture.timeline(duration).sendTimes(of: .gossip)
    return Array(repeating: 0, count: immediatePushes.count) + laterTimes
  }

  @Test func `a write goes to all members at once, marked as direct mail`() {
    var fixture = Self.fixture()

    let sent = Self.write(7, to: &fixture)
    #expect(Set(sent.map(\.to)) == Set(Self.others.map(\.address)))
    #expect(sent.count == 8)
    #expect(sent.allSatisfy { $0.message.body == .directMail })
    #expect(sent.allSatisfy { $0.message.stamp.value == 7 })

    let repeats = fixture.advance(by: .milliseconds(300))
    #expect(repeats.sent(.gossip).count == 8, "two repeats, to four members each")
    #expect(repeats.sent(.directMail).isEmpty)
  }

  @Test func `without repeats, a write goes by fan-out`() {
    var fixture = Self.fixture { $0.pushes = [.zero] }
    let sent = Self.write(7, to: &fixture)
    #expect(Set(sent.map(\.message.body.kind)) == [.gossip])
  }

  /// In a stream only the newest write is repeated, so each lost datagram would be a missed write.
  @Test func `a member that loses datagrams gets three copies, the later ones after everybody's first`() {
    var fixture = Self.fixture()
    var peer = Peer(3)
    peer.isLossy = true
    fixture.receive(from: peer)

    let sent = Self.write(7, to: &fixture)
    #expect(Set(sent.prefix(8).map(\.to)).count == 8)
    #expect(sent.dropFirst(8).map(\.to) == [peer.address, peer.address])

    // The member's link recovers.
    peer.isLossy = false
    fixture.advance(by: .seconds(1))
    fixture.receive(from: peer)
    let afterRecovery = Self.write(8, to: &fixture)
    #expect(afterRecovery.count == 8)
  }

  /// A new node assumes that one datagram in five gets lost.
  @Test func `a node says that it loses datagrams until fewer than one in twenty get lost`() {
    var fixture = NodeFixture()
    fixture.join(Self.others)
    var probes = 0

    // Count the successful probes until the acks of the node stop saying that it is lossy.
    while probes < 20 {
      let effects = fixture.receivePing(from: Peer(1))
      guard effects.sent(.ack).first?.message.sender.isLossy == true else { break }
      probes += fixture.advance(by: .milliseconds(10)).sent(.ping).count
    }

    // The estimate is an average, so after n probes it is 0.2 / (n + 1).
    #expect((3...5).contains(probes))
  }

  /// We rely only on a listed process to have mailed all members. This writer has restarted with a new incarnation.
  @Test func `direct mail from a process that is not listed yet is passed on at once`() {
    var fixture = Self.fixture()
    var writer = Peer(4)
    writer.incarnation += 1_000
    writer.stamp = Stamp(generation: 1, value: 1)

    let effects = fixture.receive(.directMail, from: writer)

    #expect(effects.sent(.gossip).count >= 4)
  }

  /// The client may post the stamp to every node, and then each would mail all the others.
  @Test func `a stamp that came over HTTP goes to four members`() {
    var fixture = Self.fixture()
    let notified = Event.notified(Stamp(generation: 3, value: 4), by: "a client", RequestID(1))

    let effects = fixture.handle(notified)

    #expect(effects.sent(.gossip).count == 4)
    #expect(effects.sent(.directMail).isEmpty)
  }

  /// Otherwise a busy cluster would switch to fan-out, and get even busier.
  @Test func `a late ack does not count as loss`() throws {
    var fixture = Self.fixture()
    fixture.responding = []
    let ping = try fixture.advance(untilSent: .ping, within: .seconds(5))
    fixture.advance(by: .milliseconds(100))
    fixture.receive(.ack, from: Peer(at: ping.to), nonce: ping.message.nonce)
    fixture.responding = Self.others
    fixture.advance(by: .seconds(1))

    let sent = Self.write(7, to: &fixture)

    #expect(sent.count == 8)
  }

  @Test func `a receiver leaves the first round to the writer, and still repeats`() {
    var fixture = Self.fixture()
    let pushTimes = Self.receiveMail(generation: 1, on: &fixture, thenWait: .milliseconds(100))
    #expect(pushTimes == [10, 10, 10, 10, 30, 30, 30, 30])
  }

  /// A node that kept missing the writes of a stream would lose the writes of its own clients.
  @Test func `in a stream a receiver repeats each write to one neighbour`() {
    var fixture = Self.fixture()
    _ = Self.receiveMail(generation: 1, on: &fixture, thenWait: .milliseconds(20))
    for generation: UInt64 in 2...20 {
      let pushTimes = Self.receiveMail(generation: generation, on: &fixture, thenWait: .milliseconds(20))
      #expect(pushTimes == [10])
    }

    let lastPushTimes = Self.receiveMail(generation: 21, on: &fixture, thenWait: .milliseconds(100))
    #expect(lastPushTimes == [10, 30, 30, 30, 30])
  }

  @Test func `where datagrams get lost, and in a large cluster, a write goes to four members`() throws {
    var lossy = Self.fixture()
    // One ping gets lost, and the next one of the same probe is acknowledged.
    lossy.responding = []
    try lossy.advance(untilSent: .ping, within: .seconds(5))
    lossy.responding = Self.others
    lossy.advance(by: .seconds(1))
    var large = Self.fixture { $0.smallCluster = 7 }

    for sent in [Self.write(7, to: &lossy), Self.write(7, to: &large)] {
      #expect(sent.count == 4)
      #expect(sent.allSatisfy { $0.message.body == .gossip })
    }
  }

  @Test func `mail waits until it has a token for each member, and leaves no reserve`() {
    var fixture = Self.fixtureWithoutTokens()

    Self.write(7, to: &fixture)
    let timeline = fixture.timeline(.milliseconds(15))

    #expect(timeline.sendTimes(of: .directMail) == Array(repeating: 10, count: 8))
    #expect(timeline.sendTimes(of: .gossip).isEmpty)
  }

  @Test func `a newer write takes the place of waiting mail, and does not delay it`() {
    var fixture = Self.fixtureWithoutTokens()
    Self.write(7, to: &fixture)
    fixture.advance(by: .milliseconds(8))

    Self.write(8, to: &fixture)
    let sent = fixture.advance(by: .milliseconds(2)).sent(.directMail)

    #expect(sent.map(\.message.stamp.value) == Array(repeating: 8, count: 8))
  }

  @Test(arguments: [(offset: Duration.seconds(-1), mailCount: 8), (offset: .zero, mailCount: 0)])
  func `a member's stamp cancels waiting mail only if the stamp is newer`(offset: Duration, mailCount: Int) {
    var fixture = Self.fixtureWithoutTokens()
    Self.write(7, to: &fixture)
    fixture.advance(by: .milliseconds(2))
    var peer = Peer(3)
    peer.stamp = fixture.stamp(1, in: offset)

    fixture.receive(.gossip, from: peer)
    let sent = fixture.advance(by: .milliseconds(8)).sent(.directMail)

    #expect(sent.count == mailCount)
  }

  @Test func `mail also waits for the tokens of a lossy member's copies`() {
    var fixture = Self.fixtureWithoutTokens()
    var peer = Peer(3)
    peer.isLossy = true
    fixture.receive(from: peer)

    Self.write(7, to: &fixture)
    let timeline = fixture.timeline(.milliseconds(15))

    #expect(timeline.sendTimes(of: .directMail, to: peer.address) == [12, 12, 12])
  }

  @Test func `mail that is larger than the burst waits only for a full bucket`() {
    var fixture = Self.fixture { $0.pushBurst = 4 }
    Self.write(6, to: &fixture)

    Self.write(7, to: &fixture)
    let timeline = fixture.timeline(.milliseconds(9))

    #expect(timeline.sendTimes(of: .directMail) == Array(repeating: 6, count: 8))
  }

  @Test func `members that already hold the write get no mail`() {
    var fixture = Self.fixture()
    Self.write(7, to: &fixture)

    // The next round has to wait a millisecond, and meanwhile a member shows that it holds the new stamp.
    fixture.requestSet(8, id: 2)
    let peer = Peer(3).holding(fixture.node.stamp)
    fixture.receive(from: peer)
    let sent = fixture.advance(by: .milliseconds(1)).sent(.directMail)

    #expect(sent.count == 7)
    #expect(!sent.contains { $0.to == peer.address })
  }

  @Test func `a storm of writes stays within the rate limit`() {
    var fixture = Self.fixture()

    var pushesPerWrite: [Int] = []
    for value in 0..<100 {
      var effects = fixture.requestSet(Int64(value))
      effects += fixture.advance(by: .milliseconds(2))
      pushesPerWrite.append(effects.sent(.gossip).count + effects.sent(.directMail).count)
    }

    #expect(pushesPerWrite.prefix(20).allSatisfy { $0 == 8 })
    #expect(Set(pushesPerWrite) == [0, 8], "a write goes to all members or to none")
    let limitFor200Milliseconds = Settings().pushBurst + Settings().pushRate / 5
    #expect(pushesPerWrite.reduce(0, +) <= limitFor200Milliseconds, "\(pushesPerWrite)")
  }

  @Test func `news of members does not wait for the repeats of a write`() {
    var fixture = Self.fixture()
    fixture.receive(from: Peer(2), rumours: [Peer(3).record(.left)])
    fixture.advance(by: .milliseconds(2))

    let pushTimes = Self.receiveMail(generation: 1, on: &fixture, thenWait: .milliseconds(9))

    // The news is repeated 8 ms after the mail, before the write's own first repeat at 10 ms.
    #expect(pushTimes.count == 4)
  }

  /// In a stream of writes on several nodes, mail is often a little behind, and its sender is about to get ours.
  @Test(arguments: [
    (body: Message.Body.gossip, microsecondsBehind: 1, replies: 1),
    (body: .directMail, microsecondsBehind: 1, replies: 0),
    (body: .directMail, microsecondsBehind: 100_000, replies: 0),
    (body: .directMail, microsecondsBehind: 100_001, replies: 1),
  ])
  func `outdated gossip draws a reply, but direct mail only if it is over 100 ms behind`(
    body: Message.Body, microsecondsBehind: Int, replies: Int
  ) {
    var fixture = Self.fixture()
    let outdated = fixture.stamp(0, in: .microseconds(-microsecondsBehind))
    Self.write(1, to: &fixture)
    fixture.advance(by: .seconds(2))

    let effects = fixture.receive(body, from: Peer(4).holding(outdated))

    #expect(effects.sent(.gossip).count == replies)
  }

  @Test(arguments: [(generationsBehind: 2, replies: 0), (generationsBehind: 3, replies: 1)] as [(UInt64, Int)])
  func `with voters, direct mail draws a reply if it is over two generations behind`(
    generationsBehind: UInt64, replies: Int
  ) {
    var voter = VoterFixture.seated()
    voter.advance(by: .seconds(2))
    let outdated = Stamp(generation: VoterFixture.stamp.generation - generationsBehind, value: 0)

    let effects = voter.fixture.receive(.directMail, from: Peer(1).holding(outdated))

    #expect(effects.sent(.gossip).count == replies)
  }
}
