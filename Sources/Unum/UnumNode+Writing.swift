// Writes. Each error says whether anything was written, because that decides whether the caller may try elsewhere.

public import UnumCore

/// Why a write failed, or could not be confirmed.
public enum WriteError: Error, Equatable, Sendable, CustomStringConvertible {
  /// Nothing was written, because the node is not ready, for this reason.
  case notReady(reason: String)
  /// Nothing was written, because too many writes wait already. Try again in a second.
  case overloaded
  /// Nothing was written, because the generation would be above this one. The limit follows the clock, and rises by a
  /// million each second.
  case aboveCeiling(UInt64)
  /// Nothing was written, because a majority needs ``UnumNode/Configuration/size``, or voters.
  case noSize
  /// Nothing was done, because that needs ``UnumNode/Configuration/voters``.
  case noVoters
  /// Nothing was done, because the time to wait for the voters must be above zero and at most two minutes.
  case invalidTimeout(Duration)
  /// Nothing was written, because this is the present stamp, and not the one that the write depends on.
  case conditionFailed(current: Stamp)
  /// Nothing was written, because the sum with this stamp's value does not fit into 64 bits.
  case overflow(current: Stamp)
  /// It has not taken effect and never will, because the voters could not decide, for this reason. It is safe to try
  /// again, on any node.
  case notApplied(reason: String)
  /// Nothing was merged, because a cluster with voters takes stamps only from them. This node holds the one given here.
  case notAgreed(current: Stamp)
  /// The value is written, and goes on spreading, but too few members were known to hold it in time.
  case tooFewCopies(Receipt)
  /// The value was written, and a concurrent write has replaced it.
  case overwritten(Receipt)
  /// The value was written, or may have been, and the node cannot tell what became of it, for this reason. A read
  /// cannot tell either, because the write may still take effect afterwards. Only a write with a condition is safe to
  /// repeat, with the same condition.
  case unknown(reason: String)

  /// What happened and what to do, in whole sentences.
  public var description: String {
    switch self {
    case .notReady(let reason): "Nothing was written, because this node is not ready: \(reason). Write to another node."
    case .overloaded:
      "Too many writes already wait for this node's disk, or for the cluster's value; try again in a second."
    case .aboveCeiling(let ceiling):
      "The generation would be above \(ceiling), the highest that this node may take now; the limit rises by a million "
        + "each second, so try again."
    case .noSize:
      "Nothing was written: a majority needs the cluster's size. Give the nodes one, or wait for a number of copies, or for all."
    case .noVoters:
      "Nothing was done: adding, conditional writes, linearizable reads and their timeouts need voters. Start the "
        + "cluster with some."
    case .invalidTimeout(let timeout):
      "Nothing was done: with voters, a timeout is above 0 and at most \(Settings.longestAgreementTimeout.inWords), "
        + "and \(timeout) is not."
    case .conditionFailed(let current):
      "Nothing was written, because the condition does not hold: the value is \(current.inWords). Try again with "
        + "\(current.text) if you still want to write."
    case .overflow(let current):
      "Nothing was written, because the sum does not fit into 64 bits: the value is \(current.inWords)."
    case .notApplied(let reason): "Nothing was done, because \(reason). Sending it again is safe, to any node."
    case .notAgreed(let current):
      "Nothing was merged, because this cluster takes only values that its voters have agreed on; this node holds "
        + "\(current.inWords). Write the value instead."
    case .tooFewCopies(let receipt):
      "The value is written here, as generation \(receipt.stamp.generation), but after \(receipt.waited.inWords) only "
        + "\(receipt.copies) of the \(receipt.needed) members that you want are known to hold it"
        + "\(receipt.behind.isEmpty ? ", and no other is active" : ""). Nothing is undone: the others get it as soon as they can."
    case .overwritten(let receipt):
      "The value \(receipt.stamp.value) was written here, as generation \(receipt.stamp.generation), but a concurrent write "
        + "has replaced it. Read the value, and write again if you still want yours."
    case .unknown(let reason):
      "\(reason). Sending it again is safe only if it has a condition, and keeps the same one; otherwise both may take effect."
    }
  }

  /// What is wrong with a receipt; nil if enough members hold the write.
  package init?(_ receipt: Receipt) {
    switch receipt.outcome {
    case .copied: return nil
    case .tooFewCopies: self = .tooFewCopies(receipt)
    case .overwritten: self = .overwritten(receipt)
    case .unknown:
      self = .unknown(
        reason:
          "The value \(receipt.stamp.value) was written here, as generation \(receipt.stamp.generation), but this node "
          + "cannot tell whether the present value was written on top of it")
    }
  }
}

extension UnumNode {
  /// Writes a value with the next generation, and sends it to the members.
  ///
  /// It returns as soon as this node holds the value, on its disk if it has one. A concurrent write elsewhere may still
  /// win: the greatest generation does, and within a generation the greater value. While the node is starting, a write
  /// waits for it, four seconds at most. Cancellation does not take a write back.
  ///
  /// With ``Configuration/voters``, it returns once a majority of them has the value on disk, and only a later write
  /// can replace it.
  /// - Parameters:
  ///   - value: what to write.
  ///   - timeout: how long to wait for the voters, two minutes at most; nil for two seconds. It needs voters.
  /// - Returns: the new stamp, which ``current`` shows from now on, unless there is a greater one.
  /// - Throws: a ``WriteError``.
  @discardableResult
  public func set(_ value: Int64, timeout: Duration? = nil) async throws(WriteError) -> Stamp {
    try await perform(AgreedOperation(.set(value)), by: .application, within: timeout).mapError(\.error).get()
  }

  /// Writes a value, and waits until enough members hold it. Without voters this is not consensus: a concurrent write
  /// may replace it later.
  /// - Parameters:
  ///   - value: what to write.
  ///   - goal: how many members must hold it, this node included. A member with a disk counts once it is on that disk.
  ///   - timeout: how long to wait for them, an hour at most. With voters it includes the wait for those, and is two
  ///     minutes at most. Cancellation ends the wait for copies early.
  /// - Returns: who holds it, and how long that took.
  /// - Throws: a ``WriteError``. Three of its cases mean that the value was written all the same.
  @discardableResult
  public func set(_ value: Int64, waitFor goal: CopyGoal, timeout: Duration = .seconds(2)) async throws(WriteError)
    -> Receipt
  {
    let receipt = try await perform(
      AgreedOperation(.set(value)), by: .application, waitFor: goal, timeout: timeout, until: Withdrawal()
    ).mapError(\.error).get()
    if let error = WriteError(receipt) { throw error }
    return receipt
  }

  /// Takes a stamp that a client has seen on another node, so that ``current`` is never older than that, and the next
  /// write comes after it. With voters, a node that is behind asks them instead.
  /// - Throws: ``WriteError/aboveCeiling(_:)`` for a generation that no node can have made, or
  ///   ``WriteError/notReady(reason:)``. With voters, what ``readLinearizable(timeout:)`` throws, or
  ///   ``WriteError/notAgreed(current:)`` for a stamp that is ahead of theirs.
  public func merge(_ stamp: Stamp) async throws(WriteError) {
    guard stamp > current else { return }
    // The stamp's lineage is unknown until a datagram from its writer arrives.
    guard hasVoters else { return try await merge(stamp, .unknown, from: "client") }
    let agreed = try await readLinearizable()
    if stamp > agreed { throw .notAgreed(current: agreed) }
  }

  func merge(_ stamp: Stamp, _ lineage: Lineage, from notifier: String) async throws(WriteError) {
    await waitBrieflyForStart()
    let error = await withCheckedContinuation { answer in
      merge(stamp, lineage, from: notifier, via: nil) { answer.resume(returning: $0) }
    }
    if let error { throw error }
  }

  /// Whether the node knows what a majority is.
  package var knowsMajority: Bool { configuration.size != nil || hasVoters }

  /// A write whose receipt may say anything. The wait ends early if it is withdrawn.
  package func perform(
    _ write: AgreedOperation, by writer: History.Source, waitFor goal: CopyGoal, timeout: Duration,
    until withdrawal: Withdrawal
  ) async -> Result<Receipt, OperationFailure> {
    guard goal != .majority || knowsMajority else { return .failure(OperationFailure(.noSize)) }
    let began = Instant.sinceBoot
    let stamp: Stamp
    switch await perform(write, by: writer, within: hasVoters ? timeout : nil) {
    case .success(let written): stamp = written
    case .failure(let failure): return .failure(failure)
    }
    if goal == .majority, configuration.size == nil, let voters = agent?.configuration.settings.voters {
      return .success(Receipt(agreed: stamp, by: voters, after: .sinceBoot - began))
    }
    let left = hasVoters ? timeout - (.sinceBoot - began) : timeout
    let answer = await copies(of: stamp, goal, within: min(max(left, .zero), .seconds(3600)), until: withdrawal)
    if case .copied(let receipt) = answer { return .success(receipt) }
    let why = answer == .overloaded ? "too many clients wait for copies to say more" : "this node has stopped"
    return .failure(
      OperationFailure(.unknown(reason: "The value is written here, as generation \(stamp.generation), but \(why)")))
  }

  private func copies(of stamp: Stamp, _ goal: CopyGoal, within time: Duration, until withdrawal: Withdrawal) async
    -> Answer?
  {
    await withTaskCancellationHandler {
      guard let agent else { return nil }
      return await withCheckedContinuation { answer in
        agent.waitForCopies(of: stamp, goal, within: time, until: withdrawal) { answer.resume(returning: $0) }
      }
    } onCancel: {
      withdrawal.withdraw()
    }
  }

  /// Merges a stamp from a notify or a client. It calls back once, on any thread, with the error if there is one.
  package func merge(
    _ stamp: Stamp, _ lineage: Lineage, from notifier: String, via client: History.Client?,
    completion: @escaping @Sendable (WriteError?) -> Void
  ) {
    guard let agent else { return completion(.notReady(reason: readiness.inWords)) }
    agent.notify(stamp, lineage, by: notifier, via: client) { answer in
      if case .failure(let error) = answer.stamp { completion(error) } else { completion(nil) }
    }
  }

  /// An application's services start together, so its first write may come a moment before `run`.
  package func waitBrieflyForStart() async {
    guard agent == nil else { return }
    // As long as a write waits for the cluster's value, and a second for the sockets and the disk.
    _ = await changes(of: .readiness).wait(atMost: configuration.tuning.joinTimeout + .seconds(1)) { agent != nil }
  }
}

extension Receipt {
  /// What is known of every agreed write: a majority of the voters has it on disk.
  fileprivate init(agreed stamp: Stamp, by voters: Electorate, after time: Duration) {
    self.init(
      stamp: stamp, copies: voters.majority, onDisk: voters.majority, needed: voters.majority,
      members: voters.names.count, behind: [], waited: time, isSuperseded: false)
  }
}

extension Answer {
  /// The answer to a write or a notify.
  var stamp: Result<Stamp, WriteError> {
    switch self {
    case .accepted(let stamp): .success(stamp)
    case .copied(let receipt): .success(receipt.stamp)
    case .agreed(let outcome): outcome.result(nil).mapError(\.error)
    case .notAgreed(let current): .failure(.notAgreed(current: current))
    case .aboveCeiling(let ceiling): .failure(.aboveCeiling(ceiling))
    case .overloaded: .failure(.overloaded)
    case .notReady(let state): .failure(.notReady(reason: state.inWords))
    case .notStored(let reason):
      .failure(
        .unknown(reason: "This write waited for the disk in vain (\(reason)), and may still appear after a restart"))
    }
  }
}
