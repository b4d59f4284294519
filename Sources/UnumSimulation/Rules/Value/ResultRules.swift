// Checks that each request gets one true result, and a notify gets it at once.

internal import UnumCore

/// The rules of the results of one process.
struct ResultRules {
  /// The requests without a result yet. `change` is nil for a notify, a wait for copies, or a consensus operation.
  private var outstanding: [(request: RequestID, change: Write.Change?)] = []

  var hasPendingRequest: Bool { !outstanding.isEmpty }

  /// Checks a step's results. `publishedBefore` is the stamp that was published before the step.
  mutating func check(
    _ step: Step, publishedBefore: Stamp, _ history: inout WriteHistory, _ findings: inout ViolationCollector
  ) {
    trackRequest(in: step.event, publishedBefore: publishedBefore, &history)
    var baseStamp = publishedBefore
    for effect in step.effects {
      // A node may give up its stamp and take a write in one step.
      if case .retract(let stamp) = effect { baseStamp = stamp }
      if case .store(let stamp, _, _) = effect { recordStore(of: stamp, in: step, &history) }
      guard case .complete(let request, let result) = effect else { continue }
      guard let index = outstanding.firstIndex(where: { $0.request == request }) else {
        findings.broken(.completedOnce, "an answer to \(request) that nobody waits for")
        continue
      }
      let change = outstanding.remove(at: index).change
      if case .timerRunning(let stamp) = result { checkRefusal(of: change, byTimerOf: stamp, step, &findings) }
      guard case .done(let stamp, _) = result else { continue }
      guard let change else {
        // The request was not a write. If it was a notify, nodes may hold its stamp from now on.
        if case .notified(let notified, _, _, request) = step.event { history.allow(notified) }
        continue
      }
      guard !step.hasVoters else { continue }
      history.allow(stamp)
      // With a disk the result comes later than the write, and others may have written more meanwhile.
      let hasValidGeneration = stamp.generation > baseStamp.generation || step.event == .stored
      if !change.canMake(stamp) || !hasValidGeneration {
        findings.broken(.resultsAreTrue, "\(change.description) was accepted as \(stamp)")
      }
    }
    if case .notified(_, _, _, let request) = step.event, outstanding.contains(where: { $0.request == request }) {
      findings.broken(.completedOnce, "a notify was not answered at once")
    }
  }

  /// Allows a requested write as soon as it is being stored. After a crash, the next process may start with that write,
  /// although its client never got a result.
  private func recordStore(of stamp: Stamp, in step: Step, _ history: inout WriteHistory) {
    let wasRequested = outstanding.contains { $0.change?.canMake(stamp) == true }
    guard wasRequested else { return }
    if !step.endsTimer(in: stamp) { history.allow(stamp) }
  }

  /// Checks that a timer is running, and that the request is of a kind that a timer may block.
  private func checkRefusal(
    of change: Write.Change?, byTimerOf stamp: Stamp, _ step: Step, _ findings: inout ViolationCollector
  ) {
    let mayBeRefused: Bool
    if let change {
      mayBeRefused = !change.replacesWholeValue
    } else {
      // `VotingRules` checks the operations of a cluster with voters.
      mayBeRefused = step.hasVoters
    }
    if mayBeRefused, stamp.timer != nil { return }
    findings.broken(.resultsAreTrue, "a request was refused because of the timer of \(stamp)")
  }

  private mutating func trackRequest(in event: Event, publishedBefore: Stamp, _ history: inout WriteHistory) {
    switch event {
    case .writeRequested(let change, let request, _):
      outstanding.append((request, change))
      // From now on nodes may hold the requested stamp, even if the request fails.
      if let stamp = change.expectedStamp(onTopOf: publishedBefore) { history.allow(stamp) }
    case .notified(_, _, _, let request): outstanding.append((request, nil))
    case .copiesWanted(_, _, _, let request, _), .operationRequested(_, let request, _):
      outstanding.append((request, nil))
    case .drainRequested, .leaveRequested, .timePassed, .received, .datagramDropped, .resolved, .notifyDelivered,
      .connectionEnded, .dialCompleted, .copiesUnwanted, .statusRequested, .alarmsChanged, .stored, .storeFailed,
      .moved:
      break
    }
  }
}
