// Compares what a client hears about the copies of its write with what processes and their disks really had.
//
// A member that is counted may have crashed a moment ago. So we count every process that ever held the write, or a
// stamp that keeps it. But a majority is a majority of hosts, however often they restart. Two majorities share a host,
// so the two sides of a partition can never both confirm one.

internal import UnumCore

/// The rules about receipts.
struct ReceiptRule: Sendable {
  private struct Process: Sendable {
    let host: Int
    /// All stamps that the process held, oldest first.
    var held: [Stamp]
    /// The greatest stamp on its disk; nil if it had none.
    var stored: Stamp?
  }

  private var processes: [Process] = []
  /// The process that each host has now.
  private var current: [Int: Int] = [:]
  /// The greatest stamp that each voter's disk has accepted. Its process need not know that it was committed.
  private var accepted: [Int: Stamp] = [:]
  /// The open requests for a majority.
  private var majorities: Set<RequestID> = []
  /// The open requests for copies of a forced write.
  private var forced: Set<RequestID> = []

  mutating func started(_ host: Int, with stamp: Stamp, stored: Stamp?) {
    current[host] = processes.count
    processes.append(Process(host: host, held: [stamp], stored: stored))
  }

  mutating func markSynced(_ stamp: Stamp, on host: Int) {
    if let process = current[host] { processes[process].stored = max(processes[process].stored ?? stamp, stamp) }
  }

  mutating func markAccepted(_ stamp: Stamp, on host: Int) { accepted[host] = max(accepted[host] ?? stamp, stamp) }

  /// Checks a step's receipts. `hosts` is the true size of the cluster.
  mutating func check(_ step: Step, _ history: WriteHistory, hosts: Int, _ findings: inout ViolationCollector) {
    if let process = current[step.host], processes[process].held.last != step.stamp {
      processes[process].held.append(step.stamp)
    }
    if case .copiesWanted(_, .majority, _, let request, _) = step.event { majorities.insert(request) }
    if case .copiesWanted(_, _, _, let request, true) = step.event { forced.insert(request) }
    for case .answer(let request, .copied(let receipt)) in step.effects where !history.hasCollision {
      let isForced = forced.remove(request) != nil
      let keepers = history.possibleKeepers(of: receipt.stamp, isForced: isForced)
      let holders = processes.filter { !keepers.isDisjoint(with: $0.held) }
      check(receipt, holders, &findings)
      if receipt.outcome == .overwritten, history.certainlyKeeps(receipt.stamp, isForced: isForced, step.latest) {
        findings.broken(
          .receiptsAreTrue, "says that \(receipt.stamp) is overwritten, but it led to \(step.latest)")
      }
      let holding = Set(holders.map(\.host)).count
      if majorities.remove(request) != nil, receipt.outcome == .copied, 2 * holding <= hosts {
        findings.broken(.majorityIsTrue, "confirms a majority for \(receipt.stamp), which \(holding) of \(hosts) held")
      }
    }
  }

  private func check(_ receipt: Receipt, _ holders: [Process], _ findings: inout ViolationCollector) {
    let shown = holders.count { $0.stored.map { $0 >= receipt.stamp } ?? false }
    let stored = max(shown, accepted.values.count { $0 >= receipt.stamp })
    guard receipt.copies > holders.count || receipt.onDisk > stored else { return }
    findings.broken(
      .receiptsAreTrue,
      "tells of \(receipt.copies) copies of \(receipt.stamp), \(receipt.onDisk) on disks: "
        + "\(holders.count) held it, \(stored) stored it")
  }
}
