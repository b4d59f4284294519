// Checks that a process publishes only written stamps, in rising order, and accounts for its overwritten writes.
// A write's base is the stamp that it was made on top of (see `WriteHistory`).

internal import UnumCore

/// The rules of the stamps of one process.
struct StampRules {
  private(set) var published: Stamp
  /// The accepted writes, and which of them were reported as overwritten.
  private var accepted: Set<Stamp> = []
  private(set) var overwritten: Set<Stamp> = []
  /// The bases of the writes that wait for the disk, by generation.
  private var bases: [UInt64: Stamp] = [:]
  /// The generations of writes that were made on top of another write of the same step.
  private var chainedGenerations: [ClosedRange<UInt64>] = []
  /// The `Step.latest` of the previous step.
  private var previousLatest: Stamp
  /// The latest accepted write; nil once it was retracted, or a loss was reported.
  private var survivingWrite: Stamp?
  /// The changes of pending requests.
  private var changes: [RequestID: Write.Change] = [:]
  /// The requests for forced writes, and the stamps that the node has said it could not force.
  private var forcedRequests: Set<RequestID> = []
  private var unforcedStamps: Set<Stamp> = []
  /// The wall clock at the request of each forced write. With a disk, its result comes later.
  private var forcedAt: [RequestID: UInt64] = [:]
  /// The accepted writes that were forced.
  private var acceptedForced: Set<Stamp> = []
  /// For each step whose writes wait for the disk: the base of its first pending write, and its last write.
  private var batches: [(base: Stamp, last: Stamp)] = []

  init(_ stamp: Stamp = .initial) {
    published = stamp
    previousLatest = stamp
  }

  /// Checks a step's stamps. `released` is `Settings.released`, the earliest time that a correct clock can show.
  mutating func check(
    _ step: Step, released: UInt64, _ history: inout WriteHistory, _ findings: inout ViolationCollector
  ) {
    checkForced(step, released: released, history, &findings)
    rememberBase(of: step, &history)
    if case .writeRequested(let change, let request, _) = step.event { changes[request] = change }
    var previouslyPublished = published
    for effect in step.effects {
      switch effect {
      case .publish(let stamp):
        previouslyPublished = published
        checkPublished(stamp, history, hasWriteWaitingForDisk: step.hasWriteWaitingForDisk, &findings)
        published = stamp
      case .retract(let stamp):
        let ceiling = GenerationCeiling(wall: step.wall, released: released).forMembers
        checkRetracted(to: stamp, ceiling: ceiling, &history, &findings)
        published = stamp
        survivingWrite = nil
      case .report(.writeOverwritten(let write, let winner)):
        checkOverwritten(write, by: winner, step, history, &findings)
      case .store(let stamp, let lineage, _) where lineage.isForced: history.recordForcedStore(stamp)
      case .complete(let request, .done(let stamp, _)) where !step.hasVoters:
        // The result of a notify confirms no write of this node.
        if step.handlesNotify(request) { continue }
        survivingWrite = overwritten.contains(stamp) ? nil : stamp
        accepted.insert(stamp)
        let base = bases[stamp.generation] ?? previouslyPublished
        recordAccepted(stamp, of: request, to: base, &history, &findings)
      case .complete(let request, _): changes[request] = nil
      default: break
      }
    }
    if step.shownStamp != published {
      findings.broken(.publishedIsHeld, "holds \(step.shownStamp), published \(published)")
    }
  }

  /// Checks a report that one of the process's writes was overwritten.
  private mutating func checkOverwritten(
    _ write: Stamp, by winner: Stamp, _ step: Step, _ history: WriteHistory, _ findings: inout ViolationCollector
  ) {
    if winner == write.end, history.certainlyKeeps(write, in: winner) {
      findings.broken(.endsAreNoCollisions, "\(write) is reported as overwritten by its own end")
      return
    }
    survivingWrite = nil
    let isFirstReport = overwritten.insert(write).inserted
    // A write that was overwritten while it waited for the disk is reported just before its result.
    let wasAcceptedHere = accepted.contains(write) || step.accepts(write)
    let isForced = acceptedForced.contains(write)
    let isKept = winner != write && history.certainlyKeeps(write, isForced: isForced, in: winner)
    let mayBeLost = winner >= write && !isKept
    let isPlausible = isFirstReport && wasAcceptedHere && mayBeLost
    if isPlausible { return }
    findings.broken(.lossIsTrue, "\(write) is reported as overwritten by \(winner)")
  }

  /// Adds an accepted write to the history, on top of its base, and checks it against its request.
  private mutating func recordAccepted(
    _ stamp: Stamp, of request: RequestID, to base: Stamp, _ history: inout WriteHistory,
    _ findings: inout ViolationCollector
  ) {
    let change = changes.removeValue(forKey: request)
    let isBaseOfNextWrite = chainedGenerations.contains { $0.contains(stamp.nextGeneration) }
    if isBaseOfNextWrite { bases[stamp.nextGeneration] = stamp }
    let batchBase = advanceBatch(past: stamp)
    let wasForceRequested = forcedRequests.remove(request) != nil
    if wasForceRequested, !unforcedStamps.contains(stamp) {
      acceptedForced.insert(stamp)
      // A forced write skips generations, so `bases` may have no entry for it, but its batch knows the base.
      history.recordWrite(stamp, onTopOf: batchBase ?? base, isForced: true)
      return
    }
    history.recordWrite(stamp, onTopOf: base)
    if let change { check(stamp, of: change, onTopOf: base, &findings) }
  }

  /// Takes a confirmed write out of its batch. Returns the write's base; nil if the write is in no batch.
  private mutating func advanceBatch(past write: Stamp) -> Stamp? {
    var base: Stamp?
    if let index = batches.lastIndex(where: { $0.base < write && write <= $0.last }) {
      base = batches[index].base
      batches[index].base = write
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
    let hasNewLatest = step.latest != previousLatest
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
    defer { previousLatest = step.latest }
    let isNewWrite = step.latest != previousLatest
    guard step.hasWriteWaitingForDisk, isNewWrite else { return }
    let base = max(previousLatest, step.shownStamp)
    history.recordPendingWrite(step.latest, onTopOf: base)
    bases[base.nextGeneration] = base
    batches.append((base, step.latest))
    let mayHaveSeveralWrites = base.nextGeneration < step.latest.generation
    if mayHaveSeveralWrites {
      chainedGenerations.append((base.nextGeneration + 1)...step.latest.generation)
    }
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

  /// Checks a published stamp.
  private func checkPublished(
    _ stamp: Stamp, _ history: WriteHistory, hasWriteWaitingForDisk: Bool, _ findings: inout ViolationCollector
  ) {
    if stamp <= published { findings.broken(.stampsGrow, "\(stamp) published after \(published)") }
    if !history.wasWritten(stamp) { findings.broken(.stampsAreWritten, "nobody wrote \(stamp)") }
    // A newer write that waits for the disk keeps the earlier ones, so the node need not report a loss.
    guard !hasWriteWaitingForDisk, let survivingWrite else { return }
    if survivingWrite.generation == stamp.generation, survivingWrite != stamp {
      findings.broken(.lossIsTold, "\(survivingWrite) was replaced by \(stamp)")
    }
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

  /// How many accepted writes are certainly lost, if the published stamp is final. Plain writes that precede a forced
  /// one are not counted.
  func losses(_ history: WriteHistory) -> Int {
    let path = history.path(to: published)
    let lostForced = acceptedForced.count { !history.possibleKeepers(of: $0, isForced: true).contains(published) }
    let lostPlain = accepted.subtracting(acceptedForced).count(where: path.certainlyOmits)
    return lostForced + lostPlain
  }
}

extension Step {
  /// Whether this step confirms this write to a client.
  fileprivate func accepts(_ write: Stamp) -> Bool {
    effects.contains { effect in
      if case .complete(_, .done(write, _)) = effect { true } else { false }
    }
  }
}
