// This node's lifecycle: it finds the others, becomes ready, checks that they can reach it, and leaves.
//
// These belong together because each of them can take readiness away, and `state` is the one place that ranks them.

struct Lifecycle: Equatable, Sendable {
  private(set) var book: AddressBook
  private(set) var gate: ReadinessGate
  private(set) var reachability: ReachabilityMonitor
  private var leaving = GracefulLeave()
  private var mergeWarning = ClusterMergeDetector()
  /// The readiness that was announced last.
  private(set) var readiness = DetailedReadiness.starting
  private var hasBeenReady = false
  /// Whether a majority of the voters is active; nil without voters.
  var listsVoterMajority: Bool?
  /// The seeds that we could not understand lately, in the order of their first sighting. They decide nothing.
  private var foreignSeeds: [ReadinessGate.Sighting] = []

  init(restored: Stamp, lastSeen: [RememberedMember], _ context: Context) {
    book = AddressBook(seeds: context.settings.seeds.count, at: context.time)
    book.restore(lastSeen, except: context.ourselves, at: context.now, context.settings)
    gate = ReadinessGate(restored: restored, knowsOthers: book.knowsOthers(context), at: context.time, context.settings)
    reachability = ReachabilityMonitor(at: context.time)
  }

  var isLeaving: Bool { leaving.isUnderWay }

  // MARK: Readiness

  /// How reliable the value of a ready node is now; nil while the node waits for the value.
  func reliability(_ context: Context) -> Connectivity? {
    guard gate.reasonNotReady(context) == nil else { return nil }
    let hasMajority = listsVoterMajority ?? context.majority.map { context.members.activeCount >= $0 }
    guard hasMajority ?? (context.others > 0 || !book.knowsOthers(context)) else { return .alone }
    return context.others > 0 ? .synchronised : .first
  }

  /// A seed that this node cannot understand, or else the member that holds it back.
  func incompatiblePeer(_ context: Context) -> IncompatiblePeer? {
    let seed = foreignSeeds.filter { context.time < $0.until }.map(\.peer)
      .first { book.isSeed($0.node) && !context.isActive($0.node) }
    return if seed == nil, case .heldBack(let peer) = readiness { peer } else { seed }
  }

  mutating func announce(diskFailure: String?, awaitsSeat: Bool, _ context: Context, into outbox: inout Outbox) {
    let state = state(diskFailure: diskFailure, awaitsSeat: awaitsSeat, context)
    guard state != readiness else { return }
    if case .ready(let reliability) = state, !hasBeenReady {
      hasBeenReady = true
      mergeWarning.becameReady(at: context.time)
      outbox.report(.ready(context.others > 0 ? .synchronised : reliability))
    }
    readiness = state
    outbox.emit(.readiness(state))
  }

  private func state(diskFailure: String?, awaitsSeat: Bool, _ context: Context) -> DetailedReadiness {
    if isLeaving { return .leaving }
    if let diskFailure {
      return .notStoring(diskFailure, serving: reachability.complaint == nil ? reliability(context) : nil)
    }
    if let complaint = reachability.complaint { return .unreachable(complaint.why, by: complaint.by) }
    return reliability(context).map { awaitsSeat ? .withoutSeat($0) : .ready($0) } ?? gate.reasonNotReady(context)
      ?? .starting
  }

  mutating func writeForced() { gate.endWait() }

  // MARK: Time

  @inline(__always)
  func deadline(_ context: Context) -> Instant {
    min(min(gate.deadline(context), leaving.deadline(context)), book.deadline, reachability.deadline)
  }

  mutating func advance(_ context: Context, using generator: inout Generator, into outbox: inout Outbox) {
    if gate.deadline(context) <= context.time { gate.advance(context) }
    leaving.advance(context, using: &generator, into: &outbox)
    book.advance(isWaiting: !gate.isAuthoritative, context, using: &generator, into: &outbox)
    reachability.judge(at: context.time)
    reachability.advance(context, isLeaving: isLeaving, using: &generator, into: &outbox)
  }

  // MARK: Members

  /// Learns from a member's datagram whether we know the value now, whom we have met, and whether it reaches us.
  mutating func receive(_ incoming: Incoming, _ context: Context, into outbox: inout Outbox) {
    let sender = incoming.message.sender
    if !gate.isAuthoritative, sender.isAuthoritative, incoming.isStampTaken(context) { gate.endWait() }
    if !gate.isAuthoritative, let member = incoming.member {
      gate.heard(from: context.members[member], withholdsStamp: incoming.message.withholdsStamp, context)
    }
    if incoming.isOwnWord { heard(sender, at: sender.address, context) }
    switch incoming.message.body {
    case .ping(context.ourselves): reachability.reached(at: context.time)
    // A notice comes after the ack of the same `join`: the ack is immediate, but the notice waits for pings to our
    // address.
    case .notice(let refused) where incoming.isFirstNotice: noticed(refused, by: sender.address, context, into: &outbox)
    case .ack: if let request = incoming.answered { acknowledged(request, by: sender, context) }
    default: break
    }
  }

  private mutating func acknowledged(_ request: PendingRequests.Request, by sender: Message.Sender, _ context: Context)
  {
    if request.purpose == .join, book.contains(request.target), !book.isSeed(request.target) {
      mergeWarning.answered(at: request.target, at: context.time)
    }
    // Remove it only now: a member that is active by hearsay may be gone before we ever reach it.
    if context.isActive(sender.address) { book.remove(sender.address) }
    switch request.purpose {
    case .join:
      book.met(sender.address, at: request.target, context)
      // It may have been recorded as incompatible under the address that we contacted.
      if request.target != sender.address { heard(sender, at: request.target, context) }
    case .farewell: leaving.acknowledged(by: sender.address)
    case .reach: reachability.answered(by: sender.address)
    default: break
    }
  }

  /// Records whether the node at this address is held back, as its own datagram says.
  private mutating func heard(_ sender: Message.Sender, at address: Address, _ context: Context) {
    guard !gate.isAuthoritative else { return }
    if sender.isHeldBack { return gate.met(IncompatiblePeer(.heldBack, address), context) }
    gate.understood(address, at: context.time, context.settings)
  }

  /// Handles a notice that a node could not reach us at the address that we advertise. Its ack may still have arrived,
  /// because acks go to the source of our `join`.
  mutating func noticed(
    _ refused: AdvertisedAddressProblem, by sender: Address, _ context: Context, into outbox: inout Outbox
  ) {
    outbox.counters.addressNotices += 1
    reachability.noticed(refused, by: sender, among: context.others, at: context.time)
  }

  mutating func memberArrived(_ address: Address, _ context: Context, into outbox: inout Outbox) {
    let hasReturned = context.members.index(of: address).map { context.members[$0].hasReturned } ?? false
    mergeWarning.arrived(address, isKnown: hasReturned || book.contains(address), at: context.time, into: &outbox)
    stopJoining()
  }

  mutating func stopJoining() { book.stopJoining() }

  /// Adds a dead member to the address book, or removes one that left gracefully. A member that we have only presumed
  /// may be invented, and would then get our joins for ever, in the place of a real member.
  mutating func memberGone(_ address: Address, isDead: Bool, _ context: Context) {
    if isDead, let index = context.members.index(of: address), context.members[index].isPresumed { return }
    if isDead { book.add(address, at: context.time, context.settings) } else { book.remove(address) }
  }

  // MARK: Seeds

  mutating func resolved(
    _ seed: Int, _ addresses: [Address], failure: String?, _ context: Context, using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    book.resolved(seed, addresses, failure: failure, context, using: &generator, into: &outbox)
    if book.hasLookedUpAll { gate.lookedUp(at: context.time, context.settings) }
  }

  mutating func metOurselves(at address: Address, _ context: Context) {
    book.met(context.ourselves, at: address, context)
  }

  /// Records that a node that we cannot understand has answered our `join`.
  mutating func answered(by peer: IncompatiblePeer, _ context: Context) {
    guard book.isSeed(peer.node), !context.isActive(peer.node) else { return }
    met(seed: peer, context)
  }

  /// Counts a datagram that was dropped unread, and contacts its source if that is in the address book and its keys
  /// differ. A seed with another key never answers, so a starting node would otherwise begin as if it were alone.
  mutating func dropped(_ reason: DropReason, from source: Address, _ context: Context, into outbox: inout Outbox) {
    outbox.counters.drop(reason)
    guard reason == .encrypted || reason == .unencrypted, !context.isActive(source) else { return }
    if book.isSeed(source) {
      met(seed: IncompatiblePeer(reason == .encrypted ? .otherKey : .noKey, source), context)
    }
    if book.contains(source), book.contactsUnreadable(at: context.time) { outbox.join(source) }
  }

  private mutating func met(seed: IncompatiblePeer, _ context: Context) {
    gate.met(seed, context)
    // The alarm must last until our next contact. But in a fleet it ends within five minutes: other members ask too.
    let memory = min(ReadinessGate.memory * AddressBook.seedSlowdown(context), .seconds(300))
    let sighting = ReadinessGate.Sighting(peer: seed, until: context.time + memory)
    foreignSeeds.removeAll { $0.until <= context.time }
    guard let index = foreignSeeds.firstIndex(where: { $0.peer.node == seed.node }) else {
      return foreignSeeds.append(sighting)
    }
    foreignSeeds[index] = sighting
  }

  // MARK: Starting over, and leaving

  /// Joins again as at the start. The members, which are about to be forgotten, are contacted like lost ones.
  mutating func restart(_ context: Context) {
    for address in context.members.active(except: context.ourselves).reversed() {
      book.add(address, at: context.time, context.settings)
    }
    book.restart(at: context.time)
  }

  /// Whether it makes sense to start over at this address.
  func canMove(to address: Address, _ context: Context) -> Bool {
    !isLeaving && address != context.ourselves && address.isReachable
  }

  /// Starts over at our new address, which may have been a lost member's.
  mutating func moved(_ context: Context) {
    book.remove(context.ourselves)
    reachability = ReachabilityMonitor(at: context.time)
  }

  mutating func leave(_ context: Context) {
    leaving.begin(at: context.time, context.settings)
    book.stop()
  }
}
