// The cluster's clock, which is the median of a node's wall clock and those of the last six members that acked, and the
// fault that a node reports if its own clock differs.
//
// A *comparison* is what one ack has shown of a member's clock. A test reads the cluster's clock from the generation
// that a write would take.

import Testing

@testable import UnumCore

private let minute = Duration.seconds(60)
/// A wall clock that nobody has set: one second after 1970 began.
private let unset: UInt64 = 1_000_000

extension NodeFixture {
  /// A ready node that probes nobody, so that only the test decides which acks it gets.
  fileprivate static func quiet() -> NodeFixture {
    var fixture = NodeFixture()
    fixture.advance(by: .seconds(2))
    fixture.node.detector.probe.stop()
    return fixture
  }

  /// How far the cluster's clock is ahead of the node's.
  fileprivate var clusterOffset: Duration? {
    nextGeneration.map { .microseconds(Int64($0) - Int64(now.wall)) }
  }

  /// A peer joins, and returns the ping that verifies it.
  fileprivate mutating func pingNewcomer(_ peer: Peer) throws -> Sent {
    try #require(receiveJoin(from: peer).sent(.ping, to: peer.address).last)
  }

  fileprivate mutating func receiveAck(for ping: Sent, from peer: Peer, clock: UInt64) {
    var ack = peer.message(.ack, nonce: ping.message.nonce, rumours: [peer.record()])
    ack.clock = clock
    receive(message: ack)
  }

  /// New members ack without delay, one after another. Their clocks are so far ahead of the node's.
  fileprivate mutating func meet(_ numbers: ClosedRange<Int>, ahead offset: Duration) throws {
    for peer in Peer.numbered(numbers) {
      receiveAck(for: try pingNewcomer(peer), from: peer, clock: generation(in: offset))
    }
  }
}

struct ClusterClockTests {
  typealias ClockFault = HealthSnapshot.ClockFault

  // MARK: The median

  @Test(
    arguments: [
      (members: [], median: 0),
      (members: [60, 0], median: 0),
      (members: [-60, 0], median: 0),
      (members: [60, -60], median: 0),
      (members: [60, 70], median: 60),
      (members: [-60, -70], median: -60),
      (members: [90, -10, 30, 20], median: 20),
    ] as [([Int], Int)])
  func `the cluster's clock is the median of ours and the members'`(members: [Int], median: Int) {
    let fixture = NodeFixture.withClocks(members.map { .seconds($0) })

    #expect(fixture.clusterOffset == .seconds(median))
  }

  @Test(
    arguments: [
      (members: [60], earlier: 0),
      (members: [-60], earlier: -60),
      (members: [10, 20, 30], earlier: 10),
      (members: [-10, -20, -30], earlier: -20),
    ] as [([Int], Int)])
  func `of two middle clocks the earlier counts`(members: [Int], earlier: Int) {
    let fixture = NodeFixture.withClocks(members.map { .seconds($0) })

    #expect(fixture.clusterOffset == .seconds(earlier))
  }

  /// With five members, or with seven, the median would be another one.
  @Test func `only the last six members that acked count`() throws {
    var fixture = NodeFixture.quiet()
    try fixture.meet(1...4, ahead: .seconds(10))
    for number in 5...7 { try fixture.meet(number...number, ahead: .seconds(10 * number)) }
    #expect(fixture.clusterOffset == .seconds(10), "the middle of 0, 10, 10, 10, 50, 60 and 70")

    try fixture.meet(8...8, ahead: .seconds(80))
    #expect(fixture.clusterOffset == .seconds(50), "the middle of 0, 10, 10, 50, 60, 70 and 80")

    try fixture.meet(9...10, ahead: .seconds(90))
    #expect(fixture.clusterOffset == .seconds(70), "the middle of 0, 50, 60, 70, 80, 90 and 90")
  }

  @Test func `a member counts once, with its latest ack`() {
    var fixture = NodeFixture.withClocks([minute, minute])

    fixture.responding[0].clockError = .seconds(30)
    fixture.advance(by: .seconds(10))

    #expect(fixture.clusterOffset == .seconds(30))
  }

  // MARK: One comparison

  /// The round trip takes 100 ms. Two members give the same reading, in microseconds after the ping. The guess
  /// that it was taken halfway at most doubles the difference that is certain.
  @Test(arguments: [
    (reading: -80_000, offset: -130_000),
    (reading: -50_000, offset: -100_000),
    (reading: -20_000, offset: -40_000),
    (reading: -1, offset: -2),
    (reading: 0, offset: 0),
    (reading: 70_000, offset: 0),
    (reading: 100_000, offset: 0),
    (reading: 100_001, offset: 2),
    (reading: 120_000, offset: 40_000),
    (reading: 150_000, offset: 100_000),
    (reading: 180_000, offset: 130_000),
  ])
  func `a reading between our ping and its ack agrees with us, and any other counts as taken halfway`(
    reading: Int, offset: Int
  ) throws {
    var fixture = NodeFixture.quiet()
    let peers = Peer.numbered(1...2)
    let pings = try peers.map { try fixture.pingNewcomer($0) }
    let clock = fixture.generation(in: .microseconds(reading))
    fixture.advance(by: .milliseconds(100))

    for (peer, ping) in zip(peers, pings) { fixture.receiveAck(for: ping, from: peer, clock: clock) }

    #expect(fixture.clusterOffset == .microseconds(offset))
  }

  @Test func `an ack carries the node's own wall clock, and not the cluster's`() {
    let fixture = NodeFixture.withClocks([minute, minute])

    #expect(fixture.ack?.clock == fixture.now.wall)
  }

  @Test(arguments: [Message.Body.gossip, .ping(target: Peer(0).address), .ack])
  func `a clock counts only in an ack that answers our ping`(body: Message.Body) {
    var fixture = NodeFixture.settled(peers: 1)
    var message = Peer(1).message(body, nonce: 77)
    message.clock = fixture.generation(in: .seconds(-60))

    fixture.receive(message: message)

    #expect(fixture.clusterOffset == .zero)
  }

  @Test(arguments: [(beforeRelease: 0, counts: true), (beforeRelease: 1, counts: false)] as [(UInt64, Bool)])
  func `a member's clock before the day of the release does not count`(beforeRelease: UInt64, counts: Bool) throws {
    var fixture = NodeFixture.quiet()
    let clock = Settings().released - beforeRelease

    fixture.receiveAck(for: try fixture.pingNewcomer(Peer(1)), from: Peer(1), clock: clock)

    #expect(fixture.nextGeneration == (counts ? clock : fixture.generation()))
  }

  @Test func `a member whose clock becomes unset stops counting`() {
    var fixture = NodeFixture.withClocks([minute, minute])

    fixture.responding[0].clockError = nil
    fixture.advance(by: .seconds(10))

    #expect(fixture.clusterOffset == .zero)
  }

  @Test func `a node whose clock is unset takes the time of a single member`() {
    let fixture = NodeFixture.withClocks([.zero], wall: unset)

    #expect(fixture.nextGeneration == NodeFixture.wall + UInt64(fixture.time))
  }

  @Test func `an ack that spans a stall does not count, and a later one does`() throws {
    var fixture = NodeFixture.withClocks([.zero])
    fixture.responding = []
    let ping = try fixture.advance(untilSent: .ping, within: .seconds(5))
    let clock = fixture.generation()

    fixture.skipTime(.seconds(30))
    fixture.receiveAck(for: ping, from: Peer(1), clock: clock)
    #expect(fixture.clusterOffset == .zero)

    fixture.responding = [Peer(1).withClock(.seconds(-60))]
    fixture.advance(by: .seconds(5))
    #expect(fixture.clusterOffset == .seconds(-60))
  }

  @Test func `writes that have waited for the start also wait for an ack that spans no stall`() throws {
    var fixture = NodeFixture { $0.size = 3 }
    let member = Peer(1).withClock(.seconds(-3600))
    fixture.requestSet(0)
    let ping = try #require(fixture.receiveJoin(from: member).sent(.ping).last)

    fixture.skipTime(.seconds(2))
    let duringBacklog = fixture.receiveAck(for: ping, from: member) + fixture.requestSet(1, id: 2)
    #expect(fixture.node.state.unreadyReason == nil)
    #expect(duringBacklog.published.isEmpty)

    fixture.responding = [member]
    #expect(fixture.advance(by: .seconds(1)).published.map(\.value) == [0, 1])
    #expect(fixture.node.stamp.generation < fixture.generation(in: .seconds(-3000)))
  }

  // MARK: How long a comparison lasts

  @Test func `a comparison outlasts a partition`() {
    var fixture = NodeFixture.withClocks([minute, minute])

    fixture.responding = []
    fixture.advance(by: .seconds(600))

    #expect(fixture.member(Peer(1))?.status == .dead)
    #expect(fixture.clusterOffset == minute)
  }

  @Test func `a comparison outlasts a stall`() {
    var fixture = NodeFixture.withClocks([minute, minute])

    fixture.skipTime(.seconds(30))

    #expect(fixture.clusterOffset == minute)
  }

  @Test(arguments: [
    (step: 249_999, lasts: true), (step: 250_000, lasts: false),
    (step: -249_999, lasts: true), (step: -250_000, lasts: false),
  ])
  func `a comparison ends when our own clock steps by 250 ms`(step: Int, lasts: Bool) {
    var fixture = NodeFixture.withClocks([minute, minute])

    fixture.wallAtStart = UInt64(Int(NodeFixture.wall) + step)

    #expect(fixture.clusterOffset == (lasts ? minute : .zero))
  }

  @Test func `after a step the next acks count again`() {
    var fixture = NodeFixture.withClocks([.zero, .zero])

    fixture.wallAtStart += 60_000_000
    fixture.advance(by: .seconds(5))

    #expect(fixture.clusterOffset == .seconds(-60))
  }

  @Test func `a comparison ends when its member leaves`() {
    var fixture = NodeFixture.withClocks([minute, minute])

    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])

    #expect(fixture.clusterOffset == .zero)
  }

  @Test func `a comparison ends when its member is forgotten`() {
    var fixture = NodeFixture.withClocks([minute, minute])

    fixture.silence(Peer(2))
    fixture.advance(by: Settings().tombstoneLifetime + .seconds(120))

    #expect(fixture.member(Peer(2)) == nil)
    #expect(fixture.clusterOffset == .zero)
  }

  @Test func `a host that keeps restarting at new addresses does not outvote the rest`() {
    var fixture = NodeFixture.withClocks([.zero])

    for number in 10...14 {
      let host = Peer(number).withClock(minute)
      fixture.join([host])
      fixture.advance(by: .seconds(5))
      #expect(fixture.clusterOffset == .zero, "at the address of p\(number)")

      fixture.silence(host)
      fixture.advance(until: host, is: .dead, within: .seconds(30))
    }
  }

  @Test func `nor does a host that is back while its earlier addresses are only suspect`() throws {
    var fixture = NodeFixture.quiet()
    try fixture.meet(1...1, ahead: .zero)

    for number in 10...14 {
      try fixture.meet(number...number, ahead: minute)
      #expect(fixture.clusterOffset == .zero, "at the address of p\(number)")

      fixture.receive(from: Peer(1), rumours: [Peer(number).record(.suspect)])
      #expect(fixture.member(Peer(number))?.status == .suspect)
    }
  }

  @Test func `a newcomer evicts only the suspect that acked last`() throws {
    var fixture = NodeFixture.quiet()
    try fixture.meet(1...3, ahead: minute)
    try fixture.meet(4...4, ahead: .zero)
    fixture.receive(from: Peer(1), rumours: Peer.numbered(2...4).map { $0.record(.suspect) })

    try fixture.meet(5...5, ahead: .zero)

    #expect(fixture.clusterOffset == minute)
  }

  /// With two votes of four, the slow host sets the cluster's clock. Under another name, it may really be two hosts.
  @Test(arguments: [(name: "p2", offset: 0), (name: "p3", offset: -60)])
  func `a host that was back unsuspected has one vote once its old address is dead`(name: String, offset: Int) {
    var fixture = NodeFixture.withClocks([.zero, .seconds(-60)])
    var nextLife = Peer(3).withClock(.seconds(-60))
    nextLife.name = name
    nextLife.incarnation = fixture.now.wall

    fixture.silence(Peer(2))
    fixture.join([nextLife])
    fixture.advance(by: .seconds(30))

    #expect(fixture.member(Peer(2))?.status == (name == "p2" ? .replaced : .dead))
    #expect(fixture.clusterOffset == .seconds(offset))
  }

  @Test func `members that shared a name and ran side by side keep their votes when one comes back`() {
    var namesakes = Peer.numbered(1...3).map { $0.withClock(minute) }
    for index in namesakes.indices { namesakes[index].name = "web" }
    var fixture = NodeFixture()
    fixture.join(namesakes)
    fixture.advance(by: .seconds(10))
    fixture.responding = []
    fixture.advance(by: .seconds(60))

    fixture.responding = [namesakes[0].inNextIncarnation]
    fixture.advance(by: .seconds(60))

    #expect(fixture.member(Peer(1))?.status == .alive)
    #expect(fixture.clusterOffset == minute)
  }

  @Test func `a newcomer evicts a suspect even if it evicts a dead member too`() throws {
    var fixture = NodeFixture.quiet()
    try fixture.meet(1...2, ahead: .zero)
    try fixture.meet(10...10, ahead: .seconds(-60))
    fixture.receive(from: Peer(1), rumours: [Peer(2).record(.suspect)])
    fixture.advance(until: Peer(2), is: .dead, within: .seconds(60))
    fixture.receive(from: Peer(1), rumours: [Peer(10).record(.suspect)])

    try fixture.meet(11...11, ahead: .seconds(-60))

    #expect(fixture.clusterOffset == .zero)
  }

  @Test func `a newcomer takes the place of a member that has left, and not that of an active one`() throws {
    var fixture = NodeFixture.quiet()
    try fixture.meet(1...3, ahead: minute)
    try fixture.meet(4...6, ahead: .zero)
    for peer in Peer.numbered(4...6) { fixture.receive(from: peer, rumours: [peer.record(.left)]) }

    try fixture.meet(7...7, ahead: .zero)

    #expect(fixture.clusterOffset == minute, "the middle of 0, 0, 60, 60 and 60")
  }

  @Test func `only a member without a comparison evicts those of the dead`() {
    var fixture = NodeFixture.withClocks([minute, minute, minute, .zero])
    fixture.responding.removeFirst(3)
    fixture.advance(by: .seconds(60))
    #expect(fixture.clusterOffset == minute, "p4 has gone on acking")

    fixture.join([Peer(5).withClock(minute)])
    fixture.advance(by: .seconds(5))
    #expect(fixture.clusterOffset == .zero)
  }

  @Test func `a member whose clock is unset evicts no comparison`() {
    var fixture = NodeFixture.withClocks([minute, minute])
    fixture.responding = []
    fixture.advance(by: .seconds(60))

    fixture.join([Peer(3)])
    fixture.advance(by: .seconds(5))

    #expect(fixture.clusterOffset == minute)
  }

  // MARK: The fault

  @Test(
    arguments: [
      (members: 0, fault: nil),
      (members: 1_000_000, fault: nil),
      (members: 1_000_001, fault: .behindCluster),
      (members: -1_000_000, fault: nil),
      (members: -1_000_001, fault: .aheadOfCluster),
    ] as [(Int, ClockFault?)])
  func `a clock is at fault if the cluster's is over a second from it`(members: Int, fault: ClockFault?) {
    let fixture = NodeFixture.withClocks([.microseconds(members), .microseconds(members)])

    #expect(fixture.node.health.clockFault == fault)
  }

  @Test func `one wrong member of three is no fault of ours, but of two nodes the right one may report it`() {
    #expect(NodeFixture.withClocks([.seconds(-60), .zero]).node.health.clockFault == nil)
    #expect(NodeFixture.withClocks([.seconds(-60)]).node.health.clockFault == .aheadOfCluster)
  }

  @Test(arguments: [[], [Duration.zero, .zero]])
  func `an unset clock is a fault until it is set, whatever members say`(members: [Duration]) {
    var fixture = NodeFixture.withClocks(members, wall: unset)
    #expect(fixture.node.health.clockFault == .unset)

    fixture.wallAtStart = NodeFixture.wall
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.health.clockFault == nil)
  }

  @Test(arguments: [(beforeRelease: 0, fault: nil), (beforeRelease: 1, fault: .unset)] as [(UInt64, ClockFault?)])
  func `a clock is set from the day of the release on`(beforeRelease: UInt64, fault: ClockFault?) {
    let fixture = NodeFixture(wall: Settings().released - beforeRelease)

    #expect(fixture.node.health.clockFault == fault)
  }

  @Test(arguments: [(held: 999_999, fault: nil), (held: 1_000_000, fault: .generationAhead)] as [(Int, ClockFault?)])
  func `a next generation that is over a second ahead is a fault`(held: Int, fault: ClockFault?) {
    var fixture = NodeFixture.settled(peers: 1)

    fixture.receiveNotify(fixture.stamp(1, in: .microseconds(held)))

    #expect(fixture.node.health.clockFault == fault)
  }

  @Test func `the fault of a generation ends when the clock has caught up`() {
    var fixture = NodeFixture(restored: Stamp(generation: NodeFixture.wall + 5_000_000, value: 1))

    fixture.advance(by: .milliseconds(4_999))
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.health.clockFault == .generationAhead)

    fixture.advance(by: .milliseconds(2))
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.health.clockFault == nil)
  }

  @Test func `with voters no clock is a fault`() {
    let voter = VoterFixture.seated { $0.released = NodeFixture.wall + 60_000_000 }

    #expect(voter.fixture.node.health.clockFault == nil)
  }

  // MARK: Whole clusters

  /// Nodes a and b have right clocks. Node c is cut off, and the write that comes second sets 0.
  @Test(arguments: [0, 3600, -3600, -1_795_299_999] as [Int64], [["a", "c"], ["c", "a"]])
  func `the later write wins across a partition, also beside a wrong clock`(secondsAhead: Int64, writers: [String]) {
    var harness = Harness()
    harness.startCluster(["a", "b"])
    harness.start("c", seeds: ["a"], clockError: secondsAhead * 1_000_000)
    harness.run(.seconds(10))
    harness.link(["a", "b"], ["c"], isCut: true)
    harness.run(.seconds(30))

    for _ in 1...3 { harness.set(writers[0], 1) }
    harness.run(.milliseconds(10))
    harness.set(writers[1], 0)
    harness.link(["a", "b"], ["c"], isCut: false)
    harness.run(.seconds(30))

    #expect(harness.hosts.map(\.node.stamp.value) == [0, 0, 0])
    #expect(harness.effects(since: 0).losses == [])
  }
}
