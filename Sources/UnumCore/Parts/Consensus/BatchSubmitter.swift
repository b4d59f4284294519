// Submits a voter's operations, each at most once. One batch is in flight, and its result is in the voter's seat of the
// committed state.
//
// There is no election. A voter sends its batch to whoever has begun the highest ballot, and after the takeover timeout
// it begins a higher one. That timeout doubles with each new ballot until the batch is decided, so however slow the
// disks are, some ballot lasts long enough. A voter whose own disk is slow waits longer, or voters whose disks all turn
// slow would keep taking over from each other. So does a voter that is far from the proposer, or it would take the role
// from the site that has the quorum. Rejected: letting the failure detector choose the proposer (a machine that
// vanishes is dead only after a second, and one whose disk hangs never is).

struct BatchSubmitter: Equatable, Sendable {
  var pending = PendingOperations()
  private let seat: Int
  private let identity: UInt64
  private var batch: Batch?
  /// The last state that we know to be decided.
  private(set) var committed = ConsensusState.blank
  private var takeoverTimeout = BatchSubmitter.shortestTimeout
  /// The latency of the slowest recent batch, which on a busy machine is many times that of the last one. `slowestAt`
  /// is when a batch last took more than half as long.
  private var slowest = Duration.zero
  private var slowestAt = Instant(microseconds: 0)
  /// Stretches the timeout by up to a half, so that two voters seldom take over together.
  private var jitter = 1.0
  /// When we began to wait for a round from the present proposer. It outlasts a batch whose clients have given up:
  /// under load, batches expire quickly, and if each began the wait anew, we would never take over.
  private var waitingSince: Instant?
  private var sentFirstAt = Instant.distantFuture
  private var sendAt = Instant.distantFuture

  init(seat: Int, identity: UInt64) {
    self.seat = seat
    self.identity = identity
  }

  var isIdle: Bool { batch == nil }
  /// Whether our disk held our seat in the last state that we know to be decided.
  var isSeated: Bool { committed.holder(of: seat) == identity }
  var deadline: Instant { min(pending.deadline, sendAt) }

  /// Begins a batch with the waiting operations. Even an empty one takes a round, or claims our seat.
  mutating func beginBatch(at now: Instant, using generator: inout Generator) {
    precondition(isIdle, "one batch at a time, because a seat holds one receipt")
    batch = Batch(id: generator.next() | 1, after: isSeated ? committed.round : 0, operations: pending.beginBatch())
    if waitingSince == nil { beginWait(at: now, using: &generator) }
    sentFirstAt = now
    sendAt = now
  }

  private mutating func beginWait(at now: Instant, using generator: inout Generator) {
    waitingSince = now
    jitter = 1 + Double(generator.below(500)) / 1000
  }

  mutating func proposerChanged(at now: Instant, using generator: inout Generator) {
    if waitingSince != nil { takeoverTimeout = min(takeoverTimeout * 2, BatchSubmitter.longestTimeout) }
    guard batch != nil else { return waitingSince = nil }
    beginWait(at: now, using: &generator)
    sentFirstAt = now
    sendAt = now
  }

  /// When to begin a ballot.
  /// - Parameter mayHaveProposer: false if we know that nobody proposes, so that there is no slow round to wait for.
  /// - Parameter networkTime: a batch's network latency. We wait at least twice as long.
  /// - Parameter expectedRoundEnd: given the start of a wait, the time by which even slow disks should have finished.
  func takeoverTime(
    mayHaveProposer: @autoclosure () -> Bool, networkTime: Duration, expectedRoundEnd: (Instant) -> Instant
  ) -> Instant {
    guard let waitingSince else { return .distantFuture }
    let timeout = min(max(takeoverTimeout, networkTime * 2), BatchSubmitter.longestTimeout)
    let time = max(waitingSince + max(timeout, slowest * 4) * jitter, expectedRoundEnd(waitingSince))
    let withoutProposer = waitingSince + min(timeout, BatchSubmitter.timeoutWithoutProposer) * jitter
    return time > withoutProposer && !mayHaveProposer() ? withoutProposer : time
  }

  mutating func send(to proposer: Int, at now: Instant, into output: inout ConsensusOutput) {
    guard let batch, sendAt <= now else { return }
    sendAt = now + min(max(takeoverTimeout, now - sentFirstAt) / 2, BatchSubmitter.longestResend)
    output.send(.submit(identity: identity, batch), to: proposer)
  }

  /// Applies a newer commit. If our seat has a new receipt in it, the batch is decided.
  mutating func learn(_ state: ConsensusState, endsImpasse: Bool, at now: Instant, into output: inout ConsensusOutput) {
    precondition(state.round > committed.round, "the committed round never falls")
    let after = batch?.after ?? committed.round
    let receipt = state.seats[seat]
    committed = state
    guard isSeated, receipt.round > after else { return }
    if let batch { decide(batch, by: receipt, into: &output) }
    if let waitingSince {
      // The wait for a seat, or for the end of an impasse, says nothing about how long a round takes.
      let taken = after == 0 || endsImpasse ? .zero : now - waitingSince
      takeoverTimeout = min(max(taken * 4, BatchSubmitter.shortestTimeout), BatchSubmitter.longestTimeout)
      updateSlowest(with: taken, at: now)
    }
    waitingSince = nil
    dropBatch()
  }

  private mutating func updateSlowest(with taken: Duration, at now: Instant) {
    guard taken * 2 > slowest || slowestAt + BatchSubmitter.memory <= now else { return }
    slowest = min(slowestAt + BatchSubmitter.memory <= now ? taken : max(taken, slowest), BatchSubmitter.longestDelay)
    slowestAt = now
  }

  private mutating func decide(_ batch: Batch, by receipt: Seat, into output: inout ConsensusOutput) {
    if receipt.batch == batch.id {
      pending.endBatch(.applied(before: receipt.before), into: &output)
    } else if receipt.batch != 0 || batch.after == 0 {
      pending.retryBatch()
    } else {
      // Our seat was vacated and filled meanwhile, and the receipt went with it.
      pending.endBatch(.unknown(.noSeat), into: &output)
    }
  }

  mutating func expire(at now: Instant, because problem: ConsensusProblem, into output: inout ConsensusOutput) {
    pending.expire(at: now, because: problem, mayBeApplied: batch?.after != 0, into: &output)
  }

  /// Gives up on a batch that no client waits for, unless it is an empty one that can still get its round.
  mutating func dropUnwantedBatch(canBeginRound: Bool) {
    guard !pending.isInFlight else { return }
    if !canBeginRound { waitingSince = nil }
    if !canBeginRound || batch?.operations.isEmpty == false { dropBatch() }
  }

  private mutating func dropBatch() {
    batch = nil
    sendAt = .distantFuture
  }

  /// The shortest takeover timeout: above a busy machine's delays, and too short for clients to notice.
  private static let shortestTimeout: Duration = .milliseconds(20)
  /// How long a slow batch is remembered: on a machine that stays busy, the next slow batch comes within this time.
  private static let memory: Duration = .seconds(30)
  /// The cap on `slowest`, so that a hung proposer delays a takeover by a third of a second at most.
  private static let longestDelay: Duration = .milliseconds(50)
  /// The longest takeover timeout: a new ballot may take four syncs, each of which may take the usual 30 s of
  /// `Settings.diskTimeout`.
  private static let longestTimeout: Duration = .seconds(120)
  /// The longest timeout if nobody proposes: two round trips around the world, to hear of another voter's takeover.
  private static let timeoutWithoutProposer: Duration = .seconds(1)
  /// The longest wait before a resend, so that several tries fit into a client's deadline.
  private static let longestResend: Duration = .milliseconds(500)
}
