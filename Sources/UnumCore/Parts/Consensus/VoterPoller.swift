// Polls: a voter asks all voters what their disks have synced. That takes one round trip and no sync.
//
// If a quorum responds with the very state that our own disk has, then that state is committed, and no later one was
// committed before the poll began. So the state's stamp is the result of all reads that arrived before the poll began.
// Later reads wait for the next poll, because a write may have been committed meanwhile. For the same reason each poll
// has a nonce of its own, which keeps out older responses. Reads that a poll cannot confirm go through a round, like
// writes.
//
// A voter that has no reads polls each second, so that `QuorumMonitor` knows who can vote, and how far away each voter
// is.

struct VoterPoller: Equatable, Sendable {
  enum Finding: Equatable {
    case committed(ConsensusState)
    /// A majority holds a state whose stamp is below the one that we showed before we asked.
    case belowKnown
  }

  private struct Poll: Equatable, Sendable {
    let nonce: UInt64
    /// Our synced record, and the stamp that we showed, when the poll began.
    let record: VoterRecord
    let shown: Stamp
    let start: Instant
    var respondedSeats = SeatSet()
    /// The seats whose disks have synced the same state as `record`.
    var matchingSeats = SeatSet()
    var hasResent = false

    var isConfirmed: Bool { record.state.isPastBootstrap && matchingSeats.count >= record.state.quorum }
  }

  var reads = PendingOperations()
  private var poll: Poll?
  private var nonce: UInt64
  private var nextPollAt: Instant
  /// Whether the next poll is resent as quickly as one that carries reads.
  private var isUrgent = true
  private var resendAt = Instant.distantFuture
  private var resendBackoff = VoterPoller.idleBackoff
  /// The wait before the first resend of an urgent poll.
  private var firstResendDelay = VoterPoller.minimumResendDelay

  /// Takes a random first nonce, so that a response to an earlier process cannot match.
  init(nonce: UInt64, at now: Instant) {
    self.nonce = nonce
    nextPollAt = now
  }

  func deadline(mayRead: Bool, now: Instant) -> Instant {
    if reads.isInFlight { return min(reads.deadline, resendAt) }
    if mayRead, reads.isWaiting { return now }
    return min(reads.deadline, resendAt, nextPollAt)
  }

  /// Polls at once, because the voters' addresses have changed.
  mutating func pollSoon(at now: Instant) {
    nextPollAt = now
    isUrgent = true
  }

  /// Begins a poll if one is due, or asks the silent seats again. `mayRead` tells whether reads may begin a poll.
  mutating func advance(
    _ record: VoterRecord, shown: Stamp, mayRead: Bool, seats seatCount: Int, at now: Instant,
    into output: inout ConsensusOutput
  ) {
    let hasReads = mayRead && reads.isWaiting
    let wantsPoll = hasReads || nextPollAt <= now
    if wantsPoll, !reads.isInFlight {
      beginPoll(record, shown: shown, hasReads: hasReads, at: now)
    } else if resendAt <= now {
      poll?.hasResent = true
    } else {
      return
    }
    resendAt = now + resendBackoff.nextDelay()
    let respondedSeats = poll?.respondedSeats ?? SeatSet()
    for seat in 0..<seatCount where !respondedSeats.contains(seat) {
      output.send(.poll(nonce: nonce, sentAt: now), to: seat)
    }
  }

  private mutating func beginPoll(_ record: VoterRecord, shown: Stamp, hasReads: Bool, at now: Instant) {
    // Tie the waiting reads to this poll. The poll itself carries no operations.
    if hasReads { _ = reads.beginBatch() }
    nonce &+= 1
    poll = Poll(nonce: nonce, record: record, shown: shown, start: now)
    if hasReads || isUrgent {
      resendBackoff = Backoff(from: firstResendDelay, to: VoterPoller.maximumResendDelay)
    } else {
      resendBackoff = VoterPoller.idleBackoff
    }
    nextPollAt = now + VoterPoller.interval
    isUrgent = false
  }

  /// Counts a response. Once a quorum has confirmed our state, the reads get their result.
  /// - Returns: what the poll has shown, if this response completes the quorum; otherwise nil.
  mutating func receive(
    _ response: PollResponse, from seat: Int, of seatCount: Int, at now: Instant, into output: inout ConsensusOutput
  ) -> Finding? {
    guard var poll, response.nonce == poll.nonce else { return nil }
    let wasConfirmed = poll.isConfirmed
    let state = poll.record.state
    poll.respondedSeats.insert(seat)
    let hasSameState = response.accepted == poll.record.accepted && response.round == state.round
    if hasSameState, let heldSeat = state.seat(heldBy: response.identity) {
      poll.matchingSeats.insert(heldSeat)
    }
    self.poll = poll
    if poll.respondedSeats.count == seatCount { resendAt = .distantFuture }
    let isNewlyConfirmed = poll.isConfirmed && !wasConfirmed
    guard isNewlyConfirmed else { return nil }
    guard state.stamp >= poll.shown else { return .belowKnown }
    let roundTrip = now - poll.start
    firstResendDelay = min(max(roundTrip * 2, VoterPoller.minimumResendDelay), VoterPoller.maximumResendDelay)
    reads.endBatch(.applied(before: state.stamp), into: &output)
    return .committed(state)
  }

  /// Removes and returns the reads of a poll that is unlikely to reach a quorum. They need a round instead.
  /// - Parameter expected: the seats that have responded lately. We do not wait for the others.
  mutating func takeReadsNeedingRound(expected: @autoclosure () -> SeatSet) -> [OperationGroup] {
    guard reads.isInFlight, let poll else { return [] }
    let state = poll.record.state
    let canServeReads = state.isPastBootstrap && state.stamp >= poll.shown
    guard canServeReads else { return reads.takeBatch() }
    let hasMismatch = poll.respondedSeats.count > poll.matchingSeats.count
    guard hasMismatch else { return [] }
    let outstandingSeats = expected().subtracting(poll.respondedSeats)
    let canReachQuorum = poll.matchingSeats.count + outstandingSeats.count >= state.quorum
    // Wait for the outstanding seats if they could complete a quorum, but only until the first resend.
    if canReachQuorum, !poll.hasResent { return [] }
    return reads.takeBatch()
  }

  /// How often an idle voter polls. Each poll is two small datagrams for each other voter.
  static let interval: Duration = .seconds(1)
  /// The shortest wait before a resend: a lost datagram should cost a read no more than it costs a write.
  private static let minimumResendDelay: Duration = .milliseconds(10)
  /// The longest wait before a resend: short enough that a dozen tries fail before a voter counts as cut off.
  private static let maximumResendDelay: Duration = .milliseconds(250)
  private static let idleBackoff = Backoff(from: maximumResendDelay, to: maximumResendDelay)
}
