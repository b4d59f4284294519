// The node's conformance to `ValueStore`. The requests also have forms with callbacks, so that the HTTP interface needs
// no task for them.

import NIOConcurrencyHelpers
public import UnumCore

extension UnumNode: ValueStore {
  /// Returns ``current`` if the node is ready. Waits four seconds at most for a node that is starting.
  public func read() async throws(StoreError) -> Stamp {
    if readiness == .starting { await waitBriefly(until: { readiness != .starting }) }
    guard !Task.isCancelled else { throw .cancelled }
    guard state.valueState != .unready else { throw notReadyError(.notRead) }
    return heldStamp
  }

  /// Asks the voters for the stamp. While nobody writes, that takes one round trip between them, and no disk.
  public func readLinearizable(timeout: Duration?) async throws(StoreError) -> Stamp {
    let result = try await performRequest(errorIfCancelled: .cancelled) { _, completion in
      submitRead(timeout: timeout, completion: completion)
    }
    return result.stamp
  }

  /// Writes, and sends the new stamp to the members. ``current`` shows that stamp from then on, or a greater one.
  ///
  /// Waits four seconds at most for a node that is starting.
  public func write(_ write: Write) async throws(StoreError) -> WriteResult {
    try await performRequest(errorIfCancelled: .abandoned) { cancellation, completion in
      submit(write, by: .application, until: cancellation, completion: completion)
    }
  }

  /// Returns the stamps of ``updates`` as a sequence that never throws.
  public func watch() -> StampSequence { StampSequence(updates) }
}

// MARK: With callbacks

extension UnumNode {
  package var hasVoters: Bool { !configuration.voters.isEmpty }

  /// Lets the writes that `body` submits share one consensus round, or one push to the members. `body` must not block.
  package func batchRequests(_ body: () -> Void) {
    guard let agent else { return body() }
    agent.batchRequests(body)
  }

  /// Makes a write, without waiting for its copies.
  package func submit(_ write: Write, by writer: History.Source, completion: @escaping WriteCompletion) {
    do { try write.validate() } catch { return completion(.failure(error)) }
    if hasVoters {
      return propose(ConsensusOperation(write), by: writer, within: write.timeLimit, completion: completion)
    }
    guard !write.needsVoters else { return completion(.failure(.noVoters)) }
    guard let agent = agentIfWritable else { return completion(.failure(notReadyError(.notWritten))) }
    agent.write(write, by: writer, completion: completion)
  }

  /// Makes a write, and waits until as many members hold it as `write.copies` demands. `cancellation` ends that wait
  /// early.
  package func submit(
    _ write: Write, by writer: History.Source, until cancellation: RequestCancellation,
    completion: @escaping WriteCompletion
  ) {
    if write.copies == .majority, configuration.size == nil, !hasVoters {
      return completion(.failure(.noSize))
    }
    let startedAt = Instant.sinceBoot
    submit(write, by: writer) { [self] result in
      guard case .success(let written) = result else { return completion(result) }
      guard let goal = write.copies, let timeout = write.timeLimit, let agent else { return completion(result) }
      let elapsed = Instant.sinceBoot - startedAt
      // Without a size, a majority means a quorum of the voters, which already has the write.
      if goal == .majority, configuration.size == nil, let voters = agent.configuration.settings.voters {
        return completion(Receipt(agreed: written.stamp, by: voters, after: elapsed).result)
      }
      // With voters, the timeout covers both their agreement and the copies.
      let remaining = hasVoters ? timeout - elapsed : timeout
      let wasForced = write.isForced && !written.shortfalls.contains(.notForced)
      agent.waitForCopies(
        of: written.stamp, isForced: wasForced && !hasVoters, goal, within: max(remaining, .zero), until: cancellation
      ) { copiesResult in
        // A warning means that the write could not be forced. Carry it over to the final result.
        guard let warning = written.warning else { return completion(copiesResult) }
        completion(copiesResult.addingNotForcedWarning(warning))
      }
    }
  }

  /// Makes a linearizable read.
  package func submitRead(timeout: Duration?, completion: @escaping WriteCompletion) {
    guard hasVoters else { return completion(.failure(.noVoters)) }
    propose(ConsensusOperation(.read), by: nil, within: timeout, completion: completion)
  }

  /// Merges the stamp of a notify.
  package func merge(
    _ stamp: Stamp, _ lineage: Lineage, from notifier: String, via client: History.Client?,
    completion: @escaping WriteCompletion
  ) {
    guard let agent else { return completion(.failure(notReadyError(.notWritten))) }
    agent.notify(stamp, lineage, by: notifier, via: client, completion: completion)
  }

  /// Submits an operation to the voters. `writer` is for the history, and nil for a read.
  private func propose(
    _ operation: ConsensusOperation, by writer: History.Source?, within timeout: Duration?,
    completion: @escaping WriteCompletion
  ) {
    if let timeout, timeout <= .zero || timeout > Settings.maximumConsensusTimeout {
      return completion(.failure(.invalidTimeout(timeout)))
    }
    guard let agent = agentIfWritable else {
      if operation.change == .read { return completion(.failure(notReadyError(.notRead))) }
      return completion(.failure(notReadyError(.notWritten)))
    }
    agent.propose(operation, by: writer, within: timeout, completion: completion)
  }

  /// The agent, unless the disk has failed. Refusing a write here tells the client that nothing was written. The core
  /// would refuse it too, but would report its outcome as unknown.
  private var agentIfWritable: Agent? { state.diskFailure == nil ? agent : nil }

  /// The error for a refused request. A node that shows no reason was still starting when the request came.
  package func notReadyError(_ outcome: Explanation.Outcome) -> StoreError {
    let formatter = agent?.failureFormatter ?? FailureFormatter(name: name, health: nil, configuration: configuration)
    return formatter.notReady(state.unreadyReason ?? .starting, outcome)
  }

  /// The node's name, even before it has begun.
  package var name: String {
    if let agent { return agent.configuration.name }
    return configuration.name ?? AgentConfiguration.nodeName(from: Machine.hostName)
  }
}

extension UnumNode {
  /// Makes a request unless the task is cancelled, and waits for its result. If the task is cancelled during the wait,
  /// this throws `error`, although the core still finishes the request. `request` may install its own handler with
  /// `whenCancelled`, which then runs instead.
  private func performRequest(
    errorIfCancelled error: StoreError, _ request: (RequestCancellation, @escaping WriteCompletion) -> Void
  ) async throws(StoreError) -> WriteResult {
    await waitBrieflyForStart()
    guard !Task.isCancelled else { throw .cancelled }
    let cancellation = RequestCancellation()
    return try await withTaskCancellationHandler {
      await withCheckedContinuation { (continuation: CheckedContinuation<Result<WriteResult, StoreError>, Never>) in
        let waiting = NIOLockedValueBox(Optional(continuation))
        // Both the result and a cancellation may call this. Only the first call resumes the continuation.
        let finish: WriteCompletion = { result in
          let unresumed = waiting.withLockedValue { $0.take() }
          unresumed?.resume(returning: result)
        }
        cancellation.whenCancelled { finish(.failure(error)) }
        request(cancellation, finish)
      }
    } onCancel: {
      cancellation.cancel()
    }.get()
  }

  /// Waits for the node to begin. An application's services start together, so a write may come a moment before `run`.
  package func waitBrieflyForStart() async {
    if hasBegun { return }
    await waitBriefly(until: { hasBegun })
  }

  /// Waits four seconds at most for a starting node to learn the cluster's value.
  package func waitBrieflyForValue() async { await waitBriefly(until: { readiness != .starting || current != nil }) }

  /// Waits for a condition during the node's start. The timeout covers the join, plus 1 s to open the sockets and the
  /// disk.
  private func waitBriefly(until condition: () -> Bool) async {
    let timeout = configuration.tuning.joinTimeout + .seconds(1)
    _ = await changes(of: [.readiness, .value]).wait(atMost: timeout, until: condition)
  }
}

extension Receipt {
  /// The receipt that every agreed write has: a quorum of the voters has it on disk.
  fileprivate init(agreed stamp: Stamp, by voters: VoterSet, after time: Duration) {
    self.init(
      stamp: stamp, copies: voters.majority, onDisk: voters.majority, needed: voters.majority,
      members: voters.names.count, behind: [], waited: time, isSuperseded: false)
  }
}
