// Work is bounded: a node that has woken up is no longer due, and no event has too many effects.

internal import UnumCore

/// The rules of the work of one process.
struct BoundRules {
  private var overdueWakeUps = 0

  mutating func check(_ step: Step, members: Int, _ findings: inout Findings) {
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

  /// The bytes of the datagram that arrived, divided by the size of the smallest record.
  private static func recordsReceived(in event: Event) -> Int {
    if case .received(let bytes, _) = event { bytes.count / 19 } else { 0 }
  }

  /// Timers that are due together may need a wake-up each; more than this many means a busy loop.
  private static let mostOverdueWakeUps = 16
  /// A node reports a change and pushes it to a few members, or a write to all. Beyond that, work is in proportion to
  /// members (suspects to ping, or tombstones to forget) or to the input (each record of a page is at most one change,
  /// and takes 19 bytes). After a flood and a stall many verifications are due at once, and one event continues 32 of
  /// them.
  private static let effectsOfOneEvent = 64
}
