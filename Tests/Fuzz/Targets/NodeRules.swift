// What must hold for one node after each event, whoever lies to it.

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
  /// Every nonce that somebody may still know.
  private var nonces: Set<UInt64> = []
  private var published: Stamp
  private var pendingRequests: Set<RequestID> = []
  /// The last round of the status that a client waits for, and the last that has ended.
  private var wantedRound: UInt64 = 0
  private var finishedRound: UInt64 = 0
  private var isReady = false
  private var isAskedToLeave = false

  init(_ node: Node) { published = node.stamp }

  var hasPendingRequests: Bool { !pendingRequests.isEmpty || finishedRound < wantedRound }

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
    let owed = pendingRequests.count
    trackRequest(in: event)
    if event == .statusRequested {
      wantedRound = node.wantedStatusRound
      try expect(wantedRound > finishedRound, "a round that is over completes a new request")
    }
    for effect in effects { try check(effect, node) }
    try expect(node.stamp == published, "\(node.stamp) is held and \(published) was published")
    // Whatever lineages liars make up, each write is overwritten, unknown or neither, and counted once.
    let writes = node.replica.register.ownWrites
    try expect(writes.overwritten + writes.unknown <= writes.accepted, "\(writes)")
    if case .notified(_, _, _, let request) = event {
      try expect(!pendingRequests.contains(request), "a notify waits for its result")
    }
    try checkResponsesToUnverifiedPeers(event, before, effects)
    // As in the simulation: a few effects for each change, one for each member, two for each record that came.
    let bound = 64 + 4 * max(before.members, node.context.members.count) + 2 * event.records + 2 * owed
    try expect(effects.count <= bound, "\(effects.count) effects of \(event)")
  }

  private mutating func trackRequest(in event: Event) {
    switch event {
    case .writeRequested(_, let request, _), .operationRequested(_, let request, _), .notified(_, _, _, let request),
      .copiesWanted(_, _, _, let request, _):
      pendingRequests.insert(request)
    case .leaveRequested: isAskedToLeave = true
    case .timePassed, .received, .datagramDropped, .resolved, .notifyDelivered, .connectionEnded,
      .dialCompleted,
      .copiesUnwanted, .statusRequested, .alarmsChanged, .stored, .storeFailed, .moved, .drainRequested:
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
      try expect(
        published.generation > node.context.ceiling.forMembers && stamp.generation <= node.context.ceiling.forMembers,
        "\(published) was given up for \(stamp)")
      published = stamp
    case .complete(let request, let result):
      try expect(pendingRequests.remove(request) != nil, "a result for \(request) that nobody waits for")
      // A notify of generation 0 completes like any other that brings nothing.
      guard case .done(let stamp, _) = result, stamp.generation > 0 else { break }
      try expect(stamp <= published, "\(stamp) accepted and not published")
    case .report(.ready):
      try expect(!isReady, "ready twice")
      isReady = true
    case .left:
      try expect(isAskedToLeave, "left without being asked")
      isAskedToLeave = false
    case .notify(.member(let address, let http), _, _):
      try expect(
        address.isValidDestination && http.high == address.high && http.low == address.low, "notify to \(http)")
    case .dial(let address, let http):
      try expect(http.high == address.high && http.low == address.low, "tries the port \(http) of \(address)")
    case .publishStatus(let round):
      try expect(round == finishedRound + 1 && round <= wantedRound, "nobody waits for round \(round) of the status")
      finishedRound = round
    case .publishMembers, .confirmFresh: break
    case .keepConnections(let members):
      try expect(members.count <= node.settings.monitoredMembers, "monitors \(members.count) members")
    case .notify(.peer, _, _), .resolve, .publishState, .report, .store: break
    case .storeVotes: throw BrokenRule("a node without voters stores votes")
    }
  }

  /// Every node can read what a node sends.
  private mutating func checkDatagram(_ bytes: [UInt8], _ to: Address) throws(BrokenRule) {
    if bytes.count == Wire.incompatibleResponseSize, bytes.starts(with: Header(cluster: FuzzInput.cluster).bytes) {
      return
    }
    try expect(bytes.count > Wire.kindOffset, "a datagram of \(bytes.count) bytes")
    let kind = Message.Kind(rawValue: bytes[Wire.kindOffset])
    let mayBeLarge = kind == .pull || kind == .page || kind == .gossip
    try expect(
      bytes.count <= (mayBeLarge ? Wire.maximumPlainSize : Wire.safePlainSize), "a datagram of \(bytes.count) bytes")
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

  /// An unverified peer that knows no nonce of ours gets no more bytes than it sent, at the address from which it sent
  /// them. (The verifying ping goes to where it claims to be, and is paid for by what is left.)
  private func checkResponsesToUnverifiedPeers(_ event: Event, _ before: Before, _ effects: [Effect]) throws(BrokenRule)
  {
    guard case .received(let bytes, let source) = event, !before.isFromMember,
      let message = try? Wire.decode(bytes, cluster: FuzzInput.cluster), !nonces.contains(message.nonce)
    else { return }
    var size = 0
    for case .send(let response, source) in effects
    where response.count <= Wire.kindOffset || Message.Kind(rawValue: response[Wire.kindOffset])?.isRequest == false {
      size += response.count
      let alarms = (try? Wire.decode(response, cluster: FuzzInput.cluster))?.alarms ?? []
      try expect(alarms.isEmpty, "an unverified peer is told the alarms")
    }
    try expect(size <= bytes.count, "\(size) bytes in response to an unverified peer's \(bytes.count)")
  }
}

extension Message.Kind {
  /// Requests that the node makes on its own account and by its own timers, whatever just came.
  fileprivate var isRequest: Bool {
    switch self {
    case .ping, .join, .pingRequest, .pull: true
    case .ack, .misdirected, .indirectAck, .nack, .gossip, .directMail, .page, .notice, .consensus: false
    }
  }
}

extension Event {
  /// The most records that can have come with it.
  fileprivate var records: Int {
    switch self {
    case .received(let bytes, _): bytes.count / 19
    case .resolved(_, let addresses, _): addresses.count
    case .timePassed, .datagramDropped, .writeRequested, .notified, .notifyDelivered, .connectionEnded,
      .dialCompleted,
      .drainRequested, .leaveRequested, .copiesWanted, .copiesUnwanted, .statusRequested, .alarmsChanged, .stored,
      .storeFailed, .moved,
      .operationRequested:
      0
    }
  }
}
