// In a large cluster, a newcomer that two members name is listed before our own ping, which still goes out.

import Testing

@testable import UnumCore

struct CorroborationTests {
  private static let newcomer = Peer(1000)

  /// A node among 80 members that probes nobody. Its turn comes within 8 s, so hardly ever in the first millisecond.
  private static func fixture(members: Int = 80) -> NodeFixture {
    var fixture = NodeFixture.preloaded(peers: members) { $0.turnSpacing = .milliseconds(100) }
    fixture.node.detector.probe.stop()
    return fixture
  }

  /// Two members name these records, each in a datagram of its own, so that no sample stands for them.
  @discardableResult
  private static func name(_ records: [Record], to fixture: inout NodeFixture, by reporters: [Int] = [1, 2]) -> [Effect]
  {
    reporters.flatMap { reporter in records.flatMap { fixture.receive(from: Peer(reporter), rumours: [$0]) } }
  }

  @Test func `a ping that has waited for its turn is repeated only in the next turn`() {
    func context(at time: Duration) -> Context { .withPeers(79, at: time) { $0.turnSpacing = .milliseconds(100) } }
    var (verifier, outbox) = (AddressVerifier(), Outbox())
    verifier.verify(
      Self.newcomer.address, because: .reported(by: Peer(1).address), after: .seconds(1), context(at: .zero))
    let turn = context(at: .seconds(1))
    _ = verifier.advance(turn, into: &outbox)
    #expect(verifier.deadline == turn.time + .seconds(8))
  }

  @Test func `the second member that names a newcomer gets it listed and passed on`() {
    var fixture = Self.fixture()
    var effects = Self.name([Self.newcomer.record()], to: &fixture, by: [1, 1, 1])
    #expect(fixture.member(Self.newcomer) == nil)
    effects += Self.name([Self.newcomer.record()], to: &fixture, by: [2])
    #expect(fixture.node.context.isPresumed(Self.newcomer.address))
    #expect(effects.rumours(about: Self.newcomer.address).count == 4)
    #expect(!effects.sent.contains { $0.to == Self.newcomer.address })
  }

  @Test func `a record that one datagram has twice is listed once`() {
    var fixture = Self.fixture()
    Self.name([Self.newcomer.record()], to: &fixture, by: [1])
    let effects = fixture.receive(from: Peer(2), rumours: [Self.newcomer.record(), Self.newcomer.record()])
    #expect(effects.changes(of: Self.newcomer) == [.alive])
  }

  @Test func `our own ping still verifies the newcomer`() {
    var fixture = Self.fixture()
    fixture.responding.append(Self.newcomer)
    Self.name([Self.newcomer.record()], to: &fixture)
    let effects = fixture.advance(by: .seconds(40))
    #expect(effects.sent(.ping, to: Self.newcomer.address).count == 1)
    #expect(fixture.node.recognizes(Self.newcomer.cookie, of: Self.newcomer.address))
    #expect(effects.changes(of: Self.newcomer) == [])
  }

  @Test func `a small cluster lists nobody by corroboration`() {
    var fixture = Self.fixture(members: 60)
    Self.name([Self.newcomer.record()], to: &fixture)
    #expect(fixture.member(Self.newcomer) == nil)
  }

  @Test(arguments: [(Duration.zero, false), (.seconds(1), true)])
  func `only a newcomer whose ping waits for our turn can be corroborated`(delay: Duration, isCorroborated: Bool) {
    let context = Self.fixture().node.context
    var verifier = AddressVerifier()
    verifier.verify(Self.newcomer.address, because: .reported(by: Peer(1).address), after: delay, context)
    #expect(verifier.isCorroborated(Self.newcomer.record(), by: Peer(2).address, context) == isCorroborated)
  }

  @Test func `an address that has missed our ping is not listed by corroboration`() {
    var fixture = Self.fixture()
    Self.name([Self.newcomer.record()], to: &fixture, by: [1])
    while fixture.advance(by: .milliseconds(100)).sent(.ping, to: Self.newcomer.address).isEmpty,
      fixture.time < 20_000_000
    {}
    Self.name([Self.newcomer.record()], to: &fixture, by: [2])
    #expect(fixture.member(Self.newcomer) == nil)
  }

  @Test func `a suspect, an absurd incarnation and a member that was gone are not listed by corroboration`() {
    var fixture = Self.fixture()
    fixture.receive(from: Peer(5), rumours: [Peer(5).record(.left)])
    let doubtful = [
      Peer(2000).record(.suspect), Peer(2001).record(incarnation: Wire.maximumIncarnation),
      Peer(5).record(incarnation: Peer(5).incarnation + 1),
    ]
    Self.name(doubtful, to: &fixture)
    #expect(fixture.node.activeMembers.count == 80)
  }

  @Test func `a fake gets only pings, and is dead after three windows, although nobody probes it`() {
    var fixture = Self.fixture()
    Self.name([Self.newcomer.record()], to: &fixture)
    var effects = fixture.advance(by: fixture.node.context.spreadWindow * 3 + .seconds(3))
    #expect(effects.changes(of: Self.newcomer) == [.suspect, .dead])
    effects += fixture.advance(by: .seconds(600))
    let sent = effects.sent.filter { $0.to == Self.newcomer.address }
    #expect(sent.allSatisfy { $0.message.body.kind == .ping })
    #expect(sent.count < 20)
  }

  @Test func `one member cannot corroborate itself by responding in the name of another`() throws {
    var fixture = Self.fixture()
    fixture.responding.removeFirst()
    let relayed = fixture.receive(.pingRequest(target: Peer(1).address, deadline: 250), from: Peer(2), nonce: 7)
    var other = Peer(3)
    other.cookie = 1
    Self.name([Self.newcomer.record()], to: &fixture, by: [1])
    let nonce = try #require(relayed.sent(.ping).first).message.nonce
    fixture.receive(.misdirected, from: other, source: Peer(1).address, nonce: nonce, rumours: [Self.newcomer.record()])
    #expect(fixture.member(Self.newcomer) == nil)
  }

  @Test(arguments: [Record.State.alive, .suspect])
  func `others cannot keep a fake listed by raising its incarnation`(state: Record.State) {
    var fixture = Self.fixture()
    Self.name([Self.newcomer.record()], to: &fixture)
    var changes: [MemberStatus] = []
    for step in 1...100 as ClosedRange<UInt64> {
      let claim = Self.newcomer.record(state, incarnation: Self.newcomer.incarnation + step)
      changes += (Self.name([claim], to: &fixture) + fixture.advance(by: .milliseconds(300))).changes(of: Self.newcomer)
    }
    #expect(changes == [.suspect, .dead])
  }

  @Test func `a missed verification is no reason to tell others, and the newcomer may still respond`() {
    var fixture = Self.fixture()
    Self.name([Self.newcomer.record()], to: &fixture)
    var effects: [Effect] = []
    while effects.changes(of: Self.newcomer).isEmpty, fixture.time < 60_000_000 {
      effects = fixture.advance(by: .milliseconds(50))
    }
    var refuted = Self.newcomer
    refuted.incarnation += 1
    fixture.responding.append(refuted)
    effects += fixture.advance(by: .seconds(2))
    #expect(effects.changes(of: Self.newcomer) == [.suspect, .alive])
    #expect(effects.sent(.gossip).flatMap(\.message.rumours).allSatisfy { $0.state == .alive })
  }

  @Test func `a suspect that helpers reach gets the chance to refute, and is verified once the path opens`() {
    var fixture = Self.fixture()
    Self.name([Self.newcomer.record()], to: &fixture)
    #expect(fixture.advance(atMost: .seconds(30)) { $0.member(Self.newcomer)?.status == .suspect })
    fixture.indirectlyReachable = [Self.newcomer]
    let effects = fixture.advance(by: .seconds(10))
    #expect(effects.changes(of: Self.newcomer) == [])
    #expect(effects.sent(.gossip).flatMap(\.message.rumours).contains { $0.state == .suspect })
    fixture.indirectlyReachable[0].incarnation += 1
    #expect(fixture.advance(by: .seconds(5)).changes(of: Self.newcomer) == [.alive])
    fixture.responding += fixture.indirectlyReachable
    fixture.advance(by: .seconds(11))
    #expect(fixture.node.recognizes(Self.newcomer.cookie, of: Self.newcomer.address))
  }

  @Test(arguments: [(true, MemberStatus.alive), (false, .dead)])
  func `helpers decide between a verdict and a second-hand refutation`(isReal: Bool, status: MemberStatus) {
    var fixture = NodeFixture.preloaded(peers: 80) { $0.witnesses = 0 }
    fixture.node.detector.probe.stop()
    var refuted = Self.newcomer
    refuted.incarnation += 1
    fixture.indirectlyReachable = isReal ? [refuted] : []
    Self.name([Self.newcomer.record()], to: &fixture)
    Self.name([Self.newcomer.record(.dead, accuser: Peer(3).address), refuted.record()], to: &fixture, by: [3])
    #expect(fixture.advance(by: .seconds(10)).changes(of: Self.newcomer) == [status])
  }

  @Test func `after a second-hand refutation, 48 helpers must miss a corroborated suspect`() {
    var fixture = NodeFixture.preloaded(peers: 80) { $0.witnesses = 0 }
    fixture.node.detector.probe.stop()
    let refutation = Self.newcomer.record(incarnation: Self.newcomer.incarnation + 1)
    Self.name([Self.newcomer.record()], to: &fixture)
    Self.name([Self.newcomer.record(.dead, accuser: Peer(3).address), refutation], to: &fixture, by: [3])
    let effects = fixture.advance(by: .seconds(10))
    #expect(effects.changes(of: Self.newcomer) == [.dead])
    #expect(effects.sent(.pingRequest).count >= 48)
  }

  @Test func `we relay no pings to a corroborated suspect that has missed our own`() {
    var fixture = NodeFixture.preloaded(peers: 80) { $0.witnesses = 200 }
    Self.name([Self.newcomer.record()], to: &fixture)
    Self.name([Self.newcomer.record(.suspect, accuser: Peer(3).address)], to: &fixture, by: [3])
    fixture.advance(by: .milliseconds(150))
    let effects = fixture.receive(.pingRequest(target: Self.newcomer.address, deadline: 250), from: Peer(2), nonce: 7)
    #expect(effects.sent(.nack).count == 1)
    #expect(effects.sent(.ping, to: Self.newcomer.address).isEmpty)
  }

  @Test func `a sample that responds does not stand for a corroborated member`() {
    let real = (1001...1020).map { Peer($0) }
    var fixture = NodeFixture.preloaded(peers: 400) { $0.turnSpacing = .milliseconds(10) }
    fixture.node.detector.probe.stop()
    fixture.responding += real
    fixture.receive(from: Peer(1), rumours: real.map { $0.record() } + [Self.newcomer.record()])
    Self.name([Self.newcomer.record()], to: &fixture, by: [2])
    #expect(fixture.advance(by: .seconds(20)).changes(of: Self.newcomer) == [.suspect, .dead])
  }

  @Test func `another process at the address makes the member suspect`() throws {
    var fixture = Self.fixture()
    Self.name([Self.newcomer.record()], to: &fixture)
    var pings: [Sent] = []
    while pings.isEmpty, fixture.time < 20_000_000 {
      pings = fixture.advance(by: .milliseconds(50)).sent(.ping, to: Self.newcomer.address)
    }
    let nonce = try #require(pings.first).message.nonce
    let effects = fixture.receive(.misdirected, from: Peer(2000), source: Self.newcomer.address, nonce: nonce)
    #expect(effects.changes(of: Self.newcomer) == [.suspect])
  }

  @Test func `once others accuse a corroborated member, it gets only the pings of that suspicion`() {
    var fixture = NodeFixture.preloaded(peers: 80) { ($0.turnSpacing, $0.witnesses) = (.milliseconds(100), 0) }
    fixture.node.detector.probe.stop()
    Self.name([Self.newcomer.record()], to: &fixture)
    fixture.receive(from: Peer(3), rumours: [Self.newcomer.record(.dead, accuser: Peer(3).address)])
    let effects = fixture.advance(by: .seconds(40))
    #expect(effects.changes(of: Self.newcomer) == [.dead])
    #expect(effects.sent(.ping, to: Self.newcomer.address).count <= 2)
    #expect(effects.sent(.pingRequest).isEmpty)
  }

  /// The copies that a client is told of, if the first member shows one, then a newcomer is corroborated, and nobody
  /// responds.
  @Test(arguments: [false, true])
  func `a corroborated member takes nothing from the count of copies, and adds nothing while others are silent`(
    isReal: Bool
  ) {
    var fixture = Self.fixture()
    _ = fixture.handle(.statusRequested)
    fixture.advance(by: .seconds(1))
    fixture.responding = isReal ? [Self.newcomer] : []
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    var peer = Peer(1)
    peer.stamp = fixture.node.stamp
    fixture.receive(from: peer)
    fixture.advance(by: .milliseconds(1))
    Self.name([Self.newcomer.record()], to: &fixture, by: [2, 3])
    let effects =
      fixture.handle(.copiesWanted(peer.stamp, .all, within: .seconds(9), RequestID(2)))
      + fixture.advance(by: .seconds(9))
    let counted = effects.results.compactMap { if case .copied(let receipt) = $0 { receipt.copies } else { nil } }
    #expect(counted == [2])
  }

  @Test func `helpers that lie turn no more fakes into indirect-only members than the limit for those allows`() {
    var fixture = NodeFixture.preloaded(peers: 80)
    fixture.node.detector.probe.stop()
    for number in 1000..<1100 {
      fixture.indirectlyReachable.append(Peer(number))
      Self.name([Peer(number).record()], to: &fixture)
      fixture.advance(by: .milliseconds(500))
    }
    fixture.advance(by: .seconds(10))
    let indirectOnly = fixture.indirectlyReachable.count { fixture.node.context.isIndirectOnly($0.address) }
    #expect((20...32).contains(indirectOnly), "\(indirectOnly)")
  }

  @Test func `fakes stay an eighth of the list, so a majority of copies can be had`() {
    var fixture = NodeFixture.preloaded(peers: 80) { ($0.turnSpacing, $0.size) = (.milliseconds(100), 81) }
    for number in 1000..<1090 { Self.name([Peer(number).record()], to: &fixture) }
    #expect(fixture.node.activeMembers.count == 81 + 11)
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    let wish = Event.copiesWanted(Stamp(generation: 1, value: 5), .majority, within: .seconds(1), RequestID(2))
    let results = (fixture.handle(wish) + fixture.advance(by: .milliseconds(100))).results
    #expect(results.contains { if case .copied(let receipt) = $0 { receipt.outcome == .copied } else { false } })
  }

  /// - Parameter age: how long the node has run when the newcomers arrive, 50 ms apart.
  @Test(arguments: [(80, 20, 26...30), (80, 0, 1...1), (40, 20, 1...1)])
  func `a large cluster pushes a few newcomers a second, unless the node is new itself`(
    members: Int, age: Int, pushed: ClosedRange<Int>
  ) {
    var fixture = NodeFixture.preloaded(peers: members) {
      ($0.newsRate, $0.smallCluster, $0.pushes) = (1000, 79, [.zero])
    }
    fixture.advance(by: .seconds(age))
    let announced = (1000..<1035).count { number in
      let effects = fixture.join([Peer(number)]) + fixture.advance(by: .milliseconds(50))
      return !effects.sent(.gossip).isEmpty
    }
    #expect(pushed.contains(announced), "\(announced)")
  }
}
