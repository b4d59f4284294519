// Two nodes verify each other in three datagrams, and a large cluster takes turns to verify one node.
//
// A pings B. B's ack carries a nonce of its own, the *challenge*, and A acks that nonce. An unverified peer gets no
// more bytes than it sent, so its padding *pays* for the response. Peer 0 is the node under test.

import Testing

@testable import UnumCore

struct HandshakeTests {
  /// Stands in for the challenge if a ping did not come from its sender's advertised address.
  private let challengeUnavailable: UInt64 = 0
  private static let newcomer = Peer(900)
  private static let ping = Message.Body.ping(target: Peer(0).address)

  /// The newcomer pings the node to verify it. The ping pays for the node's record, and for `spareBytes` more.
  private static func responseToPing(
    _ fixture: inout NodeFixture, source: Address? = nil, spareBytes: Int = Wire.challengeSize
  ) throws -> Message {
    let size = Wire.emptyMessageSize(from: Peer(0).address) + Wire.size(of: fixture.ownRecord) + spareBytes
    let effects = fixture.receive(ping, from: newcomer, source: source, nonce: 5, wantsIntroduction: true, padded: size)
    try #require(effects.sent.count == 1)
    let response = effects.sent[0]
    #expect(response.size <= size)
    #expect(response.message.rumours == [fixture.ownRecord])
    return response.message
  }

  @Test func `an unverified peer that verifies us is listed once it responds to the challenge in our ack`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    let response = try Self.responseToPing(&fixture)
    let challenge = try #require(response.challenge)

    let wrongNonce = challenge ^ 1
    fixture.receive(.ack, from: Self.newcomer, nonce: wrongNonce, rumours: [Self.newcomer.record()])
    #expect(fixture.member(Self.newcomer) == nil)

    let effects = fixture.receive(.ack, from: Self.newcomer, nonce: challenge, rumours: [Self.newcomer.record()])
    #expect(effects.changes(of: Self.newcomer) == [.alive])
    #expect(effects.sent(.ping).isEmpty)
    #expect(fixture.node.recognizes(Self.newcomer.cookie, of: Self.newcomer.address))

    // A duplicate of the ack does not count as unsolicited. Only the wrong nonce does.
    fixture.receive(.ack, from: Self.newcomer, nonce: challenge, rumours: [Self.newcomer.record()])
    #expect(fixture.dropCount(.unsolicited) == 1)
  }

  @Test func `an unverified peer that asks nothing, and a member that we have reached, get no challenge`() {
    var fixture = NodeFixture.settled(peers: 2)
    var restarted = Peer(1)
    restarted.cookie += 1

    var effects = fixture.receive(Self.ping, from: Self.newcomer, nonce: 5, padded: 200)
    effects += fixture.receive(Self.ping, from: restarted, nonce: 5, wantsIntroduction: true, padded: 200)

    #expect(effects.sent(.ack).map(\.message.challenge) == [nil, nil])
  }

  @Test func `a challenge goes only to the address that it proves, and only if the ping pays for it`() throws {
    var fixture = NodeFixture.settled(peers: 2)

    let toOtherAddress = try Self.responseToPing(&fixture, source: Peer(901).address)
    #expect(toOtherAddress.challenge == challengeUnavailable)

    let toShortPing = try Self.responseToPing(&fixture, spareBytes: Wire.challengeSize - 1)
    #expect(toShortPing.challenge == nil)
  }

  @Test func `we pay for a member's challenge, and respond to it once, with our record`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    let afterHint = fixture.receive(from: Peer(1), rumours: [Self.newcomer.record()])
    let verifyingPing = try #require(afterHint.sent(.ping).first)
    var ack = Self.newcomer.message(.ack, nonce: verifyingPing.message.nonce, rumours: [Self.newcomer.record()])
    ack.challenge = 77
    let bytes = Wire.encode(ack, cluster: NodeFixture.cluster)
    #expect(bytes.count == verifyingPing.size)

    var responses: [Sent] = []
    for _ in 0..<2 { responses += fixture.handle(.received(bytes, from: Self.newcomer.address)).sent(.ack) }
    #expect(responses.map(\.message.nonce) == [77])
    #expect(responses.map(\.message.rumours) == [[fixture.ownRecord]])
    #expect(responses.map(\.to) == [Self.newcomer.address])
  }

  @Test func `behind a port mapping we get no challenge, and introduce ourselves with a long ping`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    let afterHint = fixture.receive(from: Peer(1), rumours: [Self.newcomer.record()])
    let verifyingPing = try #require(afterHint.sent(.ping).first)
    var ack = Self.newcomer.message(.ack, nonce: verifyingPing.message.nonce, rumours: [Self.newcomer.record()])
    ack.challenge = challengeUnavailable

    let effects = fixture.receive(message: ack, source: Self.newcomer.address)

    #expect(effects.sent(.ack).isEmpty)
    #expect(effects.sent(.ping).map(\.size) == [Wire.introductionSize])
  }

  /// The digests of an empty list. A pull with these asks for all members.
  private static let emptyBuckets = [UInt64](repeating: 0, count: Wire.bucketCount)

  /// `count` newcomers pull at the same moment. Returns the first page that each gets. A page with `more: true` lets
  /// its receiver go on to pull the whole list.
  private static func pages(forNewcomers count: Int, from fixture: inout NodeFixture, nonce: UInt64 = 1) -> [Message] {
    let pull = Message.Body.pull(after: nil, buckets: emptyBuckets)
    var effects: [Effect] = []
    for peer in Peer.numbered(900..<900 + count) {
      effects += fixture.receive(pull, from: peer, nonce: nonce, padded: Wire.maximumPlainSize)
    }
    return effects.sent(.page).map(\.message)
  }

  @Test func `two pulls a second get the whole of a long list, and the others one page each, from different offsets`() {
    var fixture = NodeFixture.preloaded(peers: 200)

    let pages = Self.pages(forNewcomers: 22, from: &fixture)
    #expect(pages.count == 22)
    #expect(pages.prefix(2).allSatisfy { $0.body == .page(more: true) })
    #expect(pages.dropFirst(2).allSatisfy { $0.body == .page(more: false) })
    // The pages are full, and together they cover most of the 200 members.
    #expect(pages.allSatisfy { $0.rumours.count > 30 })
    #expect(Set(pages.flatMap(\.rumours).map(\.address)).count > 170)

    // The offset depends on the pull's nonce.
    let withOtherNonce = Self.pages(forNewcomers: 1, from: &fixture, nonce: 77)
    let withSameNonce = Self.pages(forNewcomers: 1, from: &fixture)
    #expect(withOtherNonce.first?.rumours != withSameNonce.first?.rumours)

    fixture.advance(by: .milliseconds(500))
    let laterPages = Self.pages(forNewcomers: 2, from: &fixture)
    #expect(laterPages.map(\.body) == [.page(more: true), .page(more: false)])
  }

  /// The limit is 6,000 records a second.
  @Test func `only one of two simultaneous pulls gets the whole of a list of thousands`() {
    var fixture = NodeFixture.preloaded(peers: 4000)
    let pages = Self.pages(forNewcomers: 2, from: &fixture)
    #expect(pages.map(\.body) == [.page(more: true), .page(more: false)])
  }

  @Test func `every pull gets the whole of a short list`() {
    var fixture = NodeFixture.preloaded(peers: 60)
    let pages = Self.pages(forNewcomers: 5, from: &fixture)
    #expect(pages.allSatisfy { $0.body == .page(more: true) })
  }

  @Test func `the limit on whole lists spares the later pages of a pull, and differences that fit into one page`() {
    var fixture = NodeFixture.preloaded(peers: 200)
    _ = Self.pages(forNewcomers: 5, from: &fixture)  // This uses up the limit.

    let continuation = Message.Body.pull(after: Peer(5).address, buckets: Self.emptyBuckets)
    let laterPages = fixture.receive(continuation, from: Peer(1), nonce: 1, padded: Wire.maximumPlainSize).sent(.page)
    #expect(laterPages.first?.message.body == .page(more: true))

    var buckets = fixture.node.context.members.buckets
    buckets[Membership.bucket(of: Peer(2).address)] = NodeFixture.otherDigest
    let effects = fixture.receive(
      .pull(after: nil, buckets: buckets), from: Peer(1), nonce: 1, padded: Wire.maximumPlainSize)
    #expect(effects.rumours(about: Peer(2).address).count == 1)
  }

  @Test func `a single page has no tombstones, however many the list has`() {
    var fixture = NodeFixture.preloaded(peers: 400)
    for peer in Peer.numbered(2...301) { fixture.receive(from: Peer(1), rumours: [peer.record(.left)]) }

    // The first two newcomers get the whole list.
    let singlePages = Self.pages(forNewcomers: 12, from: &fixture).dropFirst(2)

    #expect(singlePages.count == 10)
    for page in singlePages { #expect(page.rumours.count { $0.state == .alive } > 30) }
  }

  /// Each of the four acks also has the seed's own record, so in a large cluster they name 1 + 4 * 2 members.
  @Test(arguments: [
    (members: 60, recordsPerAck: 1, distinctRecords: 1),
    (members: 200, recordsPerAck: 3, distinctRecords: 9),
  ])
  func `the seed of a large cluster names two more members to each newcomer`(
    members: Int, recordsPerAck: Int, distinctRecords: Int
  ) {
    var fixture = NodeFixture.preloaded(peers: members)

    let acks = fixture.join(Peer.numbered(900..<904)).sent(.ack)

    #expect(acks.map(\.message.rumours.count) == Array(repeating: recordsPerAck, count: 4))
    let mentioned = acks.flatMap(\.message.rumours).map(\.address)
    #expect(Set(mentioned).count == distinctRecords)
  }

  @Test func `a page that we did not ask for cannot make us skip our turn`() {
    var fixture = NodeFixture.preloaded(peers: 200)
    let effects = fixture.receive(.page(more: false), from: Peer(1), nonce: 9, rumours: [Self.newcomer.record()])
    #expect(effects.sent(.ping).isEmpty)
  }

  /// When the newcomer gets its first ping, in milliseconds. The turns of 200 members are spread over about 400 ms.
  private static func firstPingTime(_ fixture: inout NodeFixture) -> Int? {
    let timeline = fixture.timeline(.milliseconds(410))
    return timeline.times { !$0.verifyingPings(to: newcomer.address).isEmpty }.first
  }

  @Test func `members of a large cluster take turns to verify what a rumour says`() {
    let turns = (1...20).compactMap { seed in
      var fixture = NodeFixture.preloaded(peers: 200, seed: UInt64(seed))
      let effects = fixture.receive(from: Peer(1), rumours: [Self.newcomer.record()])
      #expect(effects.sent(.ping).isEmpty)
      return Self.firstPingTime(&fixture)
    }
    #expect(turns.count == 20)
    #expect(turns.min()! < 100)
    #expect(turns.max()! > 300)
  }

  @Test func `what we have pulled is verified at once, at any size`() throws {
    var fixture = NodeFixture.preloaded(peers: 200)
    fixture.advance(by: .seconds(6))
    fixture.digests[Peer(1).address] = NodeFixture.otherDigest
    fixture.receive(from: Peer(1))
    let pull = try fixture.advance(untilSent: .pull, within: .seconds(3))

    let effects = fixture.receive(
      .page(more: false), from: Peer(1), nonce: pull.message.nonce, rumours: [Self.newcomer.record()])

    #expect(effects.sent(.ping, to: Self.newcomer.address).count == 1)
  }

  @Test func `a newcomer that introduces itself before our turn is not verified again`() throws {
    var fixture = NodeFixture.preloaded(peers: 200)
    fixture.node.detector.probe.stop()
    fixture.receive(from: Peer(1), rumours: [Self.newcomer.record()])
    let response = try Self.responseToPing(&fixture)
    let challenge = try #require(response.challenge)

    fixture.receive(.ack, from: Self.newcomer, nonce: challenge, rumours: [Self.newcomer.record()])

    let pingTime = Self.firstPingTime(&fixture)
    #expect(pingTime == nil)
  }
}
