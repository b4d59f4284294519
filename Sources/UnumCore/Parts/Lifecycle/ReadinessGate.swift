// Decides when a starting node may serve the value. A node that did so right after a restart would answer 42, accept
// writes at generation 1 and lose every one of them. So it waits, by one rule:
//
//   The wait ends when an *authoritative* member, one that has finished its own wait, tells us the value. Otherwise it
//   ends three seconds after the seeds' first look-up, or after 1.5 s if there are no seeds. But a node that started
//   with generation 0 knows nothing, so it goes on waiting while the value may be elsewhere: while a seed answers in a
//   way that we cannot understand, and, if the cluster has a size, until we have met a majority. A node that started
//   with a value, in a cluster with a size, waits for a majority too, because the others may hold a later one: for a
//   minute, and beyond that while a seed answers in a way that we cannot understand. A forced write that needs
//   nothing from the old value does not wait for a majority, and ends the wait once it is accepted.
//
// Otherwise an upgrade to another protocol version, a mistyped name or a dead name server would make the new nodes
// ready with 42, one after the other, until the value is gone; and nodes that all restart would each go on from their
// own disk, and reuse generations. A node without seeds has nobody to ask, so it answers reads while it waits. With a
// size of 1 and no remembered members it expects nobody either, and does not wait at all.
//
// Rejected: ending the wait early if all seeds have answered (a balanced address may lead to ourselves now and to the
// cluster next time), and taking readiness back (one newcomer with a wrong setting would stop a cluster).

struct ReadinessGate: Equatable, Sendable {
  /// An incompatible peer, and when this entry expires.
  struct Sighting: Equatable, Sendable {
    let peer: IncompatiblePeer
    let until: Instant
  }

  /// What else the node waits for, once the usual time is up.
  private enum Condition: Equatable, Sendable {
    /// The node has a value and no size, or the operator has said `--alone`.
    case none
    /// The node started without a value. A notify does not change that: members also post to a dead member's address if
    /// the new process there cannot understand them, and its writes would never get out.
    case noValueElsewhere
    /// The node started with a value, in a cluster with a size.
    case majority(until: Instant)
  }

  /// Whether the wait is over. From then on the node takes writes, and newcomers may start from its stamp.
  private(set) var isAuthoritative = false
  private let condition: Condition
  /// When the wait ends if nothing holds us back; nil once that time has come.
  private var until: Instant?
  /// The incompatible peers, the latest last. We keep each, because an upgrade replaces one seed after the other, and
  /// the value is gone only with the last of them.
  private var sightings: [Sighting] = []
  /// The members that have withheld their stamps from us so far. They do not count as met.
  private var withholding: [Address] = []

  init(restored: Stamp, knowsOthers: Bool, at now: Instant, _ settings: Settings) {
    let hasValue = restored.generation > settings.voters?.initial.generation ?? 0
    condition =
      if settings.startsAlone || hasValue && settings.size == nil {
        .none
      } else if hasValue {
        .majority(until: now + ReadinessGate.longestWaitForMajority)
      } else {
        .noValueElsewhere
      }
    let waitWithoutSeeds = settings.size == 1 && !knowsOthers ? .zero : settings.firstStampTimeout
    until = now + (settings.seeds.isEmpty ? waitWithoutSeeds : settings.lookUpTimeout)
  }

  /// Whether to tell others that we cannot understand a seed. A node that is held back only by another held-back member
  /// does not say so, or two would wait for each other for ever.
  func isHeldBack(at now: Instant) -> Bool {
    !isAuthoritative && sightings.contains { $0.peer.why != .heldBack && now < $0.until }
  }

  /// Why the node is not ready; nil if it is.
  func reasonNotReady(_ context: Context) -> DetailedReadiness? {
    guard !isAuthoritative else { return nil }
    if condition != .none {
      if waitsForIncompatiblePeers(context), let last = sightings.last, context.time < last.until {
        return .heldBack(last.peer)
      }
      if let needed = missingMajority(context) {
        return until == nil ? .withoutMajority(met: metCount(context), needed: needed) : .starting
      }
      // We may lose a majority again before the wait is over.
      if (context.settings.size ?? 1) > 1 { return .starting }
    }
    return context.settings.seeds.isEmpty ? nil : .starting
  }

  /// When the wait is over, or its time is up.
  func deadline(_ context: Context) -> Instant {
    guard !isAuthoritative else { return .distantFuture }
    if let until { return until }
    let unobstructedAt = sightings.last?.until ?? context.time
    let hasMajority = missingMajority(context) == nil
    return switch condition {
    case .none: context.time
    case .noValueElsewhere: hasMajority ? unobstructedAt : .distantFuture
    case .majority(let until): hasMajority ? context.time : max(until, unobstructedAt)
    }
  }

  /// Whether an incompatible seed keeps us waiting. A node that has a value and has met a majority does not wait.
  private func waitsForIncompatiblePeers(_ context: Context) -> Bool {
    switch condition {
    case .none: false
    case .noValueElsewhere: true
    case .majority: missingMajority(context) != nil
    }
  }

  /// Ends the wait at the deadline, unless something holds us back.
  mutating func advance(_ context: Context) {
    until = nil
    if deadline(context) <= context.time { endWait() }
  }

  private func missingMajority(_ context: Context) -> Int? {
    context.majority.flatMap { metCount(context) < $0 ? $0 : nil }
  }

  private func metCount(_ context: Context) -> Int {
    context.members.activeCount - withholding.count { context.isActive($0) }
  }

  // MARK: Events

  /// Ends the wait: we have merged an authoritative member's stamp, accepted a forced write, or waited long enough.
  mutating func endWait() {
    isAuthoritative = true
    until = nil
    sightings = []
    withholding = []
  }

  /// Records whether a listed member withholds its stamp.
  mutating func heard(from member: MemberEntry, withholdsStamp: Bool, _ context: Context) {
    withholding.removeAll { $0 == member.address || !context.isActive($0) }
    if withholdsStamp, member.stamp == nil { withholding.append(member.address) }
  }

  /// Shortens the wait to `Settings.joinTimeout`, because each seed has been looked up once.
  mutating func lookedUp(at now: Instant, _ settings: Settings) {
    until = until.map { min($0, now + settings.joinTimeout) }
  }

  /// Records an incompatible peer, which may know the value but cannot tell us.
  mutating func met(_ peer: IncompatiblePeer, _ context: Context) {
    guard !isAuthoritative, waitsForIncompatiblePeers(context), !context.settings.seeds.isEmpty else { return }
    sightings.removeAll { $0.peer.node == peer.node }
    if sightings.count == ReadinessGate.capacity { sightings.removeFirst() }
    sightings.append(Sighting(peer: peer, until: context.time + ReadinessGate.memory))
  }

  /// Records that we understand this node. If it was incompatible, it has just restarted and needs time to ask its
  /// seeds.
  mutating func understood(_ node: Address, at now: Instant, _ settings: Settings) {
    guard let index = sightings.firstIndex(where: { $0.peer.node == node }) else { return }
    sightings.remove(at: index)
    until = max(until ?? now, now + settings.joinTimeout)
  }

  /// How long a node with a value waits for a majority: longer than name servers keep the addresses of nodes that are
  /// gone, usually 30 s. With more, the survivors of a disaster would serve nobody for longer.
  private static let longestWaitForMajority: Duration = .seconds(60)
  /// How long we remember an incompatible peer. We ask each seed every second meanwhile: at 20 % loss, one of 30,000
  /// such spans passes without an answer. With more, one forged datagram would delay a new cluster for longer.
  static let memory: Duration = .seconds(10)
  /// The most incompatible peers that we remember. The oldest is dropped, and comes again with its next answer.
  private static let capacity = 8
}
