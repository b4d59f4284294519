// How a node handles the value: writes from clients, stamps from members and strangers, and the consequences of a
// change.

extension Node {
  /// The stamp that this node holds.
  package var stamp: Stamp { register.stamp }

  /// Handles a client's write. We accept it at once, or once we know the cluster's stamp or have waited long enough.
  mutating func handleWrite(_ value: Int64, _ request: RequestID) {
    if announcedReadiness.refusesWrites { return emit(.answer(request, .notReady(announcedReadiness))) }
    if let failure = writes.failure { return emit(.answer(request, .notStored(failure))) }
    guard writes.count < context.settings.maximumWaitingWrites else { return emit(.answer(request, .overloaded)) }
    if readiness.vouches { write(value, request) } else { writes.add(value, request, at: context.time) }
  }

  /// Accepts a write, and pushes it.
  private mutating func write(_ value: Int64, _ request: RequestID) {
    let ceiling = context.ceiling.forMembers
    guard let write = register.write(value, ceiling: ceiling) else {
      return emit(.answer(request, .aboveCeiling(ceiling)))
    }
    guard !writes.hasDisk else {
      writes.add(write, request)
      return store()
    }
    register.accept(write, at: context.time)
    emit(.publish(write.stamp))
    emit(.answer(request, .accepted(write.stamp)))
    spreadTime.wrote(write.stamp, at: context.time)
    stampChanged(because: .write)
  }

  /// Hands the newest stamp to the disk, unless the disk is busy.
  private mutating func store() {
    let latest = register.latest
    if writes.beginStoring(latest.stamp, at: context.time) { emit(.store(latest.stamp, latest.lineage)) }
  }

  /// The disk has stored the stamp, so our writes up to that one become visible.
  mutating func finishStoring() {
    let (stored, before) = (writes.finishedStoring(), register.stamp)
    for (write, _) in stored {
      register.accept(write, at: context.time)
      report(register.judge())
    }
    let isNews = register.stamp != before
    if isNews {
      emit(.publish(register.stamp))
      spreadTime.wrote(register.stamp, at: context.time)
    }
    for (write, request) in stored { emit(.answer(request, .accepted(write.stamp))) }
    if isNews { stampChanged(because: .write) } else { store() }
  }

  /// The disk failed. Reading, gossip and everything else go on.
  mutating func stopStoring(_ reason: String) {
    guard writes.failure == nil else { return }
    let requests = writes.failedStoring(reason)
    register.withdraw()
    report(register.judge())
    for request in requests { emit(.answer(request, .notStored(reason))) }
    emit(.report(.storeFailed(reason)))
  }

  /// A client wants to know about the copies of its write.
  mutating func handleCopiesWanted(
    _ stamp: Stamp, _ goal: CopyGoal, within time: Duration, _ request: RequestID
  ) {
    let limit = context.settings.maximumCopyWaits
    if !copies.add(request, for: stamp, goal, within: time, at: context.time, limit: limit) {
      emit(.answer(request, .overloaded))
    }
  }

  /// Accepts the writes that waited for the cluster's stamp once the wait is over, and refuses them if it will not end
  /// soon.
  mutating func releaseWrites() {
    guard writes.awaitFirstStamp else { return }
    if announcedReadiness.refusesWrites { return refuseEarlyWrites() }
    if readiness.vouches { for (value, request) in writes.takeEarly() { write(value, request) } }
  }

  mutating func refuseEarlyWrites() {
    for (_, request) in writes.takeEarly() { emit(.answer(request, .notReady(announcedReadiness))) }
  }

  /// Handles a stamp that came through `/notify`, from anyone. If ours is above the ceiling for strangers, members
  /// still post it, and that changes nothing.
  mutating func handleNotify(_ stamp: Stamp, _ lineage: Lineage, by notifier: String, _ request: RequestID) {
    guard stamp.generation <= context.ceiling.forStrangers || stamp <= register.stamp else {
      counters.drop(.notify)
      return emit(.answer(request, .aboveCeiling(context.ceiling.forStrangers)))
    }
    merge(stamp, lineage, notifier: notifier, because: .stamp)
    emit(.answer(request, .accepted(stamp)))
  }

  /// Merges the stamp of an accepted datagram. Returns false, and ignores the stamp, if it is above the ceiling.
  mutating func receiveStamp(in message: Message, from member: Int?, name: String) -> Bool {
    let stamp = message.stamp
    guard stamp.generation <= context.ceiling.forMembers else {
      counters.drop(.stamp)
      if let member {
        clockDiffers(from: context.members[member].address, at: stamp.generation)
      }
      return false
    }
    if let member {
      let (before, active) = (context.members[member].stamp, context.members.activeCount)
      if let time = spreadTime.heard(stamp, before: before, of: active, at: context.time) { counters.spread(in: time) }
      context.members.observe(at: member) { $0.showed(stamp) }
      if stamp == register.stamp, before.map({ $0 < stamp }) ?? true { push.receivedDuplicate() }
    }
    // Only from a member: otherwise a stranger could keep us from passing the stamp on.
    let isDirectMail = message.body == .directMail && member != nil
    merge(stamp, message.lineage, notifier: name, because: isDirectMail ? .directMail : .stamp)
    if stamp == register.stamp { settleWrites() }
    return true
  }

  /// Merges a stamp into ours and reports the result.
  private mutating func merge(_ stamp: Stamp, _ lineage: Lineage, notifier: String, because cause: Push.Cause) {
    if register.isNewTie(stamp) {
      let held = register.stamp
      emit(.report(.concurrentWrites(kept: max(stamp, held), dropped: min(stamp, held))))
    }
    let previous = register.stamp
    guard register.merge(Write(stamp, lineage), at: context.time) else { return }
    report(register.judge())
    emit(.publish(stamp))
    emit(.report(.valueChanged(from: previous, to: stamp, notifier: notifier)))
    stampChanged(because: cause)
  }

  /// Reports what happened to our own writes.
  private mutating func report(_ verdict: OwnWrites.Verdict) {
    for write in verdict.overwritten { emit(.report(.writeOverwritten(write, by: register.stamp))) }
    if verdict.unknown > 0 { emit(.report(.writesUnknown(verdict.unknown, since: register.stamp))) }
  }

  /// Notes when all members hold our writes. One that waits for the disk is not among them yet.
  private mutating func settleWrites() {
    guard register.ownWrites.isUnsettled, writes.count == 0,
      context.members.allHold(register.stamp, except: context.ownIndex)
    else { return }
    register.settle()
  }

  private mutating func stampChanged(because cause: Push.Cause) {
    if writes.hasDisk { store() }
    summaries.changed()
    // A lone node has nobody to push to; a newcomer will cause a push anyway.
    if context.members.count > 1 { push.changed(cause, at: context.time, context.settings) }
  }

  /// Gives up a stamp that we accepted while our clock was wrong. No other node accepts that stamp, and nothing can be
  /// written on top of it. The greatest stamp that members hold replaces it. If none is known, the value stays and its
  /// generation starts over, so that it survives if all clocks were wrong.
  mutating func giveUpStampIfAboveCeiling() {
    let ceiling = context.ceiling.forMembers
    guard register.stamp.generation > ceiling else { return }
    let givenUp = register.stamp
    let best = context.members.forgetStamps(above: ceiling)
    let stamp = best ?? Stamp(generation: 1, value: givenUp.value)
    let verdict = register.giveUp(for: stamp, at: context.time)
    for request in writes.abandon() { emit(.answer(request, .aboveCeiling(ceiling))) }
    report(verdict)
    emit(.retract(stamp))
    emit(.report(.stampGivenUp(givenUp, for: stamp)))
    stampChanged(because: .stamp)
  }

  /// A member's incarnation or generation shows that its clock is far ahead, or ours far behind.
  mutating func clockDiffers(from member: Address, at claimed: UInt64) {
    // Compare with the wall clock, not the effective clock, or a clock that is far behind would seem less wrong.
    skew.differs(from: member, by: claimed - min(claimed, context.now.wall), context, into: &outbox)
  }
}
