// How a node reacts to connections that end and ports that refuse. The test plays the kernels.

import Testing

@testable import UnumCore

struct ConnectionMonitorTests {
  /// A node that has known five peers for two seconds, and monitors three of them.
  private static func fixture(_ change: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    NodeFixture.settled(peers: 5) {
      $0.monitoredMembers = 3
      change(&$0)
    }
  }

  private static func monitored(by fixture: NodeFixture) -> [Address] { fixture.node.detector.monitor.monitored }

  /// The number of the first peer that the node monitors.
  private static func victim(of fixture: NodeFixture) throws -> Peer {
    let address = try #require(monitored(by: fixture).first)
    return try #require((1...5).map { Peer($0) }.first { $0.address == address })
  }

  private static func dials(_ effects: [Effect]) -> [Address] {
    effects.compactMap { if case .dial(let member, let http) = $0, http.port == 8080 { member } else { nil } }
  }

  // MARK: Whom to monitor

  @Test(arguments: [2, 4, 5, 20, 100])
  func `every member has the same number of monitors`(count: Int) {
    var monitors: [Address: Int] = [:]
    for own in 0..<count {
      var context = Context.withPeers(count - 1)
      context = Context(
        identity: Identity(address: Peer(own).address, name: "", httpPort: 0), settings: context.settings,
        now: context.now, members: context.members)
      let chosen = ConnectionMonitor.choose(context)
      #expect(Set(chosen).count == min(3, count - 1))
      #expect(!chosen.contains(Peer(own).address))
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

  /// The member is both a candidate and our ring neighbour.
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

  @Test func `a member that goes changes the choice of its own monitors only`() {
    let before = Context.withPeers(49)
    let after = Context.withPeers(48)
    var changed = 0
    for own in 0..<49 {
      func choice(_ context: Context) -> [Address] {
        ConnectionMonitor.choose(
          Context(
            identity: Identity(address: Peer(own).address, name: "", httpPort: 0), settings: context.settings,
            now: context.now, members: context.members))
      }
      let old = choice(before)
      let new = choice(after)
      if old != new { changed += 1 }
      #expect(old.contains(Peer(49).address) == (old != new))
    }
    #expect(changed == 3)
  }

  @Test func `members are posted to as soon as they are monitored`() {
    var fixture = NodeFixture { $0.monitoredMembers = 3 }
    let peers = (1...5).map { Peer($0) }
    var effects = fixture.join(peers)
    effects += fixture.advance(by: .milliseconds(150))
    let monitored = Self.monitored(by: fixture)
    #expect(monitored.count == 3)
    #expect(effects.contains(.keepConnections(monitored)))
    #expect(Set(effects.notifiedMembers).isSuperset(of: monitored))
  }

  @Test func `another member replaces a monitored one that leaves`() throws {
    var fixture = Self.fixture()
    let leaver = try Self.victim(of: fixture)
    fixture.receive(from: leaver, rumours: [leaver.record(.left)])
    fixture.advance(by: .milliseconds(150))
    #expect(Self.monitored(by: fixture).count == 3)
    #expect(!Self.monitored(by: fixture).contains(leaver.address))
  }

  @Test func `while the list changes all the time, a node chooses once a second`() {
    var fixture = NodeFixture { $0.monitoredMembers = 3 }
    var choices: [Int] = []
    for millisecond in 0..<2_600 {
      var effects = fixture.advance(by: .milliseconds(1))
      if millisecond % 50 == 0 { effects += fixture.join([Peer(1 + millisecond / 50)]) }
      if effects.contains(where: { if case .keepConnections = $0 { true } else { false } }) {
        choices.append(millisecond)
      }
    }
    #expect(choices.count == 2)
    #expect(choices.allSatisfy { (1_000...1_010).contains($0) || (2_000...2_200).contains($0) })
  }

  // MARK: When our connection ends

  @Test func `a member that responds after its connection ended is pinged once, and stays alive`() throws {
    var fixture = Self.fixture()
    let victim = try Self.victim(of: fixture)
    let effects = fixture.handle(.connectionEnded(victim.address))
    #expect(effects.sent(.ping, to: victim.address).count == 1)
    #expect(Self.dials(effects) == [victim.address])
    // Again, while it is asked.
    #expect(fixture.handle(.connectionEnded(victim.address)).isEmpty)
    #expect(fixture.handle(.dialCompleted(victim.address, isOpen: false)).isEmpty)
    #expect(fixture.advance(by: .seconds(3)).changes(of: victim) == [])
  }

  @Test func `a member that is silent and whose port refuses is accused with evidence, and soon dead`() throws {
    var fixture = Self.fixture()
    let victim = try Self.victim(of: fixture)
    fixture.responding.removeAll { $0 == victim }
    _ = fixture.handle(.connectionEnded(victim.address))
    fixture.advance(by: .milliseconds(1))
    _ = fixture.handle(.dialCompleted(victim.address, isOpen: false))
    let line = fixture.timeline(.milliseconds(200))
    let changes = line.filter { ![$0.effect].changes(of: victim).isEmpty }
    #expect(changes.map { [$0.effect].changes(of: victim) } == [[.suspect], [.dead]])
    #expect(changes.first?.at == 29 && changes.last?.at == 69, "\(changes)")
    // The others hear of it at once, and with the evidence.
    let told = line.filter { $0.at == 29 }.map(\.effect).rumours(about: victim.address)
    #expect(told.count >= 3)
    #expect(told.allSatisfy { $0.hasEvidence && $0.accuser == Peer(0).address })
    // Without an ack for any of four pings.
    #expect(
      changes.last?.effect
        == .report(
          .memberChanged(
            name: victim.name, victim.address, from: .suspect, to: .dead, because: .portRefused(missedPings: 4))))
  }

  @Test(arguments: [true, nil] as [Bool?])
  func `a silent member whose port does not refuse is left to the usual probe`(isOpen: Bool?) throws {
    var fixture = Self.fixture()
    let victim = try Self.victim(of: fixture)
    fixture.responding.removeAll { $0 == victim }
    _ = fixture.handle(.connectionEnded(victim.address))
    if let isOpen { _ = fixture.handle(.dialCompleted(victim.address, isOpen: isOpen)) }
    let start = fixture.time
    #expect(fixture.advance(atMost: .seconds(5)) { $0.member(victim)?.status == .dead })
    #expect(fixture.time - start > 800_000)
  }

  @Test func `a port that is still open when the connection ends is tried again, twice`() throws {
    var fixture = Self.fixture()
    let victim = try Self.victim(of: fixture)
    fixture.responding.removeAll { $0 == victim }
    _ = fixture.handle(.connectionEnded(victim.address))
    for dials in [1, 1, 0] {
      _ = fixture.handle(.dialCompleted(victim.address, isOpen: true))
      #expect(Self.dials(fixture.advance(by: .milliseconds(11))).count == dials)
    }
    _ = fixture.handle(.dialCompleted(victim.address, isOpen: false))
    #expect(fixture.advance(by: .milliseconds(100)).changes(of: victim) == [.suspect, .dead])
  }

  @Test func `the end of a connection to a member that we do not monitor is ignored`() throws {
    var fixture = Self.fixture()
    let other = try #require((1...5).map { Peer($0).address }.first { !Self.monitored(by: fixture).contains($0) })
    #expect(fixture.handle(.connectionEnded(other)).isEmpty)
    #expect(fixture.handle(.connectionEnded(Peer(9).address)).isEmpty)
    let victim = try Self.victim(of: fixture)
    #expect(fixture.handle(.leaveRequested).contains(.keepConnections([])))
    #expect(fixture.handle(.connectionEnded(victim.address)).isEmpty)
  }

  // MARK: When others have evidence

  /// Another member says that this one has ended.
  private static func accusation(of victim: Peer, incarnation: UInt64? = nil) -> Record {
    var record = victim.record(.suspect, incarnation: incarnation, accuser: Peer(2).address)
    record.hasEvidence = true
    return record
  }

  @Test func `a node that hears of evidence tries the port once, and declares a death only after its own pings`() {
    var fixture = Self.fixture()
    fixture.responding.removeAll { $0 == Peer(1) }
    let effects = fixture.receive(from: Peer(2), rumours: [Self.accusation(of: Peer(1))])
    #expect(Self.dials(effects) == [Peer(1).address])
    #expect(effects.sent(.ping, to: Peer(1).address).count == 1)
    _ = fixture.handle(.dialCompleted(Peer(1).address, isOpen: false))
    let line = fixture.timeline(.milliseconds(100))
    #expect(Self.dials(line.map(\.effect)).isEmpty)
    #expect(line.first { [$0.effect].changes(of: Peer(1)) == [.dead] }?.at == 40)
  }

  @Test func `a suspect that responds once is judged in the usual time, whatever its port does`() {
    var fixture = Self.fixture()
    fixture.receive(from: Peer(2), rumours: [Self.accusation(of: Peer(1))])
    _ = fixture.handle(.dialCompleted(Peer(1).address, isOpen: false))
    fixture.advance(by: .milliseconds(5))
    fixture.responding.removeAll { $0 == Peer(1) }
    let effects = fixture.advance(by: .milliseconds(400))
    #expect(effects.changes(of: Peer(1)) == [])
    #expect(effects.sent(.ping, to: Peer(1).address).count <= 10)
  }

  @Test func `a new process is not accused for the port of the one before`() throws {
    var fixture = Self.fixture()
    let victim = try Self.victim(of: fixture)
    fixture.responding.removeAll { $0 == victim }
    _ = fixture.handle(.connectionEnded(victim.address))
    _ = fixture.handle(.dialCompleted(victim.address, isOpen: false))
    fixture.advance(by: .milliseconds(25))
    let other = try #require((1...5).map { Peer($0) }.first { $0 != victim })
    fixture.receive(from: other, rumours: [victim.record(incarnation: victim.incarnation + 1)])
    #expect(fixture.advance(by: .milliseconds(300)).changes(of: victim) == [])
  }

  @Test func `a far member has the time of its own round trip to respond`() throws {
    var context = Context.withPeers(5)
    let index = try #require(context.members.index(of: Peer(1).address))
    for second in 1...4 {
      context.members.ackReceived(fromMemberAt: index, after: .milliseconds(80), at: context.time + .seconds(second))
    }
    for _ in 0..<40 {
      context.members.ackReceived(fromMemberAt: index + 1, after: .milliseconds(1), at: context.time + .seconds(5))
    }
    #expect(context.evidenceTimeout(for: context.members[index]) == .milliseconds(100))
    // One slow ack may have come in a busy moment.
    context.members.updateObservations(at: index + 2) { $0.ackReceived(after: .milliseconds(80)) }
    #expect(context.evidenceTimeout(for: context.members[index + 2]) == .milliseconds(10))
    #expect(context.evidenceTimeout(for: context.members[index + 1]) == .milliseconds(10))
  }

  @Test func `a death with evidence makes the nodes that hear of it check for themselves`() {
    var fixture = Self.fixture()
    fixture.responding.removeAll { $0 == Peer(1) }
    var record = Peer(1).record(.dead, accuser: Peer(2).address)
    record.hasEvidence = true
    #expect(Self.dials(fixture.receive(from: Peer(2), rumours: [record])) == [Peer(1).address])
    _ = fixture.handle(.dialCompleted(Peer(1).address, isOpen: false))
    #expect(fixture.advance(by: .milliseconds(45)).changes(of: Peer(1)) == [.dead])
  }

  @Test func `a member that is silent without a refusal is probed next`() throws {
    var fixture = Self.fixture()
    let victim = try Self.victim(of: fixture)
    fixture.responding.removeAll { $0 == victim }
    _ = fixture.handle(.connectionEnded(victim.address))
    #expect(fixture.advance(atMost: .milliseconds(450)) { $0.node.detector.probe.attempt?.target == victim.address })
  }

  @Test func `evidence does not count against a member that responds, or whose port is open`() {
    for isOpen in [false, true] {
      var fixture = Self.fixture()
      if isOpen { fixture.responding.removeAll { $0 == Peer(1) } }
      fixture.receive(from: Peer(2), rumours: [Self.accusation(of: Peer(1))])
      _ = fixture.handle(.dialCompleted(Peer(1).address, isOpen: isOpen))
      #expect(fixture.advance(by: .milliseconds(450)).changes(of: Peer(1)) == [])
    }
  }

  @Test func `a refusal that comes late is judged soon`() {
    var fixture = Self.fixture()
    fixture.responding.removeAll { $0 == Peer(1) }
    fixture.receive(from: Peer(2), rumours: [Self.accusation(of: Peer(1))])
    // No response from the port: the pings soon become as rare as usual.
    let pings = fixture.advance(by: .milliseconds(400)).sent(.ping, to: Peer(1).address).count
    #expect((16...21).contains(pings), "\(pings)")
    _ = fixture.handle(.dialCompleted(Peer(1).address, isOpen: false))
    #expect(fixture.advance(by: .milliseconds(11)).changes(of: Peer(1)) == [.dead])
  }

  @Test func `a member that is already suspect is checked again when evidence arrives`() {
    var fixture = Self.fixture()
    fixture.responding.removeAll { $0 == Peer(1) }
    fixture.accuse(Peer(1), by: Peer(3))
    #expect(Self.dials(fixture.advance(by: .milliseconds(5))).isEmpty)
    #expect(Self.dials(fixture.receive(from: Peer(2), rumours: [Self.accusation(of: Peer(1))])) == [Peer(1).address])
  }

  @Test func `evidence against an earlier process, or an address that never responded, causes no dial`() {
    var fixture = Self.fixture()
    fixture.accuse(Peer(1), by: Peer(3))
    let old = Self.accusation(of: Peer(1), incarnation: Peer(1).incarnation - 1)
    #expect(Self.dials(fixture.receive(from: Peer(2), rumours: [old])).isEmpty)
    #expect(Self.dials(fixture.receive(from: Peer(2), rumours: [Self.accusation(of: Peer(9))])).isEmpty)
  }

  @Test func `a liar with evidence against everybody gets ten connections a second out of a node`() {
    var fixture = NodeFixture {
      $0.monitoredMembers = 3
      $0.smallCluster = 101
    }
    let peers = (1...100).map { Peer($0) }
    fixture.join(peers)
    fixture.advance(by: .seconds(2))
    fixture.responding = []
    var dials = 0
    for peer in peers.dropFirst(2) {
      dials += Self.dials(fixture.receive(from: Peer(2), rumours: [Self.accusation(of: peer)])).count
    }
    #expect(dials == 64)
    let later = Self.dials(fixture.advance(by: .seconds(1))).count
    #expect((5...10).contains(later), "\(later)")
  }

  @Test func `a suspect that responded earlier is dialled when evidence arrives`() {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.accuse(Peer(1), by: Peer(3))
    fixture.advance(by: .milliseconds(300))
    fixture.responding.removeAll { $0 == Peer(1) }
    var record = Peer(1).record(.suspect, accuser: Peer(2).address)
    record.hasEvidence = true
    let effects = fixture.receive(from: Peer(2), rumours: [record])
    #expect(effects.contains { if case .dial(Peer(1).address, _) = $0 { true } else { false } })
  }

  // MARK: Loss

  @Test func `the more datagrams get lost, the more pings it takes`() {
    // Nobody knows yet.
    #expect(Probe(at: Instant(microseconds: 0)).pingsNeeded(Settings()) == 7)
    var fixture = Self.fixture()
    #expect(fixture.node.detector.probe.pingsNeeded(Settings()) == 4)
    // Of three pings, two are acknowledged; and then one of two.
    let responding = fixture.responding
    for (cycle, needed) in [(3, 8...14), (2, Int.max...Int.max)] {
      var pings = 0
      for _ in 0..<60_000 {
        fixture.responding = pings % cycle == 0 ? [] : responding
        pings += fixture.advance(by: .milliseconds(1)).sent(.ping).count
      }
      #expect(
        needed.contains(fixture.node.detector.probe.pingsNeeded(Settings())),
        "\(fixture.node.detector.probe.pingsNeeded(Settings()))")
    }
  }

  // MARK: The wire

  @Test func `evidence travels with an accusation, and with nothing else`() throws {
    for state in Record.State.allCases {
      var record = Peer(1).record(state, accuser: state == .suspect ? Peer(2).address : nil)
      record.hasEvidence = true
      let bytes = Wire.encode(Peer(2).message(.gossip, rumours: [record]), cluster: NodeFixture.cluster)
      let read = try Wire.decode(bytes, cluster: NodeFixture.cluster).rumours.first
      #expect(read?.hasEvidence == (state == .suspect || state == .dead))
      #expect(read?.state == state)
    }
  }
}
