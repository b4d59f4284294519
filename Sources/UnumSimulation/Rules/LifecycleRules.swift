// The lifecycle of a process is ordered: it becomes ready once, and leaves when it is asked to.

internal import UnumCore

/// The rules of the lifecycle of one process.
struct LifecycleRules {
  private var isReady = false
  private var isAskedToLeave = false

  mutating func check(_ step: Step, _ findings: inout Findings) {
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
