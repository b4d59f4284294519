// Agreed writes: with voters, every operation takes effect once at most, in one order, and is answered once a majority of
// them has it on disk. This file is the part's door: it checks messages, carries the mail, and answers clients.
//
//   a client's operation waits with others              Orders
//   at a node that does not vote, they go to a voter    Forwarder, TicketDesk
//   the voter sends them to the proposer as a batch     Submitter
//   the proposer applies it, and asks all to store that Proposer
//   they answer once their disks have it                Acceptor
//   a commit tells the voter, and gossip all the others Submitter, Replica
//
// Events only take note. Work begins in `advance`, after the last event that waits, so that all of them share a round.

/// A node's share in agreement.
struct Consensus: Equatable, Sendable {
  private(set) var roster: Roster
  /// A node has one of these two.
  private(set) var voter: Voter?
  private var forwarder: Forwarder?
  private var reports = AgreementReports()
  private var outcomes = OutcomeCounts()
  /// Until then, voters that we have not met are no reason to fail early: we have only just started.
  private var settledAt: Instant
  private var dueAt: Instant

  init(_ voters: Electorate, votes: VoterRecord?, shown: Stamp, _ context: Context, using generator: inout Generator) {
    (roster, settledAt, dueAt) = (Roster(voters), context.time + context.settings.agreementTimeout, context.time)
    guard let seat = voters.seat(of: context.identity.name) else {
      forwarder = Forwarder(process: generator.next())
      return
    }
    guard let votes else { preconditionFailure("a voter has a disk") }
    voter = Voter(seat: seat, votes, shown: shown, at: context.time, using: &generator)
  }

  private func problem(shown: Stamp) -> AgreementProblem? {
    voter?.problem(roster, shown: shown) ?? forwarder?.problem(roster)
  }

  func status(shown: Stamp) -> AgreementStatus {
    let (names, term) = (roster.voters.names, voter?.highest ?? .zero)
    return AgreementStatus(
      voters: names, missing: roster.missing, duplicated: roster.duplicated.map { names[$0] },
      proposer: term == .zero ? nil : names[term.seat], problem: problem(shown: shown), term: term.counter,
      round: voter?.submitter.round ?? 0, outcomes: outcomes)
  }

  // MARK: Events

  mutating func request(
    _ operation: AgreedOperation, _ request: RequestID, readiness: ReadinessState, _ context: Context,
    into outbox: inout Outbox
  ) {
    switch readiness {
    case .starting, .ready: break
    // The others no longer talk to a node that leaves.
    case .leaving, .unreachable, .heldBack, .withoutMajority, .notStoring:
      return outbox.emit(.answer(request, .notReady(readiness)))
    }
    guard hasRoom(context) else { return outbox.emit(.answer(request, .overloaded)) }
    // A forwarder waits a little longer than its voter, which may know more than "unknown".
    let time = voter == nil ? context.settings.agreementTimeout * 5 / 4 : context.settings.agreementTimeout
    add(Order(owner: .client(request), operations: [operation], deadline: context.time + time), context)
  }

  private func hasRoom(_ context: Context) -> Bool {
    voter?.submitter.orders.count ?? forwarder?.orders.count ?? 0 < context.settings.maximumWaitingWrites
  }

  private mutating func add(_ order: Order, _ context: Context) {
    voter?.submitter.orders.add(order)
    forwarder?.orders.add(order)
    dueAt = context.time
  }

  /// Takes a message from a listed member. Only a voter's name counts for more than forwarding.
  mutating func receive(
    _ message: AgreementMessage, _ incoming: Incoming, shown: Stamp, _ context: Context,
    using generator: inout Generator, into outbox: inout Outbox
  ) {
    // Another incarnation may have another name. We are asking it, and it will say this again.
    guard let member = incoming.listedProcess(in: context) else { return }
    roster.update(context)
    var mail = Mail()
    switch (message, roster.voters.seat(of: context.members[member].name)) {
    case (.ticketWanted, _):
      guard let ticket = voter?.desk.ticket(problem(shown: shown), context) else { return }
      mail.send(.ticket(ticket), toNode: incoming.sender)
    case (.forward(let forward), _): take(forward, from: incoming.sender, context, into: &mail)
    case (_, nil): return refuse(incoming, as: .notMember, into: &outbox)
    // The roster does not count it as a namesake, so it would take the seat from a voter that runs.
    case (.submit, _) where !context.members[member].isActive: return
    case (_, let seat?):
      guard isPlausible(message, from: seat, context) else { return refuse(incoming, as: .stamp, into: &outbox) }
      voter?.receive(message, from: seat, at: context.time, using: &generator, into: &mail, &outbox)
      forwarder?.receive(message, from: incoming.sender, at: context.time, into: &mail)
    }
    deliver(&mail, shown: shown, context, using: &generator, into: &outbox)
    dueAt = context.time
  }

  /// We may list the sender under the name of an earlier process at its address.
  private func refuse(_ incoming: Incoming, as reason: DropReason, into outbox: inout Outbox) {
    outbox.counters.drop(reason)
    outbox.tell(.doubt(incoming.sender, by: incoming.sender))
  }

  private mutating func take(_ forward: Forward, from node: Address, _ context: Context, into mail: inout Mail) {
    let order = Order(
      owner: .forwarder(forward.id, at: node), operations: forward.operations,
      deadline: context.time + context.settings.agreementTimeout)
    switch voter?.desk.admit(forward, context) {
    case .new? where hasRoom(context): add(order, context)
    case .new?: mail.decide(order, .notApplied(.timeout))
    case .decided(let verdict)?: mail.decide(order, verdict)
    case .ignored?, nil: break
    }
  }

  /// Whether it fits our list of voters. Terms and rounds have the ceiling of generations, so that none can be the last.
  private func isPlausible(_ message: AgreementMessage, from seat: Int, _ context: Context) -> Bool {
    let (seats, ceiling) = (roster.voters.names.count, context.ceiling.forMembers)
    let isTerm = { (term: Term) in term.seat < seats && term.counter <= ceiling }
    let isState = { (state: AgreedState) in
      state.seats.count == seats && max(state.round, state.stamp.generation) <= ceiling
    }
    return switch message {
    case .prepare(let term): isTerm(term) && term.seat == seat
    case .accept(let term, let state): isTerm(term) && term.seat == seat && isState(state)
    case .vote(let record): isTerm(record.promised) && (record.state.round == 0 || isState(record.state))
    case .commit(let state): isState(state)
    case .submit, .ticketWanted, .ticket, .forward, .verdict: true
    }
  }

  mutating func stored(shown: Stamp, _ context: Context, using generator: inout Generator, into outbox: inout Outbox) {
    var mail = Mail()
    roster.update(context)
    voter?.acceptor.stored(into: &mail)
    deliver(&mail, shown: shown, context, using: &generator, into: &outbox)
    dueAt = context.time
  }

  mutating func drain() { voter?.desk.isClosing = true }

  mutating func storeFailed() { voter?.acceptor.storeFailed() }

  mutating func stampChanged(at now: Instant) { dueAt = now }

  // MARK: Time

  @inline(__always)
  func deadline(_ context: Context) -> Instant { roster.isStale(context) ? context.time : dueAt }

  mutating func advance(
    shown: Stamp, vouches: Bool, _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    let now = context.time
    roster.update(context)
    if roster.hasMajority { settledAt = min(settledAt, now) }
    var mail = Mail()
    if let problem = problem(shown: shown), settledAt <= now, !roster.hasMajority || problem == .disksLost {
      voter?.submitter.orders.refuseWaiting(because: problem, into: &mail)
      forwarder?.orders.refuseWaiting(because: problem, into: &mail)
    }
    forwarder?.advance(roster, context, into: &mail)
    // Our own batch reaches our own proposer before that begins a round, and its accept the disk in the same event.
    voter?.submit(roster, shown: shown, at: now, using: &generator, into: &mail)
    deliver(&mail, shown: shown, context, using: &generator, into: &outbox)
    voter?.propose(roster, shown: shown, vouches: vouches, at: now, into: &mail)
    deliver(&mail, shown: shown, context, using: &generator, into: &outbox)
    voter?.acceptor.advance(shown: shown, at: now, into: &outbox)
    reports.advance(problem(shown: shown), roster, at: now, into: &outbox)
    roster.questionNames(context, into: &outbox)
    dueAt = min(
      reports.deadline, roster.askAt, voter?.deadline(roster, shown: shown, now: now) ?? forwarder?.deadline ?? now)
  }

  // MARK: Mail

  /// Sends the letters and gives the verdicts. A letter to ourselves needs no datagram, and may cause more mail.
  private mutating func deliver(
    _ mail: inout Mail, shown: Stamp, _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    while !mail.isEmpty {
      let due = mail
      mail = Mail()
      for (order, verdict) in due.verdicts { give(verdict, on: order, shown: shown, context, &mail, &outbox) }
      for (message, recipient) in due.letters {
        for address in addresses(of: recipient) {
          guard address == context.ourselves, let seat = voter?.seat else {
            roster.send(message, to: address, context, into: &outbox)
            continue
          }
          voter?.receive(message, from: seat, at: context.time, using: &generator, into: &mail, &outbox)
        }
      }
    }
  }

  private func addresses(of recipient: Mail.Recipient) -> [Address] {
    switch recipient {
    case .seat(let seat): roster.addresses[seat]
    case .allSeats: Array(roster.addresses.joined())
    case .node(let address): [address]
    }
  }

  private mutating func give(
    _ verdict: Verdict, on order: Order, shown: Stamp, _ context: Context, _ mail: inout Mail, _ outbox: inout Outbox
  ) {
    switch order.owner {
    case .forwarder(let id, let node):
      voter?.desk.note(verdict, on: id)
      guard let ticket = voter?.desk.ticket(problem(shown: shown), context) else { return }
      mail.send(.verdict(id, verdict, ticket), toNode: node)
    case .client(let request):
      let outcome = order.operations[0].outcome(of: verdict)
      outcomes.count(outcome)
      outbox.tell(.decided(request, outcome))
    }
  }
}

extension AgreedOperation {
  fileprivate func outcome(of verdict: Verdict) -> AgreedOutcome {
    switch verdict {
    case .applied(var stamp): apply(to: &stamp)
    case .notApplied(let problem): .notApplied(problem)
    case .unknown(let problem): change == .read ? .notApplied(problem) : .unknown(problem)
    }
  }
}
