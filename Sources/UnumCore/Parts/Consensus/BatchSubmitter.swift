// Submits a voter's operations, each at most once. One batch is in flight at a time. We learn its result from the
// committed state, in which the voter's `Seat` records the last batch that was applied (the receipt).
//
// There is no election. A voter sends its batch to whoever has begun the highest ballot. If the batch is not decided
// within the takeover timeout, the voter begins a higher ballot, and so becomes the proposer. That timeout doubles with
// each new ballot until the batch is decided, so however slow the disks are, some ballot lasts long enough. A voter
// waits longer in two cases:
//
//   - Its own disk is slow. Otherwise voters whose disks all turn slow would keep taking over from each other.
//   - It is far from the proposer. Otherwise it would take the proposer's role from the site that has the quorum.
//
// Rejected: letting the failure detector choose the proposer. It takes a second to declare a vanished machine dead, and
// never notices a hung disk.

struct BatchSubmitter: Equatable, Sendable {
  var pending = PendingOperations()
  private let seat: Int
  private let identity: UInt64
  private var batch: Batch?
  /// The last state that we know to be decided.
  private(set) var committed = ConsensusState.blank
  private var takeoverTimeout = BatchSubmitter.minimumTimeout
  /// The latency of the slowest recent batch. On a busy machine latencies vary widely, so the last batch is a poor
  /// guide.
  private var peakLatency = Duration.zero
  /// When a batch last took more than half of `peakLatency`.
  private var peakLatencyAt = Instant(microseconds: 0)
  /// Stretches the timeout by up to a half, so that two voters seldom take over together.
  private var jitter = 1.0
  /// When we began to wait for a round from the present proposer. It is not reset when a batch expires. Under load,
  /// batches expire quickly, and if each new batch restarted the wait, we would never take over.
  private var waitingSince: Instant?
  private var firstSentAt = Instant.distantFuture
  private var sendAt = Instant.distantFuture

  init(seat: Int, identity: UInt64) {
    self.seat = seat
    self.identity = identity
  }

  var isIdle: Bool { batch == nil }
  /// Whether our disk held our seat in the last state that we know to be decided.
  var isSeated: Bool { committed.holder(of: seat) == identity }
  var deadline: Instant { min(pending.deadline, sendAt) }

  /// Begins a batch with the waiting operations. An empty batch is useful too: it causes a round, or claims our seat if
  /// we have none.
  mutating func beginBatch(at now: Instant, using generator: inout Generator) {
    precondition(isIdle, "one batch at a time, because a seat holds one receipt")
    let nonzeroID = generator.next() | 1
    // Without a seat we send round 0, which makes the batch a mere claim (see `Batch.onlyClaimsSeat`).
    let lastRound = isSeated ? committed.round : 0
    batch = Batch(id: nonzeroID, after: lastRound, operations: pending.beginBatch())
    if waitingSince == nil { beginWait(at: now, using: &generator) }
    firstSentAt = now
    sendAt = now
  }

  private mutating func beginWait(at now: Instant, using generator: inout Generator) {
    waitingSince = now
    let upToOneHalf = Double(generator.below(500)) / 1000
    jitter = 1 + upToOneHalf
  }

  mutating func proposerChanged(at now: Instant, using generator: inout Generator) {
    if waitingSince != nil { takeoverTimeout = min(takeoverTimeout * 2, Self.maximumTimeout) }
    guard batch != nil else {
      waitingSince = nil
      return
    }
    beginWait(at: now, using: &generator)
    firstSentAt = now
    sendAt = now
  }

  /// When to take over as the proposer; `distantFuture` if we are not waiting for a round.
  /// - Parameter mayHaveProposer: false if we know that nobody proposes, so that there is no slow round to wait for.
  /// - Parameter networkTime: a batch's network latency. We wait at least twice as long.
  /// - Parameter expectedRoundEnd: given the start of a wait, the time by which even slow disks should have finished.
  func takeoverTime(
    mayHaveProposer: @autoclosure () -> Bool, networkTime: Duration, expectedRoundEnd: (Instant) -> Instant
  ) -> Instant {
    guard let waitingSince else { return .distantFuture }
    let uncappedTimeout = max(takeoverTimeout, networkTime * 2)
    let timeout = min(uncappedTimeout, Self.maximumTimeout)
    let timeoutUnderLoad = max(timeout, peakLatency * Self.latencyMultiplier)
    let deadlineWithProposer = max(waitingSince + timeoutUnderLoad * jitter, expectedRoundEnd(waitingSince))
    let deadlineWithoutProposer = waitingSince + min(timeout, Self.timeoutWithoutProposer) * jitter
    // The comparison comes first only because `mayHaveProposer` costs more.
    if deadlineWithoutProposer < deadlineWithProposer, !mayHaveProposer() { return deadlineWithoutProposer }
    return deadlineWithProposer
  }

  mutating func send(to proposer: Int, at now: Instant, into output: inout ConsensusOutput) {
    guard let batch, sendAt <= now else { return }
    let elapsed = now - firstSentAt
    // Resend halfway to the takeover, and ever more rarely if the batch takes longer than that.
    let resendDelay = max(takeoverTimeout, elapsed) / 2
    sendAt = now + min(resendDelay, Self.maximumResendDelay)
    output.send(.submit(identity: identity, batch), to: proposer)
  }

  /// Applies a newer commit. If our seat has changed since the batch began, the batch is over, applied or not.
  mutating func learn(_ state: ConsensusState, endsImpasse: Bool, at now: Instant, into output: inout ConsensusOutput) {
    precondition(state.round > committed.round, "the committed round never falls")
    let previousRound = batch?.after ?? committed.round
    let ownSeat = state.seats[seat]
    committed = state
    guard isSeated, ownSeat.round > previousRound else { return }
    if let batch { completeOrRetry(batch, judgingBy: ownSeat, into: &output) }
    if let waitingSince {
      // If we waited for a seat, or for an impasse to end (see `Voter.impasse`), the wait says nothing about how long a
      // round takes.
      let waitedForSeat = previousRound == 0
      let isUntypical = waitedForSeat || endsImpasse
      let latency = isUntypical ? .zero : now - waitingSince
      let uncappedTimeout = max(latency * Self.latencyMultiplier, Self.minimumTimeout)
      takeoverTimeout = min(uncappedTimeout, Self.maximumTimeout)
      updatePeakLatency(with: latency, at: now)
    }
    waitingSince = nil
    dropBatch()
  }

  private mutating func updatePeakLatency(with latency: Duration, at now: Instant) {
    let hasPeakExpired = peakLatencyAt + Self.peakLifetime <= now
    let isNearPeak = latency * 2 > peakLatency
    guard hasPeakExpired || isNearPeak else { return }
    let newPeak = hasPeakExpired ? latency : max(latency, peakLatency)
    peakLatency = min(newPeak, Self.maximumPeakLatency)
    peakLatencyAt = now
  }

  private mutating func completeOrRetry(_ batch: Batch, judgingBy ownSeat: Seat, into output: inout ConsensusOutput) {
    if ownSeat.batch == batch.id {
      pending.endBatch(.applied(before: ownSeat.before), into: &output)
    } else if ownSeat.hasReceipt || batch.onlyClaimsSeat {
      // Either the receipt is for another batch, or ours only claimed the seat. So ours can never be applied.
      pending.retryBatch()
    } else {
      // Our seat was vacated and filled meanwhile, which erased the receipt.
      pending.endBatch(.unknown(.noSeat), into: &output)
    }
  }

  mutating func expire(at now: Instant, because problem: ConsensusProblem, into output: inout ConsensusOutput) {
    let onlyClaimsSeat = batch?.onlyClaimsSeat == true
    pending.expire(at: now, because: problem, mayBeApplied: !onlyClaimsSeat, into: &output)
  }

  /// Drops the batch if no client waits for it. An empty batch never had a client, and exists only to cause a round, so
  /// it stays as long as a round is possible.
  mutating func dropUnwantedBatch(canBeginRound: Bool) {
    guard !pending.isInFlight else { return }
    if !canBeginRound {
      waitingSince = nil
      dropBatch()
    } else if let batch, !batch.operations.isEmpty {
      dropBatch()
    }
  }

  private mutating func dropBatch() {
    batch = nil
    sendAt = .distantFuture
  }

  /// The takeover timeout as a multiple of a batch's latency.
  private static let latencyMultiplier = 4
  /// The shortest takeover timeout: above a busy machine's delays, and too short for clients to notice.
  private static let minimumTimeout: Duration = .milliseconds(20)
  /// How long a slow batch is remembered: on a machine that stays busy, the next slow batch comes within this time.
  private static let peakLifetime: Duration = .seconds(30)
  /// The cap on `peakLatency`, so that a hung proposer is soon replaced: with `latencyMultiplier` and `jitter`, the
  /// peak delays a takeover by 300 ms at most.
  private static let maximumPeakLatency: Duration = .milliseconds(50)
  /// The longest takeover timeout: a new ballot may take four syncs, each of which may take the usual 30 s of
  /// `Settings.diskTimeout`.
  private static let maximumTimeout: Duration = .seconds(120)
  /// The longest timeout if nobody proposes: two round trips around the world, to hear of another voter's takeover.
  private static let timeoutWithoutProposer: Duration = .seconds(1)
  /// The longest wait before a resend, so that several tries fit into a client's deadline.
  private static let maximumResendDelay: Duration = .milliseconds(500)
}
