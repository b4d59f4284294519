// Compares what a client hears about the copies of its write with what processes and their disks really had.
//
// A member that is counted may have crashed a moment ago. So we count every process that ever held the write or one on
// top of it (see `WriteHistory`), or held its value and timer, with no lesser stamp, after the wait began. For a
// majority, however, we count hosts, so that a host that has restarted counts once. Two majorities share a host, so the
// two sides of a partition can never both confirm one.
//
// For any other goal, a voter is a copy only if it would show the write after a restart. Its vote is not enough.

internal import UnumCore

/// The rules about receipts.
struct ReceiptRule: Sendable {
  private struct Process: Sendable {
    let host: Int
    let isVoter: Bool
    /// All writes that the process held, oldest first, each with the time at which the next one replaced it.
    var held: [(write: TaggedStamp, until: Instant)]
    /// The greatest stamp on its disk; nil if it had no disk.
    var stored: Stamp?

    func hasStored(_ stamp: Stamp) -> Bool {
      guard let stored else { return false }
      return stored >= stamp
    }

    mutating func hold(_ write: TaggedStamp, at time: Instant) {
      guard held.last?.write != write else { return }
      end(at: time)
      held.append((write, .distantFuture))
    }

    mutating func end(at time: Instant) { held[held.count - 1].until = time }
  }

  private struct Wait: Sendable {
    let write: TaggedStamp
    let goal: CopyGoal
    let start: Instant
    let hasVoters: Bool

    func isCopied(by process: Process, _ history: WriteHistory) -> Bool {
      process.held.contains { held, until in
        guard held.stamp >= write.stamp else { return false }
        // Voters put all writes into one order.
        if hasVoters { return true }
        if until >= start, held.stamp.hasSameContent(as: write.stamp) { return true }
        return history.mayBe(held, onTopOf: write)
      }
    }
  }

  private var processes: [Process] = []
  /// The index in `processes` of each host's current process.
  private var currentProcess: [Int: Int] = [:]
  /// The greatest stamp that each voter's disk has accepted. The voter may not know yet that it is committed.
  private var accepted: [Int: Stamp] = [:]
  private var waits: [RequestID: Wait] = [:]

  mutating func processStarted(_ host: Int, with write: TaggedStamp, stored: Stamp?, isVoter: Bool, at time: Instant) {
    if let previous = currentProcess[host] { processes[previous].end(at: time) }
    currentProcess[host] = processes.count
    processes.append(Process(host: host, isVoter: isVoter, held: [(write, .distantFuture)], stored: stored))
  }

  mutating func markSynced(_ stamp: Stamp, on host: Int) {
    guard let process = currentProcess[host] else { return }
    let previous = processes[process].stored ?? stamp
    processes[process].stored = max(previous, stamp)
  }

  mutating func markAccepted(_ stamp: Stamp, on host: Int) { accepted[host] = max(accepted[host] ?? stamp, stamp) }

  /// Checks a step's receipts. `hosts` is the true size of the cluster.
  mutating func check(_ step: Step, _ history: WriteHistory, hosts: Int, _ findings: inout ViolationCollector) {
    if let process = currentProcess[step.host] { processes[process].hold(step.shownWrite, at: step.time) }
    if case .copiesWanted(let stamp, let goal, _, let request, _) = step.event {
      let write = step.tags.tagged(stamp)
      waits[request] = Wait(write: write, goal: goal, start: step.time, hasVoters: step.hasVoters)
    }
    for case .complete(let request, .copied(let receipt)) in step.effects {
      // Nodes cannot tell colliding writes apart, so their receipts may then be wrong.
      guard let wait = waits.removeValue(forKey: request), !history.hasHashCollision else { continue }
      // The writer has its write, even if a rival came while the write waited for the disk, so that it was never shown.
      let writer = currentProcess[step.host]
      let holders = processes.indices.filter { $0 == writer || wait.isCopied(by: processes[$0], history) }
        .map { processes[$0] }
      checkCounts(in: receipt, holders, &findings)
      if receipt.outcome == .overwritten, step.hasVoters || history.certainlyKeeps(wait.write, in: step.latestWrite) {
        findings.broken(.receiptsAreTrue, "says that \(receipt.stamp) is overwritten, but \(step.latest) keeps it")
      }
      let holdingHosts = Set(holders.map(\.host)).count
      let wantedMajority = wait.goal == .majority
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
