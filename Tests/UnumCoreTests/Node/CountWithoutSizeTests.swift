// What "all" means without a size, for a node that has restarted or has just joined. The cluster begins with p1 and p2.

import Testing

@testable import UnumCore

struct CountWithoutSizeTests {
  private var fixture = NodeFixture.settled(peers: 2)

  private var missing: [String] { fixture.status.missing.names }
  private var polledCount: Int { fixture.node.polledStatus(of: fixture.node.stamp, at: fixture.now).greatestNodeCount }

  /// Restarts the node with what its disk would hold, and lets it meet these peers.
  private mutating func restart(after downtime: Duration = .zero, meeting peers: [Peer]) {
    fixture = NodeFixture(
      wall: fixture.now.wall + UInt64(downtime.microseconds), lastSeen: fixture.node.lastSeen,
      expected: fixture.node.expectedMembers)
    fixture.join(peers)
    fixture.advance(by: .seconds(3))
  }

  private mutating func crash(_ peer: Peer) {
    fixture.silence(peer)
    fixture.advance(by: .seconds(30))
  }

  private mutating func waitForAll() throws -> Receipt {
    let effects = fixture.requestSet(5, waitFor: .all, within: .seconds(1)) + fixture.advance(by: .seconds(1))
    return try #require(effects.receipts.first)
  }

  private mutating func statedCount(to peer: Peer) -> NodeCount? {
    fixture.receivePing(from: peer).sent(.ack).first?.message.nodeCount
  }

  // MARK: After a restart

  @Test(arguments: [false, true])
  mutating func `a member that is down counts after two restarts`(diedBefore: Bool) throws {
    if diedBefore { crash(Peer(2)) }

    restart(meeting: [Peer(1).inNextIncarnation])
    restart(meeting: [Peer(1).inNextIncarnation])

    let receipt = try waitForAll()
    #expect([receipt.copies, receipt.needed] == [2, 3])
    #expect(receipt.behind == ["p2"])
    #expect(statedCount(to: Peer(1).inNextIncarnation) == NodeCount(active: 2, missing: 1))
  }

  @Test(arguments: [Peer(2), Peer(9, named: "p2"), Peer(2, named: "p9")])
  mutating func `a member with its name or its address takes its place`(successor: Peer) throws {
    restart(meeting: [Peer(1).inNextIncarnation, successor.inNextIncarnation])

    #expect(try waitForAll().outcome == .copied)
    #expect(missing == [])
  }

  @Test mutating func `another newcomer does not take its place`() {
    restart(meeting: [Peer(1).inNextIncarnation, Peer(9)])

    #expect(missing == ["p2"])
  }

  @Test mutating func `a member that has its address now does not stand for both`() {
    restart(meeting: [Peer(2, named: "p1").inNextIncarnation])

    #expect(missing == ["p2"])
  }

  @Test mutating func `a member that comes back twice does not stand for a namesake`() {
    let twin = Peer(3, named: "p1")
    fixture.join([twin])
    restart(meeting: [Peer(1).inNextIncarnation, Peer(2).inNextIncarnation])

    crash(Peer(1))
    fixture.join([Peer(1).inNextIncarnation.inNextIncarnation.withUnknownCookie])

    #expect(fixture.member(Peer(1))?.status == .alive)
    #expect(missing == ["p1"])
  }

  @Test mutating func `a member that left before the restart does not count`() {
    fixture.silence(Peer(2))
    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])

    restart(meeting: [Peer(1).inNextIncarnation])

    #expect(missing == [])
  }

  @Test mutating func `a member that had left does not stand for a namesake that has restarted since`() {
    let twin = Peer(3, named: "p2")
    fixture.join([twin])
    fixture.advance(by: .seconds(5))
    fixture.silence(Peer(2))
    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])
    crash(twin)
    fixture.join([twin.inNextIncarnation.withUnknownCookie])

    restart(meeting: [Peer(1), Peer(2).inNextIncarnation])

    #expect(missing == ["p2"])
  }

  @Test mutating func `a restart does not prolong a dead member's hour`() {
    crash(Peer(2))

    restart(after: .seconds(3540), meeting: [Peer(1).inNextIncarnation])
    #expect(missing == ["p2"])

    fixture.advance(by: .seconds(60))
    #expect(missing == [])
    #expect(fixture.node.expectedMembers.map(\.name) == ["p1"])
  }

  @Test mutating func `a member that was active counts after a night without power`() {
    restart(after: .seconds(36_000), meeting: [Peer(1).inNextIncarnation])

    #expect(missing == ["p2"])
  }

  @Test mutating func `a node that moves keeps counting`() {
    crash(Peer(2))

    _ = fixture.handle(.moved(to: Identity(address: Peer(7).address, name: "self", httpPort: 8080)))

    #expect(missing.sorted() == ["p1", "p2"])
  }

  @Test(arguments: [(Record.State.alive, []), (.suspect, ["p2"]), (.dead, ["p2"])])
  mutating func `after an orderly stop, a running cluster answers for the members that were alive`(
    state: Record.State, missing: [String]
  ) {
    if state == .suspect { fixture.accuse(Peer(2), by: Peer(1)) }
    if state == .dead { crash(Peer(2)) }
    _ = fixture.handle(.leaveRequested)

    restart(meeting: [Peer(1)])

    #expect(self.missing == missing)
  }

  @Test mutating func `if no cluster is running, they count until any newcomer takes their place`() {
    _ = fixture.handle(.leaveRequested)

    restart(meeting: [Peer(1).nonAuthoritative])
    fixture.receive(from: Peer(1))
    #expect(missing == ["p2"], "a member that becomes ready after us knows no more than we do")

    fixture.join([Peer(8, named: "p1")])
    #expect(missing == ["p2"], "a member that moves is no newcomer")

    fixture.join([Peer(9)])
    #expect(missing == [])
  }

  @Test mutating func `a member that a whole run has missed did not outlive that run`() {
    _ = fixture.handle(.leaveRequested)
    restart(meeting: [Peer(1).nonAuthoritative])
    _ = fixture.handle(.leaveRequested)

    restart(meeting: [Peer(1)])

    #expect(missing == ["p2"])
  }

  @Test mutating func `after a run that has met nobody, the running cluster still answers for them`() {
    _ = fixture.handle(.leaveRequested)
    restart(meeting: [])
    _ = fixture.handle(.leaveRequested)

    restart(meeting: [Peer(1)])

    #expect(missing == [])
  }

  @Test mutating func `a member that stopped with us is no newcomer`() {
    fixture.receive(from: Peer(1), rumours: [Peer(1).record(.left)])
    _ = fixture.handle(.leaveRequested)

    restart(meeting: [Peer(1).inNextIncarnation.nonAuthoritative])

    #expect(missing == ["p2"])
  }

  @Test mutating func `a dead member stays replaced if its replacement stops with us`() {
    let successor = Peer(9, named: "p2").inNextIncarnation
    crash(Peer(2))
    fixture.join([successor])
    fixture.receive(from: successor, rumours: [successor.record(.left)])
    _ = fixture.handle(.leaveRequested)

    restart(meeting: [Peer(1), successor].map(\.inNextIncarnation.nonAuthoritative))

    #expect(missing == [])
  }

  @Test mutating func `a node that is back at a dead member's address still misses it`() {
    crash(Peer(2))
    _ = fixture.handle(.leaveRequested)

    fixture = NodeFixture(
      address: Peer(2).address, lastSeen: fixture.node.lastSeen, expected: fixture.node.expectedMembers)
    fixture.join([Peer(1)])

    #expect(missing == ["p2"])
  }

  @Test mutating func `a member that left while the cluster had a size does not count`() {
    fixture = NodeFixture.settled(peers: 2) { $0.size = 3 }
    fixture.silence(Peer(2))
    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])

    restart(meeting: [Peer(1).inNextIncarnation])

    #expect(missing == [])
  }

  @Test mutating func `any newcomer stands for the member whose address the node has now`() {
    fixture = NodeFixture(
      address: Peer(1).address, lastSeen: fixture.node.lastSeen, expected: fixture.node.expectedMembers)
    fixture.join([Peer(2, named: "y")])
    #expect(missing == ["p1"])

    fixture.join([Peer(0, named: "z")])

    #expect(missing == [])
  }

  // MARK: Overwritten tombstones

  @Test(arguments: [(name: "p1", missing: ["p2"]), (name: "p9", missing: [])])
  mutating func `a newcomer at a dead member's address replaces it, but a known member does not`(
    name: String, missing: [String]
  ) {
    crash(Peer(2))
    fixture.silence(Peer(1))
    fixture.receive(from: Peer(1), rumours: [Peer(1).record(.left)])

    fixture.join([Peer(2, named: name).inNextIncarnation.withUnknownCookie])
    #expect(self.missing == missing)

    fixture.join([Peer(1, named: "p2").inNextIncarnation.withUnknownCookie])
    #expect(self.missing == [])
  }

  @Test mutating func `a member of the last run does not replace a dead one either`() {
    restart(meeting: [Peer(2)])
    crash(Peer(2))

    fixture.join([Peer(2, named: "p1").inNextIncarnation.withUnknownCookie])

    #expect(missing == ["p2"])
  }

  @Test mutating func `two members that swap their addresses in a crash are not missed`() {
    crash(Peer(1))
    crash(Peer(2))

    fixture.join([Peer(1, named: "p2"), Peer(2, named: "p1")].map(\.inNextIncarnation.withUnknownCookie))

    #expect(missing == [])
  }

  @Test mutating func `two members that swap their addresses again and again are not missed`() {
    var peers = [Peer(1), Peer(2)]
    for round: UInt64 in 1...3 {
      for peer in peers { crash(peer) }
      peers = peers.map(\.inNextIncarnation)
      for index in peers.indices { peers[index].cookie = round }
      (peers[0].name, peers[1].name) = (peers[1].name, peers[0].name)
      fixture.join(peers)

      #expect(missing == [])
    }
  }

  @Test mutating func `a dead member counts after a restart, even if another has left from its address`() {
    let guest = Peer(2, named: "p1").inNextIncarnation.withUnknownCookie
    crash(Peer(2))
    fixture.silence(Peer(1))
    fixture.receive(from: Peer(1), rumours: [Peer(1).record(.left)])
    fixture.join([guest])
    fixture.silence(guest)
    fixture.receive(from: guest, rumours: [guest.record(.left)])

    restart(meeting: [Peer(1).inNextIncarnation])

    #expect(missing == ["p2"])
  }

  // MARK: The members' counts

  @Test mutating func `an ack counts the dead, but not what others count`() {
    fixture.responding[0].nodeCount = NodeCount(active: 9, missing: 0)
    crash(Peer(2))

    #expect(statedCount(to: Peer(1)) == NodeCount(active: 2, missing: 1))
  }

  @Test mutating func `an ack to a stranger withholds the count, and one with a size states none`() {
    let acks = fixture.receivePing(from: Peer(9)).sent(.ack)
    #expect(acks.map(\.message.nodeCount) == [nil])

    fixture = NodeFixture.settled(peers: 2) { $0.size = 3 }
    #expect(statedCount(to: Peer(1)) == .unstated)
  }

  @Test mutating func `a large cluster's count never drops with a death, however often it is asked for`() {
    fixture = NodeFixture.preloaded(peers: 70)
    fixture.silence(Peer(2))
    fixture.accuse(Peer(2), by: Peer(1))

    for _ in 0..<100 {
      #expect(statedCount(to: Peer(1))?.total(beside: 0) == 71)
      fixture.advance(by: .milliseconds(300))
    }

    #expect(statedCount(to: Peer(1)) == NodeCount(active: 70, missing: 1))
  }

  @Test(arguments: [(missing: 0, total: 0), (missing: 1, total: 73)])
  mutating func `a large cluster's status takes only the count of a member that misses one`(missing: Int, total: Int) {
    fixture = NodeFixture.preloaded(peers: 70)
    fixture.responding[0].nodeCount = NodeCount(active: 72, missing: missing)

    _ = fixture.handle(.statusRequested)
    fixture.advance(by: .seconds(3))

    #expect(polledCount == total)
  }

  @Test mutating func `a newcomer that a member has yet to list does not stand in for its dead one`() throws {
    fixture.responding[0].nodeCount = NodeCount(active: 2, missing: 1)

    #expect(try waitForAll().needed == 4)
  }

  @Test mutating func `a status does not ask again if a member with our list counts more`() {
    fixture.responding[0].nodeCount = NodeCount(active: 3, missing: 1)

    _ = fixture.handle(.statusRequested)
    fixture.advance(by: .milliseconds(20))

    #expect(polledCount == 4)
  }

  @Test mutating func `a wait for all and the status take the greatest count`() throws {
    fixture.responding[0].nodeCount = NodeCount(active: 5, missing: 0)
    fixture.responding[1].nodeCount = NodeCount(active: 4, missing: 0)

    let receipt = try waitForAll()
    _ = fixture.handle(.statusRequested)
    fixture.advance(by: .seconds(3))

    #expect([receipt.copies, receipt.needed] == [3, 5])
    #expect(polledCount == 5)
  }

  @Test(arguments: [nil, 4]) mutating func `a member that withholds its count, or lags, is asked again`(count: Int?) {
    fixture = NodeFixture()
    fixture.join([Peer(1).counting(count), Peer(2)])
    fixture.advance(by: .seconds(2))
    fixture.node.detector.probe.stop()
    fixture.digests[Peer(1).address] = 1
    var early = fixture.requestSet(5, waitFor: .all, within: .seconds(5)) + fixture.handle(.statusRequested)
    early += fixture.advance(by: .milliseconds(200))

    fixture.responding[0].nodeCount = NodeCount(active: 3, missing: 0)
    let later = fixture.advance(by: .milliseconds(300))

    #expect(early.receipts.isEmpty)
    #expect(later.receiptOutcomes == [.copied])
    #expect(polledCount == 3)
  }

  @Test mutating func `a status waits for a count that was withheld`() {
    fixture = NodeFixture()
    fixture.join([Peer(1).counting(nil), Peer(2)])
    _ = fixture.handle(.statusRequested)
    fixture.advance(by: .milliseconds(50))

    fixture.responding[0].nodeCount = NodeCount(active: 3, missing: 1)
    fixture.advance(by: .seconds(3))

    #expect(polledCount == 4)
  }

  @Test mutating func `a member that keeps withholding its count is not unheard`() {
    fixture = NodeFixture()
    fixture.join([Peer(1).counting(nil), Peer(2)])

    _ = fixture.handle(.statusRequested)
    fixture.advance(by: .seconds(3))

    let status = fixture.node.polledStatus(of: fixture.node.stamp, at: fixture.now)
    #expect(status.members.first { $0.name == "p1" }?.convergence == .current)
  }

  @Test mutating func `a node stops stating a member of its last run when the hour is over`() {
    restart(meeting: [Peer(1).inNextIncarnation])
    #expect(statedCount(to: Peer(1).inNextIncarnation) == NodeCount(active: 2, missing: 1))

    fixture.advance(by: .seconds(3600))

    #expect(statedCount(to: Peer(1).inNextIncarnation) == NodeCount(active: 2, missing: 0))
  }

  @Test mutating func `a member's next process must state its own count`() throws {
    fixture.silence(Peer(1))
    fixture.join([Peer(1).inNextIncarnation.withUnknownCookie.counting(nil)])

    #expect(try waitForAll().behind == ["p1"])
  }

  @Test mutating func `a member that has left takes its count with it`() {
    fixture.responding[0].nodeCount = NodeCount(active: 4, missing: 0)
    _ = fixture.requestSet(5, waitFor: .all, within: .seconds(5))
    fixture.advance(by: .milliseconds(200))

    fixture.silence(Peer(1))
    let effects = fixture.receive(from: Peer(1), rumours: [Peer(1).record(.left)]) + fixture.advance(by: .seconds(1))

    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test mutating func `a wait for a number needs no count`() {
    fixture = NodeFixture()
    fixture.join([Peer(1).counting(nil), Peer(2)])

    let effects = fixture.requestSet(5, waitFor: .count(3), within: .seconds(1)) + fixture.advance(by: .seconds(1))

    #expect(effects.receiptOutcomes == [.copied])
  }
}

extension Peer {
  fileprivate func counting(_ count: Int?) -> Peer {
    var peer = self
    peer.nodeCount = count.map { NodeCount(active: $0, missing: 0) }
    return peer
  }
}
