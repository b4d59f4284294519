// What an operator does for a cluster that cannot converge by itself after the faults. The simulation recognises three
// such states by the ground truth, and then requires that the remedy in Unum's alarm works. In any other state nobody
// helps, so the cluster breaks a rule.
//
// - Nodes have taken the value of `Guests`, because they had no identity, or no value and a seed that led there. The
//   operator empties those nodes.
// - Two groups were started and written apart, and have different identities. The operator empties one of them.
// - No node has a value, and a seed really is silent. The operator forces a write.

internal import UnumCore

/// How often an operator had to help.
package struct Remedies: Equatable, Sendable {
  /// Groups that were emptied because they held a foreign value, or because they were started and written apart.
  package internal(set) var foreignValues = 0
  package internal(set) var splits = 0
  package internal(set) var forcedWrites = 0

  mutating func add(_ other: Remedies) {
    foreignValues += other.foreignValues
    splits += other.splits
    forcedWrites += other.forcedWrites
  }
}

extension Cluster {
  /// Applies the remedy for the cluster's state, if it is one of the three.
  mutating func applyRemedy() {
    let staying = running.filter { !hosts[$0].isLeaving }
    let written = staying.filter { stamp(of: $0).generation > 0 }
    guard !written.isEmpty else { return forceWriteIfSeedIsSilent(among: staying) }
    let identities = Set(written.map { hosts[$0].provenance.identity }).subtracting([0])
    if identities.count > 1 { return endSplit(among: written.filter { hosts[$0].provenance.identity != 0 }) }
    let markHolders = hostsWithRefusedMark(among: written)
    guard !markHolders.isEmpty else { return }
    remedies?.foreignValues += 1
    empty(markHolders)
  }

  /// Keeps the first identity that is not foreign, and empties the hosts with others, which must be apart from it.
  private mutating func endSplit(among identified: [Int]) {
    let foundings = invariants.foundings
    func isForeign(_ host: Int) -> Bool { foundings.foreign.contains(hosts[host].provenance.identity) }
    let keeper = identified.first { !isForeign($0) } ?? identified[0]
    let identity = hosts[keeper].provenance.identity
    let others = identified.filter { hosts[$0].provenance.identity != identity }
    for host in others where !foundings.wereApart(identity, hosts[host].provenance.identity) {
      recordViolation(.oneIdentity, on: host, "has another identity than n\(keeper), and their groups had met before")
    }
    if others.allSatisfy(isForeign) { remedies?.foreignValues += 1 } else { remedies?.splits += 1 }
    empty(others)
  }

  /// The holders of the greatest stamp, if it was written alone and others cannot take it.
  private func hostsWithRefusedMark(among written: [Int]) -> [Int] {
    guard let greatest = written.map(stamp(of:)).max(), invariants.origins.marked.contains(greatest) else { return [] }
    let holders = written.filter { stamp(of: $0).lastGeneration == greatest.lastGeneration }
    return holders.count < written.count ? holders.filter { hosts[$0].provenance.isWrittenAlone } : []
  }

  private mutating func empty(_ group: [Int]) {
    for host in group where violation == nil {
      for action in [Action.crash(host), .wipe(host), .start(host)] { perform(action) }
    }
  }

  private mutating func forceWriteIfSeedIsSilent(among staying: [Int]) {
    let doAllWait = staying.allSatisfy { if case .silentSeed = nodes[$0].state.waitReason { true } else { false } }
    guard doAllWait, let first = staying.first, staying.contains(where: hasSilentSeed) else { return }
    remedies?.forcedWrites += 1
    // A node takes a forced write only if its clock is set.
    let lag = Int64(hosts[first].settings.released) - Int64(readClock(of: first).wall)
    if lag > 0 { perform(.turnClock(first, by: .microseconds(lag) + .seconds(1))) }
    perform(.write(first, Write(.set(1), isForced: true)))
  }

  /// Whether a seed of this host stands for an address at which no process runs.
  private func hasSilentSeed(_ host: Int) -> Bool {
    guard !hosts[host].seeds.isEmpty else { return false }
    return nameServer.behaviour.strays > 0 || hosts[host].seeds.joined().contains { hosts[$0].activity == .down }
  }
}
