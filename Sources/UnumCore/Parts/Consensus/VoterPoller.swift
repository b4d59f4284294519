// Polls: a voter asks all voters what their disks have synced. That takes one round trip and no sync.
//
// If a majority of the seats of our own state answer with that very state, it is committed, and no later one was
// committed before the poll began. So its stamp answers the reads that waited then. A read never joins a poll that has
// begun, and each poll has a nonce of its own, because an older answer says nothing about now. Reads that a poll cannot
// answer go through a round, like writes.
//
// A voter that has no reads polls each second, so that `QuorumMonitor` knows who can vote, and how far away.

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
    var answered = SeatSet()
    /// The seats of our state whose disks hold that state.
    var matching = SeatSet()
    var hasResent = false

    var isConfirmed: Bool { record.state.round > 1 && matching.count >= record.state.quorum }
  }

  var reads = PendingOperations()
  private var poll: Poll?
  private var nonce: UInt64
  private var nextAt: Instant
  /// Whether the next poll is resent as quickly as one that carries reads.
  private var isUrgent = true
  private var resendAt = Instant.distantFuture
  private var resends = VoterPoller.idleResends
  /// When to resend an urgent poll for the first time.
  private var firstResend = VoterPoller.shortestResend

  /// Takes a random first nonce, so that an answer to an earlier process cannot match.
  init(nonce: UInt64, at now: Instant) {
    self.nonce = nonce
    nextAt = now
  }

  func deadline(mayRead: Bool, now: Instant) -> Instant {
    guard !reads.isInFlight else { return min(reads.deadline, resendAt) }
    return mayRead && reads.isWaiting ? now : min(reads.deadline, resendAt, nextAt)
  }

  /// Polls at once, because the voters' addresses have changed.
  mutating func pollSoon(at now: Instant) {
    nextAt = now
    isUrgent = true
  }

  /// Begins a poll if one is due, or asks the silent seats again. `mayRead` tells whether reads may begin a poll.
  mutating func advance(
    _ record: VoterRecord, shown: Stamp, mayRead: Bool, seats: Int, at now: Instant, into output: inout ConsensusOutput
  ) {
    let hasReads = mayRead && reads.isWaiting
    if !reads.isInFlight, hasReads || nextAt <= now {
      if hasReads { _ = reads.beginBatch() }
      nonce &+= 1
      poll = Poll(nonce: nonce, record: record, shown: shown, start: now)
      resends =
        hasReads || isUrgent ? Backoff(from: firstResend, to: VoterPoller.longestResend) : VoterPoller.idleResends
      nextAt = now + VoterPoller.interval
      isUrgent = false
    } else if resendAt <= now {
      poll?.hasResent = true
    } else {
      return
    }
    resendAt = now + resends.wait()
    for seat in 0..<seats where poll?.answered.contains(seat) != true {
      output.send(.poll(nonce: nonce, sentAt: now), to: seat)
    }
  }

  /// Counts an answer, and answers the reads if it completes a majority.
  mutating func receive(
    _ answer: PollAnswer, from seat: Int, of seats: Int, at now: Instant, into output: inout ConsensusOutput
  )
    -> Finding?
  {
    guard var poll, answer.nonce == poll.nonce else { return nil }
    let wasConfirmed = poll.isConfirmed
    let state = poll.record.state
    poll.answered.insert(seat)
    if answer.accepted == poll.record.accepted, answer.round == state.round,
      let held = state.seats.firstIndex(where: { $0.holder == answer.identity })
    {
      poll.matching.insert(held)
    }
    self.poll = poll
    if poll.answered.count == seats { resendAt = .distantFuture }
    guard poll.isConfirmed, !wasConfirmed else { return nil }
    guard state.stamp >= poll.shown else { return .belowKnown }
    firstResend = min(max((now - poll.start) * 2, VoterPoller.shortestResend), VoterPoller.longestResend)
    reads.endBatch(.applied(before: state.stamp), into: &output)
    return .committed(state)
  }

  /// Removes and returns the reads of a poll that is unlikely to reach a quorum. They need a round instead.
  /// - Parameter expected: the seats that have answered lately. We do not wait for the others.
  mutating func takeUnanswerable(expected: @autoclosure () -> SeatSet) -> [OperationGroup] {
    guard reads.isInFlight, let poll else { return [] }
    let state = poll.record.state
    guard state.round > 1, state.stamp >= poll.shown else { return reads.takeBatch() }
    guard poll.answered.count > poll.matching.count else { return [] }
    let possible = poll.matching.count + expected().subtracting(poll.answered).count
    return possible < state.quorum || poll.hasResent ? reads.takeBatch() : []
  }

  /// How often an idle voter polls. Each poll is two small datagrams for each other voter.
  static let interval: Duration = .seconds(1)
  /// The shortest wait before a resend: a lost datagram should cost a read no more than it costs a write.
  private static let shortestResend: Duration = .milliseconds(10)
  /// The longest wait before a resend: a dozen tries must fail before a voter counts as cut off.
  private static let longestResend: Duration = .milliseconds(250)
  private static let idleResends = Backoff(from: longestResend, to: longestResend)
}
