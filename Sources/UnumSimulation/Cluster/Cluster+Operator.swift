// What an operator does for a cluster that cannot converge by itself after the faults. Unum accepts three such states,
// and names the remedy of each. The simulation recognises them by the ground truth, and then requires that the remedy
// works. In any other state nobody helps, so the cluster breaks a rule.
//
// - Two groups were started and written apart, and have different identities. The operator empties one of them.
// - The greatest stamp was written alone, and other nodes hold an earlier write. The operator empties its holders.
// - No node has a value, and a seed really is silent. The operator forces a write.

internal import UnumCore

/// How often an operator had to help.
package struct Remedies: Equatable, Sendable {
  package internal(set) var emptiedGroups = 0
  package internal(set) var forcedWrites = 0

  mutating func add(_ other: Remedies) {
    emptiedGroups += other.emptiedGroups
    forcedWrites += other.forcedWrites
  }
}

extension Cluster {
  /// Applies the remedy for the cluster's state, if it is one of the three.
  mutating func applyRemedy() {
    let staying = running.filter { !hosts[$0].isLeaving }
    let written = staying.filter { stamp(of: $0).generation > 0 }
    guard !written.isEmpty else { return forceWriteIfSeedIsSilent(among: staying) }
    let foreigners = hostsWithOtherIdentity(among: written)
    empty(foreigners.isEmpty ? hostsWithRefusedMark(among: written) : foreigners)
  }

  /// The hosts whose identity is not that of the first host that has one. They must have been founded apart.
  private mutating func hostsWithOtherIdentity(among written: [Int]) -> [Int] {
    let identified = written.filter { hosts[$0].provenance.identity != 0 }
    guard let first = identified.first else { return [] }
    let identity = hosts[first].provenance.identity
    let others = identified.filter { hosts[$0].provenance.identity != identity }
    for host in others where !invariants.foundings.wereApart(identity, hosts[host].provenance.identity) {
      recordViolation(.oneIdentity, on: host, "has another identity than n\(first), and their groups had met before")
    }
    return others
  }

  /// The holders of the greatest stamp, if it was written alone and others cannot take it.
  private func hostsWithRefusedMark(among written: [Int]) -> [Int] {
    guard let greatest = written.map(stamp(of:)).max(), invariants.origins.isWrittenAlone(greatest) else { return [] }
    let holders = written.filter { stamp(of: $0).lastGeneration == greatest.lastGeneration }
    return holders.count < written.count ? holders : []
  }

  private mutating func empty(_ group: [Int]) {
    guard !group.isEmpty, violation == nil else { return }
    remedies?.emptiedGroups += 1
    for host in group {
      for action in [Action.crash(host), .wipe(host), .start(host)] { perform(action) }
    }
  }

  private mutating func forceWriteIfSeedIsSilent(among staying: [Int]) {
    let doAllWait = staying.allSatisfy { if case .silentSeed = nodes[$0].state.waitReason { true } else { false } }
    guard doAllWait, let first = staying.first, staying.contains(where: hasSilentSeed) else { return }
    remedies?.forcedWrites += 1
    perform(.write(first, Write(.set(1), isForced: true)))
  }

  /// Whether a seed of this host stands for an address at which no process runs.
  private func hasSilentSeed(_ host: Int) -> Bool {
    guard !hosts[host].seeds.isEmpty else { return false }
    return nameServer.behaviour.strays > 0 || hosts[host].seeds.joined().contains { hosts[$0].activity == .down }
  }
}
