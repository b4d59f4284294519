// In a large cluster one sample stands for the members that a datagram mentions, and each is verified at first use.

import Testing

@testable import UnumCore

struct SampleTests {
  private static let crowd = (1000..<1030).map { Peer($0) }

  /// A node that probes nobody, and is told of the crowd, of which so many run.
  private static func told(
    members: Int = 70, running: Int = 30, seed: UInt64 = 1, _ records: [Record] = crowd.map { $0.record() },
    _ change: (inout Settings) -> Void = { _ in }
  ) -> (fixture: NodeFixture, effects: [Effect]) {
    var fixture = NodeFixture.preloaded(peers: members, seed: seed, change)
    fixture.node.detector.probe.stop()
    // A new node would compare its list with that of a random member, and so verify the member.
    fixture.advance(by: .seconds(6))
    fixture.responding += crowd.prefix(running)
    let effects = fixture.receive(from: Peer(1), rumours: records) + fixture.advance(by: .milliseconds(800))
    return (fixture, effects)
  }

  private static func toCrowd(_ effects: [Effect]) -> [Sent] {
    effects.sent.filter { sent in crowd.contains { $0.address == sent.to } }
  }

  private static func presumed(_ fixture: NodeFixture) -> [Peer] {
    crowd.filter { fixture.node.context.isPresumed($0.address) }
  }

  @Test func `one ping, at random, lists all that a datagram mentions`() {
    let samples = (1...10).flatMap { seed in
      let (fixture, effects) = Self.told(seed: UInt64(seed))
      #expect(Self.crowd.allSatisfy { fixture.member($0)?.status == .alive })
      #expect(Self.presumed(fixture).count == 29)
      return Self.toCrowd(effects).filter(\.message.sender.wantsIntroduction).map(\.to)
    }
    #expect(samples.count == 10 && Set(samples).count > 5, "\(samples)")
  }

  @Test(arguments: [(33, 30, false), (34, 30, true), (31, 40, false), (32, 40, true)])
  func `nobody is presumed in a cluster that stays small, or was far from large`(listed: Int, new: Int, isSo: Bool) {
    var fixture = NodeFixture.preloaded(peers: listed)
    let peers = (1000..<1000 + new).map { Peer($0) }
    fixture.responding += peers
    fixture.receive(from: Peer(1), rumours: peers.map { $0.record() })
    fixture.advance(by: .milliseconds(10))
    #expect(fixture.status.members.count == 1 + listed + new)
    #expect(peers.contains { fixture.node.context.isPresumed($0.address) } == isSo)
  }

  @Test func `if the sample is silent, each address must respond for itself`() {
    var withGhosts = 0
    for seed in 1...20 as ClosedRange<UInt64> {
      let fixture = Self.told(running: 3, seed: seed).fixture
      #expect(Self.crowd.prefix(3).allSatisfy { fixture.member($0) != nil })
      if Self.crowd.dropFirst(3).contains(where: { fixture.member($0) != nil }) { withGhosts += 1 }
    }
    #expect(withGhosts <= 5)
    #expect(Self.told(running: 0).fixture.status.members.count == 71)
  }

  @Test func `a sample that responds late does not stand for those that we have pinged in vain`() throws {
    var (fixture, effects) = Self.told(running: 0)
    let pinged = Self.toCrowd(effects).map(\.to)
    let sample = try #require(Self.crowd.first { $0.address == pinged.first })
    #expect(Set(pinged).count == 30)
    let size = Wire.emptyMessageSize(from: Peer(0).address) + Wire.size(of: fixture.ownRecord) + Wire.challengeSize
    effects = fixture.receive(
      .ping(target: Peer(0).address), from: sample, nonce: 5, wantsIntroduction: true, padded: size)
    let challenge = try #require(effects.sent.first?.message.challenge)
    fixture.receive(.ack, from: sample, nonce: challenge, rumours: [sample.record()])
    #expect(Self.crowd.filter { fixture.member($0) != nil } == [sample])
  }

  @Test func `a suspect, an absurd incarnation and a member that was gone are never presumed`() {
    var fixture = NodeFixture.preloaded(peers: 70)
    fixture.node.detector.probe.stop()
    fixture.receive(from: Peer(5), rumours: [Peer(5).record(.left)])
    fixture.responding = fixture.responding.filter { $0 != Peer(5) } + Self.crowd
    let doubtful = [
      Peer(2000).record(.suspect), Peer(2001).record(incarnation: Wire.maximumIncarnation),
      Peer(5).record(incarnation: Peer(5).incarnation + 1),
    ]
    fixture.receive(from: Peer(1), rumours: Self.crowd.map { $0.record() } + doubtful)
    let pinged = fixture.advance(by: .milliseconds(200)).sent(.ping).map(\.to)
    #expect(Self.presumed(fixture).count == 29)
    #expect(doubtful.allSatisfy { pinged.contains($0.address) })
    #expect(
      fixture.member(Peer(2000)) == nil && fixture.member(Peer(2001)) == nil && fixture.member(Peer(5))?.status == .left
    )
  }

  @Test func `an honest member can introduce a thousand others with a few dozen pings`() {
    var fixture = NodeFixture.preloaded(peers: 70) { $0.turnSpacing = .microseconds(1) }
    var pings = 0
    for batch in 0..<25 {
      let peers = (0..<40).map { Peer(1000 + 40 * batch + $0) }
      fixture.responding += peers
      let effects =
        fixture.receive(from: Peer(1), rumours: peers.map { $0.record() }) + fixture.advance(by: .milliseconds(5))
      pings += effects.sent(.ping).count(where: \.message.sender.wantsIntroduction)
    }
    #expect(fixture.status.members.count == 1071 && pings <= 26, "\(pings)")
  }

  @Test func `presumed members get no pushes and no notifies, and nobody is told of them`() {
    var (fixture, effects) = Self.told()
    let presumed = Set(Self.presumed(fixture).map(\.address))
    for value in 1...50 as ClosedRange<Int64> {
      effects += fixture.handle(.setRequested(value, RequestID(1))) + fixture.advance(by: .milliseconds(500))
    }
    #expect(!effects.sent.contains { presumed.contains($0.to) })
    #expect(
      !effects.contains { if case .notify(.member(let to, _), _, _) = $0 { presumed.contains(to) } else { false } })
    #expect(presumed.allSatisfy { effects.rumours(about: $0).isEmpty })
  }

  @Test func `the first probe verifies a member, and its first-hand record replaces the reported one`() throws {
    var fixture = NodeFixture.preloaded(peers: 70)
    fixture.responding += Self.crowd
    var lies = Self.crowd.map { $0.record() }
    for index in lies.indices { lies[index].httpPort = 6379 }
    fixture.receive(from: Peer(1), rumours: lies)
    let pings = fixture.advance(by: .seconds(100)).sent(.ping)
    #expect(Self.presumed(fixture).isEmpty)
    #expect(Self.crowd.allSatisfy { fixture.member($0)?.httpPort == 8080 })
    // One for each probe, and the sample.
    #expect(pings.count <= 252)
    #expect(pings.count { $0.message.sender.wantsIntroduction } == 30)
  }

  @Test func `a presumed member that verifies us is verified by our challenge`() throws {
    var fixture = Self.told().fixture
    let peer = try #require(Self.presumed(fixture).first)
    let size = Wire.emptyMessageSize(from: Peer(0).address) + Wire.size(of: fixture.ownRecord) + Wire.challengeSize
    let sent = fixture.receive(
      .ping(target: Peer(0).address), from: peer, nonce: 5, wantsIntroduction: true, padded: size)
    fixture.receive(.ack, from: peer, nonce: try #require(sent.sent.first?.message.challenge), rumours: [peer.record()])
    #expect(sent.sent.count == 1)
    #expect(fixture.node.recognizes(peer.cookie, of: peer.address))
  }

  @Test func `a presumed member is pinged for others four times a second, however often they ask`() throws {
    var fixture = Self.told().fixture
    let peer = try #require(Self.presumed(fixture).first)
    fixture.responding.removeAll { $0 == peer }
    var pings = 0
    for nonce in 1...20 as ClosedRange<UInt64> {
      let effects = fixture.receive(.pingRequest(target: peer.address, deadline: 40), from: Peer(1), nonce: nonce)
      pings += effects.sent(.ping, to: peer.address).count
      _ = fixture.advance(by: .milliseconds(50))
    }
    #expect(pings == 4)
  }

  @Test func `we respond to the challenge in the ack of a probe`() throws {
    var fixture = Self.told().fixture
    let peer = try #require(Self.presumed(fixture).first)
    fixture.responding.removeAll { $0 == peer }
    let relayed = fixture.receive(.pingRequest(target: peer.address, deadline: 250), from: Peer(1), nonce: 7)
    var ack = peer.message(.ack, nonce: try #require(relayed.sent(.ping).first).message.nonce, rumours: [peer.record()])
    ack.challenge = 77
    let effects = fixture.handle(.received(Wire.encode(ack, cluster: NodeFixture.cluster), from: peer.address))
    #expect(effects.sent(.ack, to: peer.address).map(\.message.nonce) == [77])
    #expect(effects.sent(.indirectAck).count == 1)
  }

  @Test func `a presumed member whose ack has no room for its record is asked again, with a long ping`() throws {
    var fixture = Self.told().fixture
    let peer = try #require(Self.presumed(fixture).first)
    fixture.responding.removeAll { $0 == peer }
    let relayed = fixture.receive(.pingRequest(target: peer.address, deadline: 250), from: Peer(1), nonce: 7)
    let effects = fixture.receive(.ack, from: peer, nonce: try #require(relayed.sent(.ping).first).message.nonce)
    #expect(effects.sent(.ping, to: peer.address).map(\.size) == [Wire.introductionSize])
  }

  @Test func `a port that the member's ack does not confirm is dropped`() throws {
    var lies = Self.crowd.map { $0.record(incarnation: $0.incarnation + 1000) }
    for index in lies.indices { lies[index].httpPort = 6379 }
    var fixture = Self.told(lies).fixture
    let peer = try #require(Self.presumed(fixture).first)
    fixture.receive(.pingRequest(target: peer.address, deadline: 250), from: Peer(1), nonce: 7)
    fixture.advance(by: .milliseconds(10))
    #expect(!Self.presumed(fixture).contains(peer))
    let member = try #require(fixture.member(peer))
    #expect(member.httpPort == nil)
  }

  @Test func `a presumed member that only helpers reach is presumed no longer`() throws {
    var fixture = NodeFixture.preloaded(peers: 70)
    fixture.responding += Self.crowd
    fixture.receive(from: Peer(1), rumours: Self.crowd.map { $0.record() })
    #expect(fixture.advance(atMost: .seconds(1)) { !Self.presumed($0).isEmpty })
    let peer = try #require(Self.presumed(fixture).first)
    fixture.responding = fixture.responding.filter { $0 != peer }
    fixture.indirectlyReachable = [peer]
    fixture.advance(by: .seconds(100))
    #expect(fixture.node.context.isIndirectOnly(peer.address))
  }

  @Test func `a presumed suspect that only helpers reach is not declared dead`() throws {
    var fixture = Self.told { $0.witnesses = 200 }.fixture
    let peer = try #require(Self.presumed(fixture).first)
    fixture.responding.removeAll { $0 == peer }
    fixture.indirectlyReachable = [peer]
    fixture.indirectlyReachable[0].incarnation += 1
    fixture.receive(from: Peer(1), rumours: [peer.record(.dead, accuser: Peer(1).address)])
    #expect(fixture.advance(by: .seconds(5)).changes(of: peer) == [.alive])
  }

  @Test func `a witness does not try the port of a member that it only presumes`() throws {
    var fixture = Self.told { $0.witnesses = 200 }.fixture
    var record = try #require(Self.presumed(fixture).first).record(.suspect, accuser: Peer(1).address)
    record.hasEvidence = true
    let effects = fixture.receive(from: Peer(1), rumours: [record])
    #expect(effects.sent(.ping, to: record.address).count == 1)
    #expect(!effects.contains { if case .dial = $0 { true } else { false } })
  }

  @Test func `the others wait for a sample whose first ping gets lost`() {
    var fixture = NodeFixture.preloaded(peers: 70) { $0.turnSpacing = .microseconds(1) }
    var effects =
      fixture.receive(from: Peer(1), rumours: Self.crowd.map { $0.record() }) + fixture.advance(by: .milliseconds(100))
    fixture.responding += Self.crowd
    effects += fixture.advance(by: .milliseconds(150))
    #expect(
      Self.toCrowd(effects).count(where: \.message.sender.wantsIntroduction) <= 3 && Self.presumed(fixture).count >= 28)
  }

  /// All bystanders check a suspect, and it may presume most of them.
  @Test func `five hundred pings a second from presumed members are acknowledged`() {
    var fixture = Self.told().fixture
    let peers = Self.presumed(fixture)
    let acks = (0..<500).flatMap { number in
      let ping = Message.Body.ping(target: Peer(0).address)
      return fixture.receive(ping, from: peers[number % peers.count], nonce: 5, wantsIntroduction: true, padded: 130)
        .sent(.ack) + fixture.advance(by: .milliseconds(2)).sent(.ack)
    }
    #expect(acks.count == 500)
  }

  @Test func `we verify the members that we monitor, and our neighbours, without waiting for their probes`() {
    let others = (1000..<1400).map { Peer($0) }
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
    #expect(context.ringNeighbour(1) == others.last?.address && !context.isPresumed(others[399].address))
    #expect(others.count { context.isPresumed($0.address) } > 360)
    // Nothing was posted to a member before its ack.
    for case .notify(.member(let member, _), _, _) in effects { #expect(!context.isPresumed(member)) }
  }

  @Test func `a client that waits for all copies has presumed members asked too`() {
    var fixture = Self.told().fixture
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    var effects = fixture.handle(.copiesWanted(Stamp(generation: 1, value: 5), .all, within: .seconds(1), RequestID(2)))
    effects += fixture.advance(by: .milliseconds(200))
    #expect(effects.results.contains { if case .copied(let receipt) = $0 { receipt.copies == 101 } else { false } })
  }

  @Test func `a ghost that is presumed gets a few short pings until it is declared dead`() throws {
    var fixture = NodeFixture.preloaded(peers: 70) { $0.monitoredMembers = 3 }
    fixture.responding += Self.crowd
    fixture.receive(from: Peer(1), rumours: Self.crowd.map { $0.record() })
    #expect(fixture.advance(atMost: .seconds(1)) { !Self.presumed($0).isEmpty })
    let ghost = try #require(
      Self.presumed(fixture).first { !ConnectionMonitor.choose(fixture.node.context).contains($0.address) })
    fixture.responding.removeAll { $0 == ghost }
    var effects: [Effect] = []
    while fixture.member(ghost)?.status != .dead, fixture.time < 100_000_000 {
      effects += fixture.advance(by: .milliseconds(100))
    }
    let sent = effects.sent.filter { $0.to == ghost.address }
    #expect(fixture.member(ghost)?.status == .dead && (8...20).contains(sent.count), "\(sent.count)")
    #expect(sent.allSatisfy { $0.message.body.kind == .ping && $0.size < 140 })
  }
}
