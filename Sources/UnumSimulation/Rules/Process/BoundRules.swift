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
    // Each member may be a suspect to ping, or a tombstone to forget.
    let memberAllowance = 4 * members
    // Each received record may change one member.
    let recordAllowance = 2 * BoundRules.maximumRecords(in: step.event)
    let bound = BoundRules.baseAllowance + memberAllowance + recordAllowance
    // Looking for exempt effects is slow, so try the plain count first.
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

  /// How many wake-ups in a row may leave a node overdue. Each of the node's timers may need a wake-up of its own; any
  /// more than that are a busy loop.
  private static let maximumOverdueWakeUps = 16
  /// The effects allowed for any event, on top of the allowances per member and per record. This covers reporting and
  /// pushing a change. It also covers the 32 verifications that one event may continue, when many are due at once after
  /// a flood and a stall.
  private static let baseAllowance = 64
}
