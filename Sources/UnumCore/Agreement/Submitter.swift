// A voter on behalf of its clients: it keeps one batch in flight, and reads what became of it from its seat in each commit.
//
// There is no election. A voter sends its batch to whoever has begun the highest term, and when it loses its patience it
// begins a higher one. Rejected: letting the failure detector choose the proposer (a machine that vanishes is dead only
// after a second, and one whose disk hangs never is).

/// Gets a voter's orders into rounds, each once at most.
struct Submitter: Equatable, Sendable {
  var orders = Orders()
  private let seat: Int
  private let identity: UInt64
  private var batch: Batch?
  /// The last round that we know to be decided, and whether our disk held our seat then.
  private(set) var round: UInt64 = 0
  private(set) var isSeated = false
  private var patience = Submitter.leastPatience
  /// Since when the present proposer has had the batch.
  private var since: Instant
  private var takeOverAt = Instant.distantFuture
  private var sendAt = Instant.distantFuture

  init(seat: Int, identity: UInt64, at now: Instant) { (self.seat, self.identity, since) = (seat, identity, now) }

  var isIdle: Bool { batch == nil }
  var deadline: Instant { min(orders.deadline, sendAt, takeOverAt) }

  /// Begins a batch with the orders that wait. Even an empty one takes a round, or claims our seat.
  mutating func beginBatch(at now: Instant, using generator: inout Generator) {
    batch = Batch(id: generator.next() | 1, after: isSeated ? round : 0, operations: orders.beginBatch())
    let pending = takeOverAt
    proposerChanged(at: now, using: &generator)
    takeOverAt = min(takeOverAt, pending)
  }

  mutating func proposerChanged(at now: Instant, using generator: inout Generator) {
    guard batch != nil else { return takeOverAt = .distantFuture }
    // Up to half as much again, so that two voters seldom take over together.
    let jitter = Duration.microseconds(generator.below(Int(patience.microseconds / 2)))
    (since, sendAt, takeOverAt) = (now, now, now + patience + jitter)
  }

  /// Whether to begin a term now.
  mutating func losesPatience(isProposing: Bool, at now: Instant) -> Bool {
    guard takeOverAt <= now else { return false }
    takeOverAt = .distantFuture
    if !isProposing { patience = min(patience * 2, Submitter.mostPatience) }
    return !isProposing
  }

  mutating func send(to proposer: Int, at now: Instant, into mail: inout Mail) {
    guard let batch, sendAt <= now else { return }
    sendAt = now + min(max(patience, now - since), Submitter.mostPatience) / 2
    mail.send(.submit(identity: identity, batch), to: proposer)
  }

  /// A commit in which our seat has moved decides the batch.
  /// - Returns: whether the batch was applied.
  mutating func learn(_ state: AgreedState, at now: Instant, into mail: inout Mail) -> Bool {
    guard state.round > round else { return false }
    let receipt = state.seats[seat]
    (round, isSeated) = (state.round, receipt.holder == identity)
    guard let batch, isSeated, receipt.round > batch.after else { return false }
    if receipt.batch == batch.id {
      orders.endBatch(.applied(before: receipt.before), into: &mail)
    } else if receipt.batch != 0 || batch.after == 0 {
      orders.retryBatch()
    } else {
      // Our seat was vacated and filled meanwhile, and the receipt went with it.
      orders.endBatch(.unknown(.noSeat), into: &mail)
    }
    // The wait for a seat says nothing about how long a round takes.
    let taken = batch.after == 0 ? .zero : now - since
    patience = min(max(taken * 4, Submitter.leastPatience), Submitter.mostPatience)
    dropBatch()
    return receipt.batch == batch.id
  }

  /// Gives up on orders whose time is over, and on a batch that nobody waits for, unless it is still of use.
  mutating func expire(at now: Instant, because problem: AgreementProblem, keepsEmpty: Bool, into mail: inout Mail) {
    orders.expire(at: now, because: problem, mayBeApplied: batch?.after != 0, into: &mail)
    guard let batch, !orders.isInFlight, !batch.operations.isEmpty || !keepsEmpty else { return }
    // Our patience keeps running. Under load, orders have little time left when their turn comes, and if each batch began
    // the wait anew, we would never take over.
    let pending = takeOverAt
    dropBatch()
    if keepsEmpty { takeOverAt = pending }
  }

  private mutating func dropBatch() { (batch, sendAt, takeOverAt) = (nil, .distantFuture, .distantFuture) }

  /// Longer than a busy machine makes a process wait, and short enough that no client notices a proposer's death.
  private static let leastPatience: Duration = .milliseconds(20)
  /// Time for two round trips around the world, and a second try within a client's deadline.
  private static let mostPatience: Duration = .seconds(1)
}
