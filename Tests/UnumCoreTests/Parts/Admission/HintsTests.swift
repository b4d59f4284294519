// What members say about others, and what a lying member can do with that.

import Testing

@testable import UnumCore

struct HintsTests {
  private static func isGhost(_ address: Address) -> Bool { address.low & 0xFFFFFF >= 1000 }

  /// A member once made ten thousand ghosts with two hundred datagrams. They were pushed to, posted to and asked for
  /// help, and a write took nine seconds.
  @Test func `nobody lists a liar's ten thousand ghosts, and they get a few hundred pings`() {
    var fixture = NodeFixture.settled(peers: 3)
    var effects: [Effect] = []
    for batch in 0..<250 {
      let ghosts = (0..<40).map { Peer(1000 + 40 * batch + $0) }
      effects += fixture.receive(from: Peer(1), rumours: ghosts.map { $0.record() })
      effects += fixture.advance(by: .milliseconds(4))
    }
    effects += fixture.advance(by: .seconds(3))
    #expect(fixture.status.members.map(\.status) == Array(repeating: .alive, count: 4))
    let toGhosts = effects.sent.filter { Self.isGhost($0.to) }
    #expect(toGhosts.allSatisfy { $0.message.body.kind == .ping && $0.size < 130 })
    #expect((100...500).contains(toGhosts.count), "\(toGhosts.count)")
    #expect(!effects.contains { if case .notify(.member(let to, _), _, _) = $0 { Self.isGhost(to) } else { false } })
    let written = fixture.handle(.setRequested(5, RequestID(1))).sent(.directMail).map(\.to)
    #expect(Set(written) == Set((1...3).map { Peer($0).address }))
  }

  /// A process that ended 20 ms after its start was known to a single member of twenty, which noticed up to thirty
  /// seconds later.
  @Test func `a member that does not acknowledge a relayed ping is probed next`() {
    for isSilent in [false, true] {
      var fixture = NodeFixture.settled(peers: 30)
      if isSilent { fixture.responding.removeAll { $0 == Peer(9) } }
      fixture.receive(.pingRequest(target: Peer(9).address, deadline: 250), from: Peer(1), nonce: 7)
      fixture.advance(by: .milliseconds(900))
      #expect(fixture.member(Peer(9))?.status == (isSilent ? .suspect : .alive))
    }
  }

  /// The kernel keeps a datagram to an address of the node's own network where nobody is for three seconds, and has
  /// room for 277. When ghosts took all of it, one write in thirty was lost on its way to members, and took up to 1.9
  /// s.
  @Test func `pings to a liar's ghosts leave room for other datagrams`() {
    var fixture = NodeFixture.settled(peers: 3)
    var pings: [Int64] = []
    for batch in 0..<1000 {
      let ghosts = (0..<40).map { Peer(1000 + 40 * batch + $0) }
      var effects = fixture.receive(from: Peer(1), rumours: ghosts.map { $0.record() })
      effects += fixture.advance(by: .milliseconds(10))
      pings += effects.sent.filter { Self.isGhost($0.to) }.map { _ in fixture.time }
    }
    let peak = pings.indices.map { first in pings[first...].prefix { $0 < pings[first] + 3_000_000 }.count }.max()
    #expect((100..<277).contains(peak ?? 0), "\(peak ?? 0)")
  }

  /// A liar among them could send indirect acks for ghosts.
  @Test func `members that only others can reach fill at most a quarter of the list`() {
    var fixture = NodeFixture.settled(peers: 8)
    fixture.indirectlyReachable = (1000..<1040).map { Peer($0) }
    fixture.receive(from: Peer(1), rumours: fixture.indirectlyReachable.map { $0.record() })
    fixture.advance(by: .seconds(5))
    let ghosts = fixture.status.members.count { Self.isGhost($0.address) }
    #expect((1...3).contains(ghosts), "\(ghosts)")
  }

  @Test func `in a cluster of three, a node lists the member that only the other one reaches`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.indirectlyReachable = [Peer(20)]
    fixture.receive(from: Peer(1), rumours: [Peer(20).record()])
    fixture.advance(by: .seconds(5))
    #expect(fixture.member(Peer(20))?.status == .alive)
  }

  /// With the report of a second liar, or of one that lies about its pings, a third party is listed.
  @Test func `an address that never responded gets a ping or two a second, even if a member reaches it`() {
    var fixture = NodeFixture.settled(peers: 4)
    fixture.indirectlyReachable = [Peer(20)]
    fixture.receive(from: Peer(1), rumours: [Peer(20).record()])
    var effects = fixture.advance(by: .seconds(10))
    #expect(fixture.member(Peer(20))?.status == .alive)
    fixture.indirectlyReachable = []
    effects += fixture.advance(by: .seconds(10))
    let pings = effects.sent.count { $0.to == Peer(20).address }
    #expect((5...30).contains(pings), "\(pings)")
  }

  @Test func `a helper that has never reached a member says so at once, and does not ping it for others`() {
    var fixture = NodeFixture.settled(peers: 4)
    fixture.indirectlyReachable = [Peer(20)]
    fixture.receive(from: Peer(1), rumours: [Peer(20).record()])
    fixture.advance(by: .seconds(10))
    #expect(fixture.member(Peer(20))?.status == .alive)
    let asked = Message.Body.pingRequest(target: Peer(20).address, deadline: 300)
    let effects = fixture.receive(asked, from: Peer(2), nonce: 5)
    #expect(effects.sent(.nack, to: Peer(2).address).count == 1)
    #expect(effects.sent(.ping, to: Peer(20).address).isEmpty)
  }

  /// What it told us before belonged to another process.
  @Test func `a member that left and returns where only others reach it gets pings and nothing else`() {
    var fixture = NodeFixture.settled(peers: 4)
    var restarted = Peer(3)
    fixture.receive(from: restarted, rumours: [restarted.record(.left)])
    fixture.responding.removeAll { $0.address == restarted.address }
    restarted.incarnation += 500_000
    fixture.indirectlyReachable = [restarted]
    fixture.receive(from: Peer(1), rumours: [restarted.record()])
    fixture.advance(by: .seconds(5))
    #expect(
      fixture.member(restarted)?.incarnation == restarted.incarnation && fixture.member(restarted)?.status == .alive)
    let written = fixture.handle(.setRequested(5, RequestID(1))) + fixture.advance(by: .milliseconds(100))
    #expect(Set(written.sent(.gossip).map(\.to)) == Set([1, 2, 4].map { Peer($0).address }))
  }

  /// A path that loses one packet in five loses both of its first pings now and then.
  @Test func `a member that only others reached is known by its name soon after it responds`() {
    var fixture = NodeFixture.settled(peers: 8) { $0.period = .seconds(60) }
    fixture.indirectlyReachable = [Peer(20)]
    fixture.receive(from: Peer(1), rumours: [Peer(20).record()])
    fixture.advance(by: .seconds(3))
    #expect(fixture.member(Peer(20))?.name == "\(Peer(20).address)")
    fixture.responding.append(Peer(20))
    fixture.advance(by: .seconds(4))
    #expect(fixture.member(Peer(20))?.name == "p20")
  }

  @Test func `while one member lies, a node still pings the newcomers that another one mentions`() {
    var fixture = NodeFixture.settled(peers: 3)
    for batch in 0..<100 {
      fixture.receive(from: Peer(1), rumours: (0..<40).map { Peer(1000 + 40 * batch + $0).record() })
    }
    for number in 10...29 {
      fixture.meet([Peer(number)], reportedBy: Peer(2))
      #expect(fixture.member(Peer(number))?.status == .alive)
    }
  }

  /// Its sender responds to our nonce, and so is verified; for each outdated record of ourselves we owe it ours.
  @Test func `the longest possible datagram draws no response that is too long`() throws {
    var fixture = NodeFixture()
    let asked = fixture.receive(
      .join, from: Peer(1), nonce: 1, rumours: [Peer(1).record()], wantsIntroduction: true,
      padded: Wire.introductionSize)
    let ping = try #require(asked.sent(.ping, to: Peer(1).address).first)
    let outdated = Record(address: Peer(0).address, incarnation: 1, state: .suspect, name: "", httpPort: 0)
    let ack = Peer(2).message(
      .misdirected, nonce: ping.message.nonce, rumours: Array(repeating: outdated, count: 47))
    var bytes = Array(Wire.encode(ack, cluster: NodeFixture.cluster).dropLast(Wire.checksumSize))
    bytes += Array(repeating: 0, count: Wire.maximumSize - Wire.checksumSize - bytes.count)
    bytes += Checksum.crc32c(bytes[...]).bigEndianBytes
    let effects = fixture.handle(.received(bytes, from: Peer(1).address))
    #expect(effects.sent.allSatisfy { $0.size <= Wire.maximumPlainSize })
  }

  /// Its port mapping has changed, say. This is the only way for it to learn that the others consider it dead.
  @Test func `a member that we consider dead and that joins from another address gets a response there`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.responding.removeAll { $0 == Peer(1) }
    #expect(fixture.advance(atMost: .seconds(10)) { $0.member(Peer(1))?.status == .dead })
    let source = Peer(77).address
    let effects = fixture.receive(
      .join, from: Peer(1), source: source, nonce: 5, rumours: [Peer(1).record()], wantsIntroduction: true,
      padded: Wire.introductionSize)
    #expect(effects.sent(.ack, to: source).count == 1)
    #expect(fixture.advance(by: .seconds(2)).sent(.notice, to: source).count == 1)
  }

  /// It knows nobody, so it treats us as an unverified peer. A long ping pays for its requests.
  @Test func `a member that restarted with its clock set back learns about us from a long ping`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.responding.removeAll { $0 == Peer(1) }
    var restarted = Peer(1)
    restarted.incarnation -= 1_000_000
    fixture.responding.append(restarted)
    let pings = fixture.advance(by: .seconds(10)).sent(.ping, to: restarted.address)
    #expect(pings.contains { $0.size >= Wire.introductionSize })
  }

  @Test func `a member that sends from elsewhere is reported once, and a liar in its name is not`() {
    var fixture = NodeFixture.settled(peers: 2)
    let sources = [Peer(1).address, Peer(77).address, Peer(78).address]
    let reports = sources.flatMap { fixture.receive(from: Peer(1), source: $0).reports }
    #expect(reports == [.memberElsewhere(name: Peer(1).name, Peer(1).address, source: Peer(77).address)])
    var liar = Peer(2)
    liar.cookie += 1
    #expect(fixture.receive(from: liar, source: Peer(77).address).reports.isEmpty)
  }

  @Test func `an honest member can introduce a thousand others in a moment`() {
    var fixture = NodeFixture.settled(peers: 3) { $0.smallCluster = 1004 }
    for batch in 0..<50 { fixture.meet((0..<20).map { Peer(100 + 20 * batch + $0) }, reportedBy: Peer(1)) }
    #expect(fixture.status.members.count == 1004)
  }

  @Test func `an unknown address is pinged even if the hint about it is an accusation`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1)])
    let told = fixture.receive(from: Peer(1), rumours: [Peer(2).record(.suspect, accuser: Peer(3).address)])
    #expect(told.sent(.ping, to: Peer(2).address).count == 1)
    #expect(told.changes(of: Peer(2)) == [])
  }

  @Test func `a hint about a loopback address is dropped and counted`() {
    var fixture = NodeFixture.settled(peers: 1)
    var loopback = Peer(9)
    loopback.address = Address(ipv4: 0x7F00_0009, port: 7946)
    var effects = fixture.receive(from: Peer(1), rumours: [loopback.record()])
    #expect(fixture.node.outbox.counters.dropCount(.address) == 1)
    // The second drop reason: no clock can have reached this incarnation.
    effects += fixture.receive(from: Peer(1), rumours: [loopback.record(incarnation: Wire.maximumIncarnation)])
    #expect(
      fixture.node.outbox.counters.dropCount(.address) == 2 && fixture.node.outbox.counters.dropCount(.incarnation) == 1
    )
    #expect(!effects.sent.contains { $0.to == loopback.address })
  }

  @Test func `a dead member that another one calls alive is pinged at once, so that it can refute`() throws {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.responding.removeAll { $0 == Peer(1) }
    #expect(fixture.advance(atMost: .seconds(10)) { $0.member(Peer(1))?.status == .dead })
    let contacts = fixture.receive(from: Peer(2), rumours: [Peer(1).record()]).sent(.ping, to: Peer(1).address)
    #expect(contacts.count == 1)
    #expect(fixture.member(Peer(1))?.status == .dead)
    // The node tells it of the accusation; it outbids that, and is back.
    #expect(contacts.first?.message.rumours.contains { $0.address == Peer(1).address && $0.state == .dead } == true)
    var returned = Peer(1)
    returned.incarnation += 1
    let nonce = try #require(contacts.first).message.nonce
    fixture.receive(.ack, from: returned, nonce: nonce, rumours: [returned.record()])
    #expect(fixture.member(Peer(1))?.status == .alive)
  }

  @Test func `helpers get as long as a probe to reach an address that does not respond to us`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.receive(from: Peer(1), rumours: [Peer(20).record()])
    let asked = fixture.advance(by: .seconds(1)).sent(.pingRequest).map(\.message.body)
    #expect(asked.first == .pingRequest(target: Peer(20).address, deadline: 350))
  }
}
