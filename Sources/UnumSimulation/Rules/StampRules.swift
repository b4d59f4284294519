// What a process publishes: stamps that somebody wrote, each greater than the one before, and an account of its
// overwritten writes.

internal import UnumCore

/// The rules of the stamps of one process.
struct StampRules {
  private(set) var published: Stamp
  /// The accepted writes, and which of them were reported as overwritten.
  private var accepted: Set<Stamp> = []
  private(set) var overwritten: Set<Stamp> = []
  /// What the writes that wait for the disk were made on top of, by generation.
  private var bases: [UInt64: Stamp] = [:]
  /// Generations whose write was made in one step with the one before, and on top of it.
  private var chained: Set<UInt64> = []
  /// What the next write is made on top of.
  private var latest: Stamp
  /// The latest write that was accepted.
  private var ownWrite: Stamp?

  /// - Parameter stamp: what the process begins with.
  init(_ stamp: Stamp = .initial) {
    published = stamp
    latest = stamp
  }

  /// - Parameter released: the setting from which the node derives its ceiling.
  mutating func check(_ step: Step, released: UInt64, _ history: inout WriteHistory, _ findings: inout Findings) {
    noteBase(step)
    var before = published
    for effect in step.effects {
      switch effect {
      case .publish(let stamp):
        before = published
        checkPublished(stamp, history, isLatest: step.latest == step.stamp, &findings)
        published = stamp
      case .retract(let stamp):
        let ceiling = Ceiling(wall: step.wall, released: released).forMembers
        checkRetracted(to: stamp, ceiling: ceiling, &history, &findings)
        published = stamp
        ownWrite = nil
      case .report(.writeOverwritten(let write, let winner)):
        ownWrite = nil
        // A write that was overwritten while it waited for the disk is reported just before it is answered.
        let isOurs = accepted.contains(write) || step.effects.contains { $0.isAcceptance(of: write) }
        if !overwritten.insert(write).inserted || !isOurs || winner < write || history.isWritten(winner, onTopOf: write)
        {
          findings.broken(.lossIsTrue, "\(write) is reported as overwritten by \(winner)")
        }
      case .answer(let request, .accepted(let stamp)):
        if case .notified(_, _, _, request) = step.event { break }
        ownWrite = overwritten.contains(stamp) ? nil : stamp
        accepted.insert(stamp)
        history.wrote(stamp, onTopOf: bases[stamp.generation] ?? before)
        if chained.contains(stamp.generation + 1) { bases[stamp.generation + 1] = stamp }
      default: break
      }
    }
    if step.stamp != published { findings.broken(.publishedIsHeld, "holds \(step.stamp), published \(published)") }
  }

  /// Notes what a write that nobody sees yet was made on top of. If a step has several, they are made on top of each
  /// other.
  private mutating func noteBase(_ step: Step) {
    defer { latest = step.latest }
    guard step.latest != step.stamp, step.latest != latest else { return }
    let base = max(latest, step.stamp)
    bases[base.generation + 1] = base
    if base.generation + 2 <= step.latest.generation {
      chained.formUnion(base.generation + 2...step.latest.generation)
    }
  }

  /// - Parameter isLatest: whether no write of the process waits for the disk. A waiting write was made on top of the
  ///   earlier ones, and keeps them from being lost.
  private func checkPublished(
    _ stamp: Stamp, _ history: WriteHistory, isLatest: Bool, _ findings: inout Findings
  ) {
    if stamp <= published { findings.broken(.stampsGrow, "\(stamp) published after \(published)") }
    if !history.wasWritten(stamp) { findings.broken(.stampsAreWritten, "nobody wrote \(stamp)") }
    if isLatest, let own = ownWrite, own.generation == stamp.generation, own != stamp {
      findings.broken(.lossIsTold, "\(own) was replaced by \(stamp)")
    }
  }

  /// A node gives up a stamp for a smaller one only if the clock no longer allows it; then it takes one that was
  /// written, or the first generation of the value that it had.
  private func checkRetracted(
    to stamp: Stamp, ceiling: UInt64, _ history: inout WriteHistory, _ findings: inout Findings
  ) {
    if published.generation <= ceiling || stamp.generation > ceiling {
      findings.broken(.stampsGrow, "\(published) was given up for \(stamp)")
    }
    if stamp == Stamp(generation: 1, value: published.value) { history.mayHold(stamp) }
    if !history.wasWritten(stamp) { findings.broken(.stampsAreWritten, "nobody wrote \(stamp)") }
  }

  /// How many accepted writes certainly did not lead to the published stamp.
  func losses(_ history: WriteHistory) -> Int {
    let way = history.way(to: published)
    return accepted.count { way.passes($0) == false }
  }
}

extension Effect {
  fileprivate func isAcceptance(of write: Stamp) -> Bool {
    if case .answer(_, .accepted(write)) = self { true } else { false }
  }
}
