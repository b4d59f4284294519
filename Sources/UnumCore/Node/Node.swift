// A node: the whole protocol as one value.
//
// `handle` takes each event together with the time, and returns what to do, in order. A node reads no clock, opens no
// socket, waits for nothing and draws its randomness from its own seed, so that the same events give the same effects
// in every process, and a thousand nodes run in one simulation.
//
// Its components, called parts, own their state and never call each other. `Node` decides nothing: it hands each event
// to the parts that it concerns, passes their news on, runs those whose deadline has come, and empties the outbox. This
// file has these steps in that order.

package struct Node: Equatable, Sendable {
  private(set) var admission: Admission
  var detector: FailureDetector
  /// The node's copy of the value. It is exposed because the simulation reads it often, and a call would copy the node.
  package private(set) var replica: Replica
  /// Nil if the cluster has no voters.
  private(set) var consensus: Consensus?
  var lifecycle: Lifecycle
  var gossip: Gossip
  private var summaries: SummaryReporter
  private var alarms: AlarmSet = []

  var context: Context
  private var generator: Generator
  private(set) var outbox = Outbox()
  /// The latest time to call `handle` again, with `.timePassed` if nothing else happens. It moves with every event.
  package private(set) var nextDeadline: Instant
  /// Whether the wait for the cluster's value is over. It is stored, because a getter would copy the node's 6 kB.
  package private(set) var hasFinishedWaiting: Bool

  /// Creates a node that has met nobody yet.
  /// - Parameters:
  ///   - seed: seeds the node's random choices. An observer who sees enough of them may work it out.
  ///   - key: generates the numbers that must be unguessable. A real node gets it from the system.
  ///   - now: the time of the start; its wall clock is the first incarnation.
  ///   - restored: the write held in the last run. No effect announces it, so read `stamp` before the first event.
  ///   - timeLeft: what was left of that write's timer; nil for all of it.
  ///   - lastSeen: where members were in the last run. The node contacts them there, as it does lost members.
  ///   - votes: the record on the node's disk, if it is a voter.
  package init(
    identity: Identity, settings: Settings, seed: UInt64, key: SecretKey, now: Now,
    restored: StampWithLineage = .initial, timeLeft: Duration? = nil,
    lastSeen: [RememberedMember] = [], votes: VoterRecord? = nil
  ) {
    let start = now.monotonic
    var identity = identity
    var generator = Generator(seed: seed)
    identity.name = Wire.truncated(identity.name)
    let ourselves = MemberEntry(record: Record(identity, incarnation: now.firstIncarnation), since: start)
    context = Context(identity: identity, settings: settings, now: now, members: Membership(ourselves: ourselves))
    admission = Admission(key: key, at: start, settings)
    detector = FailureDetector(at: start, settings, using: &generator)
    if let voters = settings.voters {
      consensus = Consensus(voters, votes: votes, shown: restored.stamp, context, using: &generator)
    }
    // At a voter, the acceptor writes to the disk, not the replica.
    replica = Replica(
      restored, timeLeft: timeLeft, hasDisk: settings.hasDisk && consensus?.voter == nil, at: start, settings)
    gossip = Gossip(at: start, settings, using: &generator)
    lifecycle = Lifecycle(restored: restored.stamp, lastSeen: lastSeen, context)
    summaries = SummaryReporter(at: start, settings)
    self.generator = generator
    nextDeadline = start
    hasFinishedWaiting = lifecycle.gate.isAuthoritative
  }

  /// Handles an event and returns what to do about it, in order.
  /// - Parameter moreFollow: whether the caller has another event waiting, and will pass it in at once. Timers wait for
  ///   the last event, so that the node neither judges a member nor pushes a stamp before it has read its input.
  package mutating func handle(_ event: Event, at real: Now, moreFollow: Bool = false) -> [Effect] {
    let changes = context.members.changes
    setTime(to: real)
    if replica.checkCeiling(context, into: &outbox) { detector.clockWasWrong(&context) }
    replica.checkTimer(context, into: &outbox)
    dispatch(event)
    catchUp()
    if !moreFollow { nextDeadline = runTimers() + context.stalled }
    if context.members.changes != changes { outbox.emit(.publishMembers) }
    hasFinishedWaiting = lifecycle.gate.isAuthoritative
    return emptyOutbox()
  }

  // MARK: The event

  /// Sets the time, and subtracts any stall of this process, so that nobody is accused because of it. This comes first
  /// in every event: after a stall, waiting datagrams arrive before timers, and would meet deadlines that have passed.
  private mutating func setTime(to real: Now) {
    // The process was running at the last event, even if a timer was still due afterwards.
    let stall = real.monotonic - max(nextDeadline, context.uptime)
    if stall > context.settings.stallThreshold {
      context.stalled += stall
      outbox.counters.stalls += 1
      outbox.report(.stalled(stall))
      detector.stalled(for: stall, context.settings)
      // By now the others have forgotten us.
      if stall > context.settings.tombstoneLifetime { rejoin() }
    }
    context.now = Now(monotonic: max(real.monotonic - context.stalled, context.time), wall: real.wall)
  }

  private mutating func dispatch(_ event: Event) {
    switch event {
    case .timePassed: break
    case .received(let bytes, let source): receive(bytes, from: source)
    case .dropped(let reason, let source): dropped(reason, from: source)
    case .operationRequested(let operation, let request, let timeout): ask(operation, request, within: timeout)
    case .writeRequested(let change, let request, _) where context.settings.voters != nil:
      ask(ConsensusOperation(change), request, within: nil)
    case .writeRequested(let change, let request, let isForced):
      replica.set(
        Write(change, isForced: isForced), request, readiness: lifecycle.readiness,
        isAuthoritative: lifecycle.gate.isAuthoritative, context,
        into: &outbox)
    case .notified(let stamp, let lineage, let notifier, let request):
      replica.notified(of: StampWithLineage(stamp, lineage), by: notifier, request, context, into: &outbox)
    case .copiesWanted(let stamp, let goal, let time, let request, let isForced):
      replica.waitForCopies(of: stamp, isForced: isForced, goal, within: time, request, context, into: &outbox)
    case .copiesUnwanted(let request): replica.copies.end(request, at: context.time)
    case .statusRequested: replica.poller.request(for: replica.register.stamp, at: context.time)
    case .alarmsChanged(let new): alarms = new
    case .stored:
      replica.stored(context, into: &outbox)
      consensus?.stored(shown: replica.register.stamp, context, using: &generator, into: &outbox)
    case .storeFailed(let reason): storeFailed(reason)
    case .resolved(let seed, let addresses, let failure):
      lifecycle.resolved(seed, addresses, failure: failure, context, using: &generator, into: &outbox)
    case .notifyDelivered(let member, let isTaken):
      if gossip.notifyAnswered(by: member, isTaken: isTaken, context) {
        detector.notifyAnswered(by: member, &context)
      }
    case .connectionEnded(let member): detector.connectionEnded(to: member, context)
    case .portAnswered(let member, let isOpen): detector.portAnswered(at: member, isOpen: isOpen, context)
    case .moved(let identity): if lifecycle.canMove(to: identity.address, context) { move(to: identity) }
    case .drainRequested: consensus?.drain()
    case .leaveRequested: if !lifecycle.isLeaving { leave() }
    }
  }

  private mutating func ask(_ operation: ConsensusOperation, _ request: RequestID, within timeout: Duration?) {
    precondition(context.settings.voters != nil, "only voters agree")
    consensus?.request(operation, request, within: timeout, readiness: lifecycle.readiness, context, into: &outbox)
  }

  private mutating func storeFailed(_ reason: String) {
    replica.storeFailed(reason, into: &outbox)
    consensus?.storeFailed(at: context.time)
  }

  private mutating func dropped(_ reason: DropReason, from source: Address) {
    lifecycle.dropped(reason, from: source, context, into: &outbox)
    gossip.dropped(reason, from: source, context)
  }

  private mutating func receive(_ bytes: [UInt8], from source: Address) {
    switch admission.screen(bytes, from: source, isContacted: { lifecycle.book.contains($0) }, context, into: &outbox) {
    case .member(var incoming): receive(&incoming)
    case .unverifiedPeer(let peer):
      let page = gossip.page(
        answering: peer.message, at: peer.replyAddress, limit: peer.budget.answer,
        prepare: detector.suspicions.withAccuser, context)
      let accusation = detector.suspicions.accusation(of: peer.message.sender.address, context)
      admission.serve(peer, page: page, accusation: accusation, context, into: &outbox)
    case .ownJoin(let address): lifecycle.metOurselves(at: address, context)
    case .notice(let refused, let sender): lifecycle.noticed(refused, by: sender, context, into: &outbox)
    case .foreignAnswer(let peer): lifecycle.answered(by: peer, context)
    case .unreadable(let reason): dropped(reason, from: source)
    case .nothing: break
    }
  }

  /// Handles a member's datagram. Each part sees it once, the detector first: the datagram's claims may make its sender
  /// a member, and the other parts treat members differently. Only `Admission`, which has screened it before the claims
  /// were merged, sees an answer again, because what the answer verifies depends on who is a member afterwards.
  private mutating func receive(_ incoming: inout Incoming) {
    let (owed, learnt) = detector.receive(&incoming, &context, using: &generator, into: &outbox)
    passOnNews()
    if incoming.request != nil { admission.receive(answer: incoming, context, into: &outbox) }
    replica.receive(incoming, context, into: &outbox)
    lifecycle.receive(incoming, context, into: &outbox)
    if case .consensus(let message) = incoming.message.body {
      consensus?.receive(message, incoming, shown: replica.register.stamp, context, using: &generator, into: &outbox)
    }
    gossip.receive(
      incoming, owing: owed, learnt: learnt, stamp: replica.register.stamp,
      prepare: { detector.suspicions.withAccuser($0) }, context, into: &outbox)
  }

  /// Forgets the members, and joins again as at the start.
  private mutating func rejoin() {
    lifecycle.restart(context)
    detector.restart(&context)
    gossip.restart(canJoin: lifecycle.book.count > 0, context)
    summaries.changed()
  }

  /// Starts over as a new member at another address. The others will declare the old address dead.
  private mutating func move(to identity: Identity) {
    rejoin()
    detector.move(to: identity, &context)
    lifecycle.moved(context)
    admission.restart()
    gossip.moved()
  }

  private mutating func leave() {
    lifecycle.leave(context)
    replica.leave(context)
    gossip.leave()
    detector.leave(&context, into: &outbox)
  }

  // MARK: News

  /// Brings all parts up to date with what one of them has done.
  private mutating func catchUp() {
    passOnNews()
    lifecycle.listsVoterMajority = consensus?.listsMajority(context)
    let awaitsSeat = consensus?.awaitsSeat(shown: replica.register.stamp, at: context.time) ?? false
    lifecycle.announce(
      diskFailure: replica.diskFailure, awaitsSeat: awaitsSeat, context, into: &outbox)
    replica.releaseWrites(
      readiness: lifecycle.readiness, isAuthoritative: lifecycle.gate.isAuthoritative, context, into: &outbox)
    passOnNews()
    // Releasing a forced write ends the wait for a majority, so update the readiness again.
    if case .withoutMajority = lifecycle.readiness, lifecycle.gate.isAuthoritative { catchUp() }
  }

  @inline(__always)
  private mutating func passOnNews() {
    guard !outbox.news.isEmpty else { return }
    // News may cause more news.
    var index = 0
    while index < outbox.news.count {
      passOn(outbox.news[index])
      index += 1
    }
    outbox.news.removeAll(keepingCapacity: true)
  }

  private mutating func passOn(_ news: News) {
    switch news {
    case .arrived(let member):
      lifecycle.memberArrived(member, context, into: &outbox)
      gossip.membersChanged(byArrival: true, context)
      replica.poller.memberArrived(member)
      summaries.changed(member)
    case .gone(let member, let isDead):
      lifecycle.memberGone(member, isDead: isDead, context)
      gossip.membersChanged(byArrival: false, context)
      summaries.changed(member)
    case .changed(let member):
      admission.memberChanged(member, context)
      summaries.changed(member)
    case .rumour(let rumour): gossip.spread(rumour, context)
    case .newcomer(let rumour): gossip.announce(rumour, context)
    case .hints(let records, let teller, let isPulled):
      admission.verify(records, toldBy: teller, isPulled: isPulled, context, using: &generator, into: &outbox)
    case .presumed(let record, let teller):
      detector.admit(
        record, as: .sampled, because: .presumed(toldBy: teller), &context, using: &generator, into: &outbox)
    case .seconded(let record, let teller):
      detector.admitSeconded(record, by: teller, &context, using: &generator, into: &outbox)
    case .unanswered(let member): detector.suspectSeconded(member, &context, using: &generator, into: &outbox)
    case .doubt(let member, let teller): admission.reverify(member, becauseOf: teller, context, using: &generator)
    case .reachedByHelper(let address, let incarnation, let helper):
      detector.admitUnreached(address, incarnation: incarnation, by: helper, &context, using: &generator, into: &outbox)
    case .notifyDue(let member): outbox.notify([member], of: replica.register.held, context)
    case .stampChanged(let cause):
      gossip.stampChanged(because: cause, context)
      consensus?.stampChanged(at: context.time)
      summaries.changed(to: replica.register.stamp)
    case .writeForced: lifecycle.writeForced()
    case .stampRepeated: gossip.stampRepeated()
    case .agreed(let stamp, let isOurs): replica.agreed(stamp, isOurs: isOurs, context, into: &outbox)
    case .decided(let request, let answer): outbox.emit(.answer(request, answer))
    case .timerExpired(let stamp): consensus?.submitEnd(of: stamp, context)
    case .timeLeftDue: consensus?.storeAgain(at: context.time)
    case .diskHangs: replica.storeHangs(into: &outbox)
    }
  }

  // MARK: Timers

  /// Lets each part act once if its deadline has come, and returns the earliest deadline after that.
  ///
  /// The detector comes before the parts that choose among active members. Pings for copies follow pushes, or a member
  /// that got a write by ping would push it on needlessly. Summaries come last, so that they include everything.
  private mutating func runTimers() -> Instant {
    let now = context.time
    let earliest = earliestDeadline()
    guard earliest <= now else { return earliest }
    if replica.timerDeadline(context) <= now {
      replica.checkTimer(context, into: &outbox)
      catchUp()
    }
    if lifecycle.deadline(context) <= now {
      lifecycle.advance(context, using: &generator, into: &outbox)
      catchUp()
    }
    if admission.deadline <= now {
      admission.advance(context, using: &generator, into: &outbox)
      passOnNews()
    }
    if detector.deadline(context.settings) <= now {
      detector.advance(&context, using: &generator, into: &outbox)
      catchUp()
    }
    if consensus?.deadline(isAuthoritative: lifecycle.gate.isAuthoritative, context) ?? .distantFuture <= now {
      consensus?.advance(
        shown: replica.register.stamp, timeLeft: replica.timeLeft(at: context.uptime),
        isAuthoritative: lifecycle.gate.isAuthoritative, context, using: &generator, into: &outbox)
      catchUp()
    }
    if gossip.deadline(context.settings) <= now {
      gossip.advance(replica.register.held, loss: detector.probe.loss, context, using: &generator, into: &outbox)
    }
    if replica.deadline <= now {
      replica.advance(readiness: lifecycle.readiness, context, using: &generator, into: &outbox)
      catchUp()
    }
    summaries.advance(replica.register.stamp, context, into: &outbox)
    return earliestDeadline()
  }

  /// The earliest deadline of any part. Inlined, or the compiler copies the whole node, 1.8 kB, after each event.
  @inline(__always)
  private func earliestDeadline() -> Instant {
    let members = min(lifecycle.deadline(context), admission.deadline, detector.deadline(context.settings))
    let value = min(
      replica.deadline, replica.timerDeadline(context),
      consensus?.deadline(isAuthoritative: lifecycle.gate.isAuthoritative, context) ?? .distantFuture)
    return min(members, min(gossip.deadline(context.settings), value, summaries.deadline))
  }

  // MARK: The outbox

  /// Returns the effects of this event, together with its datagrams.
  private mutating func emptyOutbox() -> [Effect] {
    assert(outbox.news.isEmpty, "a part has not heard what another one found out")
    for index in outbox.datagrams.indices {
      admission.prepare(&outbox.datagrams[index], context)
      send(outbox.datagrams[index])
    }
    outbox.datagrams.removeAll(keepingCapacity: true)
    if context.settings.voters != nil { outbox.orderAgreedResults() }
    defer { outbox.effects = [] }
    return outbox.effects
  }

  /// Encodes and sends a datagram, with the envelope and as many rumours as fit (see `MessageBuilder`).
  private mutating func send(_ datagram: Outgoing) {
    guard
      var builder = MessageBuilder(
        datagram, from: envelope(for: datagram), newsLimit: gossip.antiEntropy.pathSize.limit(at: context.time))
    else { return }
    // While we are isolated, our accusations prove nothing, so we send none.
    let isIsolated = detector.probe.isIsolated
    let accusation =
      isIsolated ? nil : detector.suspicions.accusation(of: datagram.recipient ?? datagram.destination, context)
    builder.addRecords(of: datagram, accusation: accusation, own: context.ownRecord)
    if !datagram.isBrief, !isIsolated, gossip.rumours.count > 0 {
      let rumours = gossip.takeRumours(
        room: builder.room, except: accusation?.address, hasEvidence: { detector.suspicions[$0]?.hasEvidence ?? false },
        context)
      builder.addNews(rumours)
    }
    let bytes = Wire.encode(builder.message, cluster: admission.cluster)
    if datagram.purpose == .join { admission.sentJoin(bytes, nonce: datagram.nonce) }
    outbox.counters.count(datagram.body.kind, .sent, bytes: bytes.count)
    outbox.emit(.send(bytes, to: datagram.destination))
  }

  /// A message without records: the body, and what every datagram says about this node.
  @inline(__always)
  private func envelope(for datagram: Outgoing) -> Message {
    var sender = Message.Sender(
      address: context.ourselves, incarnation: context.ownIncarnation,
      isAuthoritative: !lifecycle.isLeaving && lifecycle.gate.isAuthoritative,
      wantsIntroduction: datagram.introducesUs || datagram.expectedRecord != nil,
      isHeldBack: lifecycle.gate.isHeldBack(at: context.time))
    sender.cookie = admission.cookies.cookie(for: datagram.destination)
    sender.isLossy = detector.probe.isLossy
    var message = Message(
      sender: sender, stamp: .least, digest: context.members.digest, nonce: datagram.nonce, body: datagram.body)
    // An unverified peer gets no more bytes than it sent.
    let isBrief = datagram.limit != nil || datagram.isBrief
    replica.describe(in: &message, isBrief: isBrief, at: context.uptime)
    if !alarms.isEmpty, datagram.body == .ack { message.alarms = isBrief ? nil : alarms }
    message.challenge = datagram.challenge
    return message
  }
}
