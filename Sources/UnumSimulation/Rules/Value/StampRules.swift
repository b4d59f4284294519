// Checks that a process publishes only written stamps, in rising order, and records each of its writes with its base:
// the write that it was made on top of (see `WriteHistory`).

internal import UnumCore

/// The rules of the stamps of one process.
struct StampRules {
  private(set) var published: Stamp
  private(set) var losses = LossRules()
  /// The bases of the writes that wait for the disk, by generation.
  private var bases: [UInt64: TaggedStamp] = [:]
  /// The generations of writes that were made on top of another write of the same step.
  private var chainedGenerations: [ClosedRange<UInt64>] = []
  /// The `Step.latestWrite` of the previous step.
  private var previousLatest: TaggedStamp
  /// The changes of pending requests.
  private var changes: [RequestID: Write.Change] = [:]
  /// The requests for forced writes, and the stamps that the node has said it could not force.
  private var forcedRequests: Set<RequestID> = []
  private var unforcedStamps: Set<Stamp> = []
  /// The wall clock at the request of each forced write. With a disk, its result comes later.
  private var forcedAt: [RequestID: UInt64] = [:]
  /// For each step whose writes wait for the disk: the base of its first pending write, and its last write.
  private var batches: [(base: TaggedStamp, last: TaggedStamp)] = []

  init(_ write: TaggedStamp = TaggedStamp(.initial)) {
    published = write.stamp
    previousLatest = write
  }

  /// Checks a step's stamps. `released` is `Settings.released`, the earliest time that a correct clock can show.
  mutating func check(
    _ step: Step, released: UInt64, _ history: inout WriteHistory, _ findings: inout ViolationCollector
  ) {
    checkForced(step, released: released, history, &findings)
    rememberBase(of: step, &history)
    if case .writeRequested(let change, let request, _) = step.event { changes[request] = change }
    var held = step.previouslyShown.stamp
    var heldBefore = held
    var adopted: [TaggedStamp] = []
    // A twin of a timer's end may replace that end in the same step.
    if let end = step.previouslyShown.end, step.endsTimer(in: end.stamp) { adopted.append(end) }
    for effect in step.effects {
      switch effect {
      case .publish(let stamp):
        heldBefore = exchange(&held, with: stamp)
        if stamp <= published { findings.broken(.stampsGrow, "\(stamp) published after \(published)") }
        if !history.wasWritten(stamp) { findings.broken(.stampsAreWritten, "nobody wrote \(stamp)") }
        published = stamp
        adopted.append(step.write(with: stamp))
      case .retract(let stamp):
        let ceiling = GenerationCeiling(wall: step.wall, released: released).forMembers
        checkRetracted(to: stamp, ceiling: ceiling, &history, &findings)
        published = stamp
        held = stamp
      case .store(let stamp, let lineage, _) where lineage.isForced: history.recordForced(stamp)
      case .complete(let request, .done(let stamp, _)) where !step.hasVoters:
        // The result of a notify confirms no write of this node.
        if step.handlesNotify(request) { continue }
        let base = bases[stamp.generation] ?? step.write(with: heldBefore)
        recordAccepted(step.tags.tagged(stamp), of: request, to: base, &history, &findings)
      case .complete(let request, _): changes[request] = nil
      default: break
      }
    }
    // A twin is adopted without being published.
    if step.shownWrite != step.previouslyShown { adopted.append(step.shownWrite) }
    if step.latestWrite != previousLatest { adopted.append(step.latestWrite) }
    previousLatest = step.latestWrite
    for write in adopted { history.linkEnd(of: write) }
    losses.check(step, adopted: adopted, history, &findings)
    if step.shownStamp != published {
      findings.broken(.publishedIsHeld, "holds \(step.shownStamp), published \(published)")
    }
  }

  /// Adds an accepted write to the history, on top of its base, and checks it against its request.
  private mutating func recordAccepted(
    _ write: TaggedStamp, of request: RequestID, to base: TaggedStamp, _ history: inout WriteHistory,
    _ findings: inout ViolationCollector
  ) {
    let stamp = write.stamp
    let change = changes.removeValue(forKey: request)
    let isBaseOfNextWrite = chainedGenerations.contains { $0.contains(stamp.nextGeneration) }
    if isBaseOfNextWrite { bases[stamp.nextGeneration] = write }
    let batchBase = advanceBatch(past: write, &history)
    let wasForceRequested = forcedRequests.remove(request) != nil
    let isForced = wasForceRequested && !unforcedStamps.contains(stamp)
    losses.recordAccepted(write, isForced: isForced)
    if isForced {
      history.recordForced(stamp)
      // A forced write skips generations, so `bases` may have no entry for it, but its batch knows the base.
      return history.recordWrite(write, onTopOf: batchBase ?? base)
    }
    history.recordWrite(write, onTopOf: base)
    if let change { check(stamp, of: change, onTopOf: base.stamp, &findings) }
  }

  /// Takes a confirmed write out of its batch. Returns the write's base; nil if the write is in no batch.
  private mutating func advanceBatch(past write: TaggedStamp, _ history: inout WriteHistory) -> TaggedStamp? {
    var base: TaggedStamp?
    if let index = batches.lastIndex(where: { $0.base < write && write <= $0.last }) {
      base = batches[index].base
      batches[index].base = write
      if write < batches[index].last { history.recordPendingWrite(batches[index].last, onTopOf: write) }
    }
    batches.removeAll { $0.last <= write }
    return base
  }

  /// Checks that the node forces a write whenever its clock allows, and that a forced stamp is above all earlier ones.
  /// The second check skips writes that get their stamp in a later step, which happens only just after a start.
  private mutating func checkForced(
    _ step: Step, released: UInt64, _ history: WriteHistory, _ findings: inout ViolationCollector
  ) {
    // A forced write takes the wall clock's milliseconds as its generation. The clock must be set, and the stamp may be
    // about a second ahead of it at most.
    func clockAllowsForcing(_ wall: UInt64, _ stamp: Stamp) -> Bool {
      let isClockSet = wall >= released
      let maximumLeadMilliseconds: UInt64 = 1001
      return isClockSet && stamp.generation <= wall / 1000 + maximumLeadMilliseconds
    }
    for case .complete(let request, .done(let stamp, notForced: .some)) in step.effects {
      unforcedStamps.insert(stamp)
      let wallAtRequest = forcedAt[request] ?? step.wall
      guard clockAllowsForcing(wallAtRequest, stamp), clockAllowsForcing(step.wall, stamp) else { continue }
      findings.broken(.forcedWritesWin, "\(stamp) was not forced, although the clock allowed it")
    }
    guard case .writeRequested(_, let request, isForced: true) = step.event, !step.hasVoters else { return }
    forcedRequests.insert(request)
    forcedAt[request] = step.wall
    let hasNewLatest = step.latestWrite != previousLatest
    let hasMadeWrite = step.hasWriteWaitingForDisk ? hasNewLatest : step.accepts(step.latest)
    guard hasMadeWrite, clockAllowsForcing(step.wall, step.latest) else { return }
    let clockGeneration = step.wall / 1000
    // If the write did not take its generation from the clock, the other rules treat it as a plain write.
    if step.latest.generation < clockGeneration { forcedRequests.remove(request) }
    guard let rival = history.greatest(below: clockGeneration), rival >= step.latest else { return }
    findings.broken(.forcedWritesWin, "\(step.latest) was forced, and is not above \(rival)")
  }

  /// Records the base of a new write that waits for the disk. Several writes of one step are made on top of each other.
  private mutating func rememberBase(of step: Step, _ history: inout WriteHistory) {
    let isNewWrite = step.latestWrite != previousLatest
    guard step.hasWriteWaitingForDisk, isNewWrite else { return }
    let hasRetracted = step.effects.contains { if case .retract = $0 { true } else { false } }
    let base = hasRetracted ? step.shownWrite : max(previousLatest, step.shownWrite)
    history.recordPendingWrite(step.latestWrite, onTopOf: base)
    // A forced write replaces its node's earlier writes at once, even if its disk never stores it.
    if case .writeRequested(_, _, isForced: true) = step.event { history.recordForced(step.latest) }
    let firstGeneration = base.stamp.nextGeneration
    bases[firstGeneration] = base
    batches.append((base, step.latestWrite))
    let mayHaveSeveralWrites = firstGeneration < step.latest.generation
    if mayHaveSeveralWrites { chainedGenerations.append((firstGeneration + 1)...step.latest.generation) }
  }

  /// Checks the parts of a write that depend on its base: a generation above the end of the base's timer, the default
  /// `then` of a timed write, and the bits that `setBit` leaves alone.
  private func check(_ stamp: Stamp, of change: Write.Change, onTopOf base: Stamp, _ findings: inout ViolationCollector)
  {
    if let end = base.end, stamp.generation <= end.generation {
      return findings.broken(.endsUndoNoWrite, "\(stamp) is written on top of \(base), whose end may replace it")
    }
    // The value of a `.set` does not depend on the base.
    if case .set = change { return }
    guard stamp != change.expectedStamp(onTopOf: base) else { return }
    findings.broken(.resultsAreTrue, "\(change.description) on top of \(base) was accepted as \(stamp)")
  }

  /// Checks a retraction. A node may give up a stamp only if its generation is above the ceiling that the clock allows.
  /// The replacement is either a stamp that somebody wrote, or the old value with generation 1.
  private func checkRetracted(
    to stamp: Stamp, ceiling: UInt64, _ history: inout WriteHistory, _ findings: inout ViolationCollector
  ) {
    let isJustified = published.generation > ceiling && stamp.generation <= ceiling
    if !isJustified {
      findings.broken(.stampsGrow, "\(published) was given up for \(stamp)")
    }
    if stamp == Stamp(generation: 1, value: published.value) { history.allow(stamp) }
    if !history.wasWritten(stamp) { findings.broken(.stampsAreWritten, "nobody wrote \(stamp)") }
  }

  /// How many accepted writes are certainly lost, if the latest write is final.
  func lossCount(_ history: WriteHistory) -> Int { losses.count(in: previousLatest, history) }
}
