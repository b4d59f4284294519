internal import UnumCore

/// Checks that a starting process withholds its value from readers while it asks the cluster, and that it asks for no
/// longer than `Settings.joinTimeout`.
struct AskingRule {
  /// The earliest and the latest time at which that timeout may end, given that clocks drift.
  private let earliestEnd: Instant
  private var latestEnd: Instant
  /// What the process has published last.
  private var isAsking = true

  init(from started: Instant = Instant(microseconds: 0), _ settings: Settings = Settings()) {
    earliestEnd = started + settings.joinTimeout * 99 / 100
    latestEnd = started + settings.joinTimeout * 101 / 100
  }

  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    guard isAsking || step.time < earliestEnd else { return }
    for effect in step.effects {
      switch effect {
      case .report(.stalled(let stall)): latestEnd = latestEnd + stall * 101 / 100
      case .publishState(let state):
        isAsking = state.isAsking
        guard step.time < earliestEnd, state.waitReason != nil, !state.withholdsValue else { continue }
        findings.broken(.startersAskFirst, "shows \(step.shownStamp) while it still asks for the cluster's value")
      default: break
      }
    }
    // In other steps the node may have put off its timers.
    if isAsking, step.event == .timePassed, step.time > latestEnd {
      findings.broken(.startersAskFirst, "withholds its value for too long")
    }
  }
}
