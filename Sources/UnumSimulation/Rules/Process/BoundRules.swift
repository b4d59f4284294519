internal import UnumCore

/// Checks that a process's work is bounded: its deadline advances after a wake-up, and no event has too many effects.
struct BoundRules {
  private var overdueWakeUps = 0

  mutating func check(_ step: Step, members: Int, _ findings: inout ViolationCollector) {
    if step.event == .timePassed {
      if step.isOverdue {
        overdueWakeUps += 1
      } else {
        overdueWakeUps = 0
      }
      if overdueWakeUps > BoundRules.maximumOverdueWakeUps {
        findings.broken(.deadlineMovesOn, "still due after \(overdueWakeUps) wake-ups")
      }
    }
    let memberAllowance = 4 * members
    let recordAllowance = 2 * BoundRules.maximumRecords(in: step.event)
    let bound = BoundRules.baseAllowance + memberAllowance + recordAllowance
    guard step.effects.count > bound else { return }
    let countedEffects = step.effects.count { !BoundRules.isExempt($0, hasVoters: step.hasVoters) }
    guard countedEffects > bound else { return }
    findings.broken(.effectsAreBounded, "\(step.effects.count) effects of one event")
  }

  /// Whether one event may have any number of such effects.
  private static func isExempt(_ effect: Effect, hasVoters: Bool) -> Bool {
    switch effect {
    // Each of several seeds may have dozens of addresses to contact (see `TrafficRule`).
    case .send(let bytes, _): DatagramPreview(bytes)?.kind == .join
    // One commit completes a whole batch of requests.
    case .complete: hasVoters
    default: false
    }
  }

  /// The maximum number of records that the event's datagram can hold.
  private static func maximumRecords(in event: Event) -> Int {
    guard case .received(let bytes, _) = event else { return 0 }
    let minimumRecordSize = 19
    return bytes.count / minimumRecordSize
  }

  /// How many wake-ups in a row may leave a node overdue. Timers may need one each; more means a busy loop.
  private static let maximumOverdueWakeUps = 16
  /// The effects allowed for any event, beyond those per member (suspects to ping, tombstones to forget) and per
  /// received record (at most one change). A node reports a change and pushes it to a few members, or a write to all.
  /// After a flood and a stall many verifications are due at once, and one event continues 32 of them.
  private static let baseAllowance = 64
}
