// After the faults, the cluster must converge: one stamp, one view of who is alive, nobody accused.
//
// That the one stamp is the greatest that any running node held follows from two rules: stamps of a running process
// only grow (`StampRules`), and all are equal here. We do not compare digests: they are sums over what we do compare.

internal import UnumCore

/// What one running node shows, and the truth about it.
struct NodeView {
  var host: Int
  var address: Address
  var isLeaving: Bool
  var owesAnswer: Bool
  var status: StatusSnapshot
}

/// The rules of a converged cluster.
enum ConvergenceRules {
  /// The first rule that does not hold yet, and on which host. Root causes come first: an isolated node differs in
  /// everything else too. The time grows with the square of the hosts, so do not call this at each step.
  static func difference(
    of views: [NodeView], ignoring ignored: Set<ViolationError.Rule>
  ) -> (host: Int, finding: ViolationCollector.Finding)? {
    func first(_ check: (NodeView, inout ViolationCollector) -> Void) -> (
      host: Int, finding: ViolationCollector.Finding
    )? {
      for view in views {
        var findings = ViolationCollector(ignoring: ignored)
        check(view, &findings)
        if let found = findings.first { return (view.host, found) }
      }
      return nil
    }
    let staying = views.filter { !$0.isLeaving }
    return first(checkReady)
      ?? first { if !$0.isLeaving { checkKnown($0, staying, &$1) } }
      ?? first { if !$0.isLeaving { checkStamp($0, staying[0], &$1) } }
      ?? first { if !$0.isLeaving { checkMembers($0, staying, &$1) } }
  }

  private static func checkReady(_ view: NodeView, _ findings: inout ViolationCollector) {
    if view.isLeaving {
      findings.broken(.leaveEnds, "was asked to leave and has not")
    } else if view.status.readiness == nil {
      findings.broken(.readyInTheEnd, "is not ready")
    } else if let why = view.status.addressProblem {
      findings.broken(.readyInTheEnd, "is reported unreachable at its address: \(why)")
    }
    if !view.isLeaving, view.owesAnswer { findings.broken(.answeredOnce, "owes an answer") }
  }

  private static func checkKnown(_ view: NodeView, _ staying: [NodeView], _ findings: inout ViolationCollector) {
    for peer in staying where !view.status.members.contains(where: { $0.address == peer.address }) {
      findings.broken(.neverIsolated, "does not know n\(peer.host)")
    }
  }

  private static func checkStamp(_ view: NodeView, _ first: NodeView, _ findings: inout ViolationCollector) {
    guard view.status.stamp != first.status.stamp else { return }
    findings.broken(.oneValue, "holds \(view.status.stamp), n\(first.host) holds \(first.status.stamp)")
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
      let own = peer.status.members.first(where: \.isSelf)
      if member.status.isActive, own?.incarnation != member.incarnation {
        findings.broken(.newestLife, "holds n\(peer.host) at another incarnation than it has")
      }
    }
  }
}

extension MemberStatus {
  var isActive: Bool { self == .alive || self == .suspect }
}
