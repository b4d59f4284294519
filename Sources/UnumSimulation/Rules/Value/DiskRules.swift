// Checks that a node with a disk makes acknowledged writes durable, and shows no write before the disk has it.

internal import UnumCore

/// The rules about one machine's disk, which outlives the machine's processes.
struct DiskRules: Sendable {
  /// The last synced stamp; nil without a disk.
  private(set) var synced: Stamp?
  /// The greatest write that was confirmed.
  private var greatestConfirmed = Stamp.initial

  mutating func markSynced(_ stamp: Stamp) { synced = stamp }

  /// Checks that a new process starts with no less than the greatest confirmed write.
  func checkStart(_ stamp: Stamp, _ findings: inout ViolationCollector) {
    guard synced != nil, stamp < greatestConfirmed else { return }
    findings.broken(.writesAreStored, "starts with \(stamp), and had answered \(greatestConfirmed)")
  }

  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    guard let synced else { return }
    for effect in step.effects {
      if let (_, stamp) = step.ownWrite(acceptedBy: effect) {
        greatestConfirmed = max(greatestConfirmed, stamp)
        if stamp > synced { findings.broken(.writesAreStored, "answers \(stamp), and the disk has \(synced)") }
      }
      switch effect {
      case .publish(let stamp):
        if stamp > synced, mustBeSyncedBeforeShown(stamp, in: step) {
          findings.broken(.writesAreStored, "shows \(stamp), and the disk has \(synced)")
        }
      case .send(let bytes, _):
        // A stamp that is neither synced nor shown is a write that still waits for the disk.
        if let sent = DatagramPreview(bytes)?.stamp, sent > synced, sent > step.shownStamp {
          findings.broken(.writesAreStored, "sends \(sent), and the disk has \(synced)")
        }
      case .retract(let replacement):
        // The node gave up a stamp that was too far ahead of its clock. Its next process needs only the replacement.
        greatestConfirmed = min(greatestConfirmed, replacement)
      default: break
      }
    }
  }

  private func mustBeSyncedBeforeShown(_ stamp: Stamp, in step: Step) -> Bool {
    // The end of a timed write needs no sync, because after a crash the next process would end the timer again.
    if step.endsTimer(in: stamp) { return false }
    // Only these events publish the node's own writes. Stamps from other nodes may be shown before they are synced.
    switch step.event {
    case .writeRequested, .timePassed, .stored: return true
    default: return false
    }
  }
}
