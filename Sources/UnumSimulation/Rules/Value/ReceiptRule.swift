// Compares what a client hears about the copies of its write with what processes and their disks really had.
//
// A member that is counted may have crashed a moment ago. So we count every process that ever held the write, or a
// stamp that keeps it (see `WriteHistory`). For a majority, however, we count hosts, so that a host that has restarted
// counts once. Two majorities share a host, so the two sides of a partition can never both confirm one.
//
// For any other goal, a voter is a copy only if it would show the write after a restart. Its vote is not enough.

internal import UnumCore

/// The rules about receipts.
struct ReceiptRule: Sendable {
  private struct Process: Sendable {
    let host: Int
    let isVoter: Bool
    /// All stamps that the process held, oldest first.
    var stamps: [Stamp]
    /// The greatest stamp on its disk; nil if it had no disk.
    var stored: Stamp?

    func hasStored(_ stamp: Stamp) -> Bool {
      guard let stored else { return false }
      return stored >= stamp
    }
  }

  private var processes: [Process] = []
  /// The index in `processes` of each host's current process.
  private var currentProcess: [Int: Int] = [:]
  /// The greatest stamp that each voter's disk has accepted. The voter may not know yet that it is committed.
  private var accepted: [Int: Stamp] = [:]
  /// The open requests for a majority.
  private var majorityRequests: Set<RequestID> = []
  /// The open requests for copies of a forced write.
  private var forcedRequests: Set<RequestID> = []

  mutating func processStarted(_ host: Int, with stamp: Stamp, stored: Stamp?, isVoter: Bool) {
    currentProcess[host] = processes.count
    processes.append(Process(host: host, isVoter: isVoter, stamps: [stamp], stored: stored))
  }

  mutating func markSynced(_ stamp: Stamp, on host: Int) {
    guard let process = currentProcess[host] else { return }
    let previous = processes[process].stored ?? stamp
    processes[process].stored = max(previous, stamp)
  }

  mutating func markAccepted(_ stamp: Stamp, on host: Int) { accepted[host] = max(accepted[host] ?? stamp, stamp) }

  /// Checks a step's receipts. `hosts` is the true size of the cluster.
  mutating func check(_ step: Step, _ history: WriteHistory, hosts: Int, _ findings: inout ViolationCollector) {
    if let process = currentProcess[step.host], processes[process].stamps.last != step.shownStamp {
      processes[process].stamps.append(step.shownStamp)
    }
    if case .copiesWanted(_, .majority, _, let request, _) = step.event { majorityRequests.insert(request) }
    if case .copiesWanted(_, _, _, let request, isForced: true) = step.event { forcedRequests.insert(request) }
    for case .complete(let request, .copied(let receipt)) in step.effects {
      // Nodes cannot tell colliding stamps apart, so their receipts may then be wrong.
      if history.hasHashCollision { continue }
      let isForced = forcedRequests.remove(request) != nil
      let keepingStamps = history.possibleKeepers(of: receipt.stamp, isForced: isForced)
      let holders = processes.filter { $0.stamps.contains(where: keepingStamps.contains) }
      checkCounts(in: receipt, holders, &findings)
      if receipt.outcome == .overwritten, history.certainlyKeeps(receipt.stamp, isForced: isForced, in: step.latest) {
        findings.broken(
          .receiptsAreTrue, "says that \(receipt.stamp) is overwritten, but it led to \(step.latest)")
      }
      let holdingHosts = Set(holders.map(\.host)).count
      let wantedMajority = majorityRequests.remove(request) != nil
      if !wantedMajority { checkVotersDisks(for: receipt, holders, &findings) }
      let isMajority = 2 * holdingHosts > hosts
      if wantedMajority, receipt.outcome == .copied, !isMajority {
        findings.broken(
          .majorityIsTrue, "confirms a majority for \(receipt.stamp), which \(holdingHosts) of \(hosts) held")
      }
    }
  }

  private func checkVotersDisks(for receipt: Receipt, _ holders: [Process], _ findings: inout ViolationCollector) {
    let unsyncedVoters = holders.count { $0.isVoter && !$0.hasStored(receipt.stamp) }
    guard receipt.copies > holders.count - unsyncedVoters else { return }
    findings.broken(
      .receiptsAreTrue,
      "tells of \(receipt.copies) copies of \(receipt.stamp): "
        + "\(holders.count) held it, but \(unsyncedVoters) of them are voters whose disks lack it")
  }

  private func checkCounts(in receipt: Receipt, _ holders: [Process], _ findings: inout ViolationCollector) {
    let storedByHolders = holders.count { $0.hasStored(receipt.stamp) }
    let storedByVoters = accepted.values.count { $0 >= receipt.stamp }
    let stored = max(storedByHolders, storedByVoters)
    guard receipt.copies > holders.count || receipt.onDisk > stored else { return }
    findings.broken(
      .receiptsAreTrue,
      "tells of \(receipt.copies) copies of \(receipt.stamp), \(receipt.onDisk) on disks: "
        + "\(holders.count) held it, \(stored) stored it")
  }
}
