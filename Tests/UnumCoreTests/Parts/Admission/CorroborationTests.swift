// In a large cluster, a newcomer that two members name is listed before our own ping, which still goes out.
//
// Such a member is *corroborated*, and counts as *presumed* until it responds to us. A *fake* is an address at which
// nothing runs. Members spread their pings to a newcomer over a *window* of `turnSpacing` for each member, and our
// *turn* is a random time in it. A cluster is large if it has over 64 members. By default, `mention` speaks for peers 1
// and 2, which is enough to corroborate.

import Testing

@testable import UnumCore

struct CorroborationTests {
  private static let newcomer = Peer(1000)

  /// A node that probes nobody. Among 80 members it delays its ping to a newcomer by up to 8 s, until its turn.
  private static func fixture(members: Int = 80) -> NodeFixture {
    var fixture = NodeFixture.preloaded(peers: members) { $0.turnSpacing = .milliseconds(100) }
    fixture.node.detector.probe.stop()
    return fixture
  }

  @Test func `a ping that has waited for its turn is repeated only in the next turn`() {
    func context(at time: Duration) -> Context {
      Context.withPeers(79, at: time) { $0.turnSpacing = .milliseconds(100) }
    }
    var verifier = AddressVerifier()
    var outbox = Outbox()
    verifier.verify(
      Self.newcomer.address, because: .reported(by: Peer(1).address), after: .seconds(1), context(at: .zero))
    let turn = context(at: .seconds(1))

    _ = verifier.advance(turn, into: &outbox)

    #expect(verifier.deadline == turn.time + .seconds(8), "one window: 80 members, 100 ms each")
  }

  @Test func `the second member that names a newcomer gets it listed and passed on`() {
    var fixture = Self.fixture()

    var effects = fixture.mention([Self.newcomer.record()], by: [Peer(1), Peer(1), Peer(1)])
    #expect(fixture.member(Self.newcomer) == nil)

    effects += fixture.mention([Self.newcomer.record()], by: [Peer(2)])
    #expect(fixture.node.context.isPresumed(Self.newcomer.address))
    #expect(effects.rumours(about: Self.newcomer.address).count == 4, "one push, to four members")
    #expect(effects.sent(to: Self.newcomer.address).isEmpty)
  }

  @Test func `a record that one datagram has twice is listed once`() {
    var fixture = Self.fixture()
    fixture.mention([Self.newcomer.record()], by: [Peer(1)])

    let effects = fixture.receive(from: Peer(2), rumours: [Self.newcomer.record(), Self.newcomer.record()])

    #expect(effects.changes(of: Self.newcomer) == [.alive])
  }

  @Test func `our own ping still verifies the newcomer`() {
    var fixture = Self.fixture()
    fixture.responding.append(Self.newcomer)

    fixture.mention([Self.newcomer.record()])
    let effects = fixture.advance(by: .seconds(40))

    #expect(effects.sent(.ping, to: Self.newcomer.address).count == 1)
    #expect(fixture.node.recognizes(Self.newcomer.cookie, of: Self.newcomer.address))
    #expect(effects.changes(of: Self.newcomer) == [])
  }

  @Test func `a small cluster lists nobody by corroboration`() {
    var fixture = Self.fixture(members: 60)
    fixture.mention([Self.newcomer.record()])
    #expect(fixture.member(Self.newcomer) == nil)
  }

  @Test(arguments: [(delay: Duration.zero, isCorroborated: false), (delay: .seconds(1), isCorroborated: true)])
  func `only a newcomer whose ping waits for our turn can be corroborated`(delay: Duration, isCorroborated: Bool) {
    let context = Self.fixture().node.context
    var verifier = AddressVerifier()
    verifier.verify(Self.newcomer.address, because: .reported(by: Peer(1).address), after: delay, context)

    #expect(verifier.isCorroborated(Self.newcomer.record(), by: Peer(2).address, context) == isCorroborated)
  }

  @Test func `an address that has missed our ping is not listed by corroboration`() throws {
    var fixture = Self.fixture()
    fixture.mention([Self.newcomer.record()], by: [Peer(1)])
    try fixture.advance(untilSent: .ping, to: Self.newcomer.address, within: .seconds(15), step: .milliseconds(100))

    fixture.mention([Self.newcomer.record()], by: [Peer(2)])

    #expect(fixture.member(Self.newcomer) == nil)
  }

  @Test func `a suspect, an implausible incarnation and a member that was gone are not listed by corroboration`() {
    var fixture = Self.fixture()
    fixture.receive(from: Peer(5), rumours: [Peer(5).record(.left)])
    let doubtful = [
      Peer(2000).record(.suspect), Peer(2001).record(incarnation: Wire.maximumIncarnation),
      Peer(5).record(incarnation: Peer(5).incarnation + 1),
    ]

    fixture.mention(doubtful)

    #expect(fixture.node.activeMembers.count == 80, "this node, and all peers but the one that left")
  }

  /// Our turn comes within one window, and each of our two pings then waits for another.
  @Test func `a fake gets only pings, and is dead after three windows, although nobody probes it`() {
    var fixture = Self.fixture()
    fixture.mention([Self.newcomer.record()])

    var effects = fixture.advance(by: fixture.node.context.spreadWindow * 3 + .seconds(3))
    #expect(effects.changes(of: Self.newcomer) == [.suspect, .dead])

    effects += fixture.advance(by: .seconds(600))
    let sent = effects.sent(to: Self.newcomer.address)
    #expect(sent.allSatisfy { $0.message.body.kind == .ping })
    #expect(sent.count < 20)
  }

  @Test func `one member cannot corroborate itself by responding in the name of another`() throws {
    var fixture = Self.fixture()
    fixture.silence(Peer(1))
    // The relayed ping gives peer 1 a nonce of ours.
    let relayed = fixture.receive(.pingRequest(target: Peer(1).address, deadline: 250), from: Peer(2), nonce: 7)
    let impersonated = Peer(3).withUnknownCookie
    fixture.mention([Self.newcomer.record()], by: [Peer(1)])
    let nonce = try #require(relayed.sent(.ping).first).message.nonce

    // Peer 1 uses that nonce to name the newcomer again, posing as peer 3.
    fixture.receive(
      .misdirected, from: impersonated, source: Peer(1).address, nonce: nonce, rumours: [Self.newcomer.record()])

    #expect(fixture.member(Self.newcomer) == nil)
  }

  @Test(arguments: [Record.State.alive, .suspect])
  func `others cannot keep a fake listed by raising its incarnation`(state: Record.State) {
    var fixture = Self.fixture()
    fixture.mention([Self.newcomer.record()])

    var changes: [MemberStatus] = []
    for step: UInt64 in 1...100 {
      let claim = Self.newcomer.record(state, incarnation: Self.newcomer.incarnation + step)
      var effects = fixture.mention([claim])
      effects += fixture.advance(by: .milliseconds(300))
      changes += effects.changes(of: Self.newcomer)
    }

    #expect(changes == [.suspect, .dead])
  }

  @Test func `a missed verification is no reason to tell others, and the newcomer may still respond`() {
    var fixture = Self.fixture()
    fixture.mention([Self.newcomer.record()])
    var effects: [Effect] = []
    // Wait until the newcomer has missed its pings, and is suspect.
    while effects.changes(of: Self.newcomer).isEmpty, fixture.elapsed < .seconds(60) {
      effects = fixture.advance(by: .milliseconds(50))
    }

    fixture.responding.append(Self.newcomer.inNextIncarnation)
    effects += fixture.advance(by: .seconds(2))

    #expect(effects.changes(of: Self.newcomer) == [.suspect, .alive])
    #expect(effects.sent(.gossip).flatMap(\.message.rumours).allSatisfy { $0.state == .alive })
  }

  @Test func `a suspect that helpers reach gets the chance to refute, and is verified once the path opens`() {
    var fixture = Self.fixture()
    fixture.mention([Self.newcomer.record()])
    fixture.advance(until: Self.newcomer, is: .suspect, within: .seconds(30))

    fixture.indirectlyReachable = [Self.newcomer]
    let effects = fixture.advance(by: .seconds(10))
    #expect(effects.changes(of: Self.newcomer) == [])
    #expect(effects.sent(.gossip).flatMap(\.message.rumours).contains { $0.state == .suspect })

    fixture.indirectlyReachable = [Self.newcomer.inNextIncarnation]
    let afterRefutation = fixture.advance(by: .seconds(5))
    #expect(afterRefutation.changes(of: Self.newcomer) == [.alive])

    fixture.responding += fixture.indirectlyReachable
    // A member that only helpers reach still gets a ping at least every 10 s.
    fixture.advance(by: .seconds(11))
    #expect(fixture.node.recognizes(Self.newcomer.cookie, of: Self.newcomer.address))
  }

  @Test(arguments: [(isReal: true, status: MemberStatus.alive), (isReal: false, status: .dead)])
  func `helpers decide between a reported death and a second-hand refutation`(isReal: Bool, status: MemberStatus) {
    var fixture = NodeFixture.preloaded(peers: 80) { $0.witnesses = 0 }  // So the node leaves most pings to others.
    fixture.node.detector.probe.stop()
    let refuted = Self.newcomer.inNextIncarnation
    fixture.indirectlyReachable = isReal ? [refuted] : []
    fixture.mention([Self.newcomer.record()])

    fixture.mention([Self.newcomer.record(.dead, accuser: Peer(3).address), refuted.record()], by: [Peer(3)])
    let effects = fixture.advance(by: .seconds(10))

    #expect(effects.changes(of: Self.newcomer) == [status])
  }

  /// The last 16 pings to such a suspect each come with requests to three helpers.
  @Test func `after a second-hand refutation, 48 helpers must miss a corroborated suspect`() {
    var fixture = NodeFixture.preloaded(peers: 80) { $0.witnesses = 0 }  // So the node leaves most pings to others.
    fixture.node.detector.probe.stop()
    let refutation = Self.newcomer.record(incarnation: Self.newcomer.incarnation + 1)
    fixture.mention([Self.newcomer.record()])

    fixture.mention([Self.newcomer.record(.dead, accuser: Peer(3).address), refutation], by: [Peer(3)])
    let effects = fixture.advance(by: .seconds(10))

    #expect(effects.changes(of: Self.newcomer) == [.dead])
    #expect(effects.sent(.pingRequest).count >= 48)
  }

  @Test func `we relay no pings to a corroborated suspect that has missed our own`() {
    var fixture = NodeFixture.preloaded(peers: 80) { $0.witnesses = 200 }  // So the node pings each suspect at once.
    fixture.mention([Self.newcomer.record()])
    fixture.mention([Self.newcomer.record(.suspect, accuser: Peer(3).address)], by: [Peer(3)])
    fixture.advance(by: .milliseconds(150))

    let effects = fixture.receive(.pingRequest(target: Self.newcomer.address, deadline: 250), from: Peer(2), nonce: 7)

    #expect(effects.sent(.nack).count == 1)
    #expect(effects.sent(.ping, to: Self.newcomer.address).isEmpty)
  }

  /// Of the newcomers in one datagram, the node pings one, the sample. Its ack usually gets the others listed too.
  @Test func `a sample that responds does not stand for a corroborated member`() {
    let real = Peer.numbered(1001...1020)
    var fixture = NodeFixture.preloaded(peers: 400) { $0.turnSpacing = .milliseconds(10) }
    fixture.node.detector.probe.stop()
    fixture.responding += real
    fixture.receive(from: Peer(1), rumours: real.map { $0.record() } + [Self.newcomer.record()])

    fixture.mention([Self.newcomer.record()], by: [Peer(2)])
    let effects = fixture.advance(by: .seconds(20))

    #expect(effects.changes(of: Self.newcomer) == [.suspect, .dead])
  }

  @Test func `another process at the address makes the member suspect`() throws {
    var fixture = Self.fixture()
    fixture.mention([Self.newcomer.record()])
    let ping = try fixture.advance(
      untilSent: .ping, to: Self.newcomer.address, within: .seconds(15), step: .milliseconds(50))

    let effects = fixture.receive(
      .misdirected, from: Peer(2000), source: Self.newcomer.address, nonce: ping.message.nonce)

    #expect(effects.changes(of: Self.newcomer) == [.suspect])
  }

  @Test func `once others accuse a corroborated member, it gets only the pings of that suspicion`() {
    var fixture = NodeFixture.preloaded(peers: 80) {
      $0.turnSpacing = .milliseconds(100)
      $0.witnesses = 0  // So the node leaves most pings to others.
    }
    fixture.node.detector.probe.stop()
    fixture.mention([Self.newcomer.record()])

    fixture.receive(from: Peer(3), rumours: [Self.newcomer.record(.dead, accuser: Peer(3).address)])
    let effects = fixture.advance(by: .seconds(40))

    #expect(effects.changes(of: Self.newcomer) == [.dead])
    #expect(effects.sent(.ping, to: Self.newcomer.address).count <= 2)
    #expect(effects.sent(.pingRequest).isEmpty)
  }

  @Test(arguments: [false, true])
  func `a corroborated member does not change the count of copies while others are silent`(
    isReal: Bool
  ) {
    var fixture = Self.fixture()
    _ = fixture.handle(.statusRequested)  // The node polls all members, so each has responded once.
    fixture.advance(by: .seconds(1))

    // Of the earlier members, only peer 1 confirms the write.
    fixture.responding = isReal ? [Self.newcomer] : []
    fixture.requestSet(5, waitFor: .all, within: .seconds(9))
    let peer = Peer(1).holding(fixture.node.stamp)
    fixture.receive(from: peer)
    fixture.advance(by: .milliseconds(1))

    fixture.mention([Self.newcomer.record()], by: [Peer(2), Peer(3)])
    let effects = fixture.advance(by: .seconds(9))

    #expect(effects.receipts.map(\.copies) == [2], "this node and peer 1")
  }

  @Test func `helpers that lie turn no more fakes into indirect-only members than the limit for those allows`() {
    var fixture = NodeFixture.preloaded(peers: 80)
    fixture.node.detector.probe.stop()

    for number in 1000..<1100 {
      fixture.indirectlyReachable.append(Peer(number))
      fixture.mention([Peer(number).record()])
      fixture.advance(by: .milliseconds(500))
    }
    fixture.advance(by: .seconds(10))

    let indirectOnly = fixture.indirectlyReachable.count { fixture.node.context.isIndirectOnly($0.address) }
    // The limit is about a quarter of the list.
    #expect((20...32).contains(indirectOnly))
  }

  @Test func `fakes stay an eighth of the list, so a majority of copies can be had`() {
    var fixture = NodeFixture.preloaded(peers: 80) {
      $0.turnSpacing = .milliseconds(100)
      $0.size = 81
    }

    for fake in Peer.numbered(1000..<1090) { fixture.mention([fake.record()]) }
    let listedFakes = fixture.node.activeMembers.count - 81
    #expect(listedFakes == 11, "an eighth of 92 members")

    var effects = fixture.requestSet(5, waitFor: .majority, within: .seconds(1))
    effects += fixture.advance(by: .milliseconds(100))
    #expect(effects.receiptOutcomes == [.copied])
  }

  /// After `age` seconds, 35 newcomers arrive 50 ms apart. The first is always pushed. The limit for the others is a
  /// burst of 20, and then five a second.
  @Test(arguments: [
    (members: 80, age: 20, pushed: 26...30),
    (members: 80, age: 0, pushed: 1...1),
    (members: 40, age: 20, pushed: 1...1),
  ])
  func `a large cluster pushes a few newcomers a second, unless the node is new itself`(
    members: Int, age: Int, pushed: ClosedRange<Int>
  ) {
    var fixture = NodeFixture.preloaded(peers: members) {
      $0.newsRate = 1000  // The general limit on news does not interfere.
      $0.smallCluster = 79  // A cluster of 40 stays small, even with the newcomers.
      $0.pushes = [.zero]  // No repeats.
    }
    fixture.advance(by: .seconds(age))

    var announced = 0
    for peer in Peer.numbered(1000..<1035) {
      var effects = fixture.join([peer])
      effects += fixture.advance(by: .milliseconds(50))
      if !effects.sent(.gossip).isEmpty { announced += 1 }
    }

    #expect(pushed.contains(announced))
  }
}

extension NodeFixture {
  /// Each reporter sends these records. Every record has its own datagram, so that the node takes no sample.
  @discardableResult
  fileprivate mutating func mention(_ records: [Record], by reporters: [Peer] = [Peer(1), Peer(2)]) -> [Effect] {
    var effects: [Effect] = []
    for reporter in reporters {
      for record in records { effects += receive(from: reporter, rumours: [record]) }
    }
    return effects
  }
}
