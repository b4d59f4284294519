// One ballot of a proposer: CASPaxos (Rystsov 2018, section 2.2), which prepares once and then keeps its ballot
// (section 2.2.1), so that a round takes one round trip and one sync.
//
// A quorum is a majority of the seats of the very state that it is about, counted by disk and not by name. Seats change
// as in Schultz et al. 2021 ("Design and analysis of a logless dynamic reconfiguration protocol", section 3): one at a
// time, so that old and new majorities overlap, and only after this ballot has committed a round. To replace a disk is
// two such changes, after a round which shows that the others can do without it. `Tests/Models` shows what goes wrong
// with each shortcut.
//
// Paxos assumes that a disk never forgets. A disk that was restored from a backup has forgotten, and a majority may
// then offer a state that is older than what clients have seen. So we build on no state whose stamp is below the one
// that the node shows: we stop rather than issue a generation twice.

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
  /// The state that is being voted on, and its seats that have stored it.
  private var proposal: ConsensusState?
  private var votes = SeatSet()
  /// The seats that another disk had claimed when that proposal was made.
  private var claimed = SeatSet()
  /// The claimed seats without which the last round was committed. Only the very next round may vacate them: a state
  /// that the remaining disks cannot commit would stop all writes, even when the old disk comes back.
  private var vacatable = SeatSet()
  /// The last state that this ballot has decided.
  private(set) var committed: ConsensusState?
  /// Batches for the next round, and claims that are waiting for the present one.
  private var inbox: [Submission] = []
  private var askedAt: Instant
  private var resends = Backoff(from: Proposer.shortestResend, to: Proposer.longestResend)
  /// When to resend the prepare or the proposal.
  private(set) var deadline: Instant

  init(_ ballot: Ballot, shown: Stamp, at now: Instant, into output: inout ConsensusOutput) {
    self.ballot = ballot
    shownAtStart = shown
    askedAt = now
    deadline = now + resends.wait()
    output.broadcast(.prepare(ballot))
  }

  private var isPreparing: Bool { proposal == nil && committed == nil }

  // MARK: Messages

  mutating func submitted(_ batch: Batch, by identity: UInt64, in seat: Int) {
    inbox.removeAll { $0.seat == seat && $0.identity == identity }
    if inbox.count == Proposer.capacity { inbox.removeFirst() }
    inbox.append(Submission(seat: seat, identity: identity, batch: batch))
  }

  mutating func voted(_ record: VoterRecord, in seat: Int, at now: Instant, into output: inout ConsensusOutput) {
    guard record.promised == ballot else { return }
    if isPreparing {
      promises.removeAll { $0.record.identity == record.identity }
      if promises.count == Proposer.capacity { promises.removeFirst() }
      promises.append(Promise(seat: seat, record: record))
    }
    guard let state = proposal, record.accepted == ballot, record.state.round == state.round,
      let held = state.seats.firstIndex(where: { $0.holder == record.identity })
    else { return }
    votes.insert(held)
    guard votes.count >= state.quorum else { return }
    committed = state
    proposal = nil
    deadline = .distantFuture
    vacatable = claimed.subtracting(votes)
    let pace = min(max((now - askedAt) * 2, Proposer.shortestResend), Proposer.longestResend)
    resends = Backoff(from: pace, to: Proposer.longestResend)
    output.broadcast(.commit(state))
  }

  // MARK: Rounds

  /// Begins a round if there is a reason, and resends if an answer is late. `shown` is the stamp that the node shows.
  /// - Parameter hasQuorum: whether a quorum answers now. The first voters of a slow round may be gone.
  mutating func advance(
    _ activeVoters: ActiveVoters, shown: Stamp, hasQuorum: Bool, at now: Instant, into output: inout ConsensusOutput
  )
    -> Blocker?
  {
    if !hasQuorum { vacatable = SeatSet() }
    let blocker = proposal == nil ? blocker(activeVoters, shown: shown) : nil
    guard blocker != .overtaken else { return blocker }
    if proposal == nil, blocker == nil,
      let state = isPreparing ? first(activeVoters) : following(activeVoters, into: &output)
    {
      precondition(state.round > committed?.round ?? 0, "the rounds of a ballot rise")
      precondition(state.stamp >= committed?.stamp ?? state.stamp, "the stamps of a ballot never fall")
      precondition(state.round <= 2 || state.stamp >= shown, "no round after the bootstrap is below the shown stamp")
      proposal = state
      votes = SeatSet()
      promises = []
      askedAt = now
      deadline = now
      resends.reset()
    }
    if deadline <= now {
      deadline = now + resends.wait()
      output.broadcast(proposal.map { .accept(ballot, $0) } ?? .prepare(ballot))
    }
    return blocker
  }

  private func blocker(_ activeVoters: ActiveVoters, shown: Stamp) -> Blocker? {
    if let committed { return committed.stamp < shown && !inbox.isEmpty ? .overtaken : nil }
    let newest = newest
    guard newest.round > 0 else {
      return shown > activeVoters.voters.initial && bootstrap(activeVoters) != nil ? .impasse(.disksLost) : nil
    }
    guard hasPromises(for: newest) else {
      return mayGetPromises(for: newest, activeVoters) ? nil : .impasse(.disksLost)
    }
    if newest.stamp < shownAtStart { return .impasse(.belowKnown) }
    return newest.stamp < shown ? .overtaken : nil
  }

  private var newest: ConsensusState { promises.max { $1.record.isNewer(than: $0.record) }?.record.state ?? .blank }

  private func hasPromised(_ holder: UInt64) -> Bool { promises.contains { $0.record.identity == holder } }

  private func hasPromises(for state: ConsensusState) -> Bool {
    state.seats.count { hasPromised($0.holder) } >= state.quorum
  }

  /// Whether a quorum of this state can still promise: false if too many names have answered from other disks.
  private func mayGetPromises(for state: ConsensusState, _ activeVoters: ActiveVoters) -> Bool {
    let possible = state.seats.enumerated().count { index, seat in
      let isReplaced = !activeVoters.isDuplicated(index) && promises.contains { $0.seat == index }
      return hasPromised(seat.holder) || seat.holder != Seat.vacant && !isReplaced
    }
    return possible >= state.quorum
  }

  /// The first proposal of this ballot; nil while promises are missing.
  private mutating func first(_ activeVoters: ActiveVoters) -> ConsensusState? {
    let newest = newest
    guard newest.round > 0 else { return bootstrap(activeVoters) }
    guard hasPromises(for: newest) else { return nil }
    // A bootstrap may be unfinished, and nothing may be built on it before all have stored it.
    return newest.round == 1 ? newest : change(newest, activeVoters, mayReconfigure: false)
  }

  private func bootstrap(_ activeVoters: ActiveVoters) -> ConsensusState? {
    let seats = activeVoters.voters.names.indices.compactMap { seat in
      promises.last { $0.seat == seat && !activeVoters.isDuplicated(seat) }.map {
        Seat(holder: $0.record.identity, round: 1)
      }
    }
    return seats.count == activeVoters.voters.names.count
      ? ConsensusState(round: 1, stamp: activeVoters.voters.initial, seats: seats) : nil
  }

  /// The next proposal; nil if there is no reason for one.
  private mutating func following(_ activeVoters: ActiveVoters, into output: inout ConsensusOutput) -> ConsensusState? {
    guard let committed, !inbox.isEmpty || committed.round == 1 else { return nil }
    let senders = inbox
    let state = change(committed, activeVoters, mayReconfigure: committed.round > 1)
    // An empty second round lets later ballots begin with a majority.
    if state.seats != committed.seats || committed.round == 1 || claimed.count > 0 { return state }
    // The senders have missed a commit.
    for sender in senders { output.send(.commit(committed), to: sender.seat) }
    return nil
  }

  /// The state after this one: at most one batch for each seat, and at most one seat vacated or filled.
  private mutating func change(_ old: ConsensusState, _ activeVoters: ActiveVoters, mayReconfigure: Bool)
    -> ConsensusState
  {
    var new = old
    // After a restored disk, a submitter may know a higher round than ours. The new round must be above that too.
    new.round = inbox.reduce(old.round) { max($0, $1.batch.after) } + 1
    var claims: [Submission] = []
    for submission in inbox {
      let seat = new.seats[submission.seat]
      if seat.holder == submission.identity, seat.round <= submission.batch.after {
        new.seats[submission.seat] = Seat(
          holder: seat.holder, round: new.round, batch: submission.batch.id, before: new.stamp)
        for operation in submission.batch.operations { _ = operation.apply(to: &new.stamp) }
      } else if !activeVoters.isDuplicated(submission.seat),
        !new.seats.contains(where: { $0.holder == submission.identity })
      {
        claims.append(submission)
      }
    }
    inbox.removeAll(keepingCapacity: true)
    consider(claims, in: &new, mayReconfigure: mayReconfigure)
    precondition(
      zip(old.seats, new.seats).count { $0.holder != $1.holder } <= (mayReconfigure ? 1 : 0),
      "at most one seat changes, and none in a ballot's first round, so that old and new quorums overlap")
    return new
  }

  /// Fills or vacates one seat that a new disk claims. Replacing a disk takes three rounds: the first shows that a
  /// quorum can commit without the seat, the second vacates the seat, and the third fills it.
  private mutating func consider(_ claims: [Submission], in state: inout ConsensusState, mayReconfigure: Bool) {
    var mayReconfigure = mayReconfigure
    let wasClaimed = claimed
    claimed = SeatSet()
    for claim in claims where state.seats[claim.seat].round < state.round {
      let isVacant = state.seats[claim.seat].holder == Seat.vacant
      if mayReconfigure, isVacant || vacatable.contains(claim.seat) {
        state.seats[claim.seat] = Seat(holder: isVacant ? claim.identity : Seat.vacant, round: state.round)
        mayReconfigure = false
        if !isVacant { inbox.append(claim) }
      } else if !isVacant, !wasClaimed.contains(claim.seat), state.holderCount > state.quorum {
        claimed.insert(claim.seat)
        inbox.append(claim)
      }
    }
    vacatable = SeatSet()
  }

  /// The most promises, and the most batches, that we keep: five voters, and some that have their names by mistake.
  private static let capacity = 16
  /// The shortest wait before a resend: half the time after which other voters take over.
  private static let shortestResend: Duration = .milliseconds(10)
  /// The longest wait before a resend, and so before a voter that comes back is asked.
  private static let longestResend: Duration = .milliseconds(250)
}
