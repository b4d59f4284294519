// What a cluster with voters can do besides: add, compare and set, and read without ever being behind.
//
// Every write and every such read is an `AgreedOperation`, and all go through one function without a task. So a busy
// server pays no more for them than for a plain write.

public import UnumCore

extension UnumNode {
  /// Adds to the value, in one step that no other write can come between. It needs ``Configuration/voters``.
  ///
  /// It returns once a majority of the voters has the sum on disk. Cancellation does not take it back.
  /// - Parameters:
  ///   - amount: what to add; it may be negative.
  ///   - expected: the stamp that must be the present one; nil if any will do.
  ///   - timeout: how long to wait for the voters, two minutes at most; nil for two seconds.
  /// - Returns: the new stamp. No other caller, on any node, gets the same one.
  /// - Throws: a ``WriteError``. After ``WriteError/unknown(reason:)``, a second try is safe only with the same `expected`.
  @discardableResult
  public func add(_ amount: Int64, ifCurrent expected: Stamp? = nil, timeout: Duration? = nil) async throws(WriteError)
    -> Stamp
  {
    try await perform(AgreedOperation(.add(amount), if: expected), by: .application, within: timeout).mapError(\.error)
      .get()
  }

  /// Writes a value only if nobody has written since you read it. It needs ``Configuration/voters``.
  /// - Parameters:
  ///   - value: what to write.
  ///   - expected: the stamp that must be the present one.
  ///   - timeout: how long to wait for the voters, two minutes at most; nil for two seconds.
  /// - Returns: the new stamp, once a majority of the voters has it on disk.
  /// - Throws: ``WriteError/conditionFailed(current:)`` with the present stamp, or another ``WriteError``.
  @discardableResult
  public func set(_ value: Int64, ifCurrent expected: Stamp, timeout: Duration? = nil) async throws(WriteError) -> Stamp
  {
    try await perform(AgreedOperation(.set(value), if: expected), by: .application, within: timeout).mapError(\.error)
      .get()
  }

  /// Asks the voters for the stamp. Unlike ``current``, it is never behind a write that any node has confirmed.
  ///
  /// While nobody writes, it takes one round trip between the voters, and waits for no disk.
  /// - Parameter timeout: how long to wait for the voters, two minutes at most; nil for two seconds.
  /// - Throws: ``WriteError/noVoters``, ``WriteError/invalidTimeout(_:)``, ``WriteError/notApplied(reason:)`` or
  ///   ``WriteError/overloaded``.
  public func readLinearizable(timeout: Duration? = nil) async throws(WriteError) -> Stamp {
    try await perform(AgreedOperation(.read), by: nil, within: timeout).mapError(\.error).get()
  }
}

// MARK: One way for all operations

/// An error, and what the voters have to do with it. HTTP gives each problem a word of its own.
package struct OperationFailure: Error {
  package var error: WriteError
  package var problem: AgreementProblem?

  package init(_ error: WriteError, problem: AgreementProblem? = nil) { (self.error, self.problem) = (error, problem) }
}

extension UnumNode {
  package typealias OperationResult = Result<Stamp, OperationFailure>

  package var hasVoters: Bool { !configuration.voters.isEmpty }

  /// Carries out an operation. Without voters, only a plain write can be one.
  /// - Parameters:
  ///   - writer: whom the history names; nil for a read.
  ///   - timeout: how long to wait for the voters; nil for the usual time.
  package func perform(_ operation: AgreedOperation, by writer: History.Source?, within timeout: Duration? = nil) async
    -> OperationResult
  {
    await waitBrieflyForStart()
    return await withCheckedContinuation { answer in
      perform(operation, by: writer, within: timeout) { answer.resume(returning: $0) }
    }
  }

  /// The same without a task. It calls back once, on any thread.
  package func perform(
    _ operation: AgreedOperation, by writer: History.Source?, within timeout: Duration? = nil,
    completion: @escaping @Sendable (OperationResult) -> Void
  ) {
    guard hasVoters else {
      guard case .set(let value) = operation.change, operation.condition == nil, timeout == nil else {
        return completion(.failure(OperationFailure(.noVoters)))
      }
      guard let agent = writingAgent else { return completion(result(.notReady(readiness), of: operation)) }
      return agent.set(value, by: writer) { completion($0.stamp.mapError { OperationFailure($0) }) }
    }
    if let timeout, timeout <= .zero || timeout > Settings.longestAgreementTimeout {
      return completion(.failure(OperationFailure(.invalidTimeout(timeout))))
    }
    guard let agent = writingAgent else { return completion(result(.notReady(readiness), of: operation)) }
    var possible = operation
    // No datagram may carry a higher generation, and a condition on the highest fails just as well.
    possible.condition?.generation = min(operation.condition?.generation ?? 0, Wire.maximumGeneration)
    agent.perform(possible, by: writer, within: timeout) { [self] in completion(result($0, of: operation)) }
  }

  /// Nil if the disk has failed. The core would refuse too, but in the same words as a write that the failure
  /// interrupted.
  private var writingAgent: Agent? { readiness.hasDiskFailed ? nil : agent }

  private func result(_ answer: Answer, of operation: AgreedOperation) -> OperationResult {
    let error: WriteError
    switch (answer, operation.change) {
    case (.agreed(let outcome), _): return outcome.result(agent?.agreement)
    case (.notReady(let state), .read): error = .notApplied(reason: "this node is not ready: \(state.inWords)")
    // The agent gives this answer to all that still wait when it stops.
    case (.notStored(let reason), .read): error = .notApplied(reason: reason)
    case (.notStored(let reason), _): error = .undecided(because: reason)
    default: return answer.stamp.mapError { OperationFailure($0) }
    }
    return .failure(OperationFailure(error))
  }
}

extension AgreedOutcome {
  /// - Parameter status: who can vote, for the words of a failure.
  func result(_ status: @autoclosure () -> AgreementStatus?) -> UnumNode.OperationResult {
    switch self {
    case .done(let stamp): .success(stamp)
    case .conditionFailed(let stamp): .failure(OperationFailure(.conditionFailed(current: stamp)))
    case .overflow(let stamp): .failure(OperationFailure(.overflow(current: stamp)))
    case .notApplied(let problem):
      .failure(OperationFailure(.notApplied(reason: problem.inWords(status())), problem: problem))
    case .unknown(let problem):
      .failure(OperationFailure(.undecided(because: problem.inWords(status())), problem: problem))
    }
  }
}

extension AgreementProblem {
  fileprivate func inWords(_ status: AgreementStatus?) -> String {
    inWords(status?.voters ?? [], proposer: status?.proposer)
  }
}

extension WriteError {
  fileprivate static func undecided(because reason: String) -> WriteError {
    .unknown(reason: "This write may have taken effect, or may still do so, once at most: \(reason)")
  }
}
