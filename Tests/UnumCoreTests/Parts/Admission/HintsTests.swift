// What members say about others, and what a lying member can do with that.
//
// A *hint* is a member's record of an address that we do not list as active. We ping that address first. If it is
// silent, we ask other members, the *helpers*, to ping it. Peer 0 is the node under test.

import Testing

@testable import UnumCore

struct HintsTests {
  private static let firstFake = 1000

  private static func isFake(_ address: Address) -> Bool { address.peerNumber >= firstFake }

  /// Records of 40 members that do not exist, which fill one datagram. Each batch has other addresses.
  private static func fakes(batch: Int) -> [Record] {
    let first = firstFake + 40 * batch
    return (first..<first + 40).map { Peer($0).record() }
  }

  /// Listed fakes would get the pushes, notifies and requests for help, and a write would take seconds.
  @Test func `nobody lists a liar's ten thousand fakes, and they get a few hundred pings`() {
    var fixture = NodeFixture.settled(peers: 3)

    var effects: [Effect] = []
    for batch in 0..<250 {
      effects += fixture.receive(from: Peer(1), rumours: Self.fakes(batch: batch))
      effects += fixture.advance(by: .milliseconds(4))
    }
    effects += fixture.advance(by: .seconds(3))

    #expect(fixture.status.members.map(\.status) == Array(repeating: .alive, count: 4))
    let toFakes = effects.sent.filter { Self.isFake($0.to) }
    #expect(toFakes.allSatisfy { $0.message.body.kind == .ping })
    #expect(toFakes.allSatisfy { $0.size < 130 }, "only as long as an ack with one record")
    #expect((100...500).contains(toFakes.count))
    #expect(effects.notifiedMembers.filter(Self.isFake).isEmpty)

    let receivers = fixture.requestSet(5).sent(.directMail).map(\.to)
    #expect(Set(receivers.map(\.peerNumber)) == [1, 2, 3])
  }

  /// A process that ends right after its start may be known to a single member, whose next probe of it may be
  /// 30 s away.
  @Test(arguments: [(isSilent: false, status: MemberStatus.alive), (isSilent: true, status: .suspect)])
  func `a member that does not acknowledge a relayed ping is probed next`(isSilent: Bool, status: MemberStatus) {
    var fixture = NodeFixture.settled(peers: 30)
    if isSilent { fixture.silence(Peer(9)) }

    fixture.receive(.pingRequest(target: Peer(9).address, deadline: 250), from: Peer(1), nonce: 7)
    fixture.advance(by: .milliseconds(900))

    #expect(fixture.member(Peer(9))?.status == status)
  }

  /// The kernel queues a datagram to an unused address of the local network for three seconds, and has room for 277.
  /// If pings to fakes filled that queue, datagrams to real members would be lost.
  @Test func `pings to a liar's fakes leave room for other datagrams`() {
    var fixture = NodeFixture.settled(peers: 3)
    var pingTimes: [Duration] = []
    var longestQueue = 0

    for batch in 0..<1000 {
      var effects = fixture.receive(from: Peer(1), rumours: Self.fakes(batch: batch))
      effects += fixture.advance(by: .milliseconds(10))
      let now = fixture.elapsed
      for sent in effects.sent where Self.isFake(sent.to) { pingTimes.append(now) }
      pingTimes.removeAll { $0 <= now - .seconds(3) }
      longestQueue = max(longestQueue, pingTimes.count)
    }

    #expect((100..<277).contains(longestQueue))
  }

  /// A lying helper could send indirect acks for fakes.
  @Test func `members that only others can reach fill at most a quarter of the list`() {
    var fixture = NodeFixture.settled(peers: 8)
    fixture.indirectlyReachable = Peer.numbered(1000..<1040)

    fixture.receive(from: Peer(1), rumours: fixture.indirectlyReachable.map { $0.record() })
    fixture.advance(by: .seconds(5))

    let fakes = fixture.status.members.count { Self.isFake($0.address) }
    #expect((1...3).contains(fakes))
  }

  @Test func `in a cluster of three, a node lists the member that only the other one reaches`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.indirectlyReachable = [Peer(20)]

    fixture.receive(from: Peer(1), rumours: [Peer(20).record()])
    fixture.advance(by: .seconds(5))

    #expect(fixture.member(Peer(20))?.status == .alive)
  }

  /// A helper that lies about its pings can get a third party's address listed.
  @Test func `an address that never responded gets a ping or two a second, even if a member reaches it`() {
    var fixture = NodeFixture.settled(peers: 4)
    fixture.indirectlyReachable = [Peer(20)]
    fixture.receive(from: Peer(1), rumours: [Peer(20).record()])

    var effects = fixture.advance(by: .seconds(10))
    #expect(fixture.member(Peer(20))?.status == .alive)

    fixture.indirectlyReachable = []
    effects += fixture.advance(by: .seconds(10))
    let pings = effects.sent.count { $0.to == Peer(20).address }
    #expect((5...30).contains(pings))
  }

  @Test func `a helper that has never reached a member says so at once, and does not ping it for others`() {
    var fixture = NodeFixture.settled(peers: 4)
    fixture.indirectlyReachable = [Peer(20)]

    fixture.receive(from: Peer(1), rumours: [Peer(20).record()])
    fixture.advance(by: .seconds(10))
    #expect(fixture.member(Peer(20))?.status == .alive)

    let request = Message.Body.pingRequest(target: Peer(20).address, deadline: 300)
    let effects = fixture.receive(request, from: Peer(2), nonce: 5)
    #expect(effects.sent(.nack, to: Peer(2).address).count == 1)
    #expect(effects.sent(.ping, to: Peer(20).address).isEmpty)
  }

  /// We have verified only the earlier process at this address.
  @Test func `a member that left and returns where only others reach it gets pings and nothing else`() {
    var fixture = NodeFixture.settled(peers: 4)
    var restarted = Peer(3)
    fixture.receive(from: restarted, rumours: [restarted.record(.left)])
    fixture.silence(restarted)
    restarted.incarnation += 500_000
    fixture.indirectlyReachable = [restarted]

    fixture.receive(from: Peer(1), rumours: [restarted.record()])
    fixture.advance(by: .seconds(5))
    #expect(fixture.member(restarted)?.incarnation == restarted.incarnation)
    #expect(fixture.member(restarted)?.status == .alive)

    var effects = fixture.requestSet(5)
    effects += fixture.advance(by: .milliseconds(100))
    #expect(Set(effects.sent(.gossip).map(\.to.peerNumber)) == [1, 2, 4])
  }

  /// A path that loses one packet in five loses both of its first pings now and then.
  @Test func `a member that only others reached is known by its name soon after it responds`() {
    var fixture = NodeFixture.settled(peers: 8) { $0.period = .seconds(60) }  // No probe reaches the member first.
    fixture.indirectlyReachable = [Peer(20)]

    fixture.receive(from: Peer(1), rumours: [Peer(20).record()])
    fixture.advance(by: .seconds(3))
    // Until the member tells us its name, its address stands in.
    #expect(fixture.member(Peer(20))?.name == "\(Peer(20).address)")

    fixture.responding.append(Peer(20))
    fixture.advance(by: .seconds(4))
    #expect(fixture.member(Peer(20))?.name == "p20")
  }

  @Test func `while one member lies, a node still pings the newcomers that another one mentions`() {
    var fixture = NodeFixture.settled(peers: 3)
    for batch in 0..<100 {
      fixture.receive(from: Peer(1), rumours: Self.fakes(batch: batch))
    }
    for number in 10...29 {
      fixture.meet([Peer(number)], reportedBy: Peer(2))
      #expect(fixture.member(Peer(number))?.status == .alive)
    }
  }

  /// The datagram repeats our nonce, so it is trusted. Each outdated record of the node in it calls for a correction.
  @Test func `the longest possible datagram draws no response that is too long`() throws {
    var fixture = NodeFixture()
    let afterJoin = fixture.receiveJoin(from: Peer(1), nonce: 1)
    let ping = try #require(afterJoin.sent(.ping, to: Peer(1).address).first)
    let outdated = Record(address: Peer(0).address, incarnation: 1, state: .suspect, name: "", httpPort: 0)
    let recordsToFillDatagram = 47
    let response = Peer(2).message(
      .misdirected, nonce: ping.message.nonce, rumours: Array(repeating: outdated, count: recordsToFillDatagram))
    let bytes = response.encoded(paddedTo: Wire.maximumSize)

    let effects = fixture.handle(.received(bytes, from: Peer(1).address))

    #expect(effects.sent.allSatisfy { $0.size <= Wire.maximumPlainSize })
  }

  /// The member's port mapping may have changed. Only this response can tell it that the others consider it dead.
  @Test func `a member that we consider dead and that joins from another address gets a response there`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.silence(Peer(1))
    fixture.advance(until: Peer(1), is: .dead, within: .seconds(10))
    let source = Peer(77).address

    let effects = fixture.receiveJoin(from: Peer(1), source: source)
    #expect(effects.sent(.ack, to: source).count == 1)

    // Nobody acks at the advertised address, and a notice tells the member so.
    let later = fixture.advance(by: .seconds(2))
    #expect(later.sent(.notice, to: source).count == 1)
  }

  /// The restarted member treats us as an unverified peer, so only a long ping lets it verify us.
  @Test func `a member that restarted with its clock set back learns about us from a long ping`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.silence(Peer(1))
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
    let afterLie = fixture.receive(from: liar, source: Peer(77).address)
    #expect(afterLie.reports.isEmpty)
  }

  @Test func `an honest member can introduce a thousand others in a moment`() {
    // The cluster counts as small throughout, so the node pings each newcomer at once.
    var fixture = NodeFixture.settled(peers: 3) { $0.smallCluster = 1004 }
    for first in stride(from: 100, to: 1100, by: 20) {
      fixture.meet(Peer.numbered(first..<first + 20), reportedBy: Peer(1))
    }
    #expect(fixture.status.members.count == 1004)
  }

  @Test func `an unknown address is pinged even if the hint about it is an accusation`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1)])

    let effects = fixture.receive(from: Peer(1), rumours: [Peer(2).record(.suspect, accuser: Peer(3).address)])

    #expect(effects.sent(.ping, to: Peer(2).address).count == 1)
    #expect(effects.changes(of: Peer(2)) == [])
  }

  @Test func `a hint about a loopback address is dropped and counted`() {
    var fixture = NodeFixture.settled(peers: 1)
    var loopback = Peer(9)
    loopback.address = Address(text: "127.0.0.9:7946")!

    var effects = fixture.receive(from: Peer(1), rumours: [loopback.record()])
    #expect(fixture.dropCount(.address) == 1)

    // This hint is dropped for a second reason too: no clock can have reached its incarnation.
    effects += fixture.receive(from: Peer(1), rumours: [loopback.record(incarnation: Wire.maximumIncarnation)])
    #expect(fixture.dropCount(.address) == 2)
    #expect(fixture.dropCount(.incarnation) == 1)
    #expect(effects.sent(to: loopback.address).isEmpty)
  }

  @Test func `a dead member that another one calls alive is pinged at once, so that it can refute`() throws {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.silence(Peer(1))
    fixture.advance(until: Peer(1), is: .dead, within: .seconds(10))

    let pings = fixture.receive(from: Peer(2), rumours: [Peer(1).record()]).sent(.ping, to: Peer(1).address)
    #expect(pings.count == 1)
    #expect(fixture.member(Peer(1))?.status == .dead)
    // The ping carries the tombstone, which the member refutes.
    let ping = try #require(pings.first)
    let recordsOfPeer = ping.message.rumours.filter { $0.address == Peer(1).address }
    #expect(recordsOfPeer.contains { $0.state == .dead })

    fixture.receiveAck(for: ping, from: Peer(1).inNextIncarnation)
    #expect(fixture.member(Peer(1))?.status == .alive)
  }

  @Test func `helpers get as long as a probe to reach an address that does not respond to us`() {
    var fixture = NodeFixture.settled(peers: 3)

    fixture.receive(from: Peer(1), rumours: [Peer(20).record()])
    let requests = fixture.advance(by: .seconds(1)).sent(.pingRequest).map(\.message.body)

    #expect(requests.first == .pingRequest(target: Peer(20).address, deadline: 350))
  }
}
