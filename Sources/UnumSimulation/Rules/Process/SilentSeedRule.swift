// Checks that no node invents a value. A process with seeds, but without a size, voters or `--alone`, may finish its
// wait with the initial value only if an authoritative process has told it so, or if none of its seeds is silent.
//
// A seed is silent if its name has never resolved, or if one of its latest addresses leads to no active member.

internal import UnumCore

/// The rule about when one process may begin with the initial value.
struct SilentSeedRule {
  /// Whether the process still waits, and nothing has excused it from the rule.
  private var applies: Bool
  /// The latest addresses of each seed; empty if its name has never resolved.
  private var seeds: [[Address]]
  private var activeMembers: Set<Address> = []
  /// The addresses that lead to the process itself, or to a process that advertises another address.
  private var aliases: Set<Address> = []

  init(_ settings: Settings = Settings()) {
    applies = !settings.seeds.isEmpty && settings.size == nil && settings.voters == nil && !settings.startsAlone
    seeds = Array(repeating: [], count: settings.seeds.count)
  }

  /// Records the members that the process lists from its start, which no report announces.
  mutating func recordPreloaded(members: [Address]) {
    if applies { activeMembers.formUnion(members) }
  }

  mutating func check(_ step: Step, _ node: Node, _ findings: inout ViolationCollector) {
    guard applies else { return }
    aliases.insert(node.identity.address)
    record(step)
    if step.latest.generation > 0 { applies = false }
    for effect in step.effects where applies {
      switch effect {
      case .report(.memberChanged(_, let address, _, let status, _)) where status.isActive:
        activeMembers.insert(address)
      case .report(.memberChanged(_, let address, _, _, _)): activeMembers.remove(address)
      case .publishState(let state) where state.waitReason == nil:
        applies = false
        guard let seed = seeds.firstIndex(where: isSilent) else { return }
        findings.broken(.noValueIsInvented, "begins with the initial value, and its seed \(seed) is silent")
      default: break
      }
    }
  }

  private mutating func record(_ step: Step) {
    switch step.event {
    case .resolved(let seed, let addresses, nil) where !addresses.isEmpty: seeds[seed] = addresses
    case .received(let bytes, let source):
      guard let header = DatagramPreview(bytes), !Adversary.isSourceOfLies(source) else { return }
      if header.isAuthoritative, header.stamp.generation == 0 { applies = false }
      if header.sender != source { aliases.insert(source) }
    default: break
    }
  }

  private func isSilent(_ addresses: [Address]) -> Bool {
    addresses.isEmpty || addresses.contains { !activeMembers.contains($0) && !aliases.contains($0) }
  }
}
