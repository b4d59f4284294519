// Compares claims about members with the dumb twin (`TwinMember`): every two claims of every speaker, one after the
// other, on top of every record that may be held before; and the same for claims about ourselves.

import Testing

@testable import UnumCore

/// One claim, and its speaker.
private struct Said {
  var claim: TwinClaim
  var sayer: TwinSender
  /// Nil where the state accuses nobody.
  var accuser: Address?
}

struct TwinMemberTests {
  /// The member that claims are about, one that makes them, one that only exists, and somebody who is not a member.
  private static let subject = Peer(1)
  private static let sayer = Peer(2)
  private static let third = Peer(3)
  private static let unverifiedPeer = Peer(9)
  private static let first = Int(subject.incarnation)
  private static let limit = Int(NodeFixture.wall) + TwinValue.day

  private static func state(_ number: Int) -> Record.State {
    [Record.State.alive, .suspect, .dead, .left][number]
  }

  /// All claims with these incarnations. About itself a member says only that it is alive or leaving.
  private static func all(incarnations: [Int], sayers: [TwinSender]) -> [Said] {
    var all: [Said] = []
    for incarnation in incarnations {
      for state in 0...3 {
        for sayer in sayers where sayer != .itself || state == 0 || state == 3 {
          let claim = TwinClaim(incarnation: incarnation, state: state)
          // A member may name anybody as the accuser; an unverified peer's claim never counts, whoever it names.
          let named: [Address?] = sayer == .member ? [third.address, unverifiedPeer.address] : [third.address]
          let accusers = claim.accuses ? named : [nil]
          all += accusers.map { Said(claim: claim, sayer: sayer, accuser: $0) }
        }
      }
    }
    return all
  }

  /// A node with two members, besides the one about which it holds this: nothing, or a state at the first incarnation.
  private static func fixture(holding state: Int?) -> (NodeFixture, TwinMember) {
    var fixture = NodeFixture()
    fixture.join([sayer, third])
    fixture.advance(by: .seconds(1))
    guard let state else { return (fixture, TwinMember(held: nil)) }
    fixture.join([subject], responding: false)
    switch state {
    case 1: fixture.accuse(subject, by: sayer)
    case 2: #expect(fixture.advance(atMost: .seconds(10)) { $0.member(subject)?.status == .dead })
    case 3: fixture.receive(from: subject, rumours: [subject.record(.left)])
    default: break
    }
    return (fixture, TwinMember(held: TwinClaim(incarnation: first, state: state)))
  }

  /// How a node lists a member, as the twin has it.
  private static func held(_ peer: Peer, by fixture: NodeFixture) -> TwinClaim? {
    let number: [MemberStatus: Int] = [.alive: 0, .suspect: 1, .dead: 2, .left: 3, .replaced: 2]
    return fixture.member(peer).flatMap { member in
      number[member.status].map { TwinClaim(incarnation: Int(member.incarnation), state: $0) }
    }
  }

  private static func say(_ said: Said, of about: Peer, to fixture: inout NodeFixture) -> [Effect] {
    var peer =
      [TwinSender.itself: subject, .member: sayer, .unverifiedPeer: unverifiedPeer][said.sayer] ?? unverifiedPeer
    if said.sayer == .itself { peer.incarnation = UInt64(said.claim.incarnation) }
    let record = about.record(
      state(said.claim.state), incarnation: UInt64(said.claim.incarnation), accuser: said.accuser)
    return fixture.receive(from: peer, rumours: [record])
  }

  /// Makes the claim to both; nil if they agree on everything that the design decides.
  private static func difference(_ said: Said, _ fixture: inout NodeFixture, _ twin: inout TwinMember, isFirst: Bool)
    -> String?
  {
    let before = twin
    let reply = twin.merge(said.claim, from: said.sayer, limit: limit)
    let effects = say(said, of: subject, to: &fixture)
    let held = held(subject, by: fixture)
    if held != twin.held { return "held \(String(describing: before.held)), \(said): \(String(describing: held))" }
    let told = effects.sent.filter { $0.to == sayer.address }.flatMap(\.message.rumours).contains {
      $0.address == subject.address && Int($0.incarnation) == twin.held?.incarnation
        && $0.state == state(twin.held?.state ?? 0)
    }
    if reply.tellsWhatIsHeld, !told { return "held \(String(describing: before.held)), \(said): no response" }
    // An earlier claim may already have made the node ask, or may be a suspicion, whose hearers ask.
    let asked = !effects.sent(.ping, to: subject.address).isEmpty
    if isFirst, reply.asks, !asked { return "held \(String(describing: before.held)), \(said): not asked" }
    return nil
  }

  @Test(arguments: [nil, 0, 1, 2, 3] as [Int?])
  func `a node and its twin hold the same record of a member after any two claims`(state: Int?) {
    let said = Self.all(incarnations: (0...3).map { Self.first - 1 + $0 }, sayers: TwinSender.allCases)
    let start = Self.fixture(holding: state)
    #expect(Self.held(Self.subject, by: start.0) == start.1.held)
    for one in said {
      var (fixture, twin) = start
      if let difference = Self.difference(one, &fixture, &twin, isFirst: true) {
        Issue.record("\(difference)")
        continue
      }
      for other in said {
        var fixture = fixture
        var twin = twin
        if let difference = Self.difference(other, &fixture, &twin, isFirst: false) {
          Issue.record("after \(one): \(difference)")
        }
      }
    }
  }

  @Test(arguments: [nil, 0, 1, 2, 3] as [Int?])
  func `a claim far ahead of our clock is accepted only from the member itself`(state: Int?) {
    let borders = [Self.limit, Self.limit + 1_100_000, 1 << 60, 1 << 62]
    for said in Self.all(incarnations: borders, sayers: TwinSender.allCases) {
      // Our clock goes on a second or more until the case is reached: the second border is clear of that.
      var (fixture, twin) = Self.fixture(holding: state)
      let limit = Int(fixture.now.wall) + TwinValue.day
      if said.claim.incarnation > Self.limit, said.claim.incarnation <= limit { continue }
      if let difference = Self.difference(said, &fixture, &twin, isFirst: true) { Issue.record("\(difference)") }
    }
  }

  @Test(arguments: [nil, 0, 1, 2, 3] as [Int?])
  func `a node and its twin hold the same record of a member that acks our nonce`(state: Int?) throws {
    for incarnation in (0...3).map({ Self.first - 1 + $0 }) {
      var (fixture, twin) = Self.fixture(holding: state)
      var peer = Self.subject
      peer.incarnation = UInt64(incarnation)
      let asked = fixture.receive(
        .join, from: peer, nonce: 1, rumours: [peer.record()], wantsIntroduction: true, padded: Wire.introductionSize)
      if twin.held != nil {
        // A member that has responded to us before needs no nonce.
        _ = twin.merge(TwinClaim(incarnation: incarnation, state: 0), from: .itself, limit: Self.limit)
      } else {
        #expect(Self.held(peer, by: fixture) == twin.held)
        let ping = try #require(asked.sent(.ping, to: peer.address).first)
        fixture.receive(.ack, from: peer, nonce: ping.message.nonce, rumours: [peer.record()])
        twin.acks(incarnation)
      }
      #expect(Self.held(peer, by: fixture) == twin.held, "acked \(incarnation - Self.first)")
    }
  }

  @Test func `a node and its twin have the same incarnation after any two claims about the node`() {
    let own = Int(NodeFixture.wall)
    let said = Self.all(incarnations: (0...3).map { own - 1 + $0 }, sayers: [.member, .unverifiedPeer])
    var (start, _) = Self.fixture(holding: nil)
    start.advance(by: .seconds(1))
    for one in said {
      var fixture = start
      var twin = TwinSelf(incarnation: own)
      _ = Self.say(one, of: Peer(0), to: &fixture)
      twin.merge(one.claim, from: one.sayer)
      #expect(fixture.ownRecord.incarnation == UInt64(twin.incarnation), "\(one)")
      for other in said {
        var fixture = fixture
        var twin = twin
        _ = Self.say(other, of: Peer(0), to: &fixture)
        twin.merge(other.claim, from: other.sayer)
        // "At most once a period, doubling": a second outbidding may be a period or two away.
        fixture.advance(by: .milliseconds(900))
        if fixture.ownRecord.incarnation != UInt64(twin.incarnation) || fixture.ownRecord.state != .alive {
          Issue.record("\(one), \(other): \(fixture.ownRecord), the twin has \(twin.incarnation)")
        }
      }
    }
  }

  @Test func `a leaving node outbids claims about itself with a left record`() {
    var (start, _) = Self.fixture(holding: nil)
    _ = start.handle(.leaveRequested)
    let own = Int(start.ownRecord.incarnation)
    #expect(start.ownRecord.state == .left)
    for said in Self.all(incarnations: (0...3).map { own - 1 + $0 }, sayers: [.member]) {
      var fixture = start
      var twin = TwinSelf(incarnation: own)
      let effects = Self.say(said, of: Peer(0), to: &fixture)
      twin.merge(said.claim, from: said.sayer, isLeaving: true)
      #expect(fixture.ownRecord.incarnation == UInt64(twin.incarnation), "\(said)")
      #expect(fixture.ownRecord.state == .left, "\(said)")
      let isOutbid = twin.incarnation > own
      if isOutbid { #expect(effects.rumours(about: Peer(0).address).contains(fixture.ownRecord), "\(said)") }
    }
  }

  @Test(arguments: [(1 << 61) - 1, 1 << 61, 1 << 62])
  func `a node outbids a claim about itself up to a limit, as its twin does`(incarnation: Int) {
    var (fixture, _) = Self.fixture(holding: nil)
    var twin = TwinSelf(incarnation: Int(fixture.ownRecord.incarnation))
    let said = Said(claim: TwinClaim(incarnation: incarnation, state: 0), sayer: .member)
    _ = Self.say(said, of: Peer(0), to: &fixture)
    twin.merge(said.claim, from: .member)
    #expect(fixture.ownRecord.incarnation == UInt64(twin.incarnation))
  }
}
