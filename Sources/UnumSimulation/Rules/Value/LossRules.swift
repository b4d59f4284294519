// Checks a process's account of its lost writes against the `WriteHistory`.
//
// A write is kept by what was written on top of it, by a greater write with its value and timer that its process has
// held since, and by whatever keeps those. Any other write is lost, and its process must say so.

internal import UnumCore

/// The rules about the lost writes of one process.
struct LossRules {
  private(set) var overwritten: Set<Stamp> = []
  /// The accepted writes, and whether each was forced.
  private var accepted: [TaggedStamp: Bool] = [:]
  /// All writes that the process has made or adopted.
  private var held: Set<TaggedStamp> = []
  /// The latest accepted write, followed by the writes since then that keep it. Empty once the write is lost.
  private var keepers: [TaggedStamp] = []

  mutating func recordAccepted(_ write: TaggedStamp, isForced: Bool) {
    accepted[write] = isForced
    held.insert(write)
    keepers = [write]
  }

  /// Checks a step, after its accepted writes are recorded. `adopted` has the writes that the process held in it.
  mutating func check(
    _ step: Step, adopted: [TaggedStamp], _ history: WriteHistory, _ findings: inout ViolationCollector
  ) {
    for case .report(.writeOverwritten(let stamp, let winner)) in step.effects {
      let own = step.tags.tagged(stamp)
      let write = accepted[own] == nil ? step.write(with: stamp) : own
      checkOverwritten(write, by: step.write(with: winner), step, history, &findings)
    }
    held.formUnion(adopted)
    guard let write = keepers.first else { return }
    if step.reportsLoss(of: write.stamp) { return keepers.removeAll() }
    if keepers.last == step.latestWrite { return }
    // The shown write may have come earlier, while the accepted one waited for the disk.
    for candidate in adopted + [step.shownWrite] where keepers.last != candidate && isKept(by: candidate, history) {
      keepers.append(candidate)
    }
    if keepers.last == step.latestWrite { return }
    guard isKept(by: step.latestWrite, history) || history.hasHashCollision else {
      return findings.broken(.lossIsTold, "\(write.stamp) was replaced by \(step.latest)")
    }
    keepers.append(step.latestWrite)
  }

  private func isKept(by write: TaggedStamp, _ history: WriteHistory) -> Bool {
    keepers.reversed().contains { keeper in
      let isRepetition = write > keeper && write.stamp.hasSameContent(as: keeper.stamp)
      return isRepetition || history.mayBe(write, onTopOf: keeper)
    }
  }

  /// Checks a report that one of the process's writes was overwritten.
  private mutating func checkOverwritten(
    _ write: TaggedStamp, by winner: TaggedStamp, _ step: Step, _ history: WriteHistory,
    _ findings: inout ViolationCollector
  ) {
    // A node judges by its latest write, which may still wait for the disk.
    let isKept = history.certainlyKeeps(write, in: winner) && history.certainlyKeeps(write, in: step.latestWrite)
    if isKept, winner == write.end {
      return findings.broken(.endsAreNoCollisions, "\(write.stamp) is reported as overwritten by its own end")
    }
    let isFirstReport = overwritten.insert(write.stamp).inserted
    let isPlausible = isFirstReport && accepted[write] != nil && winner >= write && !isKept
    if isPlausible || history.hasHashCollision { return }
    findings.broken(.lossIsTrue, "\(write.stamp) is reported as overwritten by \(winner.stamp)")
  }

  /// How many accepted writes are certainly lost, if `final` is the last write. Plain writes below a forced one are not
  /// counted, because it may have replaced them on purpose.
  func count(in final: TaggedStamp, _ history: WriteHistory) -> Int {
    guard let first = accepted.keys.min() else { return 0 }
    var kept: Set<TaggedStamp> = []
    var keptContents: Set<Stamp> = []
    for write in held.union([final]).sorted(by: >) {
      let content = Stamp(generation: 0, value: write.stamp.value, timer: write.stamp.timer)
      guard write == final || kept.contains(write) || keptContents.contains(content) else { continue }
      keptContents.insert(content)
      guard history.insertPath(to: write, from: first, into: &kept) else { return 0 }
    }
    return accepted.count { write, isForced in
      let mayBeReplaced = !isForced && write.stamp.generation < history.greatestForcedGeneration
      return !kept.contains(write) && !mayBeReplaced
    }
  }
}

extension Step {
  /// Whether this step says that the process's last write, with this stamp, is lost or may be.
  fileprivate func reportsLoss(of stamp: Stamp) -> Bool {
    effects.contains { effect in
      switch effect {
      case .report(.writeOverwritten), .report(.writesUnknown), .retract: true
      case .report(.writesReplaced(let last)): last >= stamp
      default: false
      }
    }
  }
}
