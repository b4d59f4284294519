internal import UnumCore

/// Checks that a process's work is bounded: it is not due again after waking, and no event has too many effects.
struct BoundRules {
  private var overdueWakeUps = 0

  mutating func check(_ step: Step, members: Int, _ findings: inout ViolationCollector) {
    if step.event == .timePassed {
      overdueWakeUps = step.isOverdue ? overdueWakeUps + 1 : 0
      if overdueWakeUps > BoundRules.mostOverdueWakeUps {
        findings.broken(.deadlineMovesOn, "still due after \(overdueWakeUps) wake-ups")
      }
    }
    let bound = BoundRules.effectsOfOneEvent + 4 * members + 2 * BoundRules.recordsReceived(in: step.event)
    guard step.effects.count > bound else { return }
    // Each of several seeds may have dozens of addresses to contact (see `TrafficRule`).
    let contacts = step.effects.count {
      if case .send(let bytes, _) = $0 { DatagramPreview(bytes)?.kind == .join } else { false }
    }
    // One commit answers a whole batch.
    let answers = step.effects.count { if case .answer = $0 { step.hasVoters } else { false } }
    guard step.effects.count - contacts - answers > bound else { return }
    findings.broken(.effectsAreBounded, "\(step.effects.count) effects of one event")
  }

  /// The most records that a received datagram can hold, at 19 bytes for the smallest.
  private static func recordsReceived(in event: Event) -> Int {
    if case .received(let bytes, _) = event { bytes.count / 19 } else { 0 }
  }

  /// The most wake-ups in a row after which a node is still due. Timers may need one each; more means a busy loop.
  private static let mostOverdueWakeUps = 16
  /// The effects allowed for any event, beyond those per member (suspects to ping, tombstones to forget) and per
  /// received record (at most one change). A node reports a change and pushes it to a few members, or a write to all.
  /// After a flood and a stall many verifications are due at once, and one event continues 32 of them.
  private static let effectsOfOneEvent = 64
}
