// Checks that a process publishes only written stamps, in rising order.

internal import UnumCore

/// The rules of the stamps of one process.
struct StampRules {
  private(set) var published: Stamp

  init(_ stamp: Stamp = .initial) { published = stamp }

  /// Checks a step's stamps. `released` is `Settings.released`, the earliest time that a correct clock can show.
  mutating func check(
    _ step: Step, released: UInt64, _ history: inout WriteHistory, _ findings: inout ViolationCollector
  ) {
    for effect in step.effects {
      switch effect {
      case .publish(let stamp):
        if stamp <= published { findings.broken(.stampsGrow, "\(stamp) published after \(published)") }
        if !history.wasWritten(stamp) { findings.broken(.stampsAreWritten, "nobody wrote \(stamp)") }
        published = stamp
      case .retract(let stamp):
        let ceiling = GenerationCeiling(wall: step.wall, released: released).forMembers
        checkRetracted(to: stamp, ceiling: ceiling, at: step.time, &history, &findings)
        published = stamp
      default: break
      }
    }
    if step.shownStamp != published {
      findings.broken(.publishedIsHeld, "holds \(step.shownStamp), published \(published)")
    }
  }

  /// Checks a retraction. A node may give up a stamp only if its generation is above the ceiling that the clock allows.
  /// The replacement is either a stamp that somebody wrote, or the old value with generation 1.
  private func checkRetracted(
    to stamp: Stamp, ceiling: UInt64, at time: Instant, _ history: inout WriteHistory,
    _ findings: inout ViolationCollector
  ) {
    let isJustified = published.generation > ceiling && stamp.generation <= ceiling
    if !isJustified { findings.broken(.stampsGrow, "\(published) was given up for \(stamp)") }
    if stamp == Stamp(generation: 1, value: published.value, timer: published.timer) { history.allow(stamp, at: time) }
    if !history.wasWritten(stamp) { findings.broken(.stampsAreWritten, "nobody wrote \(stamp)") }
  }
}
