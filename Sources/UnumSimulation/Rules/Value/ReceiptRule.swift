// Compares what a client hears about the copies of its write with what processes and their disks really had.
//
// A member that is counted may have crashed a moment ago. So we count every process that ever held the write or a
// greater stamp. For a majority, however, we count hosts, so that a host that has restarted counts once. Two majorities
// share a host, so the two sides of a partition can never both confirm one.
//
// A wrong clock may give an earlier write the greater stamp. To confirm a wait, the writer and enough members must hold
// a stamp that keeps the write, or that is later by the true time. Ages need no wall clock, so this rule applies
// however many clocks are wrong.
//
// For any other goal, a voter is a copy only if it would show the write after a restart. Its vote is not enough.

internal import UnumCore

/// The rules about receipts.
struct ReceiptRule: Sendable {
  private struct Process: Sendable {
    let host: Int
    let isVoter: Bool
    /// All stamps that the process held, oldest first.
    var held: [Stamp]
    /// All stamps that its disk has synced; empty without a disk.
    var stored: [Stamp]
    /// Whether the adversary has spoken as this process. Its lies say that the process has no disk.
    var isImpersonated = false

    func hasStored(_ stamp: Stamp) -> Bool { stored.reversed().contains { $0 >= stamp } }
  }

  private var processes: [Process] = []
  /// The index in `processes` of each host's current process.
  private var currentProcess: [Int: Int] = [:]
  /// The greatest stamp that each voter's disk has accepted. The voter may not know yet that it is committed.
  private var accepted: [Int: Stamp] = [:]
  private var waits: [RequestID: (goal: CopyGoal, requestedAt: Instant)] = [:]

  mutating func processStarted(_ host: Int, with stamp: Stamp, stored: Stamp?, isVoter: Bool) {
    currentProcess[host] = processes.count
    processes.append(Process(host: host, isVoter: isVoter, held: [stamp], stored: stored.map { [$0] } ?? []))
  }

  mutating func markSynced(_ stamp: Stamp, on host: Int) {
    guard let process = currentProcess[host] else { return }
    processes[process].stored.append(stamp)
  }

  mutating func markImpersonated(_ host: Int) {
    guard let process = currentProcess[host] else { return }
    processes[process].isImpersonated = true
  }

  mutating func markAccepted(_ stamp: Stamp, on host: Int) { accepted[host] = max(accepted[host] ?? stamp, stamp) }

  /// Checks a step's receipts. `hosts` is the true size of the cluster, and `transit` belongs to the step's process.
  mutating func check(
    _ step: Step, _ history: WriteHistory, _ transit: TransitTimes, hosts: Int, _ findings: inout ViolationCollector
  ) {
    guard let writer = currentProcess[step.host] else { return }
    if case .writeRequested(let write, let request) = step.event, let goal = write.copies {
      waits[request] = (goal, step.time)
    }
    for effect in step.effects {
      switch effect {
      case .publish(let stamp), .retract(let stamp): processes[writer].held.append(stamp)
      case .complete(let request, let result):
        guard let (goal, requestedAt) = waits.removeValue(forKey: request), case .copied(let receipt) = result else {
          continue
        }
        checkCopies(in: receipt, for: goal, hosts: hosts, &findings)
        checkOutcome(of: receipt, requestedAt: requestedAt, step, history, transit, &findings)
      default: break
      }
    }
  }

  /// The processes that have held a stamp of this kind.
  private func holders(where isCopy: (Stamp) -> Bool) -> [Process] {
    // Search backwards, because the stamp is nearly always among the last.
    processes.filter { $0.held.reversed().contains(where: isCopy) }
  }

  private func checkCopies(in receipt: Receipt, for goal: CopyGoal, hosts: Int, _ findings: inout ViolationCollector) {
    let holders = holders { $0 >= receipt.stamp }
    guard goal == .majority else {
      checkCounts(in: receipt, holders, &findings)
      return checkVotersDisks(for: receipt, holders, &findings)
    }
    // A voter's vote is a copy, even before the voter knows that the write is committed.
    let voters = accepted.filter { $0.value >= receipt.stamp }.keys.filter { host in
      !holders.contains { $0.host == host }
    }
    checkCounts(in: receipt, holders, votes: voters.count, &findings)
    let holdingHosts = Set(holders.map(\.host)).count + voters.count
    guard receipt.outcome == .copied, 2 * holdingHosts <= hosts else { return }
    findings.broken(.majorityIsTrue, "confirms a majority for \(receipt.stamp), which \(holdingHosts) of \(hosts) held")
  }

  private func checkOutcome(
    of receipt: Receipt, requestedAt: Instant, _ step: Step, _ history: WriteHistory, _ transit: TransitTimes,
    _ findings: inout ViolationCollector
  ) {
    let write = receipt.stamp
    guard let held = currentProcess[step.host].flatMap({ processes[$0].held.last }) else { return }
    if receipt.outcome == .overwritten {
      let isEarlier = held > write && history.mayLookEarlier(held, than: requestedAt, at: step.time)
      if isEarlier, !held.keeps(write), !step.hasVoters { return }
      return findings.broken(.receiptsAreTrue, "says that \(write) is overwritten, and holds \(held)")
    }
    // Voters put all writes into one order.
    guard receipt.outcome == .copied, !step.hasVoters else { return }
    func isCopy(_ stamp: Stamp, transit: Duration?) -> Bool {
      if stamp.keeps(write) { return true }
      return stamp > write
        && history.mayLookLater(stamp, than: write, requestedAt: requestedAt, transit: transit, at: step.time)
    }
    guard isCopy(held, transit: transit[held]) else {
      return findings.broken(.waitsAreTrue, "confirms \(write), which has lost to \(held)")
    }
    let candidates = holders { $0 >= write }
    // A member with a disk counts for what it has stored. The writer may never have seen that stamp.
    let copies = candidates.count { process in
      let stamps = process.stored.isEmpty || process.isImpersonated ? process.held : process.stored
      return stamps.reversed().contains { isCopy($0, transit: transit[$0] ?? .zero) }
    }
    // `checkCopies` finds a count that is too high for any other reason.
    guard copies < receipt.needed, candidates.count >= receipt.needed else { return }
    findings.broken(
      .waitsAreTrue, "confirms \(write) with \(copies) of \(receipt.needed) copies, counting earlier writes")
  }

  private func checkVotersDisks(for receipt: Receipt, _ holders: [Process], _ findings: inout ViolationCollector) {
    let unsyncedVoters = holders.count { $0.isVoter && !$0.hasStored(receipt.stamp) }
    guard receipt.copies > holders.count - unsyncedVoters else { return }
    findings.broken(
      .receiptsAreTrue,
      "tells of \(receipt.copies) copies of \(receipt.stamp): "
        + "\(holders.count) held it, but \(unsyncedVoters) of them are voters whose disks lack it")
  }

  private func checkCounts(
    in receipt: Receipt, _ holders: [Process], votes: Int = 0, _ findings: inout ViolationCollector
  ) {
    let storedByHolders = holders.count { $0.hasStored(receipt.stamp) }
    let storedByVoters = accepted.values.count { $0 >= receipt.stamp }
    let stored = max(storedByHolders, storedByVoters)
    guard receipt.copies > holders.count + votes || receipt.onDisk > stored else { return }
    findings.broken(
      .receiptsAreTrue,
      "tells of \(receipt.copies) copies of \(receipt.stamp), \(receipt.onDisk) on disks: "
        + "\(holders.count) held it, \(stored) stored it")
  }
}
