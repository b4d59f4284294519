// One real node among peers that the test plays itself, for tests of what a node does with exactly these datagrams.
//
// `Harness` has clusters of several real nodes. Rejected: mocks of the node's parts, which would test the mocks. The
// effects of a whole node show what a part does, or the part itself does.

import Testing

@testable import UnumCore

/// A peer without a protocol: it says what the test makes it say.
struct Peer: Equatable {
  var address: Address
  var incarnation: UInt64 = NodeFixture.wall - 1_000_000
  var name: String
  var version = SoftwareVersion(0, 1, 0)
  var stamp = Stamp.initial
  var lineage = Lineage.unknown
  var timeLeft: Duration?
  var isAuthoritative = true
  var isBlockedBySeed = false
  var isLossy = false
  var alarms: AlarmSet? = []
  /// What marks its datagrams to the node under test.
  var cookie: UInt64

  /// Peer number 1 is at 10.0.0.1, and so on. Number 0 is the node under test.
  init(_ number: Int) {
    address = Address(ipv4: 0x0A00_0000 | UInt32(number), port: 7946)
    // Short names, so that forty records fit into a datagram.
    name = "p\(number % 1000)"
    cookie = 0xC00C_1E00 + UInt64(number)
  }

  func record(_ state: Record.State = .alive, incarnation: UInt64? = nil, accuser: Address? = nil) -> Record {
    Record(
      address: address, incarnation: incarnation ?? self.incarnation, state: state, name: name, httpPort: 8080,
      version: version, accuser: accuser)
  }

  func message(_ body: Message.Body, nonce: UInt64 = 0, digest: UInt64 = 0, rumours: [Record] = []) -> Message {
    var sender = Message.Sender(
      address: address, incarnation: incarnation, isAuthoritative: isAuthoritative, isBlockedBySeed: isBlockedBySeed)
    (sender.cookie, sender.isLossy) = (cookie, isLossy)
    var message = Message(sender: sender, stamp: stamp, digest: digest, nonce: nonce, body: body, rumours: rumours)
    message.lineage = lineage
    message.timeLeft = timeLeft
    if body == .ack { message.alarms = alarms }
    return message
  }
}

/// A datagram that the node sent.
struct Sent {
  var message: Message
  var to: Address
  var size: Int
}

/// A node and its time.
struct NodeFixture {
  static let wall: UInt64 = 1_795_300_000_000_000
  static let cluster = Hash.of(Settings().cluster)
  /// The one-way delay to and from peers that respond by themselves, in microseconds.
  static let delay: Int64 = 1000

  var node: Node
  /// Microseconds since the start.
  var time: Int64 = 0
  var elapsed: Duration { .microseconds(time) }
  /// Peers that ack pings, and ack or nack ping-reqs, by themselves, as active members do.
  var responding: [Peer] = []
  /// Peers that the responding peers can reach, but the node cannot.
  var indirectlyReachable: [Peer] = []
  /// Digests of peers that respond by themselves, if they differ from ours.
  var digests: [Address: UInt64] = [:]
  /// What responding peers say to polls, apart from the nonce. The others ignore polls.
  var pollResponses: [Address: PollResponse] = [:]
  /// Whether a voter's disk takes no time; otherwise the test says when it has synced.
  var syncsAtOnce = true
  /// The node was busy without end, so the test asks nothing more of it, or each millisecond would take as long again.
  private var isStuck = false
  /// An existential makes the compiler pass this struct by address. Otherwise each test that gets a fixture from a
  /// function copies a node's hundreds of fields one by one, which is slow to compile: 40 KB of code for each test.
  private let inMemory: any Sendable = ()
  private var pending: [(at: Int64, message: Message, from: Address)] = []

  init(
    seed: UInt64 = 1, wall: UInt64 = NodeFixture.wall, address: Address = Peer(0).address, name: String = "self",
    lastSeen: [RememberedMember] = [], restored: Stamp = .initial, timeLeft: Duration? = nil, votes: VoterRecord? = nil,
    _ change: (inout Settings) -> Void = { _ in }
  ) {
    var settings = Settings()
    // Nobody plays the peers' kernels here; see `ConnectionMonitorTests`.
    settings.monitoredMembers = 0
    change(&settings)
    let identity = Identity(address: address, name: name, httpPort: 8080)
    let now = Now(monotonic: Instant(microseconds: 0), wall: wall)
    node = Node(
      identity: identity, settings: settings, seed: seed, key: SecretKey(low: seed, high: 1), now: now,
      restored: StampWithLineage(restored), timeLeft: timeLeft, lastSeen: lastSeen, votes: votes)
    wallAtStart = wall
    _ = handle(.timePassed)
  }

  /// A node that has known so many peers for two seconds.
  static func settled(peers: Int, _ change: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    var fixture = NodeFixture(change)
    fixture.join((1...peers).map { Peer($0) })
    fixture.advance(by: .seconds(2))
    return fixture
  }

  /// A node that has known any number of peers from its first moment, and has probed them for five seconds.
  static func preloaded(peers: Int, seed: UInt64 = 1, _ change: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    var fixture = NodeFixture(seed: seed, change)
    fixture.responding = (1...peers).map { Peer($0) }
    let list = Membership(of: [fixture.ownRecord] + fixture.responding.map { $0.record() })!
    fixture.node.preload(list, cookies: [0] + fixture.responding.map(\.cookie))
    fixture.advance(by: .seconds(5))
    return fixture
  }

  /// The wall clock at the start; changing it turns the clock.
  var wallAtStart: UInt64
  var now: Now { Now(monotonic: Instant(microseconds: time), wall: wallAtStart &+ UInt64(time)) }
  var status: StatusSnapshot { node.status(at: now) }
  /// The hash in the peers' datagrams. Voters are part of it.
  var cluster: UInt64 { node.settings.voters == nil ? NodeFixture.cluster : Hash.of(node.settings.clusterIdentity) }
  var ownRecord: Record { node.context.ownRecord }

  func member(_ peer: Peer) -> Member? { status.members.first { $0.address == peer.address } }

  mutating func handle(_ event: Event) -> [Effect] {
    let effects = node.handle(event, at: now)
    for sent in effects.sent { respond(to: sent) }
    if syncsAtOnce, !effects.storedVotes.isEmpty { return effects + handle(.stored) }
    return effects
  }

  /// The response of an active member.
  private mutating func respond(to sent: Sent) {
    guard let index = responding.firstIndex(where: { $0.address == sent.to }) else { return }
    if sent.message.stamp > responding[index].stamp {
      (responding[index].stamp, responding[index].lineage) = (sent.message.stamp, sent.message.lineage)
    }
    let peer = responding[index]
    let nonce = sent.message.nonce
    let digest = digests[peer.address] ?? node.context.members.digest
    switch sent.message.body {
    case .ping, .join:
      let introduction = sent.message.sender.wantsIntroduction ? [peer.record()] : []
      let message = peer.message(.ack, nonce: nonce, digest: digest, rumours: introduction)
      pending.append((time + 2 * NodeFixture.delay, message, peer.address))
    case .pingRequest(let target, let deadline):
      if let asked = (responding + indirectlyReachable).first(where: { $0.address == target }) {
        let body = Message.Body.indirectAck(target: target, incarnation: asked.incarnation)
        let message = peer.message(body, nonce: nonce, digest: digest)
        pending.append((time + 4 * NodeFixture.delay, message, peer.address))
      } else {
        let message = peer.message(.nack, nonce: nonce, digest: digest)
        pending.append((time + Int64(deadline) * 800, message, peer.address))
      }
    case .consensus(.poll(let nonce, let sentAt)):
      guard var response = pollResponses[peer.address] else { return }
      response.nonce = nonce
      response.pollSentAt = sentAt
      pending.append(
        (time + 2 * NodeFixture.delay, peer.message(.consensus(.pollResponse(response)), digest: digest), peer.address))
    default: break
    }
  }

  /// Lets time pass, and runs everything that comes due.
  @discardableResult
  mutating func advance(by duration: Duration) -> [Effect] {
    let end = time + duration.microseconds
    var effects: [Effect] = []
    var (instant, events) = (time, 0)
    while !isStuck {
      let response = pending.indices.min { pending[$0].at < pending[$1].at }
      let due = max(node.nextDeadline.microseconds, time)
      if let response, pending[response].at <= min(due, end) {
        time = max(time, pending[response].at)
        let (_, message, from) = pending.remove(at: response)
        effects += handle(.received(Wire.encode(message, cluster: cluster), from: from))
      } else if due <= end {
        time = due
        effects += handle(.timePassed)
      } else {
        break
      }
      events = time == instant ? events + 1 : 0
      instant = time
      guard events < 1_000 else {
        Issue.record("the node is busy without end: its deadline does not move on")
        isStuck = true
        break
      }
    }
    time = end
    return effects
  }

  /// Lets time pass, a millisecond at a time, until a condition holds; false if it never does.
  mutating func advance(atMost duration: Duration, until isSo: (NodeFixture) -> Bool) -> Bool {
    let end = time + duration.microseconds
    while !isSo(self) {
      guard time < end else { return false }
      advance(by: .milliseconds(1))
    }
    return true
  }

  /// Lets time pass, and returns the milliseconds at which each effect came.
  mutating func timeline(_ duration: Duration) -> [(at: Int, effect: Effect)] {
    var (line, millisecond, end): ([(at: Int, effect: Effect)], Int, Int) = ([], 0, Int(duration.microseconds / 1000))
    while millisecond < end {
      let quiet = min(millisecondsToNextEvent, end - millisecond)
      millisecond += quiet
      line += advance(by: .milliseconds(quiet)).map { (millisecond, $0) }
    }
    return line
  }

  /// The milliseconds until something happens by itself, rounded up; at least one.
  var millisecondsToNextEvent: Int {
    let next = min(node.nextDeadline.microseconds, pending.map(\.at).min() ?? .max, time + 3_600_000_000)
    return Int(max(next - time + 999, 1000) / 1000)
  }

  /// Lets the node hear a datagram.
  @discardableResult
  mutating func receive(
    _ body: Message.Body = .gossip, from peer: Peer, source: Address? = nil, nonce: UInt64 = 0, digest: UInt64? = nil,
    rumours: [Record] = [], wantsIntroduction: Bool = false, padded: Int = 0
  ) -> [Effect] {
    var message = peer.message(
      body, nonce: nonce, digest: digest ?? digests[peer.address] ?? node.context.members.digest,
      rumours: rumours)
    message.sender.wantsIntroduction = wantsIntroduction
    message.paddedSize = padded
    return handle(.received(Wire.encode(message, cluster: cluster), from: source ?? peer.address))
  }

  /// Makes peers members in the usual way: each joins the node and acks its verifying ping.
  @discardableResult
  mutating func join(_ peers: [Peer], responding isResponding: Bool = true) -> [Effect] {
    var effects: [Effect] = []
    for peer in peers {
      let asked = receive(
        .join, from: peer, nonce: 1, rumours: [peer.record()], wantsIntroduction: true, padded: Wire.introductionSize)
      effects += asked
      guard let ping = asked.sent(.ping, to: peer.address).last else {
        Issue.record("the newcomer \(peer.name) was not asked")
        continue
      }
      effects += receive(.ack, from: peer, nonce: ping.message.nonce, rumours: [peer.record()])
      if isResponding { responding.append(peer) }
    }
    return effects
  }

  /// Makes peers members through another member's hint: each acknowledges the ping that follows.
  @discardableResult
  mutating func meet(_ peers: [Peer], reportedBy reporter: Peer) -> [Effect] {
    introduce(peers, after: receive(from: reporter, rumours: peers.map { $0.record() }))
  }

  /// Peers acknowledge the pings that ask who they are.
  /// - Returns: these effects, and what the node did about the acks.
  @discardableResult
  mutating func introduce(_ peers: [Peer], after effects: [Effect]) -> [Effect] {
    let pings = effects.sent(.ping).filter { $0.message.sender.wantsIntroduction }
    return peers.reduce(into: effects) { effects, peer in
      guard let ping = pings.last(where: { $0.to == peer.address }) else { return }
      effects += receive(.ack, from: peer, nonce: ping.message.nonce, rumours: [peer.record()])
    }
  }

  /// Makes a member suspect, by another member's accusation.
  @discardableResult
  mutating func accuse(_ peer: Peer, by accuser: Peer) -> [Effect] {
    receive(from: accuser, rumours: [peer.record(.suspect, accuser: accuser.address)])
  }
}

extension NodeState {
  /// The state of a ready node without any fault.
  static func ready(_ connectivity: Connectivity) -> NodeState {
    var state = NodeState()
    state.waitReason = nil
    state.hasBeenReady = true
    state.connectivity = connectivity
    return state
  }
}

extension [Effect] {
  var states: [NodeState] { compactMap { if case .publishState(let state) = $0 { state } else { nil } } }
  var unreadyReasons: [UnreadyReason?] { states.map(\.unreadyReason) }

  /// The datagrams, decoded; whatever a node sends must be valid. A header alone is for nodes that cannot read more.
  var sent: [Sent] {
    compactMap { effect in
      guard case .send(let bytes, let to) = effect, bytes.count > Wire.incompatibleResponseSize else { return nil }
      let cluster = bytes[2..<Wire.headerSize].reduce(0 as UInt64) { $0 << 8 | UInt64($1) }
      guard let message = try? Wire.decode(bytes, cluster: cluster) else {
        Issue.record("a node sent what no node accepts: \(bytes)")
        return nil
      }
      return Sent(message: message, to: to, size: bytes.count)
    }
  }

  func sent(_ kind: Message.Kind, to address: Address? = nil) -> [Sent] {
    sent.filter { $0.message.body.kind == kind && (address == nil || $0.to == address) }
  }

  var reports: [Report] { compactMap { if case .report(let report) = $0 { report } else { nil } } }
  var results: [RequestResult] { compactMap { if case .complete(_, let result) = $0 { result } else { nil } } }
  var storedVotes: [VoterRecord] { compactMap { if case .storeVotes(let votes, _, _) = $0 { votes } else { nil } } }
  var published: [Stamp] { compactMap { if case .publish(let stamp) = $0 { stamp } else { nil } } }
  var notifiedMembers: [Address] {
    compactMap { if case .notify(.member(let member, _), _, _) = $0 { member } else { nil } }
  }

  /// The records about a member, in all datagrams, in order.
  func rumours(about address: Address) -> [Record] { sent.flatMap(\.message.rumours).filter { $0.address == address } }

  /// The reported changes of a member: the new status, and why.
  func changes(of peer: Peer) -> [MemberStatus] {
    reports.compactMap {
      if case .memberChanged(_, peer.address, _, let status, _) = $0 { status } else { nil }
    }
  }
}

extension RoundTrip {
  /// Adds a measurement long after the one before.
  mutating func addSample(_ duration: Duration) {
    recordInterruption(at: Instant(microseconds: 0))
    addMeasurement(duration, at: .distantFuture)
  }
}

extension MemberEntry {
  /// An ack, long after the one before.
  mutating func ackReceived(after elapsed: Duration) {
    recordRoundTrip(elapsed, at: Instant(microseconds: 0) + .seconds(100 * (Int(ackCount) + 1)))
  }
}

extension FixedWidthInteger {
  /// As integers stand in datagrams.
  var bigEndianBytes: [UInt8] {
    stride(from: Self.bitWidth - 8, through: 0, by: -8).map { UInt8(truncatingIfNeeded: self >> Self($0)) }
  }
}
