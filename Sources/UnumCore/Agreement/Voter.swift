// A node whose name is in `--voters`: an acceptor, a submitter and a poller for its clients, and now and then the proposer.

/// Joins the roles of one voter, and keeps track of the highest term.
struct Voter: Equatable, Sendable {
  let seat: Int
  var acceptor: Acceptor
  var desk: TicketDesk
  private(set) var submitter: Submitter
  private(set) var proposer: Proposer?
  private var poller: Poller
  private var monitor: QuorumMonitor
  /// The highest term that we have seen. Batches go to its seat.
  private(set) var highest: Term
  /// Whether our disk has been seen to hold our seat in a round after the founding.
  private(set) var hasHeldSeat: Bool
  /// Why no round can commit although enough voters answer, as our last attempt has shown.
  private var impasse: AgreementProblem?

  init(
    seat: Int, of voters: Electorate, _ record: VoterRecord, shown: Stamp, at now: Instant,
    using generator: inout Generator
  ) {
    self.seat = seat
    acceptor = Acceptor(record, shown: shown)
    desk = TicketDesk(process: generator.next())
    submitter = Submitter(seat: seat, identity: record.identity)
    poller = Poller(nonce: generator.next(), at: now)
    monitor = QuorumMonitor(ownSeat: seat, voters)
    highest = record.promised
    hasHeldSeat = record.state.round > 1 && record.state.holder(of: seat) == record.identity
  }

  // MARK: What it knows

  private var identity: UInt64 { acceptor.record.identity }

  /// The latest state that we have accepted or seen committed.
  private var known: AgreedState {
    submitter.committed.round > acceptor.record.state.round ? submitter.committed : acceptor.record.state
  }

  private var holdsSeat: Bool { known.holder(of: seat) == identity }

  /// Whether anything shows that the voters have all met, and finished the founding.
  func isFounded(_ roster: Roster, shown: Stamp) -> Bool {
    known.round > 1 || shown > roster.voters.initial || monitor.hasSeenFounded
  }

  func problem(_ roster: Roster, shown: Stamp) -> AgreementProblem? {
    if let impasse = impasse ?? monitor.impasse(in: highest), monitor.canBeginRound { return impasse }
    guard isFounded(roster, shown: shown) else { return .notFounded }
    guard monitor.hasQuorum(of: known, roster) else {
      return holdsSeat && monitor.hasLostDisks(of: known, roster) ? .disksLost : .noMajority
    }
    return holdsSeat ? nil : .noSeat
  }

  /// Whether operations would wait in vain.
  func refusesAtOnce(_ problem: AgreementProblem) -> Bool {
    problem.isLasting || problem == .notFounded && !monitor.canBeginRound
  }

  /// A voter whose own disk does not work could serve a forwarder, but would need a round for each read.
  func ticket(_ roster: Roster, shown: Stamp, _ context: Context) -> Ticket {
    let hasDisk = acceptor.health(at: context.time) == .working
    return desk.ticket(problem(roster, shown: shown) ?? (hasDisk ? nil : .timeout), context)
  }

  func view(_ roster: Roster) -> VoterView {
    let hasProposer = monitor.hasQuorum(of: known, roster) && mayHaveProposer(roster)
    return VoterView(
      states: roster.addresses.indices.map { monitor.state(of: $0, in: known, roster) },
      proposer: hasProposer ? highest.seat : nil)
  }

  private func mayHaveProposer(_ roster: Roster) -> Bool {
    proposer != nil || monitor.mayHaveProposer(in: highest, roster)
  }

  private func answer(to nonce: UInt64, at now: Instant) -> PollAnswer {
    PollAnswer(
      nonce: nonce, identity: identity, accepted: acceptor.synced.accepted, round: acceptor.synced.state.round,
      highest: highest, disk: acceptor.health(at: now), holdsSeat: holdsSeat,
      isProposing: proposer != nil && monitor.canBeginRound, heard: monitor.heard, impasse: impasse)
  }

  // MARK: Clients

  var orderCount: Int { submitter.orders.count + poller.reads.count }

  mutating func add(_ order: Order) {
    if order.operations.areReads { poller.reads.add(order) } else { submitter.orders.add(order) }
  }

  mutating func refuseWaiting(because problem: AgreementProblem, into mail: inout Mail) {
    submitter.orders.refuseWaiting(because: problem, into: &mail)
    // A poll changes nothing, so its reads need not wait for it.
    poller.reads.retryBatch()
    poller.reads.refuseWaiting(because: problem, into: &mail)
  }

  // MARK: Messages

  /// A message from the voter in this seat, which may be our own.
  mutating func receive(
    _ message: AgreementMessage, from sender: Int, _ roster: Roster, at now: Instant, using generator: inout Generator,
    into mail: inout Mail, _ outbox: inout Outbox
  ) {
    switch message {
    case .prepare(let term):
      see(term, at: now, using: &generator)
      acceptor.prepare(term, from: sender, into: &mail)
    case .accept(let term, let state):
      see(term, at: now, using: &generator)
      acceptor.accept(state, in: term, from: sender, into: &mail)
    case .vote(let record):
      see(record.promised, at: now, using: &generator)
      monitor.note(record, from: sender, at: now)
      let isFirst = proposer?.committed == nil
      proposer?.voted(record, in: sender, at: now, into: &mail)
      if isFirst, proposer?.committed != nil { outbox.report(.agreement(.proposing(term: highest.counter))) }
    case .commit(let state): learn(state, isOurs: sender == seat, at: now, into: &mail, &outbox)
    case .submit(let identity, let batch): proposer?.submitted(batch, by: identity, in: sender)
    case .poll(let nonce): mail.send(.pollAnswer(answer(to: nonce, at: now)), to: sender)
    case .pollAnswer(let answer):
      see(answer.highest, at: now, using: &generator)
      monitor.note(answer, from: sender, roster, at: now)
      switch poller.receive(answer, from: sender, of: roster.addresses.count, at: now, into: &mail) {
      case .committed(let state):
        learn(state, isOurs: false, at: now, into: &mail, &outbox)
        impasse = nil
      case .belowKnown: impasse = .belowKnown
      case nil: break
      }
    case .ticketWanted, .ticket, .forward, .verdict: break
    }
  }

  private mutating func learn(
    _ state: AgreedState, isOurs: Bool, at now: Instant, into mail: inout Mail, _ outbox: inout Outbox
  ) {
    outbox.tell(.agreed(state.stamp, isOurs: isOurs))
    guard state.round > submitter.committed.round else { return }
    let wasSeated = submitter.isSeated
    submitter.learn(state, endsImpasse: impasse != nil, at: now, into: &mail)
    impasse = nil
    monitor.forgetImpasses()
    if submitter.isSeated, state.round > 1 { hasHeldSeat = true }
    if submitter.isSeated, !wasSeated { outbox.report(.agreement(.seated)) }
  }

  private mutating func see(_ term: Term, at now: Instant, using generator: inout Generator) {
    guard term > highest else { return }
    highest = term
    proposer = nil
    submitter.proposerChanged(at: now, using: &generator)
  }

  mutating func addressesChanged(at now: Instant) { poller.pollSoon(at: now) }

  // MARK: Time

  /// Whether we want a round without any client: to get our seat, to see whether an impasse has ended, to catch up, or
  /// because we have stored a stamp that nobody shows. Its proposer may have answered a client and died, and then it
  /// would stay hidden until the next write. A proposer that works and that only others hear is left alone.
  private func wantsRound(_ roster: Roster, shown: Stamp) -> Bool {
    if !submitter.isSeated || !hasHeldSeat || impasse != nil { return true }
    if isBehind(shown: shown) { return monitor.heard.contains(highest.seat) || !mayHaveProposer(roster) }
    return acceptor.record.state.stamp > shown && !mayHaveProposer(roster)
  }

  /// Whether we have missed a round. It may have taken our seat, so until we know we cannot say who can vote.
  private func isBehind(shown: Stamp) -> Bool { known.stamp < shown || monitor.hasSeenNewer(than: acceptor.record) }

  /// Whether to begin a batch now.
  private func hasBatch(_ roster: Roster, shown: Stamp) -> Bool {
    submitter.isIdle && monitor.canBeginRound && (submitter.orders.isWaiting || wantsRound(roster, shown: shown))
  }

  /// When to begin a term. A node that has yet to hear what the cluster holds does not know what it must stay above.
  private func takeoverTime(_ roster: Roster, vouches: Bool) -> Instant {
    guard proposer == nil, vouches, monitor.canBeginRound else { return .distantFuture }
    return submitter.takeoverTime(mayHaveProposer: mayHaveProposer(roster))
  }

  func deadline(_ roster: Roster, shown: Stamp, vouches: Bool, now: Instant) -> Instant {
    guard !hasBatch(roster, shown: shown) else { return now }
    let roles = min(acceptor.deadline, submitter.deadline, proposer?.deadline ?? .distantFuture)
    return min(roles, poller.deadline(mayRead: vouches, now: now), takeoverTime(roster, vouches: vouches))
  }

  /// Brings what we know of the voters, ourselves included, up to date.
  mutating func measure(_ roster: Roster, at now: Instant) {
    monitor.expire(roster, at: now)
    monitor.note(answer(to: 0, at: now), from: seat, roster, at: now)
  }

  /// The poller's turn.
  mutating func poll(_ roster: Roster, shown: Stamp, vouches: Bool, at now: Instant, into mail: inout Mail) {
    if poller.reads.deadline <= now {
      poller.reads.expire(at: now, because: problem(roster, shown: shown) ?? .timeout, mayBeApplied: false, into: &mail)
    }
    poller.advance(acceptor.synced, shown: shown, mayRead: vouches, seats: roster.addresses.count, at: now, into: &mail)
    for order in poller.takeUnanswerable(expected: monitor.heard) { submitter.orders.add(order) }
  }

  /// The submitter's turn.
  mutating func submit(
    _ roster: Roster, shown: Stamp, vouches: Bool, at now: Instant, using generator: inout Generator,
    into mail: inout Mail
  ) {
    if submitter.orders.deadline <= now {
      submitter.expire(at: now, because: problem(roster, shown: shown) ?? .timeout, into: &mail)
    }
    submitter.dropUnwantedBatch(canBeginRound: monitor.canBeginRound)
    if hasBatch(roster, shown: shown) { submitter.beginBatch(at: now, using: &generator) }
    if takeoverTime(roster, vouches: vouches) <= now {
      beginTerm(shown: shown, at: now, using: &generator, into: &mail)
    }
    submitter.send(to: highest.seat, at: now, into: &mail)
  }

  /// The proposer's turn.
  mutating func propose(
    _ roster: Roster, shown: Stamp, at now: Instant, using generator: inout Generator, into mail: inout Mail
  ) {
    guard proposer != nil else { return }
    let hasQuorum = monitor.hasQuorum(of: known, roster)
    switch proposer?.advance(roster, shown: shown, hasQuorum: hasQuorum, at: now, into: &mail) {
    case .overtaken: beginTerm(shown: shown, at: now, using: &generator, into: &mail)
    case .impasse(let problem): impasse = problem
    case nil: break
    }
  }

  private mutating func beginTerm(
    shown: Stamp, at now: Instant, using generator: inout Generator, into mail: inout Mail
  ) {
    see(Term(counter: highest.counter + 1, seat: seat, random: generator.next()), at: now, using: &generator)
    proposer = Proposer(highest, shown: shown, at: now, into: &mail)
  }
}
