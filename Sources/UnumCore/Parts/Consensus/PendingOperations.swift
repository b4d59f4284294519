// The queue of operations that wait for the voters, at a voter or at a forwarder.
//
// One batch is in flight at a time, and the operations that arrive meanwhile form the next batch. An operation that
// never left the queue has certainly not been applied. Whether an operation in flight was applied is known only from
// the batch's result (`BatchVerdict`).

/// Operations of one owner, which stay together in a batch.
struct OperationGroup: Equatable, Sendable {
  enum Owner: Equatable, Sendable {
    case client(RequestID)
    case forwarder(ForwardID, at: Address)
    /// The end of a timed write, which this voter submits by itself.
    case timer
  }

  let owner: Owner
  let operations: [ConsensusOperation]
  let deadline: Instant
  /// Whether the group timed out in flight, and has had its verdict. It stays in its batch, because the results of
  /// later groups depend on its operations.
  var isExpired = false
}

/// The operation groups of one node, oldest first.
struct PendingOperations: Equatable, Sendable {
  private var waiting: [OperationGroup] = []
  private var inFlight: [OperationGroup] = []
  /// A lower bound of the groups' deadlines. Deadlines are in no order, so we scan them only once this time has come.
  private var earliestDeadline = Instant.distantFuture

  var count: Int { waiting.count + inFlight.count }
  var isWaiting: Bool { !waiting.isEmpty }
  /// Whether anybody still waits for the batch in flight.
  var isInFlight: Bool { !inFlight.isEmpty }
  var deadline: Instant { count == 0 ? .distantFuture : earliestDeadline }
  /// When the last client of the batch in flight gives up.
  var batchDeadline: Instant? { inFlight.lazy.map(\.deadline).max() }

  mutating func add(_ group: OperationGroup) {
    earliestDeadline = min(deadline, group.deadline)
    waiting.append(group)
  }

  /// Puts as many groups into flight as fit into a datagram, and returns their operations.
  mutating func beginBatch() -> [ConsensusOperation] {
    precondition(!isInFlight, "one batch at a time")
    var room = Wire.maximumBatchBytes
    let fittingGroups = waiting.prefix { group in
      room -= Wire.size(of: group.operations)
      return room >= 0
    }
    inFlight = Array(fittingGroups)
    waiting.removeFirst(inFlight.count)
    return inFlight.flatMap(\.operations)
  }

  /// Derives each group's verdict from the batch's verdict, and ends the batch.
  mutating func endBatch(_ verdict: BatchVerdict, into output: inout ConsensusOutput) {
    var verdict = verdict
    for group in inFlight {
      if !group.isExpired { output.decide(group, verdict) }
      // The next group starts from the stamp that this group's operations produce.
      guard case .applied(var stamp) = verdict else { continue }
      for operation in group.operations { _ = operation.apply(to: &stamp) }
      verdict = .applied(before: stamp)
    }
    inFlight = []
  }

  /// Removes the batch in flight without a verdict, and returns the groups that somebody still waits for.
  mutating func takeBatch() -> [OperationGroup] {
    defer { inFlight = [] }
    return inFlight.filter { !$0.isExpired }
  }

  /// Puts the batch's groups back into the queue. Call this only for a batch that can never take effect.
  mutating func retryBatch() {
    let unexpiredGroups = takeBatch()
    waiting.insert(contentsOf: unexpiredGroups, at: 0)
  }

  /// Gives up on the groups whose deadline has passed. `mayBeApplied` tells whether the batch can still take effect.
  mutating func expire(
    at now: Instant, because problem: ConsensusProblem, mayBeApplied: Bool, into output: inout ConsensusOutput
  ) {
    let inFlightVerdict: BatchVerdict = mayBeApplied ? .unknown(problem) : .notApplied(problem)
    for index in inFlight.indices where !inFlight[index].isExpired && inFlight[index].deadline <= now {
      output.decide(inFlight[index], inFlightVerdict)
      inFlight[index].isExpired = true
    }
    if inFlight.allSatisfy(\.isExpired) { inFlight = [] }
    for group in waiting where group.deadline <= now { output.decide(group, .notApplied(problem)) }
    waiting.removeAll { $0.deadline <= now }
    let remaining = (inFlight + waiting).lazy.filter { !$0.isExpired }
    earliestDeadline = remaining.map(\.deadline).min() ?? .distantFuture
  }

  mutating func refuseWaiting(because problem: ConsensusProblem, into output: inout ConsensusOutput) {
    for group in waiting { output.decide(group, .notApplied(problem)) }
    waiting.removeAll()
  }
}

extension [ConsensusOperation] {
  var areReads: Bool { allSatisfy { $0.change == .read } }
}
