internal import UnumCore

/// Checks that a process without a size confirms no wait for all members while it lists one as dead.
struct WaitForAllRule {
  private var waits: Set<RequestID> = []

  mutating func check(_ step: Step, _ node: Node, _ snapshot: HostsSnapshot, _ findings: inout ViolationCollector) {
    if case .writeRequested(let write, let request) = step.event, write.copies == .all, node.settings.size == nil {
      waits.insert(request)
    }
    guard !waits.isEmpty else { return }
    for case .complete(let request, let result) in step.effects where waits.remove(request) != nil {
      guard case .copied(let receipt) = result, receipt.outcome == .copied else { continue }
      let members = node.status(at: snapshot.hosts[step.host].clock.now(at: step.time)).members
      // A member that has changed in this very step may have done so after the receipt.
      for member in members where member.status == .dead && !step.reportsChange(of: member.address) {
        findings.broken(.allCountsTheDead, "confirms \(receipt.stamp) on all members, and \(member.address) is dead")
      }
    }
  }
}

extension Step {
  fileprivate func reportsChange(of member: Address) -> Bool {
    effects.contains { if case .report(.memberChanged(_, member, _, _, _)) = $0 { true } else { false } }
  }
}
