internal import UnumCore

/// Checks that a process becomes ready once, and leaves only when it is asked to.
struct LifecycleRules {
  private var isReady = false
  private var isAskedToLeave = false

  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    if step.event == .leaveRequested { isAskedToLeave = true }
    for effect in step.effects {
      switch effect {
      case .report(.ready):
        if isReady { findings.broken(.lifeIsOrdered, "ready twice") }
        isReady = true
      case .left:
        if !isAskedToLeave { findings.broken(.lifeIsOrdered, "left without being asked") }
        isAskedToLeave = false
      default: break
      }
    }
  }
}
