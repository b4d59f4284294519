// The invariants of a single node. They must hold after each event, whatever the node has received.
//
// A stamp is a value with its generation. The ceiling is the highest generation that the node's wall clock allows.

@testable import UnumCore

/// The rules, and what they remember of a node's past.
struct NodeRules {
  /// A request of the node that the fuzzer may respond to.
  struct Request {
    var to: Address
    var nonce: UInt64
    var body: Message.Body
  }

  /// The last requests, newest last.
  private(set) var sentRequests: [Request] = []
  /// The nonces of all requests that the node has sent.
  private var nonces: Set<UInt64> = []
  private var published: Stamp
  private var pendingClientRequests: Set<RequestID> = []
  /// Status polls run in numbered rounds: the last round that a client waits for, and the last that has finished.
  private var wantedRound: UInt64 = 0
  private var finishedRound: UInt64 = 0
  private var isReady = false
  private var isAskedToLeave = false

  init(_ node: Node) { published = node.stamp }

  var hasPendingRequests: Bool { !pendingClientRequests.isEmpty || finishedRound < wantedRound }

  /// What a rule must know about the node from before the event.
  struct Before {
    var members: Int
    /// Whether the event is a member's datagram, with its cookie.
    var isFromMember = false

    init(_ event: Event, _ node: Node) {
      members = node.context.members.count
      if case .received(let bytes, _) = event, let message = try? Wire.decode(bytes, cluster: FuzzInput.cluster) {
        isFromMember = node.recognizes(message.sender.cookie, of: message.sender.address)
      }
    }
  }

  mutating func check(_ event: Event, _ before: Before, effects: [Effect], _ node: Node) throws(BrokenRule) {
    let pendingBefore = pendingClientRequests.count
    trackRequest(in: event)
    if event == .statusRequested {
      wantedRound = node.wantedStatusRound
      try expect(wantedRound > finishedRound, "a new status request was given a finished round")
    }
    for effect in effects { try check(effect, node) }
    try expect(node.stamp == published, "\(node.stamp) is held and \(published) was published")
    // Even with forged ages, a write is counted at most once as overwritten or unknown.
    let writes = node.replica.ownWrites
    try expect(writes.overwritten + writes.unknown <= writes.accepted, "\(writes)")
    if case .notified(_, _, let request, _) = event {
      try expect(!pendingClientRequests.contains(request), "a notify did not complete at once")
    }
    try checkResponsesToUnverifiedPeers(event, before, effects)
    // One event may cause only a bounded number of effects, as in the simulation's `BoundRules`.
    let members = max(before.members, node.context.members.count)
    let baseAllowance = 64
    let memberAllowance = 4 * members
    let recordAllowance = 2 * event.maximumRecords
    let requestAllowance = 2 * pendingBefore
    let bound = baseAllowance + memberAllowance + recordAllowance + requestAllowance
    try expect(effects.count <= bound, "\(effects.count) effects of \(event)")
  }

  private mutating func trackRequest(in event: Event) {
    switch event {
    case .writeRequested(_, let request), .readRequested(let request, _), .notified(_, _, let request, _):
      pendingClientRequests.insert(request)
    case .leaveRequested: isAskedToLeave = true
    case .timePassed, .received, .datagramDropped, .resolved, .notifyDelivered, .connectionEnded, .dialCompleted,
      .copiesUnwanted, .statusRequested, .alarmsChanged, .watchesChanged, .stored, .storeFailed, .moved,
      .drainRequested:
      break
    }
  }

  private mutating func check(_ effect: Effect, _ node: Node) throws(BrokenRule) {
    switch effect {
    case .send(let bytes, let to): try checkDatagram(bytes, to)
    case .publish(let stamp):
      try expect(stamp > published, "\(stamp) published after \(published)")
      published = stamp
    case .retract(let stamp):
      let ceiling = node.context.ceiling.forMembers
      try expect(published.generation > ceiling, "\(published) was retracted, although it is within the ceiling")
      try expect(stamp.generation <= ceiling, "a retraction to \(stamp), which is above the ceiling")
      published = stamp
    case .accepted(let request, let stamp):
      try expect(pendingClientRequests.contains(request), "a write for \(request) that nobody waits for")
      try expect(stamp <= published, "\(stamp) accepted and not published")
    case .complete(let request, let result):
      try expect(pendingClientRequests.contains(request), "a result for \(request) that nobody waits for")
      pendingClientRequests.remove(request)
      // A notify of generation 0 succeeds without being published, like any outdated notify.
      guard case .done(let stamp) = result, stamp.generation > 0 else { break }
      try expect(stamp <= published, "\(stamp) accepted and not published")
    case .report(.ready):
      try expect(!isReady, "ready twice")
      isReady = true
    case .left:
      try expect(isAskedToLeave, "left without being asked")
      isAskedToLeave = false
    case .notify(let target, _, _):
      try expect(target.member.isValidDestination, "a notify to \(target.member)")
      try expect(target.http.hasSameIP(as: target.member), "a notify for \(target.member) goes to \(target.http)")
    case .dial(let address, let http):
      try expect(http.hasSameIP(as: address), "a connection for \(address) goes to \(http)")
    case .publishStatus(let round):
      try expect(round == finishedRound + 1, "status poll \(round) follows \(finishedRound)")
      try expect(round <= wantedRound, "nobody waits for status poll \(round)")
      finishedRound = round
    case .publishMembers, .confirmFresh: break
    case .keepConnections(let members):
      try expect(members.count <= node.settings.monitoredMembers, "monitors \(members.count) members")
    case .resolve, .publishState, .report, .store: break
    case .storeVotes: throw BrokenRule("a node without voters stores votes")
    }
  }

  /// Our plain header, and the one that refuses another cluster's value.
  private static let responseHeaders: [[UInt8]] = [0, Wire.otherValueFlag].map { flag in
    Header(flags: flag, cluster: FuzzInput.cluster).bytes
  }

  /// Checks that other nodes could receive and decode the datagram, and remembers it if it is a request.
  private mutating func checkDatagram(_ bytes: [UInt8], _ to: Address) throws(BrokenRule) {
    // The response to an incompatible peer is not a message.
    if bytes.count == Wire.incompatibleResponseSize, Self.responseHeaders.contains(where: { bytes.starts(with: $0) }) {
      return
    }
    try expect(bytes.count > Wire.kindOffset, "a datagram of \(bytes.count) bytes")
    let kind = Message.Kind(rawValue: bytes[Wire.kindOffset])
    let mayBeLarge = kind == .pull || kind == .page || kind == .gossip
    let maximumSize = mayBeLarge ? Wire.maximumPlainSize : Wire.safePlainSize
    try expect(bytes.count <= maximumSize, "a datagram of \(bytes.count) bytes")
    try expect(to.isValidDestination, "a datagram to \(to)")
    do {
      let message = try Wire.decode(bytes, cluster: FuzzInput.cluster)
      guard message.nonce != 0, !message.body.isResponse else { return }
      nonces.insert(message.nonce)
      sentRequests.append(Request(to: to, nonce: message.nonce, body: message.body))
      if sentRequests.count > 32 { sentRequests.removeFirst() }
    } catch {
      throw BrokenRule("a datagram of ours is refused as \(error.reason)")
    }
  }

  /// No amplification: the responses to an unverified peer's source address are no larger than its datagram, unless the
  /// peer knows one of our nonces. The verifying ping is not counted here, because it goes to the claimed address.
  private func checkResponsesToUnverifiedPeers(_ event: Event, _ before: Before, _ effects: [Effect]) throws(BrokenRule)
  {
    guard case .received(let bytes, let source) = event, !before.isFromMember else { return }
    guard let message = try? Wire.decode(bytes, cluster: FuzzInput.cluster) else { return }
    if nonces.contains(message.nonce) { return }
    var size = 0
    for case .send(let response, let destination) in effects where destination == source && isResponse(response) {
      size += response.count
      let alarms = (try? Wire.decode(response, cluster: FuzzInput.cluster))?.alarms ?? []
      try expect(alarms.isEmpty, "an unverified peer is told the alarms")
    }
    try expect(size <= bytes.count, "\(size) bytes in response to an unverified peer's \(bytes.count)")
  }

  private func isResponse(_ datagram: [UInt8]) -> Bool {
    // Only the response to an incompatible peer is too short to have a kind.
    guard datagram.count > Wire.kindOffset else { return true }
    guard let kind = Message.Kind(rawValue: datagram[Wire.kindOffset]) else { return false }
    return !kind.isRequest
  }
}

extension Address {
  fileprivate func hasSameIP(as other: Address) -> Bool { high == other.high && low == other.low }
}

extension Message.Kind {
  /// Whether this kind asks for a response. A timer may send a request during any event, so requests do not count as
  /// amplification. Gossip does count, because a node also sends it in reply.
  fileprivate var isRequest: Bool {
    switch self {
    case .ping, .join, .pingRequest, .pull: true
    case .ack, .misdirected, .indirectAck, .nack, .gossip, .directMail, .page, .notice, .consensus: false
    }
  }
}

extension Event {
  /// No encoded record is smaller than this.
  private static let recordSizeFloor = 19

  /// The most records that the event can have brought.
  fileprivate var maximumRecords: Int {
    switch self {
    case .received(let bytes, _): bytes.count / Self.recordSizeFloor
    case .resolved(_, let addresses, _): addresses.count
    case .timePassed, .datagramDropped, .writeRequested, .notified, .notifyDelivered, .connectionEnded, .dialCompleted,
      .drainRequested, .leaveRequested, .copiesUnwanted, .statusRequested, .alarmsChanged, .watchesChanged, .stored,
      .storeFailed, .moved, .readRequested:
      0
    }
  }
}
