// Two nodes verify each other in three datagrams, and a large cluster takes turns to verify one node.

import Testing

@testable import UnumCore

struct HandshakeTests {
  private static let newcomer = Peer(900)
  private static let ping = Message.Body.ping(target: Peer(0).address)

  /// The node's response when the newcomer verifies it, with a ping that pays for so many bytes more than the record.
  private static func response(_ fixture: inout NodeFixture, source: Address? = nil, spare: Int = 8) throws -> Sent {
    let size = Wire.emptyMessageSize(from: Peer(0).address) + Wire.size(of: fixture.ownRecord) + spare
    let sent = fixture.receive(ping, from: newcomer, source: source, nonce: 5, wantsIntroduction: true, padded: size)
      .sent
    try #require(sent.count == 1 && sent[0].size <= size && sent[0].message.rumours == [fixture.ownRecord])
    return sent[0]
  }

  @Test func `an unverified peer that verifies us is listed once it responds to the challenge in our ack`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    let challenge = try #require(try Self.response(&fixture).message.challenge)
    fixture.receive(.ack, from: Self.newcomer, nonce: challenge ^ 1, rumours: [Self.newcomer.record()])
    #expect(fixture.member(Self.newcomer) == nil)
    let effects = fixture.receive(.ack, from: Self.newcomer, nonce: challenge, rumours: [Self.newcomer.record()])
    #expect(effects.changes(of: Self.newcomer) == [.alive])
    #expect(effects.sent(.ping).isEmpty)
    #expect(fixture.node.recognizes(Self.newcomer.cookie, of: Self.newcomer.address))
    // The second copy of that response is a race, and no mistake.
    fixture.receive(.ack, from: Self.newcomer, nonce: challenge, rumours: [Self.newcomer.record()])
    #expect(fixture.status.counters.dropCount(.unsolicited) == 1)
  }

  @Test func `an unverified peer that asks nothing, and a member that we have reached, get no challenge`() {
    var fixture = NodeFixture.settled(peers: 2)
    var restarted = Peer(1)
    restarted.cookie += 1
    let sent =
      fixture.receive(Self.ping, from: Self.newcomer, nonce: 5, padded: 200)
      + fixture.receive(Self.ping, from: restarted, nonce: 5, wantsIntroduction: true, padded: 200)
    #expect(sent.sent(.ack).map(\.message.challenge) == [nil, nil])
  }

  @Test func `a challenge goes only to the address that it proves, and only if the ping pays for it`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    #expect(try Self.response(&fixture, source: Peer(901).address).message.challenge == 0)
    #expect(try Self.response(&fixture, spare: 7).message.challenge == nil)
  }

  @Test func `we pay for a member's challenge, and respond to it once, with our record`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    let asked = try #require(fixture.receive(from: Peer(1), rumours: [Self.newcomer.record()]).sent(.ping).first)
    var ack = Self.newcomer.message(.ack, nonce: asked.message.nonce, rumours: [Self.newcomer.record()])
    ack.challenge = 77
    let bytes = Wire.encode(ack, cluster: NodeFixture.cluster)
    #expect(bytes.count == asked.size)
    let responses = (0..<2).flatMap { _ in fixture.handle(.received(bytes, from: Self.newcomer.address)).sent(.ack) }
    #expect(responses.map(\.message.nonce) == [77])
    #expect(responses.map(\.message.rumours) == [[fixture.ownRecord]])
    #expect(responses.map(\.to) == [Self.newcomer.address])
  }

  @Test func `behind a port mapping we get no challenge, and introduce ourselves with a long ping`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    let asked = try #require(fixture.receive(from: Peer(1), rumours: [Self.newcomer.record()]).sent(.ping).first)
    var ack = Self.newcomer.message(.ack, nonce: asked.message.nonce, rumours: [Self.newcomer.record()])
    ack.challenge = 0
    let effects = fixture.handle(.received(Wire.encode(ack, cluster: NodeFixture.cluster), from: Self.newcomer.address))
    #expect(effects.sent(.ack).isEmpty)
    #expect(effects.sent(.ping).map(\.size) == [Wire.introductionSize])
  }

  /// The pages that so many newcomers get, which pull at the same moment.
  private static func pages(_ count: Int, from fixture: inout NodeFixture, nonce: UInt64 = 1) -> [Message] {
    let empty = Message.Body.pull(after: nil, buckets: Array(repeating: 0, count: Wire.bucketCount))
    let effects = (900..<900 + count).flatMap { fixture.receive(empty, from: Peer($0), nonce: nonce, padded: 1184) }
    return effects.sent(.page).map(\.message)
  }

  @Test func `two pulls a second get the whole of a long list, and the others one page from a place of their own`() {
    var fixture = NodeFixture.preloaded(peers: 200)
    let pages = Self.pages(22, from: &fixture)
    #expect(pages.map(\.body) == (0..<22).map { .page(more: $0 < 2) })
    #expect(pages.allSatisfy { $0.rumours.count > 30 })
    #expect(Set(pages.flatMap(\.rumours).map(\.address)).count > 170)
    let again = Self.pages(1, from: &fixture, nonce: 77)
    #expect(again.first?.rumours != Self.pages(1, from: &fixture).first?.rumours)
    fixture.advance(by: .milliseconds(500))
    #expect(Self.pages(2, from: &fixture).map(\.body) == [.page(more: true), .page(more: false)])
  }

  @Test func `a list of thousands goes whole to fewer`() {
    var fixture = NodeFixture.preloaded(peers: 4000)
    #expect(Self.pages(2, from: &fixture).map(\.body) == [.page(more: true), .page(more: false)])
  }

  @Test func `that limit spares short lists, the later pages of a pull, and differences that fit into one page`() throws
  {
    var small = NodeFixture.preloaded(peers: 60)
    #expect(Self.pages(5, from: &small).allSatisfy { $0.body == .page(more: true) })
    var fixture = NodeFixture.preloaded(peers: 200)
    _ = Self.pages(5, from: &fixture)
    let later = Message.Body.pull(after: Peer(5).address, buckets: Array(repeating: 0, count: Wire.bucketCount))
    #expect(
      fixture.receive(later, from: Peer(1), nonce: 1, padded: 1184).sent(.page).first?.message.body == .page(more: true)
    )
    var buckets = fixture.node.context.members.buckets
    buckets[Membership.bucket(of: Peer(2).address)] = 1
    let effects = fixture.receive(.pull(after: nil, buckets: buckets), from: Peer(1), nonce: 1, padded: 1184)
    #expect(effects.rumours(about: Peer(2).address).count == 1)
  }

  @Test func `a single page has no tombstones, however many the list has`() {
    var fixture = NodeFixture.preloaded(peers: 400)
    for number in 101...400 { fixture.receive(from: Peer(1), rumours: [Peer(number - 99).record(.left)]) }
    let pages = Self.pages(12, from: &fixture).dropFirst(2)
    #expect(pages.map { $0.rumours.count { $0.state == .alive } > 30 } == Array(repeating: true, count: 10))
  }

  @Test(arguments: [(60, 1), (200, 3)])
  func `the seed of a large cluster names two more members to each newcomer`(members: Int, records: Int) {
    var fixture = NodeFixture.preloaded(peers: members)
    let acks = fixture.join((900..<904).map { Peer($0) }).sent(.ack).map(\.message.rumours)
    #expect(acks.map(\.count) == Array(repeating: records, count: 4))
    #expect(Set(acks.joined().map(\.address)).count == 4 * records - 3)
  }

  @Test func `a page that we did not ask for cannot make us skip our turn`() {
    var fixture = NodeFixture.preloaded(peers: 200)
    #expect(
      fixture.receive(.page(more: false), from: Peer(1), nonce: 9, rumours: [Self.newcomer.record()]).sent(.ping)
        .isEmpty)
  }

  /// When the newcomer gets its first ping, in milliseconds.
  private static func firstPing(_ fixture: inout NodeFixture) -> Int? {
    fixture.timeline(.milliseconds(410)).first {
      [$0.effect].sent(.ping, to: newcomer.address).contains(where: \.message.sender.wantsIntroduction)
    }?.at
  }

  @Test func `members of a large cluster take turns to verify what a rumour says`() {
    let turns = (1...20).compactMap { seed in
      var fixture = NodeFixture.preloaded(peers: 200, seed: UInt64(seed))
      #expect(fixture.receive(from: Peer(1), rumours: [Self.newcomer.record()]).sent(.ping).isEmpty)
      return Self.firstPing(&fixture)
    }
    #expect(turns.count == 20 && turns.min()! < 100 && turns.max()! > 300, "\(turns)")
  }

  @Test func `what we have pulled is verified at once, at any size`() throws {
    var fixture = NodeFixture.preloaded(peers: 200)
    fixture.advance(by: .seconds(6))
    fixture.digests[Peer(1).address] = 1
    fixture.receive(from: Peer(1))
    var pulls: [Sent] = []
    for _ in 0..<3000 where pulls.isEmpty { pulls = fixture.advance(by: .milliseconds(1)).sent(.pull) }
    let pull = try #require(pulls.first)
    let effects = fixture.receive(
      .page(more: false), from: Peer(1), nonce: pull.message.nonce, rumours: [Self.newcomer.record()])
    #expect(effects.sent(.ping, to: Self.newcomer.address).count == 1)
  }

  @Test func `a newcomer that introduces itself before our turn is not verified again`() throws {
    var fixture = NodeFixture.preloaded(peers: 200)
    fixture.node.detector.probe.stop()
    fixture.receive(from: Peer(1), rumours: [Self.newcomer.record()])
    let challenge = try #require(try Self.response(&fixture).message.challenge)
    fixture.receive(.ack, from: Self.newcomer, nonce: challenge, rumours: [Self.newcomer.record()])
    #expect(Self.firstPing(&fixture) == nil)
  }
}
