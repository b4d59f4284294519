// In a small cluster without loss, a node sends its own writes to all members itself, and these pass them on only
// later.

import Testing

@testable import UnumCore

struct DirectMailTests {
  private static let others = (1...8).map { Peer($0) }

  /// A node with this many other members, which has measured that no datagrams get lost.
  private static func fixture(members: Int = 8, _ change: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    var fixture = NodeFixture {
      $0.notifyInterval = .seconds(1000)
      change(&$0)
    }
    fixture.join(Array(others.prefix(members)))
    fixture.receive(.ping(target: Peer(0).address), from: others[0], nonce: 1)
    fixture.advance(by: .seconds(8))
    return fixture
  }

  private static func write(_ value: Int64, to fixture: inout NodeFixture) -> [Sent] {
    fixture.handle(.setRequested(value, RequestID(1))).sent.filter { [.gossip, .directMail].contains($0.message.body) }
  }

  /// Receives a write of a member, and returns how many datagrams go out in which millisecond after it.
  private static func receiveMail(_ generation: UInt64, on fixture: inout NodeFixture, for duration: Int) -> [Int: Int]
  {
    var writer = others[3]
    writer.stamp = Stamp(generation: generation, value: 1)
    var rounds = [0: fixture.receive(.directMail, from: writer).sent(.gossip).count]
    for millisecond in 1...duration { rounds[millisecond] = fixture.advance(by: .milliseconds(1)).sent(.gossip).count }
    return rounds.filter { $0.value > 0 }
  }

  @Test func `a write goes to all members at once, marked as direct mail`() {
    var fixture = Self.fixture()
    let sent = Self.write(7, to: &fixture)
    #expect(Set(sent.map(\.to)) == Set(Self.others.map(\.address)))
    #expect(sent.count == 8)
    #expect(sent.allSatisfy { $0.message.body == .directMail && $0.message.stamp.value == 7 })
    let repeats = fixture.advance(by: .milliseconds(300))
    #expect(repeats.sent(.gossip).count == 8)
    #expect(repeats.sent(.directMail).isEmpty)
  }

  @Test func `without repeats, a write goes by fan-out`() {
    var fixture = Self.fixture { $0.pushes = [.zero] }
    #expect(Set(Self.write(7, to: &fixture).map(\.message.body.kind)) == [.gossip])
  }

  /// Nobody would repeat to it what the next write of a stream replaces.
  @Test func `a member that loses datagrams gets three copies, the later ones after everybody's first`() {
    var fixture = Self.fixture()
    var peer = Self.others[2]
    peer.isLossy = true
    fixture.receive(from: peer)
    let sent = Self.write(7, to: &fixture)
    #expect(Set(sent.prefix(8).map(\.to)).count == 8)
    #expect(sent.dropFirst(8).map(\.to) == [peer.address, peer.address])
    // Once its link is mended, it says so.
    peer.isLossy = false
    fixture.advance(by: .seconds(1))
    fixture.receive(from: peer)
    #expect(Self.write(8, to: &fixture).count == 8)
  }

  /// At first it assumes that one in five gets lost.
  @Test func `a node says that it loses datagrams until fewer than one in twenty get lost`() {
    var fixture = NodeFixture()
    fixture.join(Self.others)
    var probes = 0
    while probes < 20 {
      let asked = fixture.receive(.ping(target: Peer(0).address), from: Self.others[0], nonce: 1)
      guard asked.sent(.ack).first?.message.sender.isLossy == true else { break }
      probes += fixture.advance(by: .milliseconds(10)).sent(.ping).count
    }
    #expect((3...5).contains(probes))
  }

  /// Only a member sends direct mail to all. An unverified peer could otherwise keep us from passing its stamp on.
  @Test func `direct mail from a process that is not listed yet goes on at once`() {
    var fixture = Self.fixture()
    var writer = Self.others[3]
    writer.incarnation += 1_000
    writer.stamp = Stamp(generation: 1, value: 1)
    #expect(fixture.receive(.directMail, from: writer).sent(.gossip).count >= 4)
  }

  /// Somebody may send it to each node.
  @Test func `a stamp that came over HTTP goes to four members`() {
    var fixture = Self.fixture()
    let notified = Event.notified(Stamp(generation: 3, value: 4), by: "a client", RequestID(1))
    let effects = fixture.handle(notified)
    #expect(effects.sent(.gossip).count == 4)
    #expect(effects.sent(.directMail).isEmpty)
  }

  /// Otherwise a busy cluster would switch to fan-out, and get even busier.
  @Test func `a late ack is no loss`() {
    var fixture = Self.fixture()
    fixture.responding = []
    var pings: [Sent] = []
    while pings.isEmpty { pings = fixture.advance(by: .milliseconds(1)).sent(.ping) }
    fixture.advance(by: .milliseconds(100))
    let peer = Self.others.first { $0.address == pings[0].to }
    if let peer { fixture.receive(.ack, from: peer, nonce: pings[0].message.nonce) }
    fixture.responding = Self.others
    fixture.advance(by: .seconds(1))
    #expect(Self.write(7, to: &fixture).count == 8)
  }

  @Test func `a receiver leaves the first round to the writer, and still repeats`() {
    var fixture = Self.fixture()
    #expect(Self.receiveMail(1, on: &fixture, for: 100) == [10: 4, 30: 4])
  }

  /// A node that lacks one write of a stream and then the next would lose what its own clients write.
  @Test func `in a stream a receiver repeats each write to one neighbour`() {
    var fixture = Self.fixture()
    _ = Self.receiveMail(1, on: &fixture, for: 20)
    for generation in 2...20 as ClosedRange<UInt64> {
      #expect(Self.receiveMail(generation, on: &fixture, for: 20) == [10: 1])
    }
    #expect(Self.receiveMail(21, on: &fixture, for: 100) == [10: 1, 30: 4])
  }

  @Test func `where datagrams get lost, and in a large cluster, a write goes to four members`() {
    var lossy = Self.fixture()
    // One ping gets lost, and the next one of the same probe is acknowledged.
    lossy.responding = []
    while lossy.advance(by: .milliseconds(1)).sent(.ping).isEmpty {}
    lossy.responding = Self.others
    lossy.advance(by: .seconds(1))
    var large = Self.fixture { $0.smallCluster = 7 }
    for sent in [Self.write(7, to: &lossy), Self.write(7, to: &large)] {
      #expect(sent.count == 4)
      #expect(sent.allSatisfy { $0.message.body == .gossip })
    }
  }

  @Test func `when the limit leaves no room for more copies, all get one`() {
    var fixture = Self.fixture { $0.pushBurst = $0.pushReserve + 17 }
    #expect(Self.write(6, to: &fixture).count == 8)
    fixture.advance(by: .milliseconds(1))
    var peer = Self.others[2]
    peer.isLossy = true
    peer.stamp = fixture.status.stamp
    fixture.receive(from: peer)
    #expect(Self.write(7, to: &fixture).map(\.message.body) == Array(repeating: .directMail, count: 8))
  }

  @Test func `a write that began by fan-out is not sent to all later`() {
    var fixture = Self.fixture { $0.pushBurst = $0.pushReserve + 12 }
    #expect(Self.write(7, to: &fixture).count == 8)
    fixture.advance(by: .milliseconds(1))
    #expect(Self.write(8, to: &fixture).count == 4)
    #expect(fixture.advance(by: .milliseconds(300)).sent(.directMail).isEmpty)
  }

  @Test(arguments: [(4, Message.Body.directMail), (5, .gossip)])
  func `mail may use the reserve only if it takes no more datagrams than a push`(members: Int, body: Message.Body) {
    var fixture = Self.fixture(members: members) { $0.pushBurst = $0.pushReserve + 4 }
    _ = Self.write(6, to: &fixture)
    fixture.advance(by: .milliseconds(1))
    #expect(Self.write(7, to: &fixture).map(\.message.body) == Array(repeating: body, count: 4))
  }

  /// Fan-out brings it a copy from each member.
  @Test func `mail may not use the reserve if a lossy member would get only one copy`() {
    var fixture = Self.fixture(members: 4) { $0.pushBurst = $0.pushReserve + 4 }
    _ = Self.write(6, to: &fixture)
    fixture.advance(by: .milliseconds(1))
    var peer = Self.others[2]
    peer.isLossy = true
    peer.stamp = fixture.status.stamp
    fixture.receive(from: peer)
    #expect(Self.write(7, to: &fixture).map(\.message.body) == Array(repeating: .gossip, count: 4))
  }

  @Test func `members that already hold the write get no mail`() {
    var fixture = Self.fixture()
    _ = Self.write(7, to: &fixture)
    // The next round has to wait a millisecond, and meanwhile a member shows that it holds a newer stamp.
    _ = fixture.handle(.setRequested(8, RequestID(2)))
    var peer = Self.others[2]
    peer.stamp = fixture.status.stamp
    _ = fixture.receive(from: peer)
    let sent = fixture.advance(by: .milliseconds(1)).sent(.directMail)
    #expect(sent.count == 7)
    #expect(!sent.contains { $0.to == peer.address })
  }

  /// Direct mail until the limit is nearly used up, and then fan-out, which needs less.
  @Test func `a storm of writes stays within the rate limit`() {
    var fixture = Self.fixture()
    var sent: [Int] = []
    for value in 0..<100 {
      let effects = fixture.handle(.setRequested(Int64(value), RequestID(1))) + fixture.advance(by: .milliseconds(2))
      sent.append(effects.sent(.gossip).count + effects.sent(.directMail).count)
    }
    #expect(sent.prefix(20).allSatisfy { $0 == 8 } && sent.contains(4), "\(sent)")
    #expect(sent.reduce(0, +) <= Settings().pushBurst + Settings().pushRate * 200 / 1000, "\(sent)")
  }

  @Test func `news of members does not wait for the repeats of a write`() {
    var fixture = Self.fixture()
    fixture.receive(from: Self.others[1], rumours: [Self.others[2].record(.left)])
    fixture.advance(by: .milliseconds(2))
    #expect(Self.receiveMail(1, on: &fixture, for: 9).values.reduce(0, +) == 4)
  }

  @Test func `outdated direct mail draws no reply if a newer write overtook it, but outdated gossip does`() {
    var fixture = Self.fixture()
    for value in 1...2 as ClosedRange<Int64> { _ = Self.write(value, to: &fixture) }
    fixture.advance(by: .seconds(2))
    #expect(fixture.receive(.gossip, from: Self.others[3]).sent(.gossip).count == 1)
    #expect(fixture.receive(.directMail, from: Self.others[3]).sent(.gossip).isEmpty)
    _ = Self.write(3, to: &fixture)
    #expect(fixture.receive(.directMail, from: Self.others[3]).sent(.gossip).count == 1)
  }
}
