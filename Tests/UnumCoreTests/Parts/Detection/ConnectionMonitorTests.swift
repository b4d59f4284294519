// How a node reacts to connections that end and ports that refuse. The test plays the kernels.
//
// A node *monitors* three members by keeping a TCP connection to each. If one ends, the node dials the member's port,
// and pings it every 10 ms. A port that refuses is *evidence* of a crash: three missed pings then make the member
// suspect, and four more make it dead. Without evidence, a suspicion lasts at least 500 ms. A *presumed* member is
// listed on the word of others. Peer 0 is the node under test.

import Testing

@testable import UnumCore

struct ConnectionMonitorTests {
  /// A node that has known five peers for two seconds, and monitors three of them.
  private static func fixture(_ configure: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    NodeFixture.settled(peers: 5) {
      $0.monitoredMembers = 3
      configure(&$0)
    }
  }

  private static func monitored(by fixture: NodeFixture) -> [Address] { fixture.node.detector.monitor.monitored }

  private static func firstMonitoredPeer(of fixture: NodeFixture) throws -> Peer {
    let address = try #require(monitored(by: fixture).first)
    return Peer(at: address)
  }

  /// The members whose HTTP port is dialled.
  private static func dials(_ effects: [Effect]) -> [Address] {
    effects.compactMap { effect in
      guard case .dial(let member, let http) = effect, http.port == 8080 else { return nil }
      return member
    }
  }

  // MARK: Whom to monitor

  /// The members that this peer would monitor, if it had the member list of `context`.
  private static func choice(of peer: Peer, in context: Context) -> [Address] {
    let identity = Identity(address: peer.address, name: "", httpPort: 0)
    let peersContext = Context(
      identity: identity, settings: context.settings, now: context.now, members: context.members)
    return ConnectionMonitor.choose(peersContext)
  }

  @Test(arguments: [2, 4, 5, 20, 100])
  func `every member has the same number of monitors`(count: Int) {
    var monitors: [Address: Int] = [:]
    for peer in Peer.numbered(0..<count) {
      let chosen = Self.choice(of: peer, in: .withPeers(count - 1))
      #expect(Set(chosen).count == min(3, count - 1))
      #expect(!chosen.contains(peer.address))
      for address in chosen { monitors[address, default: 0] += 1 }
    }
    #expect(monitors.count == count)
    #expect(monitors.values.allSatisfy { $0 == min(3, count - 1) }, "\(monitors.values)")
  }

  @Test(arguments: [(.sampled, true), (.corroborated, true), (.indirect, false)] as [(MemberEntry.Verification, Bool)])
  func `a presumed member is monitored, but not one that only helpers reach`(
    verification: MemberEntry.Verification, isChosen: Bool
  ) {
    var context = Context.withPeers(1)
    _ = context.members.insert(MemberEntry(record: Peer(2).record(), since: context.time, verification: verification))
    #expect(ConnectionMonitor.choose(context).contains(Peer(2).address) == isChosen)
  }

  /// The monitor has two reasons to verify this member: it wants to monitor it, and pushes go to it as our neighbour.
  @Test func `a presumed member gets four pings a second, however often the list changes`() {
    var context = Context.withPeers(0) { $0.monitoredMembers = 3 }
    _ = context.members.insert(MemberEntry(record: Peer(1).record(), since: context.time, verification: .sampled))
    var monitor = ConnectionMonitor()

    var outbox = Outbox()
    for _ in 1...10 {
      monitor.listChanged(context)
      context.now.monotonic = context.time + .milliseconds(100)
      _ = monitor.advance(pingsNeeded: 4, context, into: &outbox)
    }

    #expect(outbox.datagrams.count { $0.destination == Peer(1).address } == 4)
  }

  @Test func `a member's removal changes the choice of its own monitors only`() {
    let before = Context.withPeers(49)
    let after = Context.withPeers(48)
    let removed = Peer(49)
    var changed = 0

    for peer in Peer.numbered(0...48) {
      let oldChoice = Self.choice(of: peer, in: before)
      let didChange = Self.choice(of: peer, in: after) != oldChoice
      #expect(didChange == oldChoice.contains(removed.address))
      if didChange { changed += 1 }
    }
    #expect(changed == 3)
  }

  @Test func `members are posted to as soon as they are monitored`() {
    var fixture = NodeFixture { $0.monitoredMembers = 3 }
    let peers = Peer.numbered(1...5)

    var effects = fixture.join(peers)
    effects += fixture.advance(by: .milliseconds(150))

    let monitored = Self.monitored(by: fixture)
    #expect(monitored.count == 3)
    #expect(effects.contains(.keepConnections(monitored)))
    #expect(Set(effects.notifiedMembers).isSuperset(of: monitored))
  }

  @Test func `another member replaces a monitored one that leaves`() throws {
    var fixture = Self.fixture()
    let leaver = try Self.firstMonitoredPeer(of: fixture)

    fixture.receive(from: leaver, rumours: [leaver.record(.left)])
    fixture.advance(by: .milliseconds(150))

    #expect(Self.monitored(by: fixture).count == 3)
    #expect(!Self.monitored(by: fixture).contains(leaver.address))
  }

  @Test func `while the list changes all the time, a node chooses once a second`() {
    var fixture = NodeFixture { $0.monitoredMembers = 3 }

    var choiceTimes: [Int] = []
    for millisecond in 0..<2_600 {
      var effects = fixture.advance(by: .milliseconds(1))
      if millisecond % 50 == 0 { effects += fixture.join([Peer(1 + millisecond / 50)]) }
      for case .keepConnections in effects { choiceTimes.append(millisecond) }
    }

    #expect(choiceTimes.count == 2)
    #expect(choiceTimes.allSatisfy { (1_000...1_010).contains($0) || (2_000...2_200).contains($0) })
  }

  // MARK: When our connection ends

  @Test func `a member that responds after its connection ended is pinged once, and stays alive`() throws {
    var fixture = Self.fixture()
    let victim = try Self.firstMonitoredPeer(of: fixture)

    let effects = fixture.handle(.connectionEnded(victim.address))
    #expect(effects.sent(.ping, to: victim.address).count == 1)
    #expect(Self.dials(effects) == [victim.address])

    // Further events cause nothing while the ping is under way.
    let afterSecondEnd = fixture.handle(.connectionEnded(victim.address))
    #expect(afterSecondEnd.isEmpty)

    let afterRefusal = fixture.handle(.dialCompleted(victim.address, isOpen: false))
    #expect(afterRefusal.isEmpty)

    let later = fixture.advance(by: .seconds(3))
    #expect(later.changes(of: victim) == [])
  }

  @Test func `a member that is silent and whose port refuses is accused with evidence, and soon dead`() throws {
    var fixture = Self.fixture()
    let victim = try Self.firstMonitoredPeer(of: fixture)
    fixture.silence(victim)
    _ = fixture.handle(.connectionEnded(victim.address))
    fixture.advance(by: .milliseconds(1))

    _ = fixture.handle(.dialCompleted(victim.address, isOpen: false))
    let timeline = fixture.timeline(.milliseconds(200))

    #expect(timeline.effects.changes(of: victim) == [.suspect, .dead])
    let accusedAt = 29  // Three pings take 30 ms, and the timeline began 1 ms after the first.
    #expect(timeline.times(when: victim, becomes: .suspect) == [accusedAt])
    #expect(timeline.times(when: victim, becomes: .dead) == [accusedAt + 40])
    // The accusation goes out at once, with the evidence.
    let accusations = timeline.filter { $0.at == accusedAt }.effects.rumours(about: victim.address)
    #expect(accusations.count >= 3)
    #expect(accusations.allSatisfy { $0.hasEvidence })
    #expect(accusations.allSatisfy { $0.accuser == Peer(0).address })
    let death = Report.memberChanged(
      name: victim.name, victim.address, from: .suspect, to: .dead, because: .portRefused(missedPings: 4))
    #expect(timeline.effects.reports.contains(death))
  }

  @Test(arguments: [true, nil] as [Bool?])
  func `a silent member whose port does not refuse is left to the usual probe`(isOpen: Bool?) throws {
    var fixture = Self.fixture()
    let victim = try Self.firstMonitoredPeer(of: fixture)
    fixture.silence(victim)
    _ = fixture.handle(.connectionEnded(victim.address))
    if let isOpen { _ = fixture.handle(.dialCompleted(victim.address, isOpen: isOpen)) }
    let endedAt = fixture.elapsed

    fixture.advance(until: victim, is: .dead, within: .seconds(5))

    // A probe takes 350 ms, and the suspicion at least 500 ms.
    #expect(fixture.elapsed - endedAt > .milliseconds(800))
  }

  @Test func `a port that is still open when the connection ends is tried again, twice`() throws {
    var fixture = Self.fixture()
    let victim = try Self.firstMonitoredPeer(of: fixture)
    fixture.silence(victim)
    _ = fixture.handle(.connectionEnded(victim.address))
    for expectedDials in [1, 1, 0] {
      _ = fixture.handle(.dialCompleted(victim.address, isOpen: true))
      let effects = fixture.advance(by: .milliseconds(11))
      #expect(Self.dials(effects).count == expectedDials)
    }

    _ = fixture.handle(.dialCompleted(victim.address, isOpen: false))
    let effects = fixture.advance(by: .milliseconds(100))
    #expect(effects.changes(of: victim) == [.suspect, .dead])
  }

  @Test func `the end of a connection to a member that we do not monitor is ignored`() throws {
    var fixture = Self.fixture()
    let other = try #require(fixture.responding.map(\.address).first { !Self.monitored(by: fixture).contains($0) })

    let forUnmonitored = fixture.handle(.connectionEnded(other))
    #expect(forUnmonitored.isEmpty)

    let forUnknown = fixture.handle(.connectionEnded(Peer(9).address))
    #expect(forUnknown.isEmpty)

    // A leaving node monitors nobody.
    let victim = try Self.firstMonitoredPeer(of: fixture)
    let afterLeave = fixture.handle(.leaveRequested)
    #expect(afterLeave.contains(.keepConnections([])))

    let whileLeaving = fixture.handle(.connectionEnded(victim.address))
    #expect(whileLeaving.isEmpty)
  }

  // MARK: When others have evidence

  /// Peer 2 has evidence that the victim's process has ended.
  private static func accusation(of victim: Peer, incarnation: UInt64? = nil) -> Record {
    var record = victim.record(.suspect, incarnation: incarnation, accuser: Peer(2).address)
    record.hasEvidence = true
    return record
  }

  @Test func `a node that hears of evidence tries the port once, and declares a death only after its own pings`() {
    var fixture = Self.fixture()
    fixture.silence(Peer(1))

    let effects = fixture.receive(from: Peer(2), rumours: [Self.accusation(of: Peer(1))])
    #expect(Self.dials(effects) == [Peer(1).address])
    #expect(effects.sent(.ping, to: Peer(1).address).count == 1)

    _ = fixture.handle(.dialCompleted(Peer(1).address, isOpen: false))
    let timeline = fixture.timeline(.milliseconds(100))
    #expect(Self.dials(timeline.effects).isEmpty)
    #expect(timeline.times(when: Peer(1), becomes: .dead).first == 40)
  }

  @Test func `a suspect that responds once is judged in the usual time, whatever its port does`() {
    var fixture = Self.fixture()
    fixture.receive(from: Peer(2), rumours: [Self.accusation(of: Peer(1))])
    _ = fixture.handle(.dialCompleted(Peer(1).address, isOpen: false))
    fixture.advance(by: .milliseconds(5))

    fixture.silence(Peer(1))
    let effects = fixture.advance(by: .milliseconds(400))

    #expect(effects.changes(of: Peer(1)) == [])
    #expect(effects.sent(.ping, to: Peer(1).address).count <= 10)
  }

  @Test func `a new process is not accused for the port of the one before`() throws {
    var fixture = Self.fixture()
    let victim = try Self.firstMonitoredPeer(of: fixture)
    fixture.silence(victim)
    _ = fixture.handle(.connectionEnded(victim.address))
    _ = fixture.handle(.dialCompleted(victim.address, isOpen: false))
    fixture.advance(by: .milliseconds(25))  // Just before the accusation.
    let other = try #require(Peer.numbered(1...5).first { $0 != victim })

    fixture.receive(from: other, rumours: [victim.record(incarnation: victim.incarnation + 1)])
    let effects = fixture.advance(by: .milliseconds(300))

    #expect(effects.changes(of: victim) == [])
  }

  @Test func `a far member has the time of its own round trip to respond`() throws {
    var context = Context.withPeers(5)
    let far = try #require(context.members.index(of: Peer(1).address))
    let near = try #require(context.members.index(of: Peer(2).address))
    let slowOnce = try #require(context.members.index(of: Peer(3).address))
    for second in 1...4 {
      context.members.ackReceived(fromMemberAt: far, after: .milliseconds(80), at: context.time + .seconds(second))
    }
    for _ in 0..<40 {
      context.members.ackReceived(fromMemberAt: near, after: .milliseconds(1), at: context.time + .seconds(5))
    }
    context.members.updateObservations(at: slowOnce) { $0.ackReceived(after: .milliseconds(80)) }

    // The timeout is the round trip and a quarter, but at least 10 ms.
    #expect(context.evidenceTimeout(for: context.members[far]) == .milliseconds(100))
    #expect(context.evidenceTimeout(for: context.members[near]) == .milliseconds(10))
    // One slow ack may have come in a busy moment.
    #expect(context.evidenceTimeout(for: context.members[slowOnce]) == .milliseconds(10))
  }

  @Test func `a death with evidence makes the nodes that hear of it check for themselves`() {
    var fixture = Self.fixture()
    fixture.silence(Peer(1))
    var record = Peer(1).record(.dead, accuser: Peer(2).address)
    record.hasEvidence = true

    let afterRumour = fixture.receive(from: Peer(2), rumours: [record])
    #expect(Self.dials(afterRumour) == [Peer(1).address])

    _ = fixture.handle(.dialCompleted(Peer(1).address, isOpen: false))
    let afterRefusal = fixture.advance(by: .milliseconds(45))
    #expect(afterRefusal.changes(of: Peer(1)) == [.dead])
  }

  @Test func `a member that is silent without a refusal is probed next`() throws {
    var fixture = Self.fixture()
    let victim = try Self.firstMonitoredPeer(of: fixture)
    fixture.silence(victim)

    _ = fixture.handle(.connectionEnded(victim.address))
    // Four missed pings take 40 ms, and a probe that is under way may take up to 400 ms more.
    let isProbed = fixture.advance(atMost: .milliseconds(450)) {
      $0.node.detector.probe.attempt?.target == victim.address
    }

    #expect(isProbed)
  }

  @Test(arguments: [(responds: true, isOpen: false), (responds: false, isOpen: true)])
  func `evidence does not count against a member that responds, or whose port is open`(responds: Bool, isOpen: Bool) {
    var fixture = Self.fixture()
    if !responds { fixture.silence(Peer(1)) }
    fixture.receive(from: Peer(2), rumours: [Self.accusation(of: Peer(1))])

    _ = fixture.handle(.dialCompleted(Peer(1).address, isOpen: isOpen))
    let effects = fixture.advance(by: .milliseconds(450))

    #expect(effects.changes(of: Peer(1)) == [])
  }

  @Test func `a refusal that comes late is judged soon`() {
    var fixture = Self.fixture()
    fixture.silence(Peer(1))
    fixture.receive(from: Peer(2), rumours: [Self.accusation(of: Peer(1))])

    // While the dial hangs, 16 pings go out 10 ms apart, and the later ones 100 ms apart.
    let pings = fixture.advance(by: .milliseconds(400)).sent(.ping, to: Peer(1).address).count
    #expect((16...21).contains(pings))

    _ = fixture.handle(.dialCompleted(Peer(1).address, isOpen: false))
    let effects = fixture.advance(by: .milliseconds(11))
    #expect(effects.changes(of: Peer(1)) == [.dead])
  }

  @Test func `a member that is already suspect is checked again when evidence arrives`() {
    var fixture = Self.fixture()
    fixture.silence(Peer(1))

    fixture.accuse(Peer(1), by: Peer(3))
    let withoutEvidence = fixture.advance(by: .milliseconds(5))
    #expect(Self.dials(withoutEvidence).isEmpty)

    let withEvidence = fixture.receive(from: Peer(2), rumours: [Self.accusation(of: Peer(1))])
    #expect(Self.dials(withEvidence) == [Peer(1).address])
  }

  @Test func `evidence against an earlier process, or an address that never responded, causes no dial`() {
    var fixture = Self.fixture()
    fixture.accuse(Peer(1), by: Peer(3))
    let old = Self.accusation(of: Peer(1), incarnation: Peer(1).incarnation - 1)

    let forEarlierProcess = fixture.receive(from: Peer(2), rumours: [old])
    #expect(Self.dials(forEarlierProcess).isEmpty)

    let forUnknownAddress = fixture.receive(from: Peer(2), rumours: [Self.accusation(of: Peer(9))])
    #expect(Self.dials(forUnknownAddress).isEmpty)
  }

  @Test func `a liar with evidence against everybody gets ten connections a second out of a node`() {
    var fixture = NodeFixture {
      $0.monitoredMembers = 3
      $0.smallCluster = 101  // In a small cluster, the node checks every accusation itself.
    }
    let peers = Peer.numbered(1...100)
    fixture.join(peers)
    fixture.advance(by: .seconds(2))
    fixture.responding = []

    var dials = 0
    for peer in peers.dropFirst(2) {
      let effects = fixture.receive(from: Peer(2), rumours: [Self.accusation(of: peer)])
      dials += Self.dials(effects).count
    }
    #expect(dials == 64, "the rate limit's burst")

    let later = Self.dials(fixture.advance(by: .seconds(1))).count
    #expect((5...10).contains(later))
  }

  @Test func `a suspect that responded earlier is dialled when evidence arrives`() {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.accuse(Peer(1), by: Peer(3))
    fixture.advance(by: .milliseconds(300))
    fixture.silence(Peer(1))

    let effects = fixture.receive(from: Peer(2), rumours: [Self.accusation(of: Peer(1))])

    #expect(effects.dialledMembers.contains(Peer(1).address))
  }

  // MARK: Loss

  /// `pingsNeeded` is how many missed pings in a row are too many for the measured loss to explain.
  @Test func `the more datagrams get lost, the more pings it takes`() {
    // A new node assumes some loss.
    #expect(Probe(at: start).pingsNeeded(Settings()) == 7)

    var fixture = Self.fixture()
    let peers = fixture.responding
    var pingsNeeded: Int { fixture.node.detector.probe.pingsNeeded(Settings()) }
    func runForOneMinute(losingOnePingIn cycle: Int) {
      var pings = 0
      for _ in 0..<60_000 {
        fixture.responding = pings.isMultiple(of: cycle) ? [] : peers
        pings += fixture.advance(by: .milliseconds(1)).sent(.ping).count
      }
    }
    #expect(pingsNeeded == 4)

    runForOneMinute(losingOnePingIn: 3)
    #expect((8...14).contains(pingsNeeded))

    runForOneMinute(losingOnePingIn: 2)
    #expect(pingsNeeded == .max, "no number of pings is enough")
  }

  // MARK: The wire

  @Test func `evidence travels with an accusation, and with nothing else`() throws {
    for state in Record.State.allCases {
      var record = Peer(1).record(state, accuser: state == .suspect ? Peer(2).address : nil)
      record.hasEvidence = true
      let bytes = Wire.encode(Peer(2).message(.gossip, rumours: [record]), cluster: NodeFixture.cluster)
      let read = try Wire.decode(bytes, cluster: NodeFixture.cluster).rumours.first
      let isAccusation = state == .suspect || state == .dead
      #expect(read?.hasEvidence == isAccusation)
      #expect(read?.state == state)
    }
  }
}
