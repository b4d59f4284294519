// The node's copy of the value: it takes clients' writes and other nodes' stamps, stores them, and answers clients.
//
// The stages of a write, and the type that handles each:
//
//   waits until the node knows what the cluster holds        PendingWrites
//   gets its stamp, on top of the latest write here          Register
//   waits for the disk, if there is one; nobody sees it yet  PendingWrites
//   is accepted: shown, answered and pushed                  Register
//   its client may wait until others hold it                 CopyWaits
//   ends by itself, if it is timed                           TimedWriteCountdown
//   may be overwritten by a concurrent write                 OwnWriteOutcomes

package struct Replica: Equatable, Sendable {
  package private(set) var register: Register
  var copies = CopyWaits()
  var poller = StatusPoller()
  /// Our last write, while no disk and no member is known to hold it or a greater stamp.
  package private(set) var unreplicatedWrite: Stamp?
  private var writes: PendingWrites
  private var skew: SkewReporter
  /// A member that has shown another initial value, so that `otherInitialValue` need not scan the list.
  private var differingMember: Address?
  /// Nil unless the stamp that we hold is timed.
  private var countdown: TimedWriteCountdown?
  private let processStart: Instant

  init(_ restored: StampWithLineage, timeLeft: Duration? = nil, hasDisk: Bool, at now: Instant, _ settings: Settings) {
    register = Register(restored, isAgreed: settings.voters != nil, at: now)
    writes = PendingWrites(hasDisk: hasDisk, diskTimeout: settings.diskTimeout, stored: restored.stamp)
    skew = SkewReporter(at: now)
    processStart = now
    countdown = restored.stamp.timer.map { TimedWriteCountdown(timeLeft ?? $0.duration, at: now, processStart: now) }
  }

  var diskFailure: String? { writes.failure }

  /// An active member's initial value, if it differs from ours and nobody has written.
  func otherInitialValue(_ context: Context) -> HealthSnapshot.InitialValue? {
    guard register.stamp.generation == 0, let index = differingMember.flatMap(context.members.index) else { return nil }
    let member = context.members[index]
    guard member.isActive, let stamp = member.stamp, stamp.generation == 0, stamp != register.stamp else { return nil }
    return HealthSnapshot.InitialValue(name: member.name, address: member.address, value: stamp.value)
  }

  // MARK: Clients

  /// Takes a client's write: at once if the node is authoritative, and otherwise when it becomes so. A node that lacks
  /// only a majority takes a forced write that needs nothing from the others.
  mutating func set(
    _ change: Write, _ request: RequestID, readiness: DetailedReadiness, isAuthoritative: Bool,
    _ context: Context, into outbox: inout Outbox
  ) {
    if readiness.refusesWrites {
      guard case .withoutMajority = readiness, ForcedWrite.standsAlone(change, onTopOf: register.latest.stamp, context)
      else { return outbox.emit(.answer(request, .notReady(readiness))) }
    }
    if let failure = writes.failure { return outbox.emit(.answer(request, .notStored(failure))) }
    guard writes.count < context.settings.maximumWaitingWrites else {
      return outbox.emit(.answer(request, .overloaded))
    }
    if isAuthoritative || readiness.refusesWrites {
      write(change, request, context, into: &outbox)
    } else {
      writes.add(change, request, at: context.time)
    }
  }

  /// Applies the writes that waited for the cluster's stamp, or refuses them if the node will not be ready soon.
  @inline(__always)
  mutating func releaseWrites(
    readiness: DetailedReadiness, isAuthoritative: Bool, _ context: Context, into outbox: inout Outbox
  ) {
    guard writes.awaitFirstStamp, isAuthoritative || readiness.refusesWrites else { return }
    for early in writes.takeEarly() {
      set(early.write, early.request, readiness: readiness, isAuthoritative: isAuthoritative, context, into: &outbox)
    }
  }

  private mutating func refuseEarlyWrites(_ readiness: DetailedReadiness, into outbox: inout Outbox) {
    for early in writes.takeEarly() { outbox.emit(.answer(early.request, .notReady(readiness))) }
  }

  private mutating func write(
    _ wanted: Write, _ request: RequestID, _ context: Context, into outbox: inout Outbox
  ) {
    // Only a sum can overflow, and that needs voters.
    guard let (value, timer) = try? wanted.change.applied(to: register.latest.stamp) else {
      return outbox.emit(.answer(request, .timerRunning(register.latest.stamp)))
    }
    let ceiling = context.ceiling.forMembers
    let forced = wanted.isForced ? ForcedWrite.generation(onTopOf: register.latest.stamp, context) : nil
    guard let write = register.write(value, timer: timer, forced: try? forced?.get(), ceiling: ceiling) else {
      return outbox.emit(.answer(request, .aboveCeiling(ceiling)))
    }
    let obstacle: ForcedWrite.ObstacleError? = if case .failure(let error) = forced { error } else { nil }
    guard !writes.hasDisk else {
      writes.add(write, request, notForced: obstacle)
      return store(context, into: &outbox)
    }
    register.accept(write, at: context.time, clock: context.clockMilliseconds)
    unreplicatedWrite = write.stamp
    if forced != nil { judge(accepted: write, context, into: &outbox) }
    publishOwnWrite(context, into: &outbox)
    outbox.emit(.answer(request, .done(write.stamp, notForced: obstacle)))
  }

  private mutating func judge(accepted write: StampWithLineage, _ context: Context, into outbox: inout Outbox) {
    report(register.judge(clock: context.clockMilliseconds), into: &outbox)
    if write.lineage.isForced { outbox.tell(.writeForced) }
  }

  private mutating func publishOwnWrite(_ context: Context, into outbox: inout Outbox) {
    beginCountdown(context)
    outbox.emit(.publish(register.stamp))
    outbox.tell(.stampChanged(.write))
  }

  /// Lets a client wait until enough members hold its write.
  mutating func waitForCopies(
    of stamp: Stamp, isForced: Bool, _ goal: CopyGoal, within time: Duration, _ request: RequestID,
    _ context: Context, into outbox: inout Outbox
  ) {
    let limit = context.settings.maximumCopyWaits
    if !copies.add(request, for: stamp, isForced: isForced, goal, within: time, at: context.time, limit: limit) {
      outbox.emit(.answer(request, .overloaded))
    }
  }

  // MARK: The disk

  /// Hands the newest stamp to the disk, if there is a disk that lacks it and is idle.
  private mutating func store(_ context: Context, into outbox: inout Outbox) {
    let latest = register.latest
    guard writes.beginStoring(latest.stamp, at: context.time) else { return }
    // The countdown of our own write begins when the disk has it.
    let left = latest.stamp == register.stamp ? timeLeft(at: context.uptime) : latest.stamp.timer?.duration
    outbox.emit(.store(latest.stamp, latest.lineage, timeLeft: left))
  }

  /// Accepts our writes up to the stamp that the disk has just stored.
  mutating func stored(_ context: Context, into outbox: inout Outbox) {
    let stored = writes.finishedStoring()
    let before = register.stamp
    for waiting in stored {
      register.accept(waiting.write, at: context.time, clock: context.clockMilliseconds)
      judge(accepted: waiting.write, context, into: &outbox)
    }
    if register.stamp != before { publishOwnWrite(context, into: &outbox) }
    for waiting in stored {
      outbox.emit(.answer(waiting.request, .done(waiting.write.stamp, notForced: waiting.notForced)))
    }
    store(context, into: &outbox)
  }

  /// Refuses writes from now on, because the disk has reported an error. Reads and gossip go on.
  mutating func storeFailed(_ reason: String, into outbox: inout Outbox) {
    if writes.error == nil { refuse(writes.failedStoring(reason), because: reason, into: &outbox) }
  }

  /// Refuses writes until the disk answers, because it has been silent for `Settings.diskTimeout`.
  mutating func storeHangs(into outbox: inout Outbox) {
    if writes.failure == nil { refuse(writes.gaveUpWaiting(), because: writes.silence, into: &outbox) }
  }

  private mutating func refuse(_ requests: [RequestID], because reason: String, into outbox: inout Outbox) {
    for request in requests { outbox.emit(.answer(request, .notStored(reason))) }
    register.withdraw()
    report(register.judge(), into: &outbox)
  }

  /// Puts our stamp into a message, with its time left and its durability.
  /// - Parameter isBrief: whether the message has no room for optional fields: a timer, or the stamp on our disk.
  @inline(__always)
  func describe(in message: inout Message, isBrief: Bool, at uptime: Instant) {
    message.sender.durability = writes.durability(of: register.stamp)
    // See `Message.withholdsStamp`. The receiver gets the stamp as soon as it is a member.
    guard countdown == nil || !isBrief else { return message.sender.isAuthoritative = false }
    message.stamp = register.stamp
    message.lineage = register.lineage
    message.timeLeft = timeLeft(at: uptime)
    guard message.sender.durability == .storing, !isBrief else { return }
    message.sender.stored = Message.StoredStamp(
      generation: writes.stored.generation, hash: Lineage.hash(of: writes.stored))
  }

  // MARK: Other nodes

  /// Merges a stamp that came through `/notify`, from anyone. A stamp above the ceiling for unverified peers is refused
  /// only if it is greater than ours, because members post the stamp that we hold too.
  mutating func notified(
    of write: StampWithLineage, by notifier: String, _ request: RequestID, _ context: Context, into outbox: inout Outbox
  ) {
    guard context.settings.voters == nil else {
      let isAhead = write.stamp > register.stamp
      return outbox.emit(.answer(request, isAhead ? .notAgreed(current: register.stamp) : .done(write.stamp)))
    }
    guard write.generation <= context.ceiling.forUnverifiedPeers || write.stamp <= register.stamp else {
      outbox.counters.drop(.notify)
      return outbox.emit(.answer(request, .aboveCeiling(context.ceiling.forUnverifiedPeers)))
    }
    merge(write, from: notifier, because: .stamp, context, into: &outbox)
    outbox.emit(.answer(request, .done(write.stamp)))
  }

  /// Shows a stamp that the voters have committed. Its proposer sends it to all.
  mutating func agreed(_ stamp: Stamp, isOurs: Bool, _ context: Context, into outbox: inout Outbox) {
    merge(StampWithLineage(stamp), from: "the voters", because: isOurs ? .write : .directMail, context, into: &outbox)
  }

  /// Merges the stamp of a datagram, unless it is above the ceiling.
  mutating func receive(_ incoming: Incoming, _ context: Context, into outbox: inout Outbox) {
    let message = incoming.message
    let now = context.time
    let member = incoming.listedProcess(in: context)
    if incoming.isStampTaken(context) {
      if let member, !message.withholdsStamp {
        trackPropagation(message.stamp, heldBy: member, before: incoming.previousStamp, context, into: &outbox)
      }
      // Only from a member: otherwise an unverified peer could keep us from passing the stamp on.
      let isSentToAll = message.body.kind == .directMail || message.body.kind == .consensus
      let cause: PushCause = isSentToAll && member != nil ? .directMail : .stamp
      merge(
        StampWithLineage(message.stamp, message.lineage),
        from: context.record(of: incoming.sender)?.name ?? incoming.sender.description, because: cause,
        timeLeft: message.timeLeft, context, into: &outbox)
    } else {
      outbox.counters.drop(.stamp)
      if member != nil { skew.differs(from: incoming.sender, at: message.stamp.generation, context, into: &outbox) }
    }
    if member != nil { copies.heard(message, at: now) }
    if message.sender.incarnation > context.ceiling.tolerated, incoming.member != nil {
      skew.differs(from: incoming.sender, at: message.sender.incarnation, context, into: &outbox)
    }
    if incoming.acknowledged == .copy { copies.answered(at: now) }
    // A stamp above the ceiling is no later value: we never take it, and its holder never takes ours.
    if incoming.acknowledged == .status, incoming.isStampTaken(context), let asked = incoming.request?.asked {
      poller.receive(message, askedAt: asked)
    }
  }

  private mutating func trackPropagation(
    _ stamp: Stamp, heldBy member: Int, before: Stamp?, _ context: Context, into outbox: inout Outbox
  ) {
    if let write = unreplicatedWrite, stamp >= write { unreplicatedWrite = nil }
    if stamp.generation == 0, stamp != register.stamp, otherInitialValue(context) == nil {
      differingMember = context.members[member].address
    }
    if stamp == register.stamp, before.map({ $0 < stamp }) ?? true { outbox.tell(.stampRepeated) }
  }

  /// Merges a stamp, and publishes and stores it if it is new. `timeLeft` is what its sender says of its timer.
  private mutating func merge(
    _ write: StampWithLineage, from notifier: @autoclosure () -> String, because cause: PushCause,
    timeLeft: Duration? = nil, _ context: Context, into outbox: inout Outbox
  ) {
    let held = register.stamp
    let stamp = write.stamp
    let isEnd = isEnd(stamp, context)
    let isNew = register.merge(write, at: context.time)
    if isNew { beginCountdown(context) }
    if let timeLeft, stamp == register.stamp { countdown?.shorten(to: timeLeft, at: context.uptime) }
    guard isNew else { return }
    report(register.judge(clock: context.clockMilliseconds), into: &outbox)
    outbox.emit(.publish(stamp))
    outbox.report(
      isEnd
        ? .timerEnded(held)
        : .valueChanged(from: held, to: stamp, notifier: notifier(), isForced: write.lineage.isForced))
    outbox.tell(.stampChanged(cause))
    store(context, into: &outbox)
  }

  private func report(_ losses: OwnWriteOutcomes.Losses, into outbox: inout Outbox) {
    if let last = losses.lastReplaced { outbox.report(.writesReplaced(through: last)) }
    for write in losses.overwritten { outbox.report(.writeOverwritten(write, by: register.stamp)) }
    if losses.unknown > 0 { outbox.report(.writesUnknown(losses.unknown, since: register.stamp)) }
  }

  // MARK: Timed writes

  /// The time left of our stamp's timer, by the clock of `Context.uptime`; nil if the stamp is not timed.
  func timeLeft(at uptime: Instant) -> Duration? { countdown?.timeLeft(at: uptime) }

  @inline(__always)
  func timerDeadline(_ context: Context) -> Instant {
    countdown.map { $0.deadline - context.stalled } ?? .distantFuture
  }

  /// Starts the countdown of a new stamp, if it is timed, and cancels that of the last one.
  private mutating func beginCountdown(_ context: Context) {
    countdown = register.stamp.timer.map { [processStart] in
      TimedWriteCountdown($0.duration, at: context.uptime, processStart: processStart)
    }
  }

  /// Ends a timed write whose time is up, or asks the voters to. This comes before each event, so that after a stall
  /// nothing is built on a value that has ended. Without voters we merge the end as if a member had sent it: it waits
  /// for no disk and is nobody's own write, and all nodes make the same one, on every side of a partition.
  @inline(__always)
  mutating func checkTimer(_ context: Context, into outbox: inout Outbox) {
    if countdown?.takeExpiry(at: context.uptime) == true, let end = register.held.end {
      if context.settings.voters == nil {
        merge(end, from: "timer", because: .stamp, context, into: &outbox)
      } else {
        outbox.tell(.timerExpired(register.stamp))
      }
    }
    guard countdown?.takeStoreRequest(at: context.uptime) == true else { return }
    writes.storeAgain()
    store(context, into: &outbox)
    outbox.tell(.timeLeftDue)
  }

  mutating func leave(_ context: Context) { countdown?.storeSoon(at: context.uptime) }

  /// Whether this stamp is the end of the timed one that we hold. With voters a client may write the very same stamp,
  /// so we also look at the time: the countdowns of two nodes differ by much less than the shortest timer.
  private func isEnd(_ stamp: Stamp, _ context: Context) -> Bool {
    guard let left = timeLeft(at: context.uptime), stamp == register.stamp.end else { return false }
    return context.settings.voters == nil || left < Stamp.Timer.durations.lowerBound / 2
  }

  // MARK: Time

  @inline(__always)
  var deadline: Instant { min(writes.earlyDeadline, writes.diskDeadline, min(copies.deadline, poller.deadline)) }

  /// Times out the writes of a starting node and a hung disk, and serves the clients that wait for members.
  mutating func advance(
    readiness: DetailedReadiness, _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    if writes.earlyDeadline <= context.time { refuseEarlyWrites(readiness, into: &outbox) }
    if writes.diskDeadline <= context.time { storeHangs(into: &outbox) }
    if poller.deadline <= context.time {
      poller.advance(register.stamp, context, mayPing: { copies.takeSparePing(at: context.time) }, into: &outbox)
    }
    guard copies.deadline <= context.time else { return }
    copies.advance(
      register.ancestry, of: register.latest.stamp, held: register.held,
      onOwnDisk: writes.hasDisk ? writes.stored : nil, context,
      using: &generator, into: &outbox)
  }

  /// Gives up a stamp that we accepted while our clock was wrong, and returns whether it did. No other node accepts
  /// that stamp, and nothing can be written on top of it. The greatest stamp that members hold replaces it. If none is
  /// known, the value stays and its generation starts over, so that it survives if all clocks were wrong.
  mutating func checkCeiling(_ context: Context, into outbox: inout Outbox) -> Bool {
    let ceiling = context.ceiling.forMembers
    let givenUp = register.stamp
    guard givenUp.generation > ceiling else { return false }
    let startedOver = Stamp(generation: 1, value: givenUp.value, timer: givenUp.timer)
    let stamp = context.members.greatestStamp(upTo: ceiling) ?? startedOver
    report(register.giveUp(for: stamp, at: context.time), into: &outbox)
    unreplicatedWrite = nil
    for request in writes.abandon() { outbox.emit(.answer(request, .aboveCeiling(ceiling))) }
    beginCountdown(context)
    outbox.emit(.retract(stamp))
    outbox.report(.stampGivenUp(givenUp, for: stamp))
    outbox.tell(.stampChanged(.stamp))
    store(context, into: &outbox)
    return true
  }
}
