// Compares a node with the reference model `ReferenceMember`. Both get every pair of claims from every sender, on top of
// every record that they may hold. Claims about the node itself are compared with `ReferenceSelf` in the same way.

import Testing

@testable import UnumCore

private let localNode = Peer(0)
/// The member that the claims are about.
private let subject = Peer(1)
/// The member that sends second-hand claims.
private let reporter = Peer(2)
private let otherMember = Peer(3)
private let unverifiedPeer = Peer(9)
private let firstIncarnation = Int(subject.incarnation)
/// The highest incarnation that the node accepts second-hand: its clock plus a day, in microseconds.
private let ceilingAtStart = Int(NodeFixture.wall) + ReferenceValue.day

struct ReferenceMemberTests {
  /// What the node holds about the subject at first. Nil means that the subject is unknown.
  private static let initialStates: [ReferenceState?] = [nil, .alive, .suspect, .dead, .left]

  private func incarnations(around incarnation: Int) -> [Int] { [-1, 0, 1, 2].map { incarnation + $0 } }

  @Test(arguments: initialStates)
  func `a node and its model hold the same record of a member after any two claims`(state: ReferenceState?) {
    let claims = SentClaim.all(incarnations: incarnations(around: firstIncarnation))
    let initial = NodeAndReference(holding: state)
    #expect(initial.heldByNode == initial.model.held)

    for first in claims {
      var afterFirst = initial
      if let difference = afterFirst.difference(after: first) {
        Issue.record("\(first): \(difference)")
        continue
      }
      for second in claims {
        var afterSecond = afterFirst
        // The first claim may have caused a ping already, which the node does not repeat.
        if let difference = afterSecond.difference(after: second, checkingPing: false) {
          Issue.record("\(first), then \(second): \(difference)")
        }
      }
    }
  }

  @Test(arguments: initialStates)
  func `a claim far ahead of our clock is accepted only from the member itself`(state: ReferenceState?) {
    let initial = NodeAndReference(holding: state)
    var incarnations = [ceilingAtStart, 1 << 60, 1 << 62]

    // The ceiling rises with the clock. The set-up takes one second, so the ceiling at 1.1 seconds is just too high.
    // Only the set-up of a dead subject takes longer, and has to skip this case.
    let currentCeiling = Int(initial.fixture.now.wall) + ReferenceValue.day
    let laterCeiling = ceilingAtStart + Int(Duration.milliseconds(1_100).microseconds)
    if laterCeiling > currentCeiling { incarnations.append(laterCeiling) }

    for sent in SentClaim.all(incarnations: incarnations) {
      var pair = initial
      let difference = pair.difference(after: sent)
      #expect(difference == nil, "\(sent)")
    }
  }

  @Test(arguments: initialStates)
  func `a node and its model hold the same record of a member that acks our nonce`(state: ReferenceState?) throws {
    for incarnation in incarnations(around: firstIncarnation) {
      var pair = NodeAndReference(holding: state)
      var peer = subject
      peer.incarnation = UInt64(incarnation)

      let afterJoin = pair.fixture.receiveJoin(from: peer, nonce: 1)
      if state == nil {
        #expect(pair.heldByNode == nil)
        let ping = try #require(afterJoin.sent(.ping, to: peer.address).first)
        pair.fixture.receiveAck(for: ping, from: peer)
        pair.model.ackReceived(incarnation: incarnation)
      } else {
        // A member that has responded to us before needs no nonce.
        let claim = ReferenceClaim(incarnation: incarnation, state: .alive)
        _ = pair.model.merge(claim, from: .itself, ceiling: ceilingAtStart)
      }

      #expect(pair.heldByNode == pair.model.held, "acked \(incarnation - firstIncarnation)")
    }
  }

  @Test func `a node and its model have the same incarnation after any two claims about the node`() {
    let ownIncarnation = Int(NodeFixture.wall)
    let claims = SentClaim.all(incarnations: incarnations(around: ownIncarnation), senders: [.member, .unverifiedPeer])
    var initial = NodeFixture.withTwoMembers()
    initial.advance(by: .seconds(1))

    for first in claims {
      var fixture = initial
      var model = ReferenceSelf(incarnation: ownIncarnation)
      fixture.receive(first, about: localNode)
      model.merge(first.claim, from: first.sender)
      #expect(fixture.ownRecord.incarnation == UInt64(model.incarnation), "\(first)")

      for second in claims {
        var fixture = fixture
        var model = model
        fixture.receive(second, about: localNode)
        model.merge(second.claim, from: second.sender)
        // Refutations back off, so the second one may wait for two probe periods of 400 ms.
        fixture.advance(by: .milliseconds(900))
        #expect(fixture.ownRecord.incarnation == UInt64(model.incarnation), "\(first), then \(second)")
        #expect(fixture.ownRecord.state == .alive, "\(first), then \(second)")
      }
    }
  }

  @Test func `a leaving node outbids claims about itself with a left record`() {
    var leaving = NodeFixture.withTwoMembers()

    _ = leaving.handle(.leaveRequested)
    let ownIncarnation = Int(leaving.ownRecord.incarnation)
    #expect(leaving.ownRecord.state == .left)

    for sent in SentClaim.all(incarnations: incarnations(around: ownIncarnation), senders: [.member]) {
      var fixture = leaving
      var model = ReferenceSelf(incarnation: ownIncarnation)

      let effects = fixture.receive(sent, about: localNode)
      model.merge(sent.claim, from: sent.sender, isLeaving: true)

      #expect(fixture.ownRecord.incarnation == UInt64(model.incarnation), "\(sent)")
      #expect(fixture.ownRecord.state == .left, "\(sent)")
      let isOutbid = model.incarnation > ownIncarnation
      if isOutbid { #expect(effects.rumours(about: localNode.address).contains(fixture.ownRecord), "\(sent)") }
    }
  }

  @Test(arguments: [ReferenceSelf.highestOutbid, ReferenceSelf.highestOutbid + 1, 1 << 62])
  func `a node outbids a claim about itself up to a limit, as its model does`(incarnation: Int) {
    var fixture = NodeFixture.withTwoMembers()
    var model = ReferenceSelf(incarnation: Int(fixture.ownRecord.incarnation))
    let claim = ReferenceClaim(incarnation: incarnation, state: .alive)

    fixture.receive(SentClaim(claim: claim, sender: .member), about: localNode)
    model.merge(claim, from: .member)

    #expect(fixture.ownRecord.incarnation == UInt64(model.incarnation))
  }
}

/// A claim, and who sends it.
private struct SentClaim {
  var claim: ReferenceClaim
  var sender: ReferenceSender
  /// Nil unless the claim is an accusation.
  var accuser: Address?

  static func all(incarnations: [Int], senders: [ReferenceSender] = ReferenceSender.allCases) -> [SentClaim] {
    var all: [SentClaim] = []
    for incarnation in incarnations {
      for state in ReferenceState.allCases {
        let claim = ReferenceClaim(incarnation: incarnation, state: state)
        for sender in senders { all += variants(of: claim, from: sender) }
      }
    }
    return all
  }

  /// The claim with each accuser that the sender may name. No member accuses itself.
  private static func variants(of claim: ReferenceClaim, from sender: ReferenceSender) -> [SentClaim] {
    guard claim.isAccusation else { return [SentClaim(claim: claim, sender: sender)] }
    let accusers: [Peer] =
      switch sender {
      case .itself: []
      case .member: [otherMember, unverifiedPeer]
      case .unverifiedPeer: [otherMember]
      }
    return accusers.map { SentClaim(claim: claim, sender: sender, accuser: $0.address) }
  }

  var sendingPeer: Peer {
    switch sender {
    case .member: return reporter
    case .unverifiedPeer: return unverifiedPeer
    case .itself:
      var peer = subject
      peer.incarnation = UInt64(claim.incarnation)
      return peer
    }
  }
}

/// A real node and its model, which get the same claims about the subject.
private struct NodeAndReference {
  var fixture = NodeFixture.withTwoMembers()
  var model = ReferenceMember(held: nil)

  init(holding state: ReferenceState?) {
    guard let state else { return }
    model.held = ReferenceClaim(incarnation: firstIncarnation, state: state)
    fixture.join([subject], responding: false)
    switch state {
    case .alive: break
    case .suspect: fixture.accuse(subject, by: reporter)
    case .dead: fixture.advance(until: subject, is: .dead, within: .seconds(10))
    case .left: fixture.receive(from: subject, rumours: [subject.record(.left)])
    }
  }

  /// How the node lists the subject, in the model's terms.
  var heldByNode: ReferenceClaim? {
    let states: [MemberStatus: ReferenceState] = [
      .alive: .alive, .suspect: .suspect, .dead: .dead, .left: .left, .replaced: .dead,
    ]
    guard let member = fixture.member(subject), let state = states[member.status] else { return nil }
    return ReferenceClaim(incarnation: Int(member.incarnation), state: state)
  }

  /// Gives the claim to both. Returns how the node departs from the model, or nil if they agree.
  mutating func difference(after sent: SentClaim, checkingPing: Bool = true) -> String? {
    let reaction = model.merge(sent.claim, from: sent.sender, ceiling: ceilingAtStart)
    let effects = fixture.receive(sent, about: subject)

    guard heldByNode == model.held else {
      return "the node holds \(String(describing: heldByNode)), the model \(String(describing: model.held))"
    }
    switch reaction {
    case .nothing:
      return nil
    case .correctSender:
      let rumours = effects.sent(to: reporter.address).flatMap(\.message.rumours)
      return rumours.contains(where: isHeldByReference) ? nil : "the sender was not corrected"
    case .pingMember:
      guard checkingPing else { return nil }
      return effects.sent(.ping, to: subject.address).isEmpty ? "the member was not pinged" : nil
    }
  }

  private func isHeldByReference(_ record: Record) -> Bool {
    guard record.address == subject.address, let held = model.held else { return false }
    return record.incarnation == held.incarnation && record.state == held.state.recordState
  }
}

extension ReferenceState {
  fileprivate var recordState: Record.State {
    switch self {
    case .alive: .alive
    case .suspect: .suspect
    case .dead: .dead
    case .left: .left
    }
  }
}

extension NodeFixture {
  fileprivate static func withTwoMembers() -> NodeFixture {
    var fixture = NodeFixture()
    fixture.join([reporter, otherMember])
    fixture.advance(by: .seconds(1))
    return fixture
  }

  @discardableResult
  fileprivate mutating func receive(_ sent: SentClaim, about peer: Peer) -> [Effect] {
    let claim = sent.claim
    let record = peer.record(claim.state.recordState, incarnation: UInt64(claim.incarnation), accuser: sent.accuser)
    return receive(from: sent.sendingPeer, rumours: [record])
  }
}
