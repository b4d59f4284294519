// One real node among peers that the test plays itself, for tests of what a node does with exactly these datagrams.
//
// For clusters of several real nodes, use `Harness`. The node's parts are never mocked, because that would only test
// the mocks: a test checks either the effects of a whole node, or one real part.

import Testing

@testable import UnumCore

/// A scripted peer. It runs no protocol, and sends only what the test builds for it.
struct Peer: Equatable {
  var address: Address
  /// By default the peer started one second before the node.
  var incarnation: UInt64 = NodeFixture.wall - 1_000_000
  var name: String
  var version = SoftwareVersion(0, 1, 0)
  var clusterSize: UInt16?
  var stamp = Stamp.initial
  /// By default the peer has no identity, so no node refuses it.
  var provenance = Provenance()
  /// The age that the peer states. It does not grow.
  var age = StampAge.unknown
  /// How far the peer's wall clock is ahead of the true time; nil if its datagrams have no clock.
  var clockError: Duration?
  var timeLeft: Duration?
  var isAuthoritative = true
  var isBlockedBySeed = false
  var hasSilentSeed = false
  /// What its joins say. Without one, they count as going to a seed.
  var referral: Message.Referral?
  var isLossy = false
  var alarms: AlarmSet? = []
  var nodeCount: NodeCount? = .unstated
  var watches = WatchProgress.complete
  /// Authenticates its datagrams to the node under test.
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
      version: version, clusterSize: clusterSize, accuser: accuser)
  }

  func message(_ body: Message.Body, nonce: UInt64 = 0, digest: UInt64 = 0, rumours: [Record] = []) -> Message {
    var sender = Message.Sender(
      address: address, incarnation: incarnation, isAuthoritative: isAuthoritative, isBlockedBySeed: isBlockedBySeed)
    sender.cookie = cookie
    sender.isLossy = isLossy
    sender.hasSilentSeed = hasSilentSeed
    var message = Message(sender: sender, stamp: stamp, digest: digest, nonce: nonce, body: body, rumours: rumours)
    message.age = age
    message.provenance = provenance
    message.timeLeft = timeLeft
    if body == .ack { (message.alarms, message.nodeCount) = (alarms, nodeCount) }
    if watches != .complete { message.watches = body == .ack ? watches : .unconfirmed }
    if body == .join { message.referral = referral }
    return message
  }
}

/// A datagram that the node sent.
struct Sent {
  var message: Message
  var to: Address
  var size: Int
}

/// The node under test, its clocks and its scripted peers.
struct NodeFixture {
  /// A peer's response that is on its way to the node.
  private struct Response {
    var arrival: Int64
    var message: Message
  }

  /// The true time at the start, in microseconds since 1970. It is also the default of the node's wall clock.
  static let wall: UInt64 = 1_795_300_000_000_000
  static let cluster = Hash.of(Settings().cluster)
  /// The one-way delay to and from the responding peers, in microseconds.
  static let delay: Int64 = 1000
  static let roundTrip = Duration.microseconds(2 * delay)

  var node: Node
  /// Microseconds since the start.
  var time: Int64 = 0
  var elapsed: Duration { .microseconds(time) }
  /// The peers that respond to pings and ping requests automatically, as active members do.
  var responding: [Peer] = []
  /// Peers that the responding peers can reach, but the node cannot.
  var indirectlyReachable: [Peer] = []
  /// The membership digests that peers send. A peer without an entry sends the node's own digest.
  var digests: [Address: UInt64] = [:]
  /// The responding peers' responses to polls. A peer without an entry ignores polls.
  var pollResponses: [Address: PollResponse] = [:]
  /// Whether a voter's disk syncs instantly. If not, the test ends each sync with the event `.stored`.
  var syncsAtOnce = true
  private var livelock = LivelockDetector(maximumEvents: 1_000)
  /// Never read: a field of an existential type makes the compiler pass this struct by address. Otherwise each test
  /// that gets a fixture from a function copies a node's hundreds of fields one by one, which is slow to compile: 40 KB
  /// of code for each test.
  private let forcesPassingByAddress: any Sendable = ()
  private var inFlight: [Response] = []

  init(
    seed: UInt64 = 1, wall: UInt64 = NodeFixture.wall, address: Address = Peer(0).address, name: String = "self",
    lastSeen: [RememberedMember] = [], expected: [NamedMember] = [],
    restored: Stamp = .initial, timeLeft: Duration? = nil, provenance: Provenance = Provenance(),
    votes: VoterRecord? = nil, _ change: (inout Settings) -> Void = { _ in }
  ) {
    var settings = Settings()
    // The fixture does not simulate TCP connections; see `ConnectionMonitorTests`.
    settings.monitoredMembers = 0
    change(&settings)
    let identity = Identity(address: address, name: name, httpPort: 8080)
    let now = Now(monotonic: Instant(microseconds: 0), wall: wall)
    node = Node(
      identity: identity, settings: settings, seed: seed, key: SecretKey(low: seed, high: 1), now: now,
      restored: restored, timeLeft: timeLeft, provenance: provenance, lastSeen: lastSeen, expected: expected,
      votes: votes)
    wallAtStart = wall
    _ = handle(.timePassed)
  }

  /// A node two seconds after this many peers have joined it.
  static func settled(peers: Int, _ change: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    var fixture = NodeFixture(change)
    let effects = fixture.join((1...peers).map { Peer($0) })
    // A node with a disk stores its identity when it becomes ready.
    if !effects.stampsToStore.isEmpty { _ = fixture.handle(.stored) }
    fixture.advance(by: .seconds(2))
    return fixture
  }

  /// A node that has had acks from all of its peers. Their clocks are so far ahead of the true time.
  static func withClocks(_ errors: [Duration], wall: UInt64 = NodeFixture.wall) -> NodeFixture {
    var fixture = NodeFixture(wall: wall)
    fixture.join(errors.enumerated().map { Peer($0.offset + 1).withClock($0.element) })
    fixture.advance(by: .seconds(10))
    return fixture
  }

  /// A node that started with its peers in its member list, and has run for five seconds. It suits large clusters.
  static func preloaded(peers: Int, seed: UInt64 = 1, _ change: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    var fixture = NodeFixture(seed: seed, change)
    fixture.responding = (1...peers).map { Peer($0) }
    let list = Membership(of: [fixture.ownRecord] + fixture.responding.map { $0.record() })!
    let unusedOwnCookie: UInt64 = 0
    fixture.node.preload(list, cookies: [unusedOwnCookie] + fixture.responding.map(\.cookie))
    fixture.advance(by: .seconds(5))
    return fixture
  }

  /// The wall clock at the start. A test changes it to step the clock.
  var wallAtStart: UInt64
  var now: Now { Now(monotonic: Instant(microseconds: time), wall: wallAtStart &+ UInt64(time)) }
  var status: StatusSnapshot { node.status(at: now) }
  /// The cluster's hash in the peers' datagrams. It depends on the cluster's name and voters.
  var cluster: UInt64 {
    guard node.settings.voters != nil || node.settings.cluster != Settings.defaultCluster else {
      return NodeFixture.cluster
    }
    return Hash.of(node.settings.clusterIdentity)
  }
  var ownRecord: Record { node.context.ownRecord }

  func member(_ peer: Peer) -> Member? { status.members.first { $0.address == peer.address } }

  mutating func handle(_ event: Event) -> [Effect] {
    let effects = node.handle(event, at: now)
    for sent in effects.sent { respond(to: sent) }
    if syncsAtOnce, !effects.storedVotes.isEmpty { return effects + handle(.stored) }
    return effects
  }

  private func digest(of peer: Peer) -> UInt64 { digests[peer.address] ?? node.context.members.digest }

  /// If the datagram goes to a responding peer, that peer merges its stamp and responds as an active member would.
  private mutating func respond(to sent: Sent) {
    guard let index = responding.firstIndex(where: { $0.address == sent.to }) else { return }
    let request = sent.message
    if request.stamp > responding[index].stamp {
      responding[index].stamp = request.stamp
      responding[index].age = request.age
    }
    let peer = responding[index]
    switch request.body {
    case .ping, .join:
      let introduction = request.sender.wantsIntroduction ? [peer.record()] : []
      schedule(.ack, from: peer, nonce: request.nonce, rumours: introduction)
    case .pingRequest(let address, let deadline):
      let reachable = responding + indirectlyReachable
      if let target = reachable.first(where: { $0.address == address }) {
        let ack = Message.Body.indirectAck(target: address, incarnation: target.incarnation)
        // One round trip to the helper, and one from the helper to the target.
        schedule(ack, from: peer, nonce: request.nonce, after: NodeFixture.roundTrip * 2)
      } else {
        let shortlyBeforeDeadline = Duration.milliseconds(deadline) * 4 / 5
        schedule(.nack, from: peer, nonce: request.nonce, after: shortlyBeforeDeadline)
      }
    case .consensus(.poll(let nonce, let sentAt)):
      guard var response = pollResponses[peer.address] else { return }
      response.nonce = nonce
      response.pollSentAt = sentAt
      schedule(.consensus(.pollResponse(response)), from: peer)
    default: break
    }
  }

  private mutating func schedule(
    _ body: Message.Body, from peer: Peer, nonce: UInt64 = 0, rumours: [Record] = [],
    after delay: Duration = NodeFixture.roundTrip
  ) {
    var message = peer.message(body, nonce: nonce, digest: digest(of: peer), rumours: rumours)
    if let error = peer.clockError {
      let sentAt = elapsed + delay - .microseconds(NodeFixture.delay)
      message.clock = UInt64(Int64(NodeFixture.wall) + (sentAt + error).microseconds)
    }
    inFlight.append(Response(arrival: time + delay.microseconds, message: message))
  }

  /// Advances the clocks, and handles each deadline and response on the way. A response wins a tie.
  @discardableResult
  mutating func advance(by duration: Duration) -> [Effect] {
    let end = time + duration.microseconds
    var effects: [Effect] = []
    while !livelock.isDetected {
      let earliest = inFlight.indices.min { inFlight[$0].arrival < inFlight[$1].arrival }
      let deadline = max(node.nextDeadline.microseconds, time)
      if let earliest, inFlight[earliest].arrival <= min(deadline, end) {
        let response = inFlight.remove(at: earliest)
        time = max(time, response.arrival)
        effects += receive(message: response.message)
      } else if deadline <= end {
        time = deadline
        effects += handle(.timePassed)
      } else {
        break
      }
      livelock.countEvent(at: time)
    }
    time = end
    return effects
  }

  /// Advances a millisecond at a time until `condition` holds. Returns false if that takes longer than `duration`.
  mutating func advance(atMost duration: Duration, until condition: (NodeFixture) -> Bool) -> Bool {
    let end = time + duration.microseconds
    while !condition(self) {
      guard time < end else { return false }
      advance(by: .milliseconds(1))
    }
    return true
  }

  /// Advances the clocks without running the node, as if its process were stopped.
  mutating func skipTime(_ duration: Duration) { time += duration.microseconds }

  /// Advances by `duration`, and returns each effect with its time, in milliseconds since this call.
  mutating func timeline(_ duration: Duration) -> [(at: Int, effect: Effect)] {
    let end = Int(duration.microseconds / 1000)
    var millisecond = 0
    var timeline: [(at: Int, effect: Effect)] = []
    while millisecond < end {
      let step = min(millisecondsToNextEvent, end - millisecond)
      millisecond += step
      let effects = advance(by: .milliseconds(step))
      timeline += effects.map { (at: millisecond, effect: $0) }
    }
    return timeline
  }

  /// The time until the next deadline or response. It is at least a millisecond, and at most an hour.
  var millisecondsToNextEvent: Int {
    let nextArrival = inFlight.map(\.arrival).min() ?? .max
    let inAnHour = time + Duration.seconds(3600).microseconds
    let nextEvent = min(node.nextDeadline.microseconds, nextArrival, inAnHour)
    let roundedUp = (nextEvent - time + 999) / 1000
    return max(Int(roundedUp), 1)
  }

  /// Delivers a message to the node, by default from the address of its sender.
  @discardableResult
  mutating func receive(message: Message, source: Address? = nil) -> [Effect] {
    handle(.received(Wire.encode(message, cluster: cluster), from: source ?? message.sender.address))
  }

  /// Builds a peer's message, and delivers it to the node.
  @discardableResult
  mutating func receive(
    _ body: Message.Body = .gossip, from peer: Peer, source: Address? = nil, nonce: UInt64 = 0, digest: UInt64? = nil,
    rumours: [Record] = [], wantsIntroduction: Bool = false, padded: Int = 0
  ) -> [Effect] {
    var message = peer.message(body, nonce: nonce, digest: digest ?? self.digest(of: peer), rumours: rumours)
    message.sender.wantsIntroduction = wantsIntroduction
    message.paddedSize = padded
    return receive(message: message, source: source)
  }

  /// Makes peers members in the usual way: each joins the node and acks its verifying ping.
  @discardableResult
  mutating func join(_ peers: [Peer], responding isResponding: Bool = true) -> [Effect] {
    var effects: [Effect] = []
    for peer in peers {
      let afterJoin = receive(
        .join, from: peer, nonce: 1, rumours: [peer.record()], wantsIntroduction: true, padded: Wire.introductionSize)
      effects += afterJoin
      guard let ping = afterJoin.sent(.ping, to: peer.address).last else {
        Issue.record("the node sent no verifying ping to \(peer.name)")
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
    let afterHint = receive(from: reporter, rumours: peers.map { $0.record() })
    return introduce(peers, after: afterHint)
  }

  /// Each peer acks the last ping in `effects` that asks it for an introduction.
  /// - Returns: `effects`, followed by the effects of the acks.
  @discardableResult
  mutating func introduce(_ peers: [Peer], after effects: [Effect]) -> [Effect] {
    let pings = effects.sent(.ping).filter { $0.message.sender.wantsIntroduction }
    var effects = effects
    for peer in peers {
      guard let ping = pings.last(where: { $0.to == peer.address }) else { continue }
      effects += receive(.ack, from: peer, nonce: ping.message.nonce, rumours: [peer.record()])
    }
    return effects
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
    state.isAsking = false
    state.trustsInitialValue = true
    state.connectivity = connectivity
    return state
  }
}

extension [Effect] {
  var states: [NodeState] { compactMap { if case .publishState(let state) = $0 { state } else { nil } } }
  var unreadyReasons: [UnreadyReason?] { states.map(\.unreadyReason) }

  /// The sent datagrams, decoded. An invalid one fails the test.
  var sent: [Sent] {
    compactMap { effect in
      guard case .send(let bytes, let to) = effect else { return nil }
      // A response to an incompatible node holds no message.
      guard bytes.count > Wire.incompatibleResponseSize else { return nil }
      let clusterHashOffset = 2
      let clusterHashBytes = bytes[clusterHashOffset..<Wire.headerSize]
      guard let message = try? Wire.decode(bytes, cluster: UInt64(bigEndianBytes: clusterHashBytes)) else {
        Issue.record("the node sent an invalid datagram: \(bytes)")
        return nil
      }
      return Sent(message: message, to: to, size: bytes.count)
    }
  }

  func sent(_ kind: Message.Kind, to address: Address? = nil) -> [Sent] {
    let ofKind = sent.filter { $0.message.body.kind == kind }
    guard let address else { return ofKind }
    return ofKind.filter { $0.to == address }
  }

  var reports: [Report] { compactMap { if case .report(let report) = $0 { report } else { nil } } }
  var results: [RequestResult] { compactMap { if case .complete(_, let result) = $0 { result } else { nil } } }
  var storedVotes: [VoterRecord] { compactMap { if case .storeVotes(let votes, _, _) = $0 { votes } else { nil } } }
  var published: [Stamp] { compactMap { if case .publish(let stamp) = $0 { stamp } else { nil } } }
  var notifiedMembers: [Address] {
    compactMap { if case .notify(let target, _, _) = $0 { target.member } else { nil } }
  }
  var receipts: [Receipt] { results.compactMap { if case .copied(let receipt) = $0 { receipt } else { nil } } }
  var receiptOutcomes: [Receipt.Outcome] { receipts.map(\.outcome) }
  var reportedSkews: [Duration] {
    reports.compactMap { if case .note(.clocksDiffer(_, _, let skew)) = $0 { skew } else { nil } }
  }

  /// The records about a member, in all datagrams, in order.
  func rumours(about address: Address) -> [Record] { sent.flatMap(\.message.rumours).filter { $0.address == address } }

  /// The new status in each reported change of a member.
  func changes(of peer: Peer) -> [MemberStatus] {
    reports.compactMap {
      if case .memberChanged(_, peer.address, _, let status, _) = $0 { status } else { nil }
    }
  }
}

extension RoundTrip {
  /// Adds a measurement that always counts. A slow ack is ignored if its ping was sent before the last interruption, so
  /// this moves the interruption to time zero, and the ack far into the future.
  mutating func addSample(_ duration: Duration) {
    recordInterruption(at: Instant(microseconds: 0))
    addMeasurement(duration, at: .distantFuture)
  }
}

extension MemberEntry {
  /// Records a round trip of `elapsed`. Acks are 100 seconds apart, so that none is ignored as part of an earlier
  /// stall.
  mutating func ackReceived(after elapsed: Duration) {
    let ackNumber = Int(ackCount) + 1
    recordRoundTrip(elapsed, at: start + .seconds(100) * ackNumber)
  }
}

extension FixedWidthInteger {
  init(bigEndianBytes bytes: ArraySlice<UInt8>) {
    self = 0
    for byte in bytes { self = (self << 8) | Self(byte) }
  }

  /// The bytes in network order.
  var bigEndianBytes: [UInt8] {
    stride(from: Self.bitWidth - 8, through: 0, by: -8).map { UInt8(truncatingIfNeeded: self >> Self($0)) }
  }
}
