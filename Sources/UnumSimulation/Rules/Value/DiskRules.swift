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
      switch effect {
      case .complete(_, .done(let stamp, _)) where step.confirmsOwnWrites:
        greatestConfirmed = max(greatestConfirmed, stamp)
        if stamp > synced { findings.broken(.writesAreStored, "answers \(stamp), and the disk has \(synced)") }
      // The end of a timed write may be shown unsynced, because after a crash the next process would end the timer
      // again.
      case .publish(let stamp) where !step.effects.contains(where: { $0.isEnd(stamp) }):
        // Only these events publish the node's own writes. Stamps from other nodes may be shown before they are synced.
        switch step.event {
        case .writeRequested, .timePassed, .stored:
          if stamp > synced { findings.broken(.writesAreStored, "shows \(stamp), and the disk has \(synced)") }
        default: break
        }
      // A node must not send a write of its own before it shows it.
      case .send(let bytes, _):
        if let stamp = DatagramPreview(bytes)?.stamp, stamp > synced, stamp > step.stamp {
          findings.broken(.writesAreStored, "sends \(stamp), and the disk has \(synced)")
        }
      // The node gave up a stamp that was too far ahead of its clock, so its next process need not have that stamp.
      case .retract(let stamp): greatestConfirmed = min(greatestConfirmed, stamp)
      default: break
      }
    }
  }
}
