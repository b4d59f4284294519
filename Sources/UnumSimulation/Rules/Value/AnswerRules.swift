// Checks that each request gets one true answer, and a notify gets it at once.

internal import UnumCore

/// The rules of the answers of one process.
struct AnswerRules {
  private var outstanding: [(request: RequestID, change: Write.Change?)] = []

  var owesAnswer: Bool { !outstanding.isEmpty }

  /// Checks a step's answers. `held` is the stamp that was published before the step.
  mutating func check(_ step: Step, held: Stamp, _ history: inout WriteHistory, _ findings: inout ViolationCollector) {
    trackRequest(in: step.event, held: held, &history)
    var held = held
    for effect in step.effects {
      // A node may give up its stamp and take a write in one step.
      if case .retract(let stamp) = effect { held = stamp }
      // A write that had to wait may reach the disk unanswered, and so the next process.
      if case .store(let stamp, _, _) = effect, outstanding.contains(where: { $0.change?.canMake(stamp) == true }),
        !step.effects.contains(where: { $0.isEnd(stamp) })
      {
        history.mayHold(stamp)
      }
      guard case .answer(let request, let answer) = effect else { continue }
      guard let index = outstanding.firstIndex(where: { $0.request == request }) else {
        findings.broken(.answeredOnce, "an answer to \(request) that nobody waits for")
        continue
      }
      let asked = outstanding.remove(at: index)
      if case .timerRunning(let stamp) = answer, stamp.timer == nil || asked.change?.isWhole ?? !step.hasVoters {
        findings.broken(.answersAreTrue, "a request was refused because of the timer of \(stamp)")
      }
      guard case .done(let stamp, _) = answer else { continue }
      guard let change = asked.change else {
        // Somebody outside sent this stamp, and the node adopted it.
        if case .notified(let notified, _, _, request) = step.event { history.brought(notified) }
        continue
      }
      guard !step.hasVoters else { continue }
      history.mayHold(stamp)
      // With a disk the answer comes later than the write, and others may have written more meanwhile.
      if !change.canMake(stamp) || stamp.generation <= held.generation && step.event != .stored {
        findings.broken(.answersAreTrue, "\(change.inWords) was accepted as \(stamp)")
      }
    }
    if case .notified(_, _, _, let request) = step.event, outstanding.contains(where: { $0.request == request }) {
      findings.broken(.answeredOnce, "a notify was not answered at once")
    }
  }

  private mutating func trackRequest(in event: Event, held: Stamp, _ history: inout WriteHistory) {
    switch event {
    case .writeRequested(let change, let request, _):
      outstanding.append((request, change))
      // The node may hold what the client asked for, whatever it answers.
      if let stamp = change.expectedStamp(onTopOf: held) { history.mayHold(stamp) }
    case .notified(_, _, _, let request): outstanding.append((request, nil))
    case .copiesWanted(_, _, _, let request, _), .operationRequested(_, let request, _):
      outstanding.append((request, nil))
    case .drainRequested, .leaveRequested, .timePassed, .received, .dropped, .resolved, .notifyDelivered,
      .connectionEnded, .portAnswered, .copiesUnwanted, .statusRequested, .alarmsChanged, .stored, .storeFailed, .moved:
      break
    }
  }
}
