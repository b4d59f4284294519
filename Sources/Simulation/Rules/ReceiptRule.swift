// Compares what a client hears about the copies of its write with what processes and their disks really had.
//
// A member that is counted may have crashed a moment ago, or come back at another address while the old one is still
// listed. So we count every process that ever held this stamp or a later one, and not every host.

internal import Gossip

/// The rule about receipts.
struct ReceiptRule: Sendable {
  private struct Copy: Sendable {
    var held: Stamp
    /// What was on its disk; nil if it had none.
    var stored: Stamp?
  }

  private var copies: [Copy] = []
  /// The process that each host has now.
  private var current: [Int: Int] = [:]

  mutating func started(_ host: Int, with stamp: Stamp, stored: Stamp?) {
    current[host] = copies.count
    copies.append(Copy(held: stamp, stored: stored))
  }

  mutating func note(synced stamp: Stamp, on host: Int) {
    if let process = current[host] { copies[process].stored = max(copies[process].stored ?? stamp, stamp) }
  }

  mutating func check(_ step: Step, _ findings: inout Findings) {
    if let process = current[step.host] { copies[process].held = max(copies[process].held, step.stamp) }
    for case .answer(_, .copied(let receipt)) in step.effects {
      let (held, stored) = (
        copies.count { $0.held >= receipt.stamp }, copies.count { $0.stored.map { $0 >= receipt.stamp } ?? false }
      )
      guard receipt.copies > held || receipt.onDisk > stored else { continue }
      findings.broken(
        .receiptsAreTrue,
        "tells of \(receipt.copies) copies of \(receipt.stamp), \(receipt.onDisk) on disks: \(held) held it, \(stored) stored it"
      )
    }
  }
}
