// The errors that a node gives its clients, and the one place where the core's result becomes the client's.

import UnumCore
import UnumText

extension RequestResult {
  /// Converts the core's result to the client's. `formatter` is made only for an error or a warning.
  func result(
    for client: AgentState.Client, formatter: @autoclosure () -> FailureFormatter
  ) -> Result<WriteResult, StoreError> {
    let outcome: Explanation.Outcome = client.request == .read ? .notRead : .notWritten
    return switch (self, client.request) {
    case (.copied(let receipt), _): receipt.result
    case (.overloaded, .copies(let stamp)):
      .failure(.copiesUnknown(of: stamp, because: "\(formatter().name) is too busy to count its copies"))
    // Any other result of a wait for copies comes from the stop.
    case (_, .copies(let stamp)):
      .failure(.copiesUnknown(of: stamp, because: "\(formatter().name) stopped before it had counted the copies"))
    case (.done(let stamp, nil), _): .success(WriteResult(stamp: stamp))
    case (.done(let stamp, let error?), _):
      .success(
        WriteResult(stamp: stamp, receipt: nil, shortfalls: [.notForced], warning: formatter().notForcedWarning(error)))
    case (.conditionFailed(let stamp), _): .failure(.conditionFailed(current: stamp))
    case (.overflow(let stamp), _): .failure(.overflow(current: stamp))
    case (.timerRunning(let stamp), _): .failure(.timerRunning(current: stamp))
    case (.notApplied(let problem), _): .failure(formatter().notApplied(problem, outcome))
    case (.unknown(let problem), _): .failure(.undecided(because: formatter().cause(of: problem)))
    case (.notAgreed(let current), _): .failure(.notAgreed(current: current))
    case (.aboveCeiling(let ceiling), _): .failure(formatter().aboveCeiling(ceiling))
    case (.overloaded, _): .failure(formatter().overloaded(outcome))
    case (.notReady(let reason), _): .failure(formatter().notReady(reason, outcome, write: client.write))
    // `notStored` usually means a failed disk. But a stopping agent gives it to all waiting clients, even readers.
    case (.notStored, .read): .failure(formatter().notReady(.leaving, outcome))
    case (.notStored, .agreedWrite): .failure(.undecided(because: "\(formatter().name) has stopped"))
    case (.notStored(let reason), .write): .failure(formatter().notStored(reason))
    }
  }
}

extension Result<WriteResult, StoreError> {
  /// Returns this result with a warning that the write could not be forced.
  func addingNotForcedWarning(_ warning: String) -> Self {
    switch self {
    case .success(let written):
      return .success(
        WriteResult(stamp: written.stamp, receipt: written.receipt, shortfalls: [.notForced], warning: warning))
    case .failure(var error):
      error.shortfalls.insert(.notForced, at: 0)
      error.description += " \(warning)"
      error.explanation?.addToRemedy(String(warning.dropLast(".".count)))
      return .failure(error)
    }
  }
}

extension Receipt {
  /// The receipt as a result: an error unless enough members hold the write.
  var result: Result<WriteResult, StoreError> {
    var error: StoreError
    switch outcome {
    case .copied: return .success(WriteResult(stamp: stamp, receipt: self))
    case .tooFewCopies: error = StoreError(.tooFewCopies, missingCopiesExplanation)
    case .overwritten:
      let cause = "the value was \(stamp.value), but a concurrent write has replaced it"
      let remedy = "Check with unum get, and write again if you still want yours"
      error = StoreError(.overwritten, Explanation(.overwritten, cause, remedy: remedy))
    case .unknown: error = .copiesUnknown(of: stamp, because: "a concurrent write may have replaced it")
    }
    error.receipt = self
    return .failure(error)
  }

  private var missingCopiesExplanation: Explanation {
    var sentences = [
      "\(copies) of the \(needed) required nodes confirmed the value \(stamp.value) in \(waited.formatted)"
    ]
    if behind.isEmpty { sentences.append("No other node is known") }
    let late = behind.filter { !unableToStore.contains($0) }
    var remedy: String?
    if !late.isEmpty {
      sentences.append("\(UntrustedText.list(late)) did not")
      remedy = "Check with unum status"
    }
    if !unableToStore.isEmpty {
      sentences.append("\(UntrustedText.list(unableToStore)) cannot store it")
      remedy = Alarm.Kind.diskFailed.remedy
    }
    return Explanation(.written, sentences.joined(separator: ". "), remedy: remedy)
  }
}

extension Explanation {
  /// Appends a sentence, which has no full stop.
  package mutating func addToRemedy(_ sentence: String) { remedy = remedy.map { "\($0). \(sentence)" } ?? sentence }
}

extension StoreError {
  /// Whether the cause of a node's error names that node. It does if it is about the node's state, and not about the
  /// request, the value or a receipt.
  package var namesNode: Bool { code.isRetryable || (code == .unknown && receipt == nil) }

  static let noSize = StoreError(
    .noSize, Explanation(.notWritten, "waiting for a majority needs the cluster's size, which is not set"))

  package static let noVoters = StoreError(
    .noVoters,
    Explanation(.nothingDone, "adding, conditions and linearizable reads need voters, and this cluster has none"))

  static let abandoned = StoreError(
    .unknown, "Outcome unknown: the request was cancelled. The write may have taken effect, or may still do so.")

  static func invalidTimeout(_ timeout: Duration) -> StoreError {
    let maximum = Settings.maximumConsensusTimeout.formatted
    return StoreError(.invalid, "Invalid timeout \(timeout): with voters, it must be above 0 and at most \(maximum).")
  }

  static func conditionFailed(current: Stamp) -> StoreError {
    let cause = "the condition does not hold, because the value is \(current.description)"
    let remedy = "Try again with \(current.text) if you still want to write"
    return StoreError(.conditionFailed, Explanation(.notWritten, cause, remedy: remedy), current: current)
  }

  static func overflow(current: Stamp) -> StoreError {
    let cause = "the sum does not fit into 64 bits, because the value is \(current.description)"
    return StoreError(.overflow, Explanation(.notWritten, cause), current: current)
  }

  static func timerRunning(current: Stamp) -> StoreError {
    let cause = "a timer is running on the value \(current.description)"
    let remedy = "Wait for its end, or set the whole value, which cancels the timer"
    return StoreError(.timerRunning, Explanation(.notWritten, cause, remedy: remedy), current: current)
  }

  static func notAgreed(current: Stamp) -> StoreError {
    let cause = "a notify cannot change a cluster with voters, so the value stays \(current.description)"
    return StoreError(.notAgreed, Explanation(.notWritten, cause, remedy: "Set the value instead"), current: current)
  }

  fileprivate static func copiesUnknown(of stamp: Stamp, because reason: String) -> StoreError {
    let cause = "the value \(stamp.value) was written, but \(reason)"
    return StoreError(.unknown, Explanation(.unknown, cause, remedy: "Check with unum get"))
  }

  fileprivate static func undecided(because cause: String) -> StoreError {
    StoreError(.unknown, Explanation.unknownOutcome(cause, hasVoters: true))
  }
}
