// Which effects a trace shows by default.

internal import UnumCore

extension Effect {
  /// Whether the effect goes out, as a datagram, a post or a query.
  var isOutgoing: Bool {
    switch self {
    case .send, .notify, .resolve, .dial: true
    case .keepConnections, .publish, .retract, .accepted, .complete, .publishState, .report, .left, .store,
      .publishMembers,
      .publishStatus, .confirmFresh, .storeVotes:
      false
    }
  }

  /// Whether a short trace shows the effect. Routine effects are left out, and so is what another line also says.
  func appearsInShortTrace(of step: Step) -> Bool {
    switch self {
    // An unresolved seed is left out because the trace already shows when the fault begins.
    case .send, .notify, .keepConnections, .dial, .resolve, .store, .publishState, .publishMembers, .publishStatus,
      .confirmFresh, .storeVotes, .report(.summary), .report(.seedUnresolved):
      return false
    case .publish(let stamp):
      let isAlsoReported = step.effects.contains { $0.reportsChange(to: stamp) }
      return !isAlsoReported
    case .complete(let request, .done):
      // The result of a notify is routine: members notify each other all the time, and it is just the node's stamp.
      return !step.handlesNotify(request)
    case .retract, .accepted, .complete, .report, .left: return true
    }
  }

  private func reportsChange(to stamp: Stamp) -> Bool {
    if case .report(.valueChanged(_, stamp, _)) = self { return true }
    return reportsTimerEnd(in: stamp)
  }

  /// Whether the effect reports that a timed write has ended in this stamp.
  func reportsTimerEnd(in stamp: Stamp) -> Bool {
    if case .report(.timerEnded(let timed)) = self { timed.end == stamp } else { false }
  }
}
