// A node whose name is in `--voters`: an acceptor, a submitter for its clients, and now and then the proposer.

/// Joins the roles of one voter, and keeps track of the highest term.
struct Voter: Equatable, Sendable {
  let seat: Int
  var acceptor: Acceptor
  var submitter: Submitter
  var desk: TicketDesk
  private(set) var proposer: Proposer?
  /// The highest term that we have seen. Batches go to its seat.
  private(set) var highest: Term
  /// When to ask what has become of the state that we accepted last.
  private var inquireAt: Instant
  /// Whether our last attempt to propose showed that no quorum can come.
  private var areDisksLost = false
  /// What the node showed when our last batch began, and whether we have said that no round has led to such a stamp.
  private var shownBefore: Stamp
  private var hasReportedStray = false

  init(seat: Int, _ record: VoterRecord, shown: Stamp, at now: Instant, using generator: inout Generator) {
    (self.seat, highest, inquireAt, shownBefore) = (seat, record.promised, now, shown)
    acceptor = Acceptor(record, shown: shown)
    submitter = Submitter(seat: seat, identity: record.identity, at: now)
    desk = TicketDesk(process: generator.next())
  }

  func problem(_ roster: Roster, shown: Stamp) -> AgreementProblem? {
    let state = acceptor.record.state
    if areDisksLost, roster.hasMajority { return .disksLost }
    if submitter.round == 0, state.round <= 1, shown <= roster.voters.initial { return .notFounded }
    guard roster.hasMajority else { return .noMajority }
    guard !submitter.isSeated else { return nil }
    // After a restart we have yet to hear of a commit.
    let hadSeat = submitter.round == 0 && state.round > 0 && state.seats[seat].holder == acceptor.record.identity
    return hadSeat ? .timeout : .noSeat
  }

  // MARK: Messages

  /// A message from the voter in this seat, which may be our own.
  mutating func receive(
    _ message: AgreementMessage, from sender: Int, at now: Instant, using generator: inout Generator,
    into mail: inout Mail, _ outbox: inout Outbox
  ) {
    switch message {
    case .prepare(let term):
      see(term, at: now, using: &generator)
      acceptor.prepare(term, from: sender, into: &mail)
    case .accept(let term, let state):
      see(term, at: now, using: &generator)
      acceptor.accept(state, in: term, from: sender, into: &mail)
      inquireAt = now + Voter.inquiryDelay
    case .vote(let record):
      see(record.promised, at: now, using: &generator)
      let isFirst = proposer?.committed == nil
      proposer?.voted(record, in: sender, at: now, into: &mail)
      if isFirst, proposer?.committed != nil { outbox.report(.agreement(.proposing(term: highest.counter))) }
    case .commit(let state):
      outbox.tell(.agreed(state.stamp, isOurs: sender == seat))
      let (round, wasSeated) = (submitter.round, submitter.isSeated)
      if submitter.learn(state, at: now, into: &mail) { checkShown(against: state.stamp, into: &outbox) }
      if submitter.round > round { areDisksLost = false }
      if submitter.isSeated, !wasSeated { outbox.report(.agreement(.seated)) }
    case .submit(let identity, let batch): proposer?.submitted(batch, by: identity, in: sender)
    case .ticketWanted, .ticket, .forward, .verdict: break
    }
  }

  /// The round of our batch came after all that we showed before, if these voters wrote that. We only report it: refusing
  /// to write would let any member stop the cluster with one datagram.
  private mutating func checkShown(against agreed: Stamp, into outbox: inout Outbox) {
    guard shownBefore > agreed, !hasReportedStray else { return }
    hasReportedStray = true
    outbox.report(.agreement(.strayStamp(shownBefore, agreed: agreed)))
  }

  private mutating func see(_ term: Term, at now: Instant, using generator: inout Generator) {
    guard term > highest else { return }
    (highest, proposer) = (term, nil)
    submitter.proposerChanged(at: now, using: &generator)
  }

  // MARK: Time

  /// When we want a round without any client: to get our seat, or because we have accepted a stamp that nobody shows. Its
  /// proposer may have answered a client and died, and then it would stay hidden until the next write.
  private func roundWantedAt(_ roster: Roster, shown: Stamp, now: Instant) -> Instant {
    guard roster.hasMajority else { return .distantFuture }
    if !submitter.isSeated || areDisksLost { return now }
    return acceptor.record.state.stamp > shown ? inquireAt : .distantFuture
  }

  func deadline(_ roster: Roster, shown: Stamp, now: Instant) -> Instant {
    let idle = submitter.isIdle ? roundWantedAt(roster, shown: shown, now: now) : .distantFuture
    return min(acceptor.deadline, submitter.deadline, proposer?.deadline ?? .distantFuture, idle)
  }

  /// The submitter's turn.
  mutating func submit(
    _ roster: Roster, shown: Stamp, at now: Instant, using generator: inout Generator, into mail: inout Mail
  ) {
    let problem = problem(roster, shown: shown)
    submitter.expire(at: now, because: problem ?? .timeout, keepsEmpty: roster.hasMajority, into: &mail)
    let hasWork = submitter.orders.isWaiting && roster.hasMajority
    if submitter.isIdle, hasWork || roundWantedAt(roster, shown: shown, now: now) <= now {
      submitter.beginBatch(at: now, using: &generator)
      (inquireAt, shownBefore) = (now + Voter.inquiryDelay, shown)
    }
    if submitter.losesPatience(isProposing: proposer != nil, at: now) {
      see(Term(counter: highest.counter + 1, seat: seat, random: generator.next()), at: now, using: &generator)
      proposer = Proposer(highest, at: now, into: &mail)
    }
    submitter.send(to: highest.seat, at: now, into: &mail)
  }

  /// The proposer's turn.
  /// - Parameter vouches: whether the node has heard what the cluster holds, or has waited long enough for that.
  mutating func propose(_ roster: Roster, shown: Stamp, vouches: Bool, at now: Instant, into mail: inout Mail) {
    let hasWritten = shown > roster.voters.initial
    proposer?.advance(roster, mayFound: vouches && !hasWritten, at: now, into: &mail)
    if proposer?.seesDisksLost(roster, hasWritten: hasWritten) == true { areDisksLost = true }
  }

  /// A commit follows its accept within a round trip, so it is lost if it takes this long.
  private static let inquiryDelay: Duration = .milliseconds(500)
}
