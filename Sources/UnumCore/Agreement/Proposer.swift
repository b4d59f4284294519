// One term of a proposer: CASPaxos (Rystsov 2018, section 2.2), which prepares once and then keeps its term (section
// 2.2.1), so that a round takes one round trip and one sync.
//
// A quorum is a majority of the seats of the very state that it is about, counted by disk and not by name. Seats change
// as in Schultz et al. 2021 ("Design and analysis of a logless dynamic reconfiguration protocol", section 3): one at a
// time, so that old and new majorities overlap, and only after this term has committed a round. To replace a disk is
// two such changes. `Tests/Models` shows what goes wrong with each shortcut.

/// Turns batches into rounds, until somebody begins a higher term.
struct Proposer: Equatable, Sendable {
  private struct Promise: Equatable, Sendable {
    let seat: Int
    let record: VoterRecord
  }

  private struct Submission: Equatable, Sendable {
    let seat: Int
    let identity: UInt64
    let batch: Batch
  }

  let term: Term
  private var promises: [Promise] = []
  /// The state that is being voted on, and its seats that have stored it.
  private var proposal: AgreedState?
  private var votes: [Int] = []
  /// The last state that this term has decided.
  private(set) var committed: AgreedState?
  private var inbox: [Submission] = []
  private var askedAt: Instant
  private var resends = Backoff(from: Proposer.shortestResend, to: Proposer.longestResend)
  /// When to ask again.
  private(set) var deadline: Instant

  init(_ term: Term, at now: Instant, into mail: inout Mail) {
    (self.term, askedAt, deadline) = (term, now, now + resends.wait())
    mail.broadcast(.prepare(term))
  }

  private var isPreparing: Bool { proposal == nil && committed == nil }

  // MARK: Messages

  mutating func submitted(_ batch: Batch, by identity: UInt64, in seat: Int) {
    inbox.removeAll { $0.seat == seat && $0.identity == identity }
    if inbox.count == Proposer.capacity { inbox.removeFirst() }
    inbox.append(Submission(seat: seat, identity: identity, batch: batch))
  }

  mutating func voted(_ record: VoterRecord, in seat: Int, at now: Instant, into mail: inout Mail) {
    guard record.promised == term else { return }
    if isPreparing {
      promises.removeAll { $0.record.identity == record.identity }
      if promises.count == Proposer.capacity { promises.removeFirst() }
      promises.append(Promise(seat: seat, record: record))
    }
    guard let state = proposal, record.accepted == term, record.state.round == state.round,
      let held = state.seats.firstIndex(where: { $0.holder == record.identity }), !votes.contains(held)
    else { return }
    votes.append(held)
    guard votes.count >= state.quorum else { return }
    (committed, proposal, deadline) = (state, nil, .distantFuture)
    let pace = min(max((now - askedAt) * 2, Proposer.shortestResend), Proposer.longestResend)
    resends = Backoff(from: pace, to: Proposer.longestResend)
    mail.broadcast(.commit(state))
  }

  // MARK: Rounds

  /// Begins a round if there is a reason, and asks again if an answer is late.
  /// - Parameter mayFound: whether nothing suggests that these voters have met before.
  mutating func advance(_ roster: Roster, mayFound: Bool, at now: Instant, into mail: inout Mail) {
    if proposal == nil, let state = isPreparing ? first(roster, mayFound: mayFound) : following(roster, into: &mail) {
      (proposal, votes, promises, askedAt, deadline) = (state, [], [], now, now)
      resends.reset()
    }
    guard deadline <= now else { return }
    deadline = now + resends.wait()
    mail.broadcast(proposal.map { .accept(term, $0) } ?? .prepare(term))
  }

  /// The newest state among the promises.
  private var newest: AgreedState { promises.max { $1.record.isNewer(than: $0.record) }?.record.state ?? .blank }

  private func hasPromised(_ holder: UInt64) -> Bool { promises.contains { $0.record.identity == holder } }

  /// The first proposal of this term; nil while promises are missing.
  private mutating func first(_ roster: Roster, mayFound: Bool) -> AgreedState? {
    let newest = newest
    guard newest.round > 0 else { return mayFound ? founding(roster) : nil }
    guard newest.seats.count(where: { hasPromised($0.holder) }) >= newest.quorum else { return nil }
    // A founding may be unfinished, and nothing may be built on it before all have stored it.
    return newest.round == 1 ? newest : change(newest, roster, mayReseat: false)
  }

  private func founding(_ roster: Roster) -> AgreedState? {
    let seats = roster.voters.names.indices.compactMap { seat in
      promises.last { $0.seat == seat && !roster.isDuplicated(seat) }.map { Seat(holder: $0.record.identity, round: 1) }
    }
    return seats.count == roster.voters.names.count
      ? AgreedState(round: 1, stamp: roster.voters.initial, seats: seats) : nil
  }

  /// The next proposal; nil if it would change nothing.
  private mutating func following(_ roster: Roster, into mail: inout Mail) -> AgreedState? {
    guard let committed, !inbox.isEmpty || committed.round == 1 else { return nil }
    let senders = inbox
    let state = change(committed, roster, mayReseat: committed.round > 1)
    // An empty second round lets later terms begin with a majority.
    if state.seats != committed.seats || committed.round == 1 { return state }
    // They have missed a commit.
    for sender in senders { mail.send(.commit(committed), to: sender.seat) }
    return nil
  }

  /// The state after this one: at most one batch for each seat, and at most one seat vacated or filled.
  private mutating func change(_ old: AgreedState, _ roster: Roster, mayReseat: Bool) -> AgreedState {
    var (new, mayReseat) = (old, mayReseat)
    new.round += 1
    for submission in inbox {
      let (index, identity, batch) = (submission.seat, submission.identity, submission.batch)
      let seat = new.seats[index]
      guard seat.round < new.round else { continue }
      if seat.holder == identity {
        guard seat.round <= batch.after else { continue }
        new.seats[index] = Seat(holder: identity, round: new.round, batch: batch.id, before: new.stamp)
        for operation in batch.operations { _ = operation.apply(to: &new.stamp) }
      } else if mayReseat, !roster.isDuplicated(index), !new.seats.contains(where: { $0.holder == identity }) {
        // A state with fewer holders than its quorum could never be committed, nor replaced.
        guard seat.holder == Seat.vacant || new.seats.count(where: { $0.holder != Seat.vacant }) > new.quorum else {
          continue
        }
        new.seats[index] = Seat(holder: seat.holder == Seat.vacant ? identity : Seat.vacant, round: new.round)
        mayReseat = false
      }
    }
    inbox.removeAll(keepingCapacity: true)
    return new
  }

  /// Whether the promises show that no quorum can come: too many names have answered from other disks than they had.
  /// - Parameter hasWritten: whether gossip shows that the voters have written something.
  func seesDisksLost(_ roster: Roster, hasWritten: Bool) -> Bool {
    guard isPreparing else { return false }
    let newest = newest
    guard newest.round > 0 else { return hasWritten && founding(roster) != nil }
    let possible = newest.seats.enumerated().count { index, seat in
      let isReplaced = !roster.isDuplicated(index) && promises.contains { $0.seat == index }
      return hasPromised(seat.holder) || seat.holder != Seat.vacant && !isReplaced
    }
    return possible < newest.quorum
  }

  /// Of promises and of batches: five voters, and room for some that bear their names by mistake.
  private static let capacity = 16
  /// A lost datagram should be made up for before the other voters lose their patience, which takes twice as long.
  private static let shortestResend: Duration = .milliseconds(10)
  /// A voter that comes back is asked within this time.
  private static let longestResend: Duration = .milliseconds(250)
}
