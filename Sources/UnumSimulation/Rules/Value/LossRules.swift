// Checks a process's account of its lost writes against the true times in the `WriteHistory`.
//
// A write is lost if an earlier write replaces it, unless that has the same value and no timer. A process answers only
// for its last write.

internal import UnumCore

/// The rules about the lost writes of one process.
struct LossRules {
  private(set) var reported = (overwritten: 0, unknown: 0)
  private var requestTimes: [RequestID: Instant] = [:]
  /// The accepted writes that have not been reported.
  private var unreported: Set<Stamp> = []
  /// The last write, for as long as the process may owe a report of it.
  private var last: (stamp: Stamp, requestedAt: Instant)?
  /// When that report is overdue.
  private var deadline = Instant.distantFuture

  mutating func check(
    _ step: Step, _ history: WriteHistory, _ transit: TransitTimes, _ findings: inout ViolationCollector
  ) {
    if case .writeRequested(_, let request) = step.event, !step.hasVoters { requestTimes[request] = step.time }
    for effect in step.effects {
      if let (request, stamp) = step.ownWrite(acceptedBy: effect) {
        unreported.insert(stamp)
        last = (stamp, requestTimes.removeValue(forKey: request) ?? step.time)
        deadline = .distantFuture
      }
      switch effect {
      case .report(.writeOverwritten(let write, let winner)):
        reported.overwritten += 1
        checkOverwritten(write, by: winner, step, history, &findings)
        checkReport(of: write, &findings)
      case .report(.writeUnknown(let write, _)):
        reported.unknown += 1
        checkReport(of: write, &findings)
      case .report(.stalled(let stall)) where deadline < .distantFuture: deadline = deadline + stall
      default: break
      }
    }
    checkSilence(step, history, transit, &findings)
  }

  private func checkOverwritten(
    _ write: Stamp, by winner: Stamp, _ step: Step, _ history: WriteHistory, _ findings: inout ViolationCollector
  ) {
    let isEarlier = history.mayLookEarlier(winner, than: history.time(of: write) ?? step.time, at: step.time)
    if isEarlier, winner > write, !winner.keeps(write) { return }
    findings.broken(.lossIsTrue, "\(write) is reported as overwritten by \(winner)")
  }

  private mutating func checkReport(of write: Stamp, _ findings: inout ViolationCollector) {
    if last?.stamp == write { last = nil }
    if unreported.remove(write) == nil { findings.broken(.lossIsTrue, "reports \(write) twice, or never accepted it") }
  }

  /// Checks that the process does not keep quiet while it holds an earlier write, or one whose age it cannot know.
  private mutating func checkSilence(
    _ step: Step, _ history: WriteHistory, _ transit: TransitTimes, _ findings: inout ViolationCollector
  ) {
    guard let (write, requestedAt) = last, step.shownStamp != write, step.shownStamp != write.end else { return }
    let held = step.shownStamp
    let isLater = history.mayLookLater(
      held, than: write, requestedAt: requestedAt, transit: transit[held], at: step.time)
    if isLater || held.keeps(write) {
      last = nil
      return
    }
    deadline = min(deadline, step.time + LossRules.reportTimeout)
    if step.time > deadline { findings.broken(.lossIsTold, "\(write) was replaced by \(held)") }
  }

  /// A node waits two seconds for a stamp's age, and a busy one wakes up late.
  private static let reportTimeout: Duration = .seconds(3)
}
