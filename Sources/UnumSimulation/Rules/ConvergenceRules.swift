// After the faults, the cluster must converge: one stamp, one view of who is alive, nobody accused.
//
// The final stamp must also be the greatest that any running node held. That needs no check: the stamps of a running
// process only grow (`StampRules`), and here all are equal. The digests of the member lists need no check either,
// because they are computed from the entries that we compare.

internal import UnumCore

/// What one running node shows, and the truth about it.
struct NodeView {
  var host: Int
  var address: Address
  var isLeaving: Bool
  var hasPendingRequest: Bool
  var status: StatusSnapshot
}

/// The rules of a converged cluster.
enum ConvergenceRules {
  typealias HostFinding = (host: Int, finding: ViolationCollector.Finding)

  /// The first rule that does not hold yet, and on which host. Root causes come first: an isolated node differs in
  /// everything else too. The time grows with the square of the hosts, so do not call this at each step.
  static func difference(
    of views: [NodeView], ignoring ignored: Set<ViolationError.Rule>
  ) -> HostFinding? {
    func firstFinding(in views: [NodeView], _ check: (NodeView, inout ViolationCollector) -> Void) -> HostFinding? {
      for view in views {
        var findings = ViolationCollector(ignoring: ignored)
        check(view, &findings)
        if let found = findings.first { return (view.host, found) }
      }
      return nil
    }
    let staying = views.filter { !$0.isLeaving }
    return firstFinding(in: views, checkReady)
      ?? firstFinding(in: staying) { view, findings in checkKnowsEveryPeer(view, staying, &findings) }
      ?? firstFinding(in: staying) { view, findings in checkStamp(view, against: staying[0], &findings) }
      ?? firstFinding(in: staying) { view, findings in checkMembers(view, staying, &findings) }
  }

  private static func checkReady(_ view: NodeView, _ findings: inout ViolationCollector) {
    if view.isLeaving {
      findings.broken(.leaveEnds, "was asked to leave and has not")
    } else if view.status.state.waitReason != nil {
      findings.broken(.readyInTheEnd, "is not ready")
    } else if let problem = view.status.state.addressComplaint?.problem {
      findings.broken(.readyInTheEnd, "is reported unreachable at its address: \(problem)")
    }
    if !view.isLeaving, view.hasPendingRequest { findings.broken(.completedOnce, "owes an answer") }
  }

  private static func checkKnowsEveryPeer(_ view: NodeView, _ staying: [NodeView], _ findings: inout ViolationCollector)
  {
    for peer in staying where !view.status.members.contains(where: { $0.address == peer.address }) {
      findings.broken(.neverIsolated, "does not know n\(peer.host)")
    }
  }

  private static func checkStamp(_ view: NodeView, against reference: NodeView, _ findings: inout ViolationCollector) {
    guard view.status.stamp != reference.status.stamp else { return }
    findings.broken(.oneValue, "holds \(view.status.stamp), n\(reference.host) holds \(reference.status.stamp)")
  }

  /// Compares one node's member list with the running processes.
  private static func checkMembers(_ view: NodeView, _ staying: [NodeView], _ findings: inout ViolationCollector) {
    for member in view.status.members {
      guard let peer = staying.first(where: { $0.address == member.address }) else {
        if member.status.isActive {
          findings.broken(.deadIsDead, "holds \(member.address) \(member.status), which is not there")
        }
        continue
      }
      if member.status != .alive {
        findings.broken(.aliveIsAlive, "lists n\(peer.host) as \(member.status), but it is running")
      }
      let trueIncarnation = peer.status.members.first(where: \.isSelf)?.incarnation
      if member.status.isActive, member.incarnation != trueIncarnation {
        findings.broken(.newestLife, "holds n\(peer.host) at another incarnation than it has")
      }
    }
  }
}

extension MemberStatus {
  var isActive: Bool { self == .alive || self == .suspect }
}
