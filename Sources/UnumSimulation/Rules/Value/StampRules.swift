// Checks that a process publishes only written stamps, in rising order, and accounts for its overwritten writes.

internal import UnumCore

/// The rules of the stamps of one process.
struct StampRules {
  private(set) var published: Stamp
  /// The accepted writes, and which of them were reported as overwritten.
  private var accepted: Set<Stamp> = []
  private(set) var overwritten: Set<Stamp> = []
  /// The bases of the writes that wait for the disk, by generation.
  private var bases: [UInt64: Stamp] = [:]
  /// Generations whose write was made in one step with the one before, and on top of it.
  private var chained: [ClosedRange<UInt64>] = []
  /// The base of the next write.
  private var latest: Stamp
  /// The latest write that was accepted.
  private var ownWrite: Stamp?
  /// The changes of unanswered requests.
  private var changes: [RequestID: Write.Change] = [:]
  /// The requests for forced writes, and the stamps that the node has said it could not force.
  private var forced: Set<RequestID> = []
  private var unforced: Set<Stamp> = []
  /// The wall clock at the request of each forced write. With a disk, its answer comes later.
  private var forcedAt: [RequestID: UInt64] = [:]
  /// The accepted writes that were forced.
  private var acceptedForced: Set<Stamp> = []
  /// For each step whose writes wait for the disk: the base of its first unanswered write, and its last write.
  private var batches: [(base: Stamp, last: Stamp)] = []

  init(_ stamp: Stamp = .initial) {
    published = stamp
    latest = stamp
  }

  /// Checks a step's stamps. `released` is the setting from which the node derives its ceiling.
  mutating func check(
    _ step: Step, released: UInt64, _ history: inout WriteHistory, _ findings: inout ViolationCollector
  ) {
    checkForced(step, released: released, history, &findings)
    rememberBase(of: step)
    if case .writeRequested(let change, let request, _) = step.event { changes[request] = change }
    var before = published
    for effect in step.effects {
      switch effect {
      case .publish(let stamp):
        before = published
        checkPublished(stamp, history, isLatest: step.latest == step.stamp, &findings)
        published = stamp
      case .retract(let stamp):
        let ceiling = GenerationCeiling(wall: step.wall, released: released).forMembers
        checkRetracted(to: stamp, ceiling: ceiling, &history, &findings)
        published = stamp
        ownWrite = nil
      case .report(.writeOverwritten(let write, let winner))
      where winner == write.end && history.certainlyKeeps(write, winner):
        findings.broken(.endsAreNoCollisions, "\(write) is reported as overwritten by its own end")
      case .report(.writeOverwritten(let write, let winner)):
        ownWrite = nil
        // A write that was overwritten while it waited for the disk is reported just before it is answered.
        let isOurs = accepted.contains(write) || step.effects.contains { $0.isAcceptance(of: write) }
        let isKept = winner != write && history.certainlyKeeps(write, isForced: acceptedForced.contains(write), winner)
        if !overwritten.insert(write).inserted || !isOurs || winner < write || isKept {
          findings.broken(.lossIsTrue, "\(write) is reported as overwritten by \(winner)")
        }
      case .store(let stamp, let lineage, _) where lineage.isForced: history.storesForced(stamp)
      case .answer(let request, .done(let stamp, _)) where !step.hasVoters:
        if case .notified(_, _, _, request) = step.event { break }
        ownWrite = overwritten.contains(stamp) ? nil : stamp
        accepted.insert(stamp)
        link(stamp, of: request, to: bases[stamp.generation] ?? before, &history, &findings)
      case .answer(let request, _): changes[request] = nil
      default: break
      }
    }
    if step.stamp != published { findings.broken(.publishedIsHeld, "holds \(step.stamp), published \(published)") }
  }

  private mutating func link(
    _ stamp: Stamp, of request: RequestID, to base: Stamp, _ history: inout WriteHistory,
    _ findings: inout ViolationCollector
  ) {
    let change = changes.removeValue(forKey: request)
    if chained.contains(where: { $0.contains(stamp.nextGeneration) }) { bases[stamp.nextGeneration] = stamp }
    let batch = batches.lastIndex { $0.base < stamp && stamp <= $0.last }
    let batchBase = batch.map { exchange(&batches[$0].base, with: stamp) }
    batches.removeAll { $0.last <= stamp }
    guard forced.remove(request) == nil || unforced.contains(stamp) else {
      acceptedForced.insert(stamp)
      return history.wrote(stamp, onTopOf: batchBase ?? base, isForced: true)
    }
    history.wrote(stamp, onTopOf: base)
    if let change { check(stamp, of: change, onTopOf: base, &findings) }
  }

  /// Checks a forced write that gets its stamp at once, as all do but those in a node's first moments.
  private mutating func checkForced(
    _ step: Step, released: UInt64, _ history: WriteHistory, _ findings: inout ViolationCollector
  ) {
    let allows = { (wall: UInt64, stamp: Stamp) in wall >= released && stamp.generation <= wall / 1000 + 1001 }
    for case .answer(let request, .done(let stamp, .some)) in step.effects {
      unforced.insert(stamp)
      guard allows(forcedAt[request] ?? step.wall, stamp), allows(step.wall, stamp) else { continue }
      findings.broken(.forcedWritesWin, "\(stamp) was not forced, although the clock allowed it")
    }
    guard case .writeRequested(_, let request, true) = step.event, !step.hasVoters else { return }
    forced.insert(request)
    forcedAt[request] = step.wall
    let isMade =
      step.latest == step.stamp ? step.effects.contains { $0.isAcceptance(of: step.latest) } : step.latest != latest
    guard isMade, allows(step.wall, step.latest) else { return }
    // A write that did not take the clock is this rule's concern. The other rules treat it as a plain write.
    if step.latest.generation < step.wall / 1000 { forced.remove(request) }
    guard let rival = history.greatest(below: step.wall / 1000), rival >= step.latest else { return }
    findings.broken(.forcedWritesWin, "\(step.latest) was forced, and is not above \(rival)")
  }

  /// Records the base of a write that nobody sees yet. Several writes of one step are made on top of each other.
  private mutating func rememberBase(of step: Step) {
    defer { latest = step.latest }
    guard step.latest != step.stamp, step.latest != latest else { return }
    let base = max(latest, step.stamp)
    bases[base.nextGeneration] = base
    batches.append((base, step.latest))
    if base.nextGeneration < step.latest.generation {
      chained.append(base.nextGeneration + 1...step.latest.generation)
    }
  }

  /// Checks what depends on the stamp before a write: its place above an end, what follows by default, the other bits.
  private func check(_ stamp: Stamp, of change: Write.Change, onTopOf base: Stamp, _ findings: inout ViolationCollector)
  {
    if let end = base.end, stamp.generation <= end.generation {
      return findings.broken(.endsUndoNoWrite, "\(stamp) is written on top of \(base), whose end may replace it")
    }
    if case .set = change { return }
    guard stamp != change.expectedStamp(onTopOf: base) else { return }
    findings.broken(.answersAreTrue, "\(change.inWords) on top of \(base) was accepted as \(stamp)")
  }

  /// Checks a published stamp. `isLatest` is false while a write waits for the disk; such a write is on top of the
  /// earlier ones, and keeps them from being lost.
  private func checkPublished(
    _ stamp: Stamp, _ history: WriteHistory, isLatest: Bool, _ findings: inout ViolationCollector
  ) {
    if stamp <= published { findings.broken(.stampsGrow, "\(stamp) published after \(published)") }
    if !history.wasWritten(stamp) { findings.broken(.stampsAreWritten, "nobody wrote \(stamp)") }
    if isLatest, let own = ownWrite, own.generation == stamp.generation, own != stamp {
      findings.broken(.lossIsTold, "\(own) was replaced by \(stamp)")
    }
  }

  /// Checks a retraction. A node gives up a stamp only if its clock no longer allows it, and then takes one that was
  /// written, or the first generation of the value that it had.
  private func checkRetracted(
    to stamp: Stamp, ceiling: UInt64, _ history: inout WriteHistory, _ findings: inout ViolationCollector
  ) {
    if published.generation <= ceiling || stamp.generation > ceiling {
      findings.broken(.stampsGrow, "\(published) was given up for \(stamp)")
    }
    if stamp == Stamp(generation: 1, value: published.value) { history.mayHold(stamp) }
    if !history.wasWritten(stamp) { findings.broken(.stampsAreWritten, "nobody wrote \(stamp)") }
  }

  /// How many accepted writes the published stamp certainly does not keep, without plain ones before a forced one.
  func losses(_ history: WriteHistory) -> Int {
    let way = history.way(to: published)
    let lostForced = acceptedForced.count { !history.possibleKeepers(of: $0, isForced: true).contains(published) }
    return lostForced + accepted.subtracting(acceptedForced).count { way.passes($0) == false }
  }
}

extension Effect {
  fileprivate func isAcceptance(of write: Stamp) -> Bool {
    if case .answer(_, .done(write, _)) = self { true } else { false }
  }
}
