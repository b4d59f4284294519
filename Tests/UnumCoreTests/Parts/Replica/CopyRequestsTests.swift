// A node that a member asks for a stored copy: when it syncs, and when it tells the member.

import Testing

@testable import UnumCore

private let wanted = Stamp(generation: 4, value: 7)
private let later = Stamp(generation: 5, value: 8)
private let latest = Stamp(generation: 6, value: 9)

extension NodeFixture {
  /// A peer pings the node, and asks it to store this stamp.
  @discardableResult
  fileprivate mutating func receiveRequest(from peer: Peer = Peer(1), for stamp: Stamp = wanted) -> [Effect] {
    var request = ping(from: peer, holding: stamp)
    request.wantsStoredCopy = true
    return receive(message: request)
  }

  /// A plain ping brings the node this stamp.
  @discardableResult
  fileprivate mutating func receiveProbe(holding stamp: Stamp) -> [Effect] {
    receive(message: ping(from: Peer(2), holding: stamp))
  }

  private func ping(from peer: Peer, holding stamp: Stamp) -> Message {
    var ping = peer.message(.ping(target: Peer(0).address), nonce: 1)
    ping.stamp = stamp
    return ping
  }

  /// Ends the sync that is under way, and returns the members that are told so.
  fileprivate mutating func endSync() -> [Address] { handle(.stored).sent(.gossip).map(\.to) }
}

struct CopyRequestsTests {
  enum Role: CaseIterable { case voter, memberWithDisk }

  /// A node whose syncs end only when the test says so.
  private func node(_ role: Role) -> NodeFixture {
    var fixture =
      switch role {
      case .voter: VoterFixture.seated().fixture
      case .memberWithDisk: NodeFixture.settled(peers: 2) { $0.hasDisk = true }
      }
    fixture.advance(by: .seconds(2))
    fixture.syncsAtOnce = false
    return fixture
  }

  @Test(arguments: Role.allCases) func `the ack goes out at once, and the sync's end is reported`(role: Role) {
    var fixture = node(role)

    let acks = fixture.receiveRequest().sent(.ack)
    let reports = fixture.handle(.stored).sent(.gossip)

    #expect(acks.map(\.message.sender.durability) == [.storing])
    #expect(reports.map(\.message.sender.durability) == [.stored])
  }

  @Test(arguments: Role.allCases) func `each member is told once, however often it asks`(role: Role) {
    var fixture = node(role)

    for peer in [Peer(1), Peer(1), Peer(2)] { fixture.receiveRequest(from: peer) }

    #expect(fixture.endSync() == [Peer(1).address, Peer(2).address])
  }

  @Test func `a voter syncs at once, and only once`() {
    var fixture = node(.voter)

    let first = fixture.receiveRequest()
    let afterwards = fixture.receiveRequest() + fixture.handle(.stored) + fixture.advance(by: .milliseconds(20))

    #expect(first.storedVotes.count == 1)
    #expect(afterwards.storedVotes.isEmpty)
  }

  @Test(arguments: Role.allCases) func `a member's latest request outlasts the syncs of earlier stamps`(role: Role) {
    var fixture = node(role)
    fixture.receiveRequest(for: wanted)
    for stamp in [later, latest] {
      fixture.receiveRequest(for: stamp)
      _ = fixture.endSync()
    }

    let toldOfLatest = fixture.endSync()

    #expect(toldOfLatest == [Peer(1).address])
  }

  @Test func `a probe does not make a voter sync`() {
    var fixture = node(.voter)

    let effects = fixture.receiveProbe(holding: wanted)

    #expect(effects.storedVotes.isEmpty)
  }

  @Test(arguments: [false, true]) func `a member that knows of our copy hears of no later sync`(asksAgain: Bool) {
    var fixture = node(.memberWithDisk)
    fixture.receiveRequest()
    _ = fixture.endSync()
    if asksAgain { fixture.receiveRequest() }

    fixture.receiveProbe(holding: later)

    #expect(fixture.endSync().isEmpty)
  }

  /// While the disk is behind, a datagram does not say which value the disk has.
  @Test func `in a stream of writes, a member is told until the disk has a later generation`() {
    var fixture = node(.memberWithDisk)
    fixture.receiveRequest()

    fixture.receiveProbe(holding: later)
    let toldOfWanted = fixture.endSync()
    fixture.receiveProbe(holding: latest)
    let toldOfLater = fixture.endSync()
    let toldOfLatest = fixture.endSync()

    #expect(toldOfWanted == [Peer(1).address])
    #expect(toldOfLater == [Peer(1).address])
    #expect(toldOfLatest.isEmpty)
  }

  @Test func `an unverified peer's request is ignored`() {
    var fixture = node(.memberWithDisk)
    fixture.receiveProbe(holding: wanted)

    fixture.receiveRequest(from: Peer(7))

    #expect(fixture.endSync().isEmpty)
  }
}
