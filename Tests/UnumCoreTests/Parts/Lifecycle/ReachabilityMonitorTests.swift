// How a node finds out from notices that its advertised address does not lead to it, and when that problem ends.
//
// A node that gets no pings sends a join to a member now and then. The member responds with a *notice* if it finds the
// address unreachable, or taken by another process. Notices from two members raise a *complaint*, which makes the node
// unready. With only one peer, both may come from the same sender. Peer 0 is the node itself, and times in a timeline
// are milliseconds.

import Testing

@testable import UnumCore

struct ReachabilityMonitorTests {
  private static let unreachableForPeer1 = AddressComplaint(problem: .unreachable, reporter: Peer(1).address)

  /// A node that lists a member, which has responded to its join but does not ping it.
  private static func fixture() -> NodeFixture {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    fixture.join([Peer(1)])
    return fixture
  }

  /// A node without a value that does not wait for its silent seed, because it is in a cluster of one.
  private static func fixtureWithSize() -> NodeFixture {
    NodeFixture {
      $0.seeds = ["seed"]
      $0.size = 1
    }
  }

  /// Advances while a peer responds to each join with a notice, 600 ms later.
  @discardableResult
  private static func refuseJoins(
    _ fixture: inout NodeFixture, for duration: Duration, as problem: AdvertisedAddressProblem = .unreachable,
    by peer: Peer = Peer(1)
  ) -> Timeline {
    var notices: [(at: Int, nonce: UInt64)] = []
    var timeline: Timeline = []
    var now = 0
    let end = Int(duration.microseconds / 1000)
    while now < end {
      // Advance to the node's next event or the next notice, whichever comes first.
      let nextNotice = notices.first?.at ?? end
      let next = min(now + fixture.millisecondsToNextEvent, nextNotice, end)
      var effects = fixture.advance(by: .milliseconds(next - now))
      now = next
      while notices.first?.at == now {
        let notice = notices.removeFirst()
        effects += fixture.receive(.notice(problem), from: peer, nonce: notice.nonce)
      }
      for join in effects.sent(.join, to: peer.address) {
        notices.append((at: now + 600, nonce: join.message.nonce))
      }
      timeline += effects.map { (at: now, effect: $0) }
    }
    return timeline
  }

  /// Makes the node send a join to this peer, as its seed, and returns the join's nonce.
  private static func sendJoin(to peer: Peer, from fixture: inout NodeFixture) -> UInt64 {
    let joins = fixture.resolveSeed(to: [peer.address]).sent(.join)
    return joins[0].message.nonce
  }

  @Test func `a notice that follows the ack of the same join counts, but only once`() {
    var fixture = Self.fixture()
    let nonces = (0..<2).map { _ in
      Self.sendJoin(to: Peer(2), from: &fixture)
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
    let nonce = Self.sendJoin(to: Peer(2), from: &fixture)

    for _ in 0..<3 { fixture.receive(.notice(.taken), from: Peer(0), source: Peer(2).address, nonce: nonce) }

    #expect(fixture.status.counters.addressNotices == 1)
  }

  @Test func `a node that no member reaches says so within three seconds, and does not take it back`() {
    var fixture = Self.fixture()

    let timeline = Self.refuseJoins(&fixture, for: .seconds(600))

    let changeTimes = timeline.times { effects in !effects.states.isEmpty }
    #expect(changeTimes.count == 1)
    #expect(changeTimes.allSatisfy { $0 < 3_000 })
    #expect(fixture.node.health.state.addressComplaint == Self.unreachableForPeer1)
    #expect(fixture.status.state.addressComplaint?.problem == .unreachable)
    #expect(fixture.node.state.unreadyReason == .unreachable(.unreachable, by: Peer(1).address))
    #expect(fixture.status.counters.addressNotices > 100, "about one every five seconds")
  }

  /// Members that do not list a node take no stamp from its datagrams.
  @Test func `a node that no member reaches refuses writes until one does`() {
    var fixture = Self.fixture()
    Self.refuseJoins(&fixture, for: .seconds(4))

    let refused = fixture.requestSet(5)
    #expect(refused.results == [.notReady(.unreachable(.unreachable, by: Peer(1).address))])
    #expect(fixture.node.stamp == .initial)

    fixture.receivePing(from: Peer(1))
    let accepted = fixture.requestSet(6, id: 2)
    #expect(accepted.results == [.done(fixture.stamp(6))])
  }

  @Test func `a member's ping clears the address problem at once, and the node reports that`() {
    var fixture = Self.fixture()

    Self.refuseJoins(&fixture, for: .seconds(4))
    #expect(fixture.status.state.addressComplaint?.problem == .unreachable)

    // These pings prove nothing: an unverified peer's, one that is meant for another node, and an impostor's.
    fixture.receivePing(from: Peer(9))
    fixture.receive(.ping(target: Peer(5).address), from: Peer(1), nonce: 1)
    let impostor = Peer(1).withUnknownCookie
    fixture.receivePing(from: impostor)

    // Nor does a join, which may have been sent to a seed address that differs from the advertised one.
    fixture.receive(.join, from: Peer(1), nonce: 1, wantsIntroduction: true, padded: Wire.introductionSize)
    #expect(fixture.status.state.addressComplaint?.problem == .unreachable)

    let effects = fixture.receivePing(from: Peer(1))
    #expect(fixture.node.health.state.addressComplaint == nil)
    #expect(effects.states == [.ready(.synchronised)])
    #expect(fixture.status.state.addressComplaint?.problem == nil)

    // Notices are ignored for five seconds after a ping. Later ones raise the complaint again.
    fixture.advance(by: .seconds(6))
    Self.refuseJoins(&fixture, for: .seconds(15))
    #expect(fixture.node.health.state.addressComplaint == Self.unreachableForPeer1)
  }

  @Test func `a node that moves leaves its address problem behind`() {
    var fixture = Self.fixture()

    Self.refuseJoins(&fixture, for: .seconds(4))
    #expect(fixture.status.state.addressComplaint?.problem == .unreachable)

    _ = fixture.handle(.moved(to: Identity(address: Peer(99).address, name: "self", httpPort: 8080)))
    #expect(fixture.status.state.addressComplaint?.problem == nil)

    let write = fixture.requestSet(6)
    #expect(write.results == [.done(fixture.stamp(6))])
  }

  @Test func `an address problem ends half a minute after the last notice`() throws {
    var fixture = Self.fixture()
    Self.refuseJoins(&fixture, for: .seconds(4))

    fixture.responding = []
    let timeline = fixture.timeline(.seconds(40))

    // A published state without an unready reason means ready. The node checks only every five seconds.
    let readyTimes = timeline.times { $0.unreadyReasons == [nil] }
    let readyAt = try #require(readyTimes.first)
    #expect((25_000...36_000).contains(readyAt))
    #expect(fixture.node.health.state.addressComplaint == nil)
    #expect(fixture.status.state.addressComplaint?.problem == nil)
  }

  @Test func `a node that other members ping ignores one that cannot reach it`() {
    var fixture = Self.fixture()
    fixture.join([Peer(2)])

    for _ in 0..<40 {
      fixture.receivePing(from: Peer(2))
      let nonce = Self.sendJoin(to: Peer(3), from: &fixture)
      fixture.receive(.notice(.unreachable), from: Peer(3), nonce: nonce)
      let effects = fixture.advance(by: .milliseconds(400))
      #expect(effects.sent(.join, to: Peer(1).address).isEmpty, "a node that gets pings does not check its address")
    }

    #expect(fixture.status.state.addressComplaint?.problem == nil)
    #expect(fixture.status.counters.addressNotices == 40)
  }

  /// A ping from `sender` for `target` arrives, and then two notices from peer 2.
  @Test(arguments: [
    (sender: 2, target: 0, problem: AdvertisedAddressProblem.unreachable, isBelieved: false),
    (sender: 3, target: 0, problem: .unreachable, isBelieved: true),
    (sender: 2, target: 5, problem: .unreachable, isBelieved: true),
    (sender: 2, target: 0, problem: .taken, isBelieved: true),
  ])
  func `a node does not believe that it is unreachable from a peer whose pings arrive`(
    sender: Int, target: Int, problem: AdvertisedAddressProblem, isBelieved: Bool
  ) {
    var fixture = Self.fixture()
    let nonces = (0..<2).map { _ in
      Self.sendJoin(to: Peer(2), from: &fixture)
    }
    fixture.receive(.ping(target: Peer(target).address), from: Peer(sender), nonce: 1)

    for nonce in nonces { fixture.receive(.notice(problem), from: Peer(2), nonce: nonce) }

    #expect(fixture.status.counters.addressNotices == 2)
    let hasComplaint = fixture.status.state.addressComplaint != nil
    #expect(hasComplaint == isBelieved)
  }

  @Test(arguments: [
    (seconds: 4, otherPeers: 31, isForgotten: false),
    (seconds: 5, otherPeers: 0, isForgotten: true),
    (seconds: 0, otherPeers: 32, isForgotten: true),
  ])
  func `an unverified ping is forgotten after five seconds, or after pings of 32 other peers`(
    seconds: Int, otherPeers: Int, isForgotten: Bool
  ) {
    var reachability = ReachabilityMonitor(at: start)
    // Peer 1 pings first, and then the others. Repeated pings of one peer take only one entry.
    for peer in 1...(1 + otherPeers) {
      for _ in 1...3 { reachability.unverifiedPingReceived(from: Peer(peer).address, at: start) }
    }
    for _ in 1...2 {
      // `among` is the number of active peers.
      reachability.noticeReceived(.unreachable, from: Peer(1).address, among: 1, at: start + .seconds(seconds))
    }

    // The notices of peer 1 count only once its ping is forgotten.
    let hasComplaint = reachability.complaint != nil
    #expect(hasComplaint == isForgotten)
  }

  @Test func `a single notice of an unreachable address is ignored, but one of a taken address counts`() {
    func complaint(afterNotice problem: AdvertisedAddressProblem) -> AddressComplaint? {
      var fixture = Self.fixture()
      let nonce = Self.sendJoin(to: Peer(2), from: &fixture)
      fixture.receive(.notice(problem), from: Peer(2), nonce: nonce)
      #expect(fixture.status.state.addressComplaint == fixture.node.health.state.addressComplaint)
      return fixture.status.state.addressComplaint
    }

    #expect(complaint(afterNotice: .unreachable) == nil)
    #expect(complaint(afterNotice: .taken) == AddressComplaint(problem: .taken, reporter: Peer(2).address))
  }

  @Test(arguments: [AdvertisedAddressProblem.unreachable, .taken])
  func `one liar among the members that list us is ignored, however often it sends a notice`(
    problem: AdvertisedAddressProblem
  ) {
    var fixture = Self.fixture()
    fixture.join([Peer(2)])
    var refusals = 0

    var millisecondsUnready = 0
    for _ in 1...60_000 {
      for sent in fixture.advance(by: .milliseconds(1)).sent(.join, to: Peer(1).address) {
        fixture.receive(.notice(problem), from: Peer(1), nonce: sent.message.nonce)
        refusals += 1
      }
      if fixture.status.state.addressComplaint?.problem != nil { millisecondsUnready += 1 }
    }

    #expect(refusals > 1)
    #expect(millisecondsUnready == 0)
  }

  @Test func `after two members refuse our address, it takes three acks without a notice to clear it`() {
    var reachability = ReachabilityMonitor(at: start)
    reachability.noticeReceived(.unreachable, from: Peer(1).address, among: 2, at: start + .seconds(1))
    reachability.noticeReceived(.unreachable, from: Peer(2).address, among: 2, at: start + .seconds(2))
    #expect(reachability.complaint?.reporter == Peer(2).address)

    // `countConfirmation` returns the sender of the last ack once there are enough acks.
    var confirmedBy: [Address?] = []
    for _ in 1...3 {
      reachability.ackReceived(from: Peer(1).address)
      confirmedBy.append(reachability.countConfirmation())
      reachability.scheduleNextCheck(didContact: true, at: start + .seconds(5))
    }
    #expect(confirmedBy == [nil, nil, Peer(1).address])
  }

  @Test func `a further notice makes the count of acks start over`() {
    var reachability = ReachabilityMonitor(at: start)
    reachability.noticeReceived(.unreachable, from: Peer(1).address, among: 2, at: start)
    reachability.noticeReceived(.unreachable, from: Peer(2).address, among: 2, at: start)
    for _ in 1...2 {
      reachability.ackReceived(from: Peer(1).address)
      #expect(reachability.countConfirmation() == nil)
    }

    reachability.noticeReceived(.unreachable, from: Peer(1).address, among: 2, at: start)
    reachability.ackReceived(from: Peer(1).address)
    #expect(reachability.countConfirmation() == nil)
  }

  @Test func `a node that is alone or leaving does not check its address`() {
    var fixture = NodeFixture()

    let whileAlone = fixture.advance(by: .seconds(30))
    #expect(whileAlone.sent(.join).isEmpty)

    fixture.join([Peer(1)])
    _ = fixture.handle(.leaveRequested)
    let whileLeaving = fixture.advance(by: .seconds(30))
    #expect(whileLeaving.sent(.join).isEmpty)
    #expect(fixture.node.state.unreadyReason == .leaving)
  }

  @Test func `a node that no member pings sends at most one join every five seconds`() {
    var fixture = Self.fixture()
    let joinTimes = fixture.timeline(.seconds(60)).sendTimes(of: .join, to: Peer(1).address)
    // Twelve joins in a minute, and a few more because the first checks are only a second apart.
    #expect((5...14).contains(joinTimes.count), "\(joinTimes)")
  }

  @Test func `a node whose address is refused throughout its wait does not trust its initial value`() {
    var fixture = Self.fixtureWithSize()

    for _ in 0..<12 {
      let nonce = Self.sendJoin(to: Peer(1), from: &fixture)
      fixture.receive(.notice(.taken), from: Peer(0), source: Peer(1).address, nonce: nonce)
      fixture.advance(by: .seconds(10))
    }

    #expect(fixture.node.state.waitReason == nil, "the wait for the value is over")
    #expect(!fixture.node.state.trustsInitialValue)
  }

  /// A node whose seed has refused its address once, and has then been silent for ten minutes.
  private static func refusedLongAgo(restored: Stamp = .initial, startsAlone: Bool = false) -> NodeFixture {
    var fixture = NodeFixture(restored: restored) {
      $0.seeds = ["seed"]
      $0.startsAlone = startsAlone
    }
    let nonce = sendJoin(to: Peer(1), from: &fixture)
    fixture.receive(.notice(.taken), from: Peer(0), source: Peer(1).address, nonce: nonce)
    #expect(fixture.node.state.addressComplaint != nil)
    fixture.advance(by: .seconds(600))
    return fixture
  }

  @Test func `a refusal does not expire while the node has no value, but ends once a member reaches the node`() {
    var fixture = Self.refusedLongAgo()
    #expect(fixture.node.state.addressComplaint?.problem == .taken)
    #expect(!fixture.node.state.trustsInitialValue)

    fixture.join([Peer(1)])
    fixture.receivePing(from: Peer(1))
    #expect(fixture.node.state == .ready(.synchronised))
  }

  @Test(arguments: [
    (restored: Stamp(generation: 1, value: 5), startsAlone: false),
    (restored: Stamp.initial, startsAlone: true),
  ])
  func `a refusal expires if the node has a value, or may start alone`(restored: Stamp, startsAlone: Bool) {
    let fixture = Self.refusedLongAgo(restored: restored, startsAlone: startsAlone)

    #expect(fixture.node.state.unreadyReason == nil)
  }

  @Test(arguments: [(restored: Stamp.initial, outlastsMove: true), (Stamp(generation: 1, value: 5), false)])
  func `a refusal outlasts a move only if the node has no value`(restored: Stamp, outlastsMove: Bool) {
    var fixture = NodeFixture(restored: restored) { $0.seeds = ["seed"] }
    let nonce = Self.sendJoin(to: Peer(1), from: &fixture)
    fixture.receive(.notice(.taken), from: Peer(0), source: Peer(1).address, nonce: nonce)
    fixture.advance(by: .seconds(5))

    _ = fixture.handle(.moved(to: Identity(address: Peer(99).address, name: "self", httpPort: 8080)))

    #expect((fixture.node.state.addressComplaint != nil) == outlastsMove)
    #expect(fixture.node.state.trustsInitialValue != outlastsMove)
  }

  @Test func `a node that went on alone stops trusting its initial value when its seed refuses its address`() {
    var fixture = Self.fixtureWithSize()
    fixture.resolveSeed(to: [Peer(1).address])
    fixture.advance(by: .seconds(4))
    #expect(fixture.node.state.trustsInitialValue)

    let nonce = Self.sendJoin(to: Peer(1), from: &fixture)
    fixture.receive(.notice(.taken), from: Peer(0), source: Peer(1).address, nonce: nonce)

    #expect(!fixture.node.state.trustsInitialValue)
  }

  @Test func `a node that a member has told the value keeps it when its address is refused`() {
    var fixture = Self.fixture()

    Self.refuseJoins(&fixture, for: .seconds(10))

    #expect(fixture.node.state.valueState == .unready)
    #expect(fixture.node.state.trustsInitialValue)
  }

  @Test func `a node whose address is refused takes no forced write before it has been told the value`() {
    var fixture = Self.fixtureWithSize()
    fixture.resolveSeed(to: [Peer(2).address])
    fixture.advance(by: .seconds(4))
    var startingPeer = Peer(1)
    startingPeer.isAuthoritative = false
    fixture.join([startingPeer])
    Self.refuseJoins(&fixture, for: .seconds(10), by: startingPeer)

    let effects = fixture.request(Write(.set(1), isForced: true))

    #expect(effects.results == [.notReady(.unreachable(.unreachable, by: startingPeer.address))])
  }

  @Test func `readiness is published at each change, and only then`() {
    var fixture = NodeFixture(restored: .earlierWrite) { $0.seeds = ["seed"] }
    #expect(fixture.node.state.unreadyReason == .starting)

    let afterLookUp = fixture.resolveSeed(to: [Peer(1).address])
    #expect(afterLookUp.states.isEmpty)

    let afterWait = fixture.advance(by: .seconds(4))
    // The first change is that readers get the disk's value.
    #expect(afterWait.states.map(\.readiness) == [.starting, .cutOff])
    #expect(afterWait.states.first?.withholdsValue == false)

    let whileReady = fixture.advance(by: .seconds(4))
    #expect(whileReady.states.isEmpty)

    let afterLeave = fixture.handle(.leaveRequested)
    #expect(afterLeave.states.map(\.readiness) == [.leaving])

    let whileLeaving = fixture.advance(by: .seconds(4))
    #expect(whileLeaving.states.isEmpty)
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
