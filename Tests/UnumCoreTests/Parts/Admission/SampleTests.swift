// In a large cluster one sample stands for the members that a datagram mentions, and each is verified at first use.
//
// The node pings one of the newcomers, the *sample*. If the sample responds, the others are *presumed*: they are listed
// although they have not responded. A *fake* is an address at which nothing runs. Peer 0 is the node under test.

import Testing

@testable import UnumCore

struct SampleTests {
  private let wrongPort: UInt16 = 6379
  private static let newcomers = Peer.numbered(1000..<1030)

  /// A node with 70 members that probes nobody, 800 ms after a member has mentioned the newcomers.
  /// - Parameter running: how many of the newcomers respond.
  private static func afterHints(
    _ records: [Record] = newcomers.map { $0.record() }, running: Int = 30, seed: UInt64 = 1,
    _ configure: (inout Settings) -> Void = { _ in }
  ) -> (fixture: NodeFixture, effects: [Effect]) {
    var fixture = NodeFixture.preloaded(peers: 70, seed: seed, configure)
    fixture.node.detector.probe.stop()
    // Let the node age. A new node compares its list with those of random members, which would verify them.
    fixture.advance(by: .seconds(6))
    fixture.responding += newcomers.prefix(running)
    var effects = fixture.receive(from: Peer(1), rumours: records)
    effects += fixture.advance(by: .milliseconds(800))
    return (fixture, effects)
  }

  private static func sentToNewcomers(_ effects: [Effect]) -> [Sent] {
    effects.sent.filter { sent in newcomers.contains { $0.address == sent.to } }
  }

  private static func presumed(_ fixture: NodeFixture) -> [Peer] {
    newcomers.filter { fixture.node.context.isPresumed($0.address) }
  }

  private static func listed(_ fixture: NodeFixture) -> [Peer] { newcomers.filter { fixture.member($0) != nil } }

  /// The peer pings the node to verify it. The ping pays for the node's record and a challenge.
  private static func receiveVerifyingPing(from peer: Peer, on fixture: inout NodeFixture) -> [Effect] {
    let size = Wire.emptyMessageSize(from: Peer(0).address) + Wire.size(of: fixture.ownRecord) + Wire.challengeSize
    return fixture.receive(.ping(target: Peer(0).address), from: peer, nonce: 5, wantsIntroduction: true, padded: size)
  }

  @Test func `one ping, at random, lists all that a datagram mentions`() {
    let samples = (1...10).flatMap { seed in
      let (fixture, effects) = Self.afterHints(seed: UInt64(seed))
      #expect(Self.newcomers.allSatisfy { fixture.member($0)?.status == .alive })
      #expect(Self.presumed(fixture).count == 29, "all but the sample")
      return Self.sentToNewcomers(effects).filter(\.message.sender.wantsIntroduction).map(\.to)
    }
    #expect(samples.count == 10)
    #expect(Set(samples).count > 5)
  }

  /// Counting itself, the node must list over 32 members already, and over 64 with the new ones.
  @Test(arguments: [
    (listed: 33, new: 30, shouldPresume: false),
    (listed: 34, new: 30, shouldPresume: true),
    (listed: 31, new: 40, shouldPresume: false),
    (listed: 32, new: 40, shouldPresume: true),
  ])
  func `nobody is presumed in a cluster that stays small, or was far from large`(
    listed: Int, new: Int, shouldPresume: Bool
  ) {
    var fixture = NodeFixture.preloaded(peers: listed)
    let peers = Peer.numbered(1000..<1000 + new)
    fixture.responding += peers

    fixture.receive(from: Peer(1), rumours: peers.map { $0.record() })
    fixture.advance(by: .milliseconds(10))

    #expect(fixture.status.members.count == 1 + listed + new)
    let didPresume = peers.contains { fixture.node.context.isPresumed($0.address) }
    #expect(didPresume == shouldPresume)
  }

  @Test func `if the sample is silent, each address must respond for itself`() {
    let running = Self.newcomers.prefix(3)
    var runsWithListedFakes = 0

    for seed: UInt64 in 1...20 {
      let listed = Self.listed(Self.afterHints(running: running.count, seed: seed).fixture)
      #expect(listed.starts(with: running))
      if listed.count > running.count { runsWithListedFakes += 1 }
    }
    // In one run of ten, the sample is a running newcomer.
    #expect(runsWithListedFakes <= 5)
    let withOnlyFakes = Self.afterHints(running: 0).fixture
    #expect(withOnlyFakes.status.members.count == 71, "this node and its 70 members")
  }

  @Test func `a sample that responds late does not stand for those that we have pinged in vain`() throws {
    var (fixture, effects) = Self.afterHints(running: 0)
    let pinged = Self.sentToNewcomers(effects).map(\.to)
    let sample = try #require(Self.newcomers.first { $0.address == pinged.first })
    #expect(Set(pinged).count == 30)

    effects = Self.receiveVerifyingPing(from: sample, on: &fixture)
    let challenge = try #require(effects.sent.first?.message.challenge)
    fixture.receive(.ack, from: sample, nonce: challenge, rumours: [sample.record()])
    #expect(Self.listed(fixture) == [sample])
  }

  @Test func `a suspect, an implausible incarnation and a member that was gone are never presumed`() {
    var fixture = NodeFixture.preloaded(peers: 70)
    fixture.node.detector.probe.stop()
    fixture.receive(from: Peer(5), rumours: [Peer(5).record(.left)])
    fixture.silence(Peer(5))
    fixture.responding += Self.newcomers
    let doubtful = [
      Peer(2000).record(.suspect), Peer(2001).record(incarnation: Wire.maximumIncarnation),
      Peer(5).record(incarnation: Peer(5).incarnation + 1),
    ]

    fixture.receive(from: Peer(1), rumours: Self.newcomers.map { $0.record() } + doubtful)
    let pinged = fixture.advance(by: .milliseconds(200)).sent(.ping).map(\.to)

    #expect(Self.presumed(fixture).count == 29, "all but the sample")
    #expect(doubtful.allSatisfy { pinged.contains($0.address) })
    #expect(fixture.member(Peer(2000)) == nil)
    #expect(fixture.member(Peer(2001)) == nil)
    #expect(fixture.member(Peer(5))?.status == .left)
  }

  @Test func `an honest member can introduce a thousand others with a few dozen pings`() {
    var fixture = NodeFixture.preloaded(peers: 70) { $0.turnSpacing = .microseconds(1) }

    var pings = 0
    for first in stride(from: 1000, to: 2000, by: 40) {
      let peers = Peer.numbered(first..<first + 40)
      fixture.responding += peers
      var effects = fixture.receive(from: Peer(1), rumours: peers.map { $0.record() })
      effects += fixture.advance(by: .milliseconds(5))
      pings += effects.sent(.ping).count(where: \.message.sender.wantsIntroduction)
    }

    #expect(fixture.status.members.count == 1071)
    #expect(pings <= 26, "about one for each of the 25 datagrams")
  }

  @Test func `presumed members get no pushes and no notifies, and nobody is told of them`() {
    var (fixture, effects) = Self.afterHints()

    let presumed = Set(Self.presumed(fixture).map(\.address))
    for value: Int64 in 1...50 {
      effects += fixture.requestSet(value)
      effects += fixture.advance(by: .milliseconds(500))
    }

    #expect(presumed.isDisjoint(with: effects.sent.map(\.to)))
    #expect(presumed.isDisjoint(with: effects.notifiedMembers))
    #expect(presumed.allSatisfy { effects.rumours(about: $0).isEmpty })
  }

  @Test func `the first probe verifies a member, and its first-hand record replaces the reported one`() throws {
    var fixture = NodeFixture.preloaded(peers: 70)
    fixture.responding += Self.newcomers
    var lies = Self.newcomers.map { $0.record() }
    for index in lies.indices { lies[index].httpPort = wrongPort }

    fixture.receive(from: Peer(1), rumours: lies)
    let pings = fixture.advance(by: .seconds(100)).sent(.ping)

    #expect(Self.presumed(fixture).isEmpty)
    #expect(Self.newcomers.allSatisfy { fixture.member($0)?.httpPort == 8080 })
    // One ping for each probe, of which 100 s have 250 or 251, and one for the sample.
    #expect(pings.count <= 252)
    #expect(pings.count { $0.message.sender.wantsIntroduction } == 30)
  }

  @Test func `a presumed member that verifies us is verified by our challenge`() throws {
    var fixture = Self.afterHints().fixture
    let peer = try #require(Self.presumed(fixture).first)

    let effects = Self.receiveVerifyingPing(from: peer, on: &fixture)
    let challenge = try #require(effects.sent.first?.message.challenge)
    fixture.receive(.ack, from: peer, nonce: challenge, rumours: [peer.record()])

    #expect(effects.sent.count == 1)
    #expect(fixture.node.recognizes(peer.cookie, of: peer.address))
  }

  @Test func `a presumed member is pinged for others four times a second, however often they ask`() throws {
    var fixture = Self.afterHints().fixture
    let peer = try #require(Self.presumed(fixture).first)
    fixture.silence(peer)

    var pings = 0
    for nonce: UInt64 in 1...20 {
      let effects = fixture.receive(.pingRequest(target: peer.address, deadline: 40), from: Peer(1), nonce: nonce)
      pings += effects.sent(.ping, to: peer.address).count
      fixture.advance(by: .milliseconds(50))
    }

    #expect(pings == 4)
  }

  @Test func `we respond to the challenge in the ack of a probe`() throws {
    var fixture = Self.afterHints().fixture
    let peer = try #require(Self.presumed(fixture).first)
    fixture.silence(peer)
    let relayed = fixture.receive(.pingRequest(target: peer.address, deadline: 250), from: Peer(1), nonce: 7)
    let ping = try #require(relayed.sent(.ping).first)
    var ack = peer.message(.ack, nonce: ping.message.nonce, rumours: [peer.record()])
    ack.challenge = 77

    let effects = fixture.receive(message: ack, source: peer.address)

    #expect(effects.sent(.ack, to: peer.address).map(\.message.nonce) == [77])
    #expect(effects.sent(.indirectAck).count == 1)
  }

  @Test func `a presumed member whose ack has no room for its record is asked again, with a long ping`() throws {
    var fixture = Self.afterHints().fixture
    let peer = try #require(Self.presumed(fixture).first)
    fixture.silence(peer)
    let relayed = fixture.receive(.pingRequest(target: peer.address, deadline: 250), from: Peer(1), nonce: 7)
    let ping = try #require(relayed.sent(.ping).first)

    let effects = fixture.receive(.ack, from: peer, nonce: ping.message.nonce)

    #expect(effects.sent(.ping, to: peer.address).map(\.size) == [Wire.introductionSize])
  }

  @Test func `a port that the member's ack does not confirm is dropped`() throws {
    // The lies outrank the members' own records, so an ack cannot simply replace them.
    var lies = Self.newcomers.map { $0.record(incarnation: $0.incarnation + 1000) }
    for index in lies.indices { lies[index].httpPort = wrongPort }
    var fixture = Self.afterHints(lies).fixture
    let peer = try #require(Self.presumed(fixture).first)

    fixture.receive(.pingRequest(target: peer.address, deadline: 250), from: Peer(1), nonce: 7)
    fixture.advance(by: .milliseconds(10))

    #expect(!Self.presumed(fixture).contains(peer))
    let member = try #require(fixture.member(peer))
    #expect(member.httpPort == nil)
  }

  @Test func `a presumed member that only helpers reach is presumed no longer`() throws {
    var fixture = NodeFixture.preloaded(peers: 70)
    fixture.responding += Self.newcomers

    fixture.receive(from: Peer(1), rumours: Self.newcomers.map { $0.record() })
    let didPresume = fixture.advance(atMost: .seconds(1)) { !Self.presumed($0).isEmpty }
    #expect(didPresume)

    let peer = try #require(Self.presumed(fixture).first)
    fixture.silence(peer)
    fixture.indirectlyReachable = [peer]
    fixture.advance(by: .seconds(100))
    #expect(fixture.node.context.isIndirectOnly(peer.address))
  }

  @Test func `a presumed suspect that only helpers reach is not declared dead`() throws {
    var fixture = Self.afterHints { $0.witnesses = 200 }.fixture  // So the node pings each suspect at once.
    let peer = try #require(Self.presumed(fixture).first)
    fixture.silence(peer)
    fixture.indirectlyReachable = [peer.inNextIncarnation]

    fixture.receive(from: Peer(1), rumours: [peer.record(.dead, accuser: Peer(1).address)])
    let effects = fixture.advance(by: .seconds(5))

    #expect(effects.changes(of: peer) == [.alive])
  }

  @Test func `a witness does not try the port of a member that it only presumes`() throws {
    var fixture = Self.afterHints { $0.witnesses = 200 }.fixture  // So the node pings each suspect at once.
    let peer = try #require(Self.presumed(fixture).first)
    var record = peer.record(.suspect, accuser: Peer(1).address)
    record.hasEvidence = true  // The accuser says that the member's port refuses connections.

    let effects = fixture.receive(from: Peer(1), rumours: [record])

    #expect(effects.sent(.ping, to: record.address).count == 1)
    #expect(effects.dialledMembers.isEmpty)
  }

  @Test func `the others wait for a sample whose first ping gets lost`() {
    var fixture = NodeFixture.preloaded(peers: 70) { $0.turnSpacing = .microseconds(1) }
    var effects = fixture.receive(from: Peer(1), rumours: Self.newcomers.map { $0.record() })
    effects += fixture.advance(by: .milliseconds(100))

    fixture.responding += Self.newcomers
    effects += fixture.advance(by: .milliseconds(150))

    // The sample gets two pings, and a probe may verify one more newcomer.
    #expect(Self.sentToNewcomers(effects).count(where: \.message.sender.wantsIntroduction) <= 3)
    #expect(Self.presumed(fixture).count >= 28)
  }

  /// All members ping a suspect, and most of them may be only presumed in its list.
  @Test func `five hundred pings a second from presumed members are acknowledged`() {
    var fixture = Self.afterHints().fixture
    let peers = Self.presumed(fixture)
    let ping = Message.Body.ping(target: Peer(0).address)

    var effects: [Effect] = []
    for number in 0..<500 {
      let sender = peers[number % peers.count]
      effects += fixture.receive(ping, from: sender, nonce: 5, wantsIntroduction: true, padded: 130)
      effects += fixture.advance(by: .milliseconds(2))
    }

    #expect(effects.sent(.ack).count == 500)
  }

  @Test func `we verify the members that we monitor, and our neighbours, without waiting for their probes`() {
    let others = Peer.numbered(1000..<1400)
    var fixture = NodeFixture.preloaded(peers: 70) { $0.monitoredMembers = 3 }
    fixture.node.detector.probe.stop()
    fixture.responding += others

    var effects: [Effect] = []
    for first in stride(from: 0, to: 400, by: 40) {
      effects += fixture.receive(from: Peer(1), rumours: others[first..<first + 40].map { $0.record() })
      effects += fixture.advance(by: .seconds(3))
    }

    let context = fixture.node.context
    #expect(fixture.node.detector.monitor.monitored == ConnectionMonitor.choose(context))
    // Our address is the lowest, so the highest one comes just before us on the ring. That is neighbour number 1.
    let neighbour = others.last!.address
    #expect(context.ringNeighbour(1) == neighbour)
    #expect(!context.isPresumed(neighbour))
    #expect(others.count { context.isPresumed($0.address) } > 360)
    // Nothing was posted to a member before its ack.
    for member in effects.notifiedMembers { #expect(!context.isPresumed(member)) }
  }

  @Test func `a wait for all copies includes the presumed members`() {
    var fixture = Self.afterHints().fixture

    var effects = fixture.requestSet(5, waitFor: .all, within: .seconds(1))
    effects += fixture.advance(by: .milliseconds(200))

    #expect(effects.receipts.map(\.copies) == [101], "this node, 70 members and 30 newcomers")
  }

  @Test func `a fake that is presumed gets a few short pings until it is declared dead`() throws {
    var fixture = NodeFixture.preloaded(peers: 70) { $0.monitoredMembers = 3 }
    fixture.responding += Self.newcomers

    fixture.receive(from: Peer(1), rumours: Self.newcomers.map { $0.record() })
    let didPresume = fixture.advance(atMost: .seconds(1)) { !Self.presumed($0).isEmpty }
    #expect(didPresume)

    // A monitored member would get further pings, so choose another one.
    let monitored = ConnectionMonitor.choose(fixture.node.context)
    let fake = try #require(Self.presumed(fixture).first { !monitored.contains($0.address) })
    fixture.silence(fake)
    var effects: [Effect] = []
    while fixture.member(fake)?.status != .dead, fixture.elapsed < .seconds(100) {
      effects += fixture.advance(by: .milliseconds(100))
    }
    let sent = effects.sent(to: fake.address)
    #expect(fixture.member(fake)?.status == .dead)
    #expect((8...20).contains(sent.count))
    #expect(sent.allSatisfy { $0.message.body.kind == .ping })
    #expect(sent.allSatisfy { $0.size < 140 })
  }
}
