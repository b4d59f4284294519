import Testing

@testable import UnumCore

struct ReachabilityMonitorTests {
  private static let told = AddressComplaint(problem: .unreachable, reporter: Peer(1).address)

  /// A node that lists a member, which has responded to its join but does not ping it.
  private static func fixture() -> NodeFixture {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    fixture.join([Peer(1)])
    return fixture
  }

  /// Lets time pass, with a member that acks each join, and says 0.6 s later that nobody is at our address.
  private static func refused(
    _ fixture: inout NodeFixture, for duration: Duration, _ why: AdvertisedAddressProblem = .unreachable
  )
    -> [(at: Int, effect: Effect)]
  {
    var notices: [(at: Int, nonce: UInt64)] = []
    var line: [(at: Int, effect: Effect)] = []
    var millisecond = 0
    let end = Int(duration.microseconds / 1000)
    while millisecond < end {
      let quiet = min(fixture.millisecondsToNextEvent, (notices.first?.at ?? end) - millisecond, end - millisecond)
      millisecond += quiet
      var effects = fixture.advance(by: .milliseconds(quiet))
      while notices.first?.at == millisecond {
        effects += fixture.receive(.notice(why), from: Peer(1), nonce: notices.removeFirst().nonce)
      }
      for sent in effects.sent(.join, to: Peer(1).address) {
        notices.append((millisecond + 600, sent.message.nonce))
      }
      line += effects.map { (millisecond, $0) }
    }
    return line
  }

  @Test func `a notice that follows the ack of the same join counts, but only once`() {
    var fixture = Self.fixture()
    let nonces = (0..<2).map { _ in
      fixture.handle(.resolved(seed: 0, [Peer(2).address], failure: nil)).sent(.join)[0].message.nonce
    }
    for nonce in nonces { fixture.receive(.ack, from: Peer(2), nonce: nonce) }
    for _ in 0..<3 { fixture.receive(.notice(.unreachable), from: Peer(2), nonce: nonces[0]) }
    #expect(fixture.node.health.state.addressComplaint == nil)
    let effects = fixture.receive(.notice(.unreachable), from: Peer(2), nonce: nonces[1])
    #expect(effects.unreadyReasons.contains(.unreachable(.unreachable, by: Peer(2).address)))
    #expect(fixture.status.counters.addressNotices == 2)
    // A notice that responds to no join of ours is ignored.
    fixture.receive(.notice(.taken), from: Peer(2), nonce: 99)
    #expect(
      fixture.node.health.state.addressComplaint == AddressComplaint(problem: .unreachable, reporter: Peer(2).address))
  }

  @Test func `a notice from another process that advertises our address counts once too`() {
    var fixture = Self.fixture()
    let nonce = fixture.handle(.resolved(seed: 0, [Peer(2).address], failure: nil)).sent(.join)[0].message.nonce
    for _ in 0..<3 { fixture.receive(.notice(.taken), from: Peer(0), source: Peer(2).address, nonce: nonce) }
    #expect(fixture.status.counters.addressNotices == 1)
  }

  @Test func `a node that no member reaches says so within three seconds, and does not take it back`() {
    var fixture = Self.fixture()
    let line = Self.refused(&fixture, for: .seconds(600))
    let changes = line.filter { ![$0.effect].states.isEmpty }.map(\.at)
    #expect(changes.count == 1 && changes[0] < 3_000)
    #expect(fixture.node.health.state.addressComplaint == Self.told)
    #expect(fixture.status.state.addressComplaint?.problem == .unreachable)
    #expect(fixture.node.state.unreadyReason == .unreachable(.unreachable, by: Peer(1).address))
    #expect(fixture.status.counters.addressNotices > 100)
  }

  /// Members that do not list a node take no stamp from its datagrams.
  @Test func `a node that no member reaches refuses writes until one does`() {
    var fixture = Self.fixture()
    _ = Self.refused(&fixture, for: .seconds(4))
    let refused = fixture.handle(.setRequested(5, RequestID(1)))
    #expect(refused.results == [.notReady(.unreachable(.unreachable, by: Peer(1).address))])
    #expect(fixture.node.stamp == .initial)
    fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 1)
    #expect(fixture.handle(.setRequested(6, RequestID(2))).results == [.done(Stamp(generation: 1, value: 6))])
  }

  @Test func `a member's ping clears the address problem at once, and the node reports that`() {
    var fixture = Self.fixture()
    _ = Self.refused(&fixture, for: .seconds(4))
    #expect(fixture.status.state.addressComplaint?.problem == .unreachable)
    // An unverified peer's ping does not, nor a ping meant for another node, nor one in the member's name without its
    // cookie.
    fixture.receive(.ping(target: Peer(0).address), from: Peer(9), nonce: 1)
    fixture.receive(.ping(target: Peer(5).address), from: Peer(1), nonce: 1)
    var impostor = Peer(1)
    impostor.cookie = 1
    fixture.receive(.ping(target: Peer(0).address), from: impostor, nonce: 1)
    // A join also goes to a seed's address, which need not be the one that we advertise.
    fixture.receive(.join, from: Peer(1), nonce: 1, wantsIntroduction: true, padded: Wire.introductionSize)
    #expect(fixture.status.state.addressComplaint?.problem == .unreachable)
    let effects = fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 1)
    #expect(fixture.node.health.state.addressComplaint == nil)
    #expect(effects.states == [.ready(.synchronised)])
    #expect(fixture.status.state.addressComplaint?.problem == nil)
    // If the address is refused again, the node reports that at once.
    fixture.advance(by: .seconds(6))
    _ = Self.refused(&fixture, for: .seconds(15))
    #expect(fixture.node.health.state.addressComplaint == Self.told)
  }

  @Test func `a node that moves leaves its address problem behind`() {
    var fixture = Self.fixture()
    _ = Self.refused(&fixture, for: .seconds(4))
    #expect(fixture.status.state.addressComplaint?.problem == .unreachable)
    _ = fixture.handle(.moved(to: Identity(address: Peer(99).address, name: "self", httpPort: 8080)))
    #expect(fixture.status.state.addressComplaint?.problem == nil)
    #expect(fixture.handle(.setRequested(6, RequestID(1))).results == [.done(Stamp(generation: 1, value: 6))])
  }

  @Test func `an address problem ends half a minute after the last notice`() {
    var fixture = Self.fixture()
    _ = Self.refused(&fixture, for: .seconds(4))
    fixture.responding = []
    let line = fixture.timeline(.seconds(40))
    let ended = line.first { [$0.effect].unreadyReasons == [nil] }?.at ?? 0
    #expect((25_000...36_000).contains(ended), "\(ended)")
    #expect(fixture.node.health.state.addressComplaint == nil)
    #expect(fixture.status.state.addressComplaint?.problem == nil)
  }

  @Test func `a node that other members ping ignores one that cannot reach it`() {
    var fixture = Self.fixture()
    fixture.join([Peer(2)])
    for _ in 0..<40 {
      fixture.receive(.ping(target: Peer(0).address), from: Peer(2), nonce: 1)
      let contact = fixture.handle(.resolved(seed: 0, [Peer(3).address], failure: nil)).sent(.join)[0]
      fixture.receive(.notice(.unreachable), from: Peer(3), nonce: contact.message.nonce)
      #expect(fixture.advance(by: .milliseconds(400)).sent(.join, to: Peer(1).address).isEmpty)
    }
    #expect(fixture.status.state.addressComplaint?.problem == nil)
    #expect(fixture.status.counters.addressNotices == 40)
  }

  @Test(arguments: [
    (2, 0, AdvertisedAddressProblem.unreachable, false),
    // Another peer's ping, a ping for another node, and a problem that no ping disproves.
    (3, 0, .unreachable, true), (2, 5, .unreachable, true), (2, 0, .taken, true),
  ])
  func `a node does not believe that it is unreachable from a peer whose pings arrive`(
    sender: Int, target: Int, problem: AdvertisedAddressProblem, isBelieved: Bool
  ) {
    var fixture = Self.fixture()
    let nonces = (0..<2).map { _ in
      fixture.handle(.resolved(seed: 0, [Peer(2).address], failure: nil)).sent(.join)[0].message.nonce
    }
    fixture.receive(.ping(target: Peer(target).address), from: Peer(sender), nonce: 1)
    for nonce in nonces { fixture.receive(.notice(problem), from: Peer(2), nonce: nonce) }
    #expect(fixture.status.counters.addressNotices == 2)
    #expect((fixture.status.state.addressComplaint != nil) == isBelieved)
  }

  @Test(arguments: [(4, 31, false), (5, 0, true), (0, 32, true)])
  func `an unverified ping is forgotten after five seconds, or after pings of 32 other peers`(
    seconds: Int, otherPeers: Int, isForgotten: Bool
  ) {
    var reachability = ReachabilityMonitor(at: start)
    for peer in 1...(1 + otherPeers) {
      for _ in 1...3 { reachability.unverifiedPingReceived(from: Peer(peer).address, at: start) }
    }
    for _ in 1...2 {
      reachability.noticeReceived(.unreachable, from: Peer(1).address, among: 1, at: start + .seconds(seconds))
    }
    #expect((reachability.complaint != nil) == isForgotten)
  }

  @Test func `a single notice of an unreachable address is ignored, but one of a taken address counts`() {
    for (why, isBelieved) in [(AdvertisedAddressProblem.unreachable, false), (.taken, true)] {
      var fixture = Self.fixture()
      let contact = fixture.handle(.resolved(seed: 0, [Peer(2).address], failure: nil)).sent(.join)[0]
      fixture.receive(.notice(why), from: Peer(2), nonce: contact.message.nonce)
      #expect(fixture.node.health.state.addressComplaint?.reporter == (isBelieved ? Peer(2).address : nil))
      #expect(fixture.status.state.addressComplaint?.problem == (isBelieved ? why : nil))
    }
  }

  @Test(arguments: [AdvertisedAddressProblem.unreachable, .taken])
  func `one liar among the members that list us is ignored, however often it sends a notice`(
    why: AdvertisedAddressProblem
  ) {
    var fixture = Self.fixture()
    fixture.join([Peer(2)])
    var refusals = 0
    var unready = 0
    for _ in 1...60_000 {
      for sent in fixture.advance(by: .milliseconds(1)).sent(.join, to: Peer(1).address) {
        fixture.receive(.notice(why), from: Peer(1), nonce: sent.message.nonce)
        refusals += 1
      }
      if fixture.status.state.addressComplaint?.problem != nil { unready += 1 }
    }
    #expect(refusals > 1 && unready == 0, "\(refusals) refusals, unready for \(unready) ms")
  }

  @Test func `after two members refuse our address, it takes three acks without a notice to clear it`() {
    var reachability = ReachabilityMonitor(at: Instant(microseconds: 0))
    func at(_ seconds: Int64) -> Instant { Instant(microseconds: seconds * 1_000_000) }
    for (second, member) in [(1, 1), (2, 2)] {
      reachability.noticeReceived(.unreachable, from: Peer(member).address, among: 2, at: at(Int64(second)))
    }
    #expect(reachability.complaint?.reporter == Peer(2).address)
    for number in 1...3 {
      reachability.ackReceived(from: Peer(1).address)
      let listing = reachability.countConfirmation()
      #expect((listing != nil) == (number == 3))
      reachability.scheduleNextCheck(didContact: true, at: at(5))
    }
  }

  @Test func `a further notice makes the count of acks start over`() {
    var reachability = ReachabilityMonitor(at: start)
    for member in [1, 2, 1] {
      reachability.noticeReceived(.unreachable, from: Peer(member).address, among: 2, at: start)
      for _ in 1...2 where member == 2 {
        reachability.ackReceived(from: Peer(1).address)
        #expect(reachability.countConfirmation() == nil)
      }
    }
    reachability.ackReceived(from: Peer(1).address)
    #expect(reachability.countConfirmation() == nil)
  }

  @Test func `a node that is alone or leaving does not check its address`() {
    var fixture = NodeFixture()
    #expect(fixture.advance(by: .seconds(30)).sent(.join).isEmpty)
    fixture.join([Peer(1)])
    _ = fixture.handle(.leaveRequested)
    #expect(fixture.advance(by: .seconds(30)).sent(.join).isEmpty)
    #expect(fixture.node.state.unreadyReason == .leaving)
  }

  @Test func `a node that no member pings sends at most one join every five seconds`() {
    var fixture = Self.fixture()
    let contacts = fixture.timeline(.seconds(60)).filter { ![$0.effect].sent(.join, to: Peer(1).address).isEmpty }
    #expect((5...14).contains(contacts.count), "\(contacts.map(\.at))")
  }

  @Test func `a node whose address is refused throughout its wait has not been ready`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    _ = fixture.handle(.resolved(seed: 0, [Peer(1).address], failure: nil))
    _ = Self.refused(&fixture, for: .seconds(120), .taken)
    #expect(fixture.node.state.waitReason == nil)
    #expect(!fixture.node.state.hasBeenReady)
  }

  @Test func `a node whose address is refused later has still been ready`() {
    var fixture = Self.fixture()
    _ = Self.refused(&fixture, for: .seconds(10))
    #expect(fixture.node.state.valueState == .unready)
    #expect(fixture.node.state.hasBeenReady)
  }

  @Test func `readiness is published at each change, and only then`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    let said = { (effects: [Effect]) in effects.states.map(\.readiness) }
    #expect(fixture.node.state.unreadyReason == .starting)
    #expect(said(fixture.handle(.resolved(seed: 0, [Peer(1).address], failure: nil))) == [])
    #expect(said(fixture.advance(by: .seconds(4))) == [.alone])
    #expect(said(fixture.advance(by: .seconds(4))) == [])
    #expect(said(fixture.handle(.leaveRequested)) == [.leaving])
    #expect(said(fixture.advance(by: .seconds(4))) == [])
  }

  @Test func `a node that no member pings asks three members a second apart, then one every five seconds`() {
    var reachability = ReachabilityMonitor(at: start)
    var gaps: [Int64] = []
    for _ in 1...6 {
      let due = reachability.deadline
      reachability.scheduleNextCheck(didContact: true, at: due)
      gaps.append((reachability.deadline - due).microseconds / 1_000_000)
    }
    #expect(gaps == [1, 1, 1, 5, 5, 5])
  }
}
