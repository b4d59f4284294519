// One ballot of a proposer: CASPaxos (Rystsov 2018, section 2.2), which prepares once and then keeps its ballot
// (section 2.2.1), so that a round takes one round trip and one sync.
//
// Each state lists which disk holds each seat (see `Seat`). The quorum for a state is a majority of those disks,
// whatever their voters are called. Seats change as in Schultz et al. 2021 ("Design and analysis of a logless dynamic
// reconfiguration protocol", section 3): one at a time, so that old and new majorities overlap, and only after this
// ballot has committed a round. A new disk claims its seat by submitting a batch (see `processClaims`). `Tests/Models`
// shows what goes wrong if any of these rules is dropped.
//
// Paxos assumes that a disk never forgets. A disk that was restored from a backup has forgotten, and a majority may
// then offer a state that is older than what clients have seen. So we refuse to build on a state whose stamp is below
// the shown stamp. That stops all writes, but going on would give one generation to two different writes.

/// Turns batches into rounds, until somebody begins a higher ballot.
struct Proposer: Equatable, Sendable {
  private struct Promise: Equatable, Sendable {
    /// The seat of the sender's name. The sender's disk may not hold that seat.
    let seat: Int
    let record: VoterRecord
  }

  private struct Submission: Equatable, Sendable {
    let seat: Int
    let identity: UInt64
    let batch: Batch
  }

  /// What keeps a ballot from going on.
  enum Blocker: Equatable {
    /// The node shows a later stamp than this ballot knows, so we must prepare again.
    case overtaken
    /// A problem that lasts until more voters promise, or an operator steps in.
    case impasse(ConsensusProblem)
  }

  let ballot: Ballot
  /// The stamp that the node showed when this ballot began.
  private let shownAtStart: Stamp
  private var promises: [Promise] = []
  /// The state that is being voted on.
  private var proposal: ConsensusState?
  /// The seats that have stored `proposal`.
  private var votes = SeatSet()
  /// The seats that another disk had claimed when we made `proposal` (see `processClaims`).
  private var claimedSeats = SeatSet()
  /// The claimed seats that are safe to vacate, because the last round committed without their votes. This evidence is
  /// valid only for the very next round. If we vacated a seat and the remaining disks could not commit, all writes
  /// would stop, even after the old disk came back.
  private var vacatableSeats = SeatSet()
  /// The last state that this ballot has decided.
  private(set) var committed: ConsensusState?
  /// Batches for the next round, and claims to seats that need another round.
  private var inbox: [Submission] = []
  private var sentAt: Instant
  private var resendBackoff = Backoff(from: Proposer.minimumResendDelay, to: Proposer.maximumResendDelay)
  /// When to resend the prepare or the proposal.
  private(set) var deadline: Instant

  init(_ ballot: Ballot, shown: Stamp, at now: Instant, into output: inout ConsensusOutput) {
    self.ballot = ballot
    shownAtStart = shown
    sentAt = now
    deadline = now + resendBackoff.nextDelay()
    output.broadcast(.prepare(ballot))
  }

  private var isPreparing: Bool { proposal == nil && committed == nil }

  // MARK: Messages

  mutating func batchReceived(_ batch: Batch, from identity: UInt64, in seat: Int) {
    inbox.removeAll { $0.seat == seat && $0.identity == identity }
    if inbox.count == Proposer.capacity { inbox.removeFirst() }
    inbox.append(Submission(seat: seat, identity: identity, batch: batch))
  }

  mutating func voteReceived(_ record: VoterRecord, from seat: Int, at now: Instant, into output: inout ConsensusOutput)
  {
    guard record.promised == ballot else { return }
    if isPreparing {
      promises.removeAll { $0.record.identity == record.identity }
      if promises.count == Proposer.capacity { promises.removeFirst() }
      promises.append(Promise(seat: seat, record: record))
    }
    guard let state = proposal else { return }
    let hasAcceptedProposal = record.accepted == ballot && record.state.round == state.round
    guard hasAcceptedProposal, let heldSeat = state.seat(heldBy: record.identity) else { return }
    votes.insert(heldSeat)
    guard votes.count >= state.quorum else { return }
    committed = state
    proposal = nil
    deadline = .distantFuture
    vacatableSeats = claimedSeats.subtracting(votes)
    let roundTime = now - sentAt
    let firstDelay = min(max(roundTime * 2, Proposer.minimumResendDelay), Proposer.maximumResendDelay)
    resendBackoff = Backoff(from: firstDelay, to: Proposer.maximumResendDelay)
    output.broadcast(.commit(state))
  }

  // MARK: Rounds

  /// Begins a round if one is needed, and resends if a response is late. Returns what blocks the ballot, if anything.
  /// - Parameter hasQuorum: whether a quorum responds now. If not, no seat may be vacated: voters that voted early in a
  ///   slow round may have gone since.
  mutating func advance(
    _ activeVoters: ActiveVoters, shown: Stamp, hasQuorum: Bool, at now: Instant, into output: inout ConsensusOutput
  ) -> Blocker? {
    if !hasQuorum { vacatableSeats = SeatSet() }
    var blocker: Blocker?
    if proposal == nil {
      blocker = findBlocker(activeVoters, shown: shown)
      if blocker == .overtaken { return blocker }
      if blocker == nil { beginRoundIfReady(activeVoters, shown: shown, at: now, into: &output) }
    }
    if deadline <= now {
      deadline = now + resendBackoff.nextDelay()
      if let proposal {
        output.broadcast(.accept(ballot, proposal))
      } else {
        output.broadcast(.prepare(ballot))
      }
    }
    return blocker
  }

  private mutating func beginRoundIfReady(
    _ activeVoters: ActiveVoters, shown: Stamp, at now: Instant, into output: inout ConsensusOutput
  ) {
    let state = isPreparing ? firstProposal(activeVoters) : nextProposal(activeVoters, into: &output)
    guard let state else { return }
    let committedRound = committed?.round ?? 0
    precondition(state.round > committedRound, "the rounds of a ballot rise")
    if let committed { precondition(state.stamp >= committed.stamp, "the stamps of a ballot never fall") }
    // The bootstrap is round 1, and round 2 finishes it.
    precondition(state.round <= 2 || state.stamp >= shown, "no round after the bootstrap is below the shown stamp")
    proposal = state
    votes = SeatSet()
    promises = []
    sentAt = now
    // Make the proposal due at once, so that `advance` sends it.
    deadline = now
    resendBackoff.reset()
  }

  private func findBlocker(_ activeVoters: ActiveVoters, shown: Stamp) -> Blocker? {
    if let committed {
      // Being overtaken matters only once we have something to propose.
      if committed.stamp < shown, !inbox.isEmpty { return .overtaken }
      return nil
    }
    let newest = newestAcceptedState
    if newest.isBlank {
      // If all disks are blank although a value was written, then all disks have been lost.
      let hasBeenWritten = shown > activeVoters.voters.initial
      guard hasBeenWritten else { return nil }
      let haveAllPromised = bootstrapState(activeVoters) != nil
      if haveAllPromised { return .impasse(.disksLost) }
      return nil
    }
    guard hasQuorumOfPromises(for: newest) else {
      if mayGetPromises(for: newest, activeVoters) { return nil }
      return .impasse(.disksLost)
    }
    // A quorum must know every stamp that was committed before this ballot began, unless a disk has forgotten it.
    if newest.stamp < shownAtStart { return .impasse(.belowKnown) }
    // A stamp that we learnt of later may come from a higher ballot.
    if newest.stamp < shown { return .overtaken }
    return nil
  }

  /// The newest state that any of the promises has accepted.
  private var newestAcceptedState: ConsensusState {
    let newestPromise = promises.max { older, newer in newer.record.isNewer(than: older.record) }
    return newestPromise?.record.state ?? .blank
  }

  private func hasPromised(_ holder: UInt64) -> Bool { promises.contains { $0.record.identity == holder } }

  private func hasQuorumOfPromises(for state: ConsensusState) -> Bool {
    state.seats.count { hasPromised($0.holder) } >= state.quorum
  }

  /// Whether a quorum of this state can still promise: false if too many voters have responded from disks that do not
  /// hold their seats.
  private func mayGetPromises(for state: ConsensusState, _ activeVoters: ActiveVoters) -> Bool {
    let possiblePromises = state.seats.enumerated().count { index, seat in
      if hasPromised(seat.holder) { return true }
      if seat.holder == Seat.vacant { return false }
      // Of several members with this name, another one may have the seat's disk.
      if activeVoters.isDuplicated(index) { return true }
      let hasOtherDiskPromised = promises.contains { $0.seat == index }
      return !hasOtherDiskPromised
    }
    return possiblePromises >= state.quorum
  }

  /// The first proposal of this ballot; nil while promises are missing.
  private mutating func firstProposal(_ activeVoters: ActiveVoters) -> ConsensusState? {
    let newest = newestAcceptedState
    if newest.isBlank { return bootstrapState(activeVoters) }
    guard hasQuorumOfPromises(for: newest) else { return nil }
    // A bootstrap may be unfinished, and nothing may be built on it until all voters have stored it. So we propose it
    // again, unchanged.
    if newest.isBootstrap { return newest }
    return makeState(after: newest, activeVoters, mayChangeHolder: false)
  }

  /// The state of round 1, which seats every voter's disk; nil until all have promised, or while a name is duplicated.
  private func bootstrapState(_ activeVoters: ActiveVoters) -> ConsensusState? {
    var seats: [Seat] = []
    for seat in activeVoters.voters.names.indices {
      if activeVoters.isDuplicated(seat) { return nil }
      guard let promise = promises.last(where: { $0.seat == seat }) else { return nil }
      seats.append(Seat(holder: promise.record.identity, round: 1))
    }
    return ConsensusState(round: 1, stamp: activeVoters.voters.initial, seats: seats)
  }

  /// The next proposal; nil if there is no reason for one.
  private mutating func nextProposal(_ activeVoters: ActiveVoters, into output: inout ConsensusOutput)
    -> ConsensusState?
  {
    guard let committed else { return nil }
    // Building on the bootstrap's state takes all voters. So a second round follows at once, even an empty one, after
    // which a majority is enough.
    let needsSecondRound = committed.isBootstrap
    guard needsSecondRound || !inbox.isEmpty else { return nil }
    let submissions = inbox
    let state = makeState(after: committed, activeVoters, mayChangeHolder: committed.isPastBootstrap)
    let makesProgress = state.seats != committed.seats || claimedSeats.count > 0
    if needsSecondRound || makesProgress { return state }
    // The submissions change nothing. Their senders may have missed the last commit, so we repeat it.
    for submission in submissions { output.send(.commit(committed), to: submission.seat) }
    return nil
  }

  /// Consumes the inbox to make the next state: at most one batch for each seat, and at most one seat vacated or
  /// filled.
  private mutating func makeState(after old: ConsensusState, _ activeVoters: ActiveVoters, mayChangeHolder: Bool)
    -> ConsensusState
  {
    var new = old
    // If a disk was restored from a backup, a submitter may know a higher round than we do. The new round must be
    // higher still, or that submitter would ignore its commit.
    let highestKnownRound = inbox.reduce(old.round) { max($0, $1.batch.after) }
    new.round = highestKnownRound + 1
    var claims: [Submission] = []
    for submission in inbox {
      let seat = new.seats[submission.seat]
      let isFromHolder = seat.holder == submission.identity
      // This is false for a repeated batch, because applying the first copy raised the seat's round.
      let knowsLastReceipt = seat.round <= submission.batch.after
      if isFromHolder, knowsLastReceipt {
        new.seats[submission.seat] = Seat(
          holder: seat.holder, round: new.round, batch: submission.batch.id, before: new.stamp)
        for operation in submission.batch.operations { _ = operation.apply(to: &new.stamp) }
      } else if new.seat(heldBy: submission.identity) == nil, !activeVoters.isDuplicated(submission.seat) {
        // A disk without a seat claims the seat of its name, provided that no other member has that name.
        claims.append(submission)
      }
    }
    inbox.removeAll(keepingCapacity: true)
    processClaims(claims, in: &new, mayChangeHolder: mayChangeHolder)
    let changedSeats = zip(old.seats, new.seats).count { $0.holder != $1.holder }
    let maximumChangedSeats = mayChangeHolder ? 1 : 0
    precondition(
      changedSeats <= maximumChangedSeats,
      "at most one seat changes, and none in a ballot's first round, so that old and new quorums overlap")
    return new
  }

  /// Fills or vacates one seat that a new disk claims. Replacing a disk takes three rounds: the first shows that a
  /// quorum can commit without the seat, the second vacates the seat, and the third fills it. Between these
  /// rounds, the claim goes back into the inbox.
  private mutating func processClaims(_ claims: [Submission], in state: inout ConsensusState, mayChangeHolder: Bool) {
    var mayChangeHolder = mayChangeHolder
    let previouslyClaimed = claimedSeats
    claimedSeats = SeatSet()
    for claim in claims {
      let hasChangedInThisRound = state.seats[claim.seat].round >= state.round
      if hasChangedInThisRound { continue }
      if state.seats[claim.seat].holder == Seat.vacant {
        // The third round: fill the seat.
        guard mayChangeHolder else { continue }
        state.seats[claim.seat] = Seat(holder: claim.identity, round: state.round)
        mayChangeHolder = false
      } else if mayChangeHolder, vacatableSeats.contains(claim.seat) {
        // The second round: vacate the seat.
        state.seats[claim.seat] = Seat(holder: Seat.vacant, round: state.round)
        mayChangeHolder = false
        inbox.append(claim)
      } else if !previouslyClaimed.contains(claim.seat), state.holderCount > state.quorum {
        // The first round: the other holders are enough for a quorum, so see whether they can commit.
        claimedSeats.insert(claim.seat)
        inbox.append(claim)
      }
    }
    vacatableSeats = SeatSet()
  }

  /// The most promises, and the most batches, that we keep: five voters, and some members that have a voter's name by
  /// mistake.
  private static let capacity = 16
  /// The shortest wait before a resend: half the time after which other voters take over.
  private static let minimumResendDelay: Duration = .milliseconds(10)
  /// The longest wait before a resend. A voter that comes back gets our request within this time.
  private static let maximumResendDelay: Duration = .milliseconds(250)
}
