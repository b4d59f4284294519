// A client asks for the cluster's status: whom the node pings, how often, and what it makes of the acks.
//
// A *round* pings each member whose last reply is a second old or lacks our stamp. It makes up to six *passes* over the
// silent members, 250 ms apart. Rounds are numbered from 1. In `polledMembers`, index 0 is the node itself and index n
// is peer n. A member's *convergence* says whether it holds our stamp.

import Testing

@testable import UnumCore

struct StatusPollerTests {
  private static let cutOff = AlarmSet(kinds: [.cutOff])

  /// A node that probes nobody, so that all its pings are for clients.
  private static func withoutProbes(peers: Int, _ change: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    var fixture = NodeFixture.preloaded(peers: peers, change)
    fixture.node.detector.probe.stop()
    fixture.advance(by: .seconds(6))
    return fixture
  }

  @Test func `a round asks each member once and shows its alarms, and then nothing is sent`() {
    var fixture = Self.withoutProbes(peers: 3)
    fixture.responding[1].alarms = Self.cutOff

    let effects = fixture.requestStatus()
    #expect(effects.pinged == fixture.responding.map(\.address))
    #expect(effects.finishedRounds == [1])
    #expect(fixture.polledMembers.map(\.convergence) == [nil, .current, .current, .current])
    #expect(fixture.polledMembers.map(\.alarms) == [[], [], ["cut_off"], []])

    let later = fixture.advance(by: .seconds(10))
    #expect(later.pinged.isEmpty)
    #expect(later.finishedRounds.isEmpty)
    #expect(fixture.node.replica.poller.deadline == .distantFuture)
  }

  @Test func `clients share a round`() {
    var fixture = Self.withoutProbes(peers: 3)

    var effects = (1...100).flatMap { _ in fixture.handle(.statusRequested) }
    effects += fixture.advance(by: .seconds(3))

    #expect(effects.pinged.count == 3)
    #expect(effects.finishedRounds == [1])
    #expect(fixture.node.wantedStatusRound == 1)
  }

  @Test func `a client that asks in a loop costs a member one ping a second, and sees an alarm end`() {
    var fixture = Self.withoutProbes(peers: 1)
    fixture.responding[0].alarms = Self.cutOff
    fixture.requestStatus()
    fixture.responding[0].alarms = []

    // Each request takes 10 ms, so these fill the rest of the first second.
    var effects = (1...99).flatMap { _ in fixture.requestStatus() }
    #expect(effects.pinged.isEmpty)
    #expect(effects.finishedRounds.count == 99)
    #expect(fixture.polledMembers[1].alarms == ["cut_off"])

    effects = fixture.requestStatus()
    #expect(effects.pinged.count == 1)
    #expect(fixture.polledMembers[1].alarms.isEmpty)
  }

  @Test func `a voter is asked in every round, however fresh its last reply is`() {
    var fixture = Self.withoutProbes(peers: 2) { $0.voters = VoterSet([Peer(1).name]) }
    fixture.requestStatus()

    let effects = fixture.requestStatus()

    #expect(effects.pinged == [Peer(1).address])
  }

  @Test func `a member is pinged again after a write, and after its restart`() {
    var fixture = Self.withoutProbes(peers: 2)
    fixture.requestStatus()
    _ = fixture.handle(.setRequested(5, RequestID(1)))

    var effects = fixture.requestStatus()
    #expect(effects.pinged.count == 2)

    fixture.responding[0].incarnation += 1
    fixture.receive(from: fixture.responding[0], rumours: [fixture.responding[0].record()])
    fixture.advance(by: .milliseconds(100))
    effects = fixture.requestStatus()
    #expect(effects.pinged == [Peer(1).address])
  }

  @Test func `a round pings 64 members at once, and then 400 a second if they are silent`() {
    var fixture = Self.withoutProbes(peers: 500)
    fixture.responding = []

    var effects = fixture.handle(.statusRequested)
    #expect(effects.pinged.count == 64)

    effects = fixture.advance(by: .seconds(1))
    #expect(effects.pinged.count == 400)
  }

  @Test(arguments: [(peers: 2, batches: 1), (peers: 64, batches: 1), (peers: 65, batches: 2), (peers: 500, batches: 8)])
  func `the last ack of a batch starts the next one, or ends the round`(peers: Int, batches: Int) {
    var fixture = Self.withoutProbes(peers: peers)

    let effects = fixture.requestStatus(thenWait: NodeFixture.roundTrip * batches)

    #expect(effects.pinged.count == peers)
    #expect(effects.finishedRounds == [1])
  }

  @Test func `the rate limit also holds if each request follows a write`() {
    var fixture = Self.withoutProbes(peers: 60)
    var effects: [Effect] = []

    for request: UInt64 in 1...100 {
      effects += fixture.handle(.setRequested(5, RequestID(request)))
      effects += fixture.requestStatus()
    }

    #expect((848...912).contains(effects.pinged.count), "400 pings in this second, plus a burst of 512")
  }

  @Test func `a waiting write gets its pings during a round, which ends all the same`() {
    var fixture = Self.withoutProbes(peers: 100)
    fixture.responding = []
    fixture.requestStatus()

    var effects = fixture.requestSet(5, waitFor: .all, within: .seconds(10))
    #expect(effects.pinged.count == 64, "a wait pings at most 64 members at once")

    effects = fixture.advance(by: .milliseconds(10))
    #expect(effects.pinged.isEmpty, "the round waits for the rate limit")

    effects = fixture.advance(by: .seconds(2))
    #expect(effects.finishedRounds == [1])
  }

  @Test func `a silent member is asked six times, and is unheard whatever it has said before`() {
    var fixture = Self.withoutProbes(peers: 2)
    fixture.requestStatus(thenWait: .seconds(1))
    fixture.responding.removeLast()

    var effects = fixture.requestStatus(thenWait: .milliseconds(1_499))
    #expect(effects.sent(.ping, to: Peer(2).address).count == 6)
    #expect(effects.pinged.count == 7, "peer 1 is asked once")
    #expect(effects.finishedRounds.isEmpty)

    effects = fixture.advance(by: .milliseconds(1))
    #expect(effects.finishedRounds == [2])
    // The member list still has what the member said earlier, but the round's result does not.
    #expect(fixture.member(Peer(2))?.convergence == .current)
    #expect(fixture.polledMembers[2].convergence == .unheard)
  }

  @Test func `a round does not wait for a member that has left`() {
    var fixture = Self.withoutProbes(peers: 2)
    fixture.responding.removeLast()
    fixture.requestStatus()

    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])
    let effects = fixture.advance(by: .milliseconds(10))

    #expect(effects.finishedRounds == [1])
    #expect(fixture.polledMembers[2].convergence == nil)
  }

  @Test func `a member that joins during a round is asked too`() {
    var fixture = Self.withoutProbes(peers: 1)
    _ = fixture.handle(.statusRequested)

    fixture.join([Peer(2)])
    let effects = fixture.advance(by: .milliseconds(300))

    #expect(effects.finishedRounds == [1])
    #expect(fixture.polledMembers[2].convergence == .current)
  }

  @Test func `a member that joins between two passes costs no other member an extra ping`() {
    var fixture = Self.withoutProbes(peers: 1)
    fixture.join([Peer(3)])
    fixture.advance(by: .seconds(6))
    // Peer 3 is silent. Peer 2 will be inserted before it in the list, which is sorted by address.
    fixture.responding.removeLast()
    fixture.requestStatus()

    fixture.join([Peer(2)])
    var effects = fixture.advance(by: .milliseconds(100))
    #expect(effects.sent(.ping, to: Peer(3).address).isEmpty)

    effects = fixture.advance(by: .milliseconds(200))
    #expect(effects.sent(.ping, to: Peer(3).address).count == 1)
  }

  @Test func `a member that withholds its alarms is asked again`() {
    var fixture = Self.withoutProbes(peers: 1)
    fixture.responding[0].alarms = nil

    var effects = fixture.requestStatus()
    #expect(effects.finishedRounds.isEmpty)

    fixture.responding[0].alarms = Self.cutOff
    effects = fixture.advance(by: .milliseconds(250))
    #expect(effects.finishedRounds == [1])
    #expect(fixture.polledMembers[1].alarms == ["cut_off"])
  }

  /// The node holds generation 0 with the value 42. `.minimum` stands for a stamp that the member withholds.
  @Test(arguments: [
    (stamp: Stamp(generation: 0, value: 43), expected: Convergence.behind),
    (stamp: Stamp(generation: 1, value: 0), expected: .current),
    (stamp: Stamp(generation: Stamp.maximumGeneration, value: 0), expected: .unheard),
    (stamp: .minimum, expected: .unheard),
  ])
  func `a member counts as current only with a stamp that the node would accept`(stamp: Stamp, expected: Convergence)
    throws
  {
    var fixture = Self.withoutProbes(peers: 1)
    var peer = fixture.responding.removeLast()
    peer.stamp = stamp
    peer.isAuthoritative = false
    let pings = fixture.requestStatus().sent(.ping)
    let ping = try #require(pings.first)

    fixture.receive(.ack, from: peer, nonce: ping.message.nonce)
    fixture.advance(by: .seconds(2))

    #expect(fixture.node.polledStatus(of: .initial, at: fixture.now).members[1].convergence == expected)
  }

  @Test func `a late reply to an earlier ping does not hide an alarm`() throws {
    var fixture = Self.withoutProbes(peers: 2)
    var peer = fixture.responding[0]
    // Peer 2 stays silent, which keeps the round open.
    fixture.responding = []

    let pings = fixture.requestStatus(thenWait: .milliseconds(255)).sent(.ping, to: peer.address)
    try #require(pings.count == 2)

    peer.alarms = Self.cutOff
    fixture.receive(.ack, from: peer, nonce: pings[1].message.nonce)
    peer.alarms = []
    fixture.receive(.ack, from: peer, nonce: pings[0].message.nonce)
    let effects = fixture.advance(by: .seconds(2))
    #expect(effects.finishedRounds == [1])
    #expect(fixture.polledMembers[1].alarms == ["cut_off"])
  }

  @Test func `a presumed member gets four pings a second, however often clients write and ask`() throws {
    var fixture = Self.withoutProbes(peers: 70)
    // So many rumours at once make the node list some of these peers as presumed, without verifying them.
    let crowd = (1000..<1030).map { Peer($0) }
    fixture.responding += crowd
    fixture.receive(from: Peer(1), rumours: crowd.map { $0.record() })
    fixture.advance(by: .milliseconds(800))
    let victim = try #require(crowd.first { fixture.node.context.isPresumed($0.address) }).address
    fixture.responding.removeAll { $0.address == victim }
    var effects = fixture.requestSet(5, waitFor: .all, within: .seconds(2))

    // Each request takes 10 ms, so these take just under a second.
    for _ in 1...99 { effects += fixture.requestStatus() }

    #expect((1...4).contains(effects.sent(.ping, to: victim).count))
  }

  @Test func `a write during a round changes nothing for its clients, and later ones get the next round`() {
    var fixture = Self.withoutProbes(peers: 2)
    _ = fixture.handle(.statusRequested)
    _ = fixture.handle(.setRequested(5, RequestID(1)))

    var effects = fixture.requestStatus()
    #expect(effects.finishedRounds == [1])
    #expect(fixture.node.wantedStatusRound == 2)

    let first = fixture.node.polledStatus(of: .initial, at: fixture.now)
    #expect(first.stamp == .initial)
    #expect(first.convergence.current == 2)

    effects = fixture.advance(by: .seconds(1))
    #expect(effects.finishedRounds == [2])
    #expect(fixture.polledMembers.map(\.convergence) == [nil, .current, .current])
  }
}

extension NodeFixture {
  /// Asks for the status, and lets time pass: by default enough for a round in which all respond.
  @discardableResult
  fileprivate mutating func requestStatus(thenWait time: Duration = .milliseconds(10)) -> [Effect] {
    handle(.statusRequested) + advance(by: time)
  }

  /// The members as the last round has found them, this node first.
  fileprivate var polledMembers: [Member] { node.polledStatus(of: node.stamp, at: now).members }
}

extension [Effect] {
  fileprivate var pinged: [Address] { sent(.ping).map(\.to) }
  fileprivate var finishedRounds: [UInt64] {
    compactMap { if case .publishStatus(let round) = $0 { round } else { nil } }
  }
}
