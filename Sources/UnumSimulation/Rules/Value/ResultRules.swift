// Checks that each request gets one true result, and a notify gets it at once. Records the writes that a process makes.

internal import UnumCore

/// The rules of the results of one process.
struct ResultRules {
  private struct Request {
    let id: RequestID
    let arrivedAt: Instant
    /// Nil for a notify or a read, with voters, and once the write is accepted.
    var change: Write.Change?
    /// The stamp that the node would have written on top of when the request came.
    var base: Stamp
    /// The write's stamp, if the node made it at once.
    var made: Stamp?
    /// The value in which the write's timer must end, if the client left that to the node and we can tell.
    var then: Int64?
  }

  /// The requests without a result yet.
  private var outstanding: [Request] = []

  var hasPendingRequest: Bool { !outstanding.isEmpty }

  mutating func check(_ step: Step, _ history: inout WriteHistory, _ findings: inout ViolationCollector) {
    trackRequest(in: step)
    // A write counts as soon as it is made. After a crash, the next process may start with a write that had no result.
    if step.latest != step.previousLatest, isRequested(step.latest, in: step) {
      history.recordWrite(step.latest, since: arrival(of: step.latest, in: step), at: step.time)
    }
    for effect in step.effects {
      if let (request, stamp) = step.ownWrite(acceptedBy: effect) {
        history.allow(stamp, since: arrival(of: stamp, in: step), at: step.time)
        checkAccepted(stamp, of: request, step, &findings)
      }
      switch effect {
      case .store(let stamp, _, _) where isRequested(stamp, in: step):
        history.allow(stamp, since: arrival(of: stamp, in: step), at: step.time)
      case .retract(let stamp): rebaseAll(on: stamp)
      case .complete(let request, let result): checkResult(result, of: request, step, &history, &findings)
      default: break
      }
    }
    if case .notified(_, _, let request, _) = step.event, outstanding.contains(where: { $0.id == request }) {
      findings.broken(.completedOnce, "a notify was not answered at once")
    }
  }

  private mutating func trackRequest(in step: Step) {
    switch step.event {
    case .writeRequested(let write, let id) where !step.hasVoters:
      let base = step.previousLatest
      var request = Request(id: id, arrivedAt: step.time, change: write.change, base: base)
      if step.latest > base, step.latest != base.end, write.change.canMake(step.latest) { request.made = step.latest }
      // By default a timer returns to the base's value, or to the value that a timed base would have ended in.
      if case .setTimed(_, _, then: nil) = write.change, request.made != nil, !hasPendingRequest {
        request.then = (base.end ?? base).value
      }
      outstanding.append(request)
    case .writeRequested(_, let id), .readRequested(let id, _), .notified(_, _, let id, _):
      outstanding.append(Request(id: id, arrivedAt: step.time, base: step.previousLatest))
    case .drainRequested, .leaveRequested, .timePassed, .received, .datagramDropped, .resolved, .notifyDelivered,
      .connectionEnded, .dialCompleted, .copiesUnwanted, .statusRequested, .alarmsChanged, .watchesChanged, .stored,
      .storeFailed, .moved:
      break
    }
  }

  /// Whether a stamp that appears in this step is a pending write, and neither another node's stamp nor a timer's end.
  private func isRequested(_ stamp: Stamp, in step: Step) -> Bool {
    guard outstanding.contains(where: { $0.change?.canMake(stamp) == true }) else { return false }
    // A node goes back to the stamp that it shows if its disk refuses a write.
    return stamp > step.previouslyShown && stamp != step.receivedStamp && !step.endsTimer(in: stamp)
  }

  /// The earliest time at which this write may have arrived. One that has waited for its node's start counts from then.
  private func arrival(of stamp: Stamp, in step: Step) -> Instant {
    let waiting = outstanding.first { $0.made == nil && $0.change?.canMake(stamp) == true }
    return waiting?.arrivedAt ?? step.time
  }

  private mutating func rebaseAll(on stamp: Stamp) {
    for index in outstanding.indices {
      outstanding[index].base = stamp
      outstanding[index].then = nil
    }
  }

  private mutating func checkAccepted(
    _ stamp: Stamp, of id: RequestID, _ step: Step, _ findings: inout ViolationCollector
  ) {
    guard let index = outstanding.firstIndex(where: { $0.id == id }) else { return }
    let request = outstanding[index]
    guard let change = outstanding[index].change.take() else { return }
    let hasRightEnd = request.then == nil || request.then == stamp.timer?.then
    // A timed base reserves a generation for its end, which must not replace the write.
    let isOnTop = stamp.generation > request.base.lastGeneration
    let isAsMade = request.made == nil || request.made == stamp
    // A write that has waited is made below one that has come meanwhile. `LossRules` checks that this one is later.
    let isReplaced = request.made == nil && step.latest > max(stamp, request.base)
    if change.canMake(stamp), hasRightEnd, isOnTop || isReplaced, isAsMade { return }
    findings.broken(.resultsAreTrue, "\(change.description) on top of \(request.base) was accepted as \(stamp)")
  }

  private mutating func checkResult(
    _ result: RequestResult, of id: RequestID, _ step: Step, _ history: inout WriteHistory,
    _ findings: inout ViolationCollector
  ) {
    guard let index = outstanding.firstIndex(where: { $0.id == id }) else {
      return findings.broken(.completedOnce, "an answer to \(id) that nobody waits for")
    }
    outstanding.remove(at: index)
    switch (result, step.event) {
    case (.done, .notified(let stamp, _, id, _)): history.allow(stamp, at: step.time)
    // A timer blocks only additions and bits, which need voters. `VotingRules` checks those.
    case (.timerRunning(let stamp), _) where !step.hasVoters || stamp.timer == nil:
      findings.broken(.resultsAreTrue, "a request was refused because of the timer of \(stamp)")
    default: break
    }
  }
}
