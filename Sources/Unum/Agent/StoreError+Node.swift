// The errors that a node gives its clients, and the one place where the core's result becomes the client's.

import UnumCore
import UnumText

extension RequestResult {
  /// Converts the core's result to the client's. `voters` is read only for error messages.
  func result(
    of request: AgentState.Request, voters: @autoclosure () -> ConsensusStatus?
  ) -> Result<WriteResult, StoreError> {
    switch (self, request) {
    case (.copied(let receipt), _): receipt.result
    case (.overloaded, .copies(let stamp)):
      .failure(.copiesUnknown(of: stamp, because: "too many clients wait for copies to say more"))
    // Any other result of a wait for copies comes from the stop.
    case (_, .copies(let stamp)): .failure(.copiesUnknown(of: stamp, because: "this node has stopped"))
    case (.done(let stamp, nil), _): .success(WriteResult(stamp: stamp))
    case (.done(let stamp, let forceError?), _):
      .success(
        WriteResult(stamp: stamp, receipt: nil, shortfalls: [.notForced], warning: forceError.warning(about: stamp)))
    case (.conditionFailed(let stamp), _): .failure(.conditionFailed(current: stamp))
    case (.overflow(let stamp), _): .failure(.overflow(current: stamp))
    case (.timerRunning(let stamp), _): .failure(.timerRunning(current: stamp))
    case (.notApplied(let problem), _): .failure(.notDone(problem.code, because: problem.description(given: voters())))
    case (.unknown(let problem), _): .failure(.undecided(because: problem.description(given: voters())))
    case (.notAgreed(let current), _): .failure(.notAgreed(current: current))
    case (.aboveCeiling(let ceiling), _): .failure(.aboveCeiling(ceiling))
    case (.overloaded, _): .failure(.overloaded)
    case (.notReady(let reason), .read): .failure(.notRead(reason))
    case (.notReady(let reason), _): .failure(.notReady(reason))
    // `notStored` usually means a failed disk. But a stopping agent gives it to all waiting clients, even readers.
    case (.notStored(let reason), .read): .failure(.notDone(.notReady, because: reason))
    case (.notStored(let reason), .agreedWrite): .failure(.undecided(because: reason))
    case (.notStored(let reason), .write):
      .failure(.unknown("This write was not confirmed by the disk (\(reason)), and may still appear after a restart"))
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
    case .tooFewCopies:
      let missing = behind.isEmpty ? ", and this node lists no other" : "; missing: \(UntrustedText.list(behind))"
      error = StoreError(
        .tooFewCopies,
        "The value is written here, as generation \(stamp.generation), but after \(waited.formatted) only "
          + "\(copies) of the \(needed) members that you want are known to hold it\(missing)"
          + ". Nothing is undone: the others get it as soon as they can."
      )
    case .overwritten:
      error = StoreError(
        .overwritten,
        "The value \(stamp.value) was written here, as generation \(stamp.generation), but a concurrent write "
          + "has replaced it. Read the value, and write again if you still want yours.")
    case .unknown:
      error = .unknown(
        "The value \(stamp.value) was written here, as generation \(stamp.generation), but this node "
          + "cannot tell whether the present value was written on top of it")
    }
    error.receipt = self
    return .failure(error)
  }
}

extension StoreError {
  static let overloaded = StoreError(
    .overloaded, "Too many writes already wait for this node's disk, or for the cluster's value; try again in a second."
  )

  static let noSize = StoreError(
    .noSize,
    "Nothing was written: a majority needs the cluster's size. Give the nodes one, or wait for a number of copies, or "
      + "for all."
  )

  package static let noVoters = StoreError(
    .noVoters,
    "Nothing was done: adding, conditional writes and linearizable reads need voters. Start the cluster with some.")

  static let abandoned = StoreError.undecided(because: "the request was cancelled")

  static func notReady(_ reason: UnreadyReason) -> StoreError {
    var remedy = "Write to another node."
    if case .withoutMajority = reason {
      remedy += " Without voters, you can force a whole value; if timed, with 'then'."
    }
    return StoreError(
      .notReady, "Nothing was written, because this node is not ready: \(reason.description). \(remedy)")
  }

  static func notRead(_ reason: UnreadyReason) -> StoreError {
    .notDone(.notReady, because: "this node is not ready: \(reason.description)")
  }

  static func aboveCeiling(_ ceiling: UInt64) -> StoreError {
    var error = StoreError(
      .aboveCeiling,
      "The generation would be above \(ceiling), the highest that this node may take now; the limit rises by a million "
        + "each second, so try again.")
    error.ceiling = ceiling
    return error
  }

  static func invalidTimeout(_ timeout: Duration) -> StoreError {
    StoreError(
      .invalid,
      "Nothing was done: with voters, a timeout is above 0 and at most \(Settings.maximumConsensusTimeout.formatted), "
        + "and \(timeout) is not.")
  }

  static func conditionFailed(current: Stamp) -> StoreError {
    StoreError(
      .conditionFailed,
      "Nothing was written, because the condition does not hold: the value is \(current.description). Try again with "
        + "\(current.text) if you still want to write.", current: current)
  }

  static func overflow(current: Stamp) -> StoreError {
    StoreError(
      .overflow, "Nothing was written, because the sum does not fit into 64 bits: the value is \(current.description).",
      current: current)
  }

  static func timerRunning(current: Stamp) -> StoreError {
    StoreError(
      .timerRunning,
      "Nothing was written, because only a whole value can be written while a timer runs: the value is "
        + "\(current.description). Wait for its end, or write a whole value, which cancels the timer.", current: current
    )
  }

  static func notAgreed(current: Stamp) -> StoreError {
    StoreError(
      .notAgreed,
      "Nothing was merged, because this cluster takes only values that its voters have agreed on; this node holds "
        + "\(current.description). Write the value instead.", current: current)
  }

  static func notDone(_ code: Code, because reason: String) -> StoreError {
    StoreError(code, "Nothing was done, because \(reason). Sending it again is safe, to any node.")
  }

  fileprivate static func copiesUnknown(of stamp: Stamp, because reason: String) -> StoreError {
    .unknown("The value is written here, as generation \(stamp.generation), but \(reason)")
  }

  fileprivate static func undecided(because reason: String) -> StoreError {
    .unknown("This write may have taken effect, or may still do so, once at most: \(reason)")
  }

  fileprivate static func unknown(_ facts: String) -> StoreError {
    StoreError(
      .unknown,
      "\(facts). Sending it again is safe only if it has a condition, and keeps the same one; otherwise both may take "
        + "effect."
    )
  }
}

extension ConsensusProblem {
  fileprivate func description(given status: ConsensusStatus?) -> String {
    description(listing: status?.voters ?? [], proposer: status?.proposer)
  }
}
