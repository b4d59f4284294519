// Consensus: with voters, every operation takes effect at most once, in one order, and is answered once a majority of
// them has it on disk. This file validates messages, routes them between the roles, and answers clients.
//
//   a client's operation waits with others              PendingOperations
//   at a node that does not vote, they go to a voter    Forwarder, ForwardDeduplicator
//   reads end there, if a poll confirms the state       VoterPoller
//   the voter sends them to the proposer as a batch     BatchSubmitter
//   the proposer applies it, and asks all to store that Proposer
//   they answer once their disks have it                Acceptor
//   a commit tells the voter, and gossip all the others BatchSubmitter, Replica
//
// `QuorumMonitor` at a voter, and `VoterSurvey` at other nodes, measure whether any of that can work now.
//
// Events only record their input. Work begins in `advance`, after the last queued event, so that they share a round.

/// A node's part in consensus, as a voter or as a forwarder.
struct Consensus: Equatable, Sendable {
  private(set) var activeVoters: ActiveVoters
  /// Exactly one of `voter` and `forwarder` is set.
  private(set) var voter: Voter?
  private var forwarder: Forwarder?
  private var outcomes = OutcomeCounts()
  /// The end of the start-up grace period, in which voters that we have not met yet do not make operations fail.
  private var settledAt: Instant
  private var dueAt: Instant
  /// Whether the node had heard what the cluster holds, or had waited long enough for that, at the last `advance`.
  private var isAuthoritative = false
  /// Whether we have submitted the end of a timed write, and wait for its outcome.
  private var isEndingTimer = false

  init(_ voters: VoterSet, votes: VoterRecord?, shown: Stamp, _ context: Context, using generator: inout Generator) {
    activeVoters = ActiveVoters(voters)
    settledAt = context.time + context.settings.consensusTimeout
    dueAt = context.time
    guard let seat = voters.seat(of: context.identity.name) else {
      forwarder = Forwarder(process: generator.next(), at: context.time)
      return
    }
    guard let votes else { preconditionFailure("a voter has a disk") }
    voter = Voter(seat: seat, of: voters, votes, shown: shown, at: context.time, context.settings, using: &generator)
  }

  private func problem(shown: Stamp) -> ConsensusProblem? {
    voter?.problem(activeVoters, shown: shown) ?? forwarder?.survey.problem
  }

  /// Whether this voter's disk still needs its seat in a bootstrapped cluster. Just after the start, we assume such a
  /// cluster. An orchestrator must not take the node for a working voter, and go on to replace the next one.
  func awaitsSeat(shown: Stamp, at now: Instant) -> Bool {
    voter?.hasHeldSeat == false && (now < settledAt || voter?.isBootstrapped(activeVoters, shown: shown) == true)
  }

  /// Whether a majority of the voters is among the active members.
  mutating func listsMajority(_ context: Context) -> Bool {
    updateActiveVoters(context)
    return activeVoters.hasMajority
  }

  private var view: VoterView {
    voter?.view(activeVoters) ?? forwarder?.survey.view(activeVoters) ?? VoterView(states: [], proposer: nil)
  }

  private var voters: [VoterStatus] {
    zip(activeVoters.voters.names, view.states).map { VoterStatus(name: $0, state: $1) }
  }

  func status(shown: Stamp) -> ConsensusStatus {
    let names = activeVoters.voters.names
    return ConsensusStatus(
      voters: voters, duplicated: activeVoters.duplicated.map { names[$0] }, proposer: view.proposer.map { names[$0] },
      problem: problem(shown: shown), ballot: voter?.highest.counter ?? 0, round: voter?.submitter.committed.round ?? 0,
      outcomes: outcomes)
  }

  // MARK: Events

  mutating func request(
    _ operation: ConsensusOperation, _ request: RequestID, within timeout: Duration?, readiness: DetailedReadiness,
    _ context: Context, into outbox: inout Outbox
  ) {
    switch readiness {
    case .starting, .ready, .withoutSeat: break
    // The others no longer talk to a node that leaves.
    case .leaving, .unreachable, .heldBack, .withoutMajority, .notStoring:
      return outbox.emit(.answer(request, .notReady(readiness)))
    }
    guard hasRoom(context) else { return outbox.emit(.answer(request, .overloaded)) }
    let time = min(timeout ?? context.settings.consensusTimeout, Settings.longestConsensusTimeout)
    add(OperationGroup(owner: .client(request), operations: [operation], deadline: context.time + time), context)
  }

  /// Submits the end of a timed write. Every voter submits it as a conditional write, so only the first is applied, and
  /// none if another write came before.
  mutating func submitEnd(of stamp: Stamp, _ context: Context) {
    guard voter.exists, !isEndingTimer, let timer = stamp.timer else { return }
    isEndingTimer = true
    let deadline = context.time + context.settings.consensusTimeout
    add(
      OperationGroup(owner: .timer, operations: [ConsensusOperation(.set(timer.then), if: stamp)], deadline: deadline),
      context)
  }

  private func hasRoom(_ context: Context) -> Bool {
    (voter?.pendingCount ?? forwarder?.pending.count ?? 0) < context.settings.maximumWaitingWrites
  }

  private mutating func add(_ group: OperationGroup, _ context: Context) {
    voter?.add(group)
    forwarder?.pending.add(group)
    dueAt = context.time
  }

  /// Takes a message from a listed member. Members without a voter's name may only forward.
  mutating func receive(
    _ message: ConsensusMessage, _ incoming: Incoming, shown: Stamp, _ context: Context,
    using generator: inout Generator, into outbox: inout Outbox
  ) {
    // Another incarnation may have another name. We are verifying it, and it will resend the message.
    guard let member = incoming.listedProcess(in: context) else { return }
    updateActiveVoters(context)
    var output = ConsensusOutput()
    switch (message, activeVoters.voters.seat(of: context.members[member].name)) {
    case (.forwardingTokenWanted(let sentAt), _):
      voter?.measure(activeVoters, at: context.time)
      guard let token = voter?.forwardingToken(activeVoters, shown: shown, context) else { return }
      output.send(.forwardingToken(token, view, askedAt: sentAt), toNode: incoming.sender)
    case (.forward(let forward), _): take(forward, from: incoming.sender, context, into: &output)
    case (_, nil): return refuse(incoming, as: .notMember, into: &outbox)
    // An inactive member does not count as a duplicate name, so it could take the seat from a running voter.
    case (.submit, _) where !context.members[member].isActive: return
    case (_, let seat?):
      guard isPlausible(message, from: seat, context) else { return refuse(incoming, as: .stamp, into: &outbox) }
      voter?.receive(message, from: seat, activeVoters, at: context.time, using: &generator, into: &output, &outbox)
      forwarder?.receive(message, from: incoming.sender, context, into: &output)
    }
    deliver(&output, shown: shown, context, using: &generator, into: &outbox)
    dueAt = context.time
  }

  /// Drops a message, and verifies its sender again: we may list it under the name of an earlier process.
  private func refuse(_ incoming: Incoming, as reason: DropReason, into outbox: inout Outbox) {
    outbox.counters.drop(reason)
    outbox.tell(.doubt(incoming.sender, by: incoming.sender))
  }

  private mutating func take(
    _ forward: ForwardedBatch, from node: Address, _ context: Context, into output: inout ConsensusOutput
  ) {
    let group = OperationGroup(
      owner: .forwarder(forward.id, at: node), operations: forward.operations,
      deadline: context.time + forward.timeout)
    switch voter?.deduplicator.admit(forward, context) {
    case .new? where hasRoom(context): add(group, context)
    case .new?: output.decide(group, .notApplied(.timeout))
    case .decided(let verdict)?: output.decide(group, verdict)
    case .ignored?, nil: break
    }
  }

  /// Whether a message fits our list of voters. Ballots and rounds must be within the ceiling of generations, so that a
  /// higher one is always possible.
  private func isPlausible(_ message: ConsensusMessage, from seat: Int, _ context: Context) -> Bool {
    let seats = activeVoters.voters.names.count
    let ceiling = context.ceiling.forMembers
    let isBallot = { (ballot: Ballot) in ballot.seat < seats && ballot.counter <= ceiling }
    let isState = { (state: ConsensusState) in
      state.seats.count == seats && max(state.round, state.stamp.generation) <= ceiling
    }
    return switch message {
    case .prepare(let ballot): isBallot(ballot) && ballot.seat == seat
    case .accept(let ballot, let state): isBallot(ballot) && ballot.seat == seat && isState(state)
    case .vote(let record): isBallot(record.promised) && (record.state.round == 0 || isState(record.state))
    case .commit(let state): isState(state)
    case .submit(_, let batch): batch.after <= ceiling
    case .pollAnswer(let answer): isBallot(answer.highest)
    case .forwardingToken(_, let view, _): view.states.count == seats
    case .poll, .forwardingTokenWanted, .forward, .verdict: true
    }
  }

  mutating func stored(
    shown: Stamp, _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    var output = ConsensusOutput()
    updateActiveVoters(context)
    voter?.acceptor.stored(at: context.time, into: &output)
    deliver(&output, shown: shown, context, using: &generator, into: &outbox)
    dueAt = context.time
  }

  private mutating func updateActiveVoters(_ context: Context) {
    guard activeVoters.update(context) else { return }
    voter?.addressesChanged(at: context.time)
    forwarder?.addressesChanged(context)
    dueAt = context.time
  }

  mutating func drain() { voter?.deduplicator.isClosing = true }

  mutating func storeFailed(at now: Instant) {
    voter?.acceptor.storeFailed()
    dueAt = now
  }

  /// On a voter, stores the shown stamp again, to update the time left on its timer.
  mutating func storeAgain(at now: Instant) {
    voter?.acceptor.storeAgain(at: now)
    dueAt = now
  }

  mutating func stampChanged(at now: Instant) { dueAt = now }

  // MARK: Time

  @inline(__always)
  func deadline(isAuthoritative: Bool, _ context: Context) -> Instant {
    activeVoters.isStale(context) || isAuthoritative != self.isAuthoritative ? context.time : dueAt
  }

  /// Runs all roles, and delivers their output. `timeLeft` is that of the shown stamp's timer, for a voter's disk.
  mutating func advance(
    shown: Stamp, timeLeft: Duration?, isAuthoritative: Bool, _ context: Context,
    using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    let now = context.time
    self.isAuthoritative = isAuthoritative
    updateActiveVoters(context)
    var output = ConsensusOutput()
    forwarder?.advance(activeVoters, mayRefuse: settledAt <= now, context, into: &output)
    if voter.exists { advanceVoter(shown: shown, context, using: &generator, &output, &outbox) }
    deliver(&output, shown: shown, context, using: &generator, into: &outbox)
    voter?.acceptor.advance(shown: shown, timeLeft: timeLeft, at: now, into: &outbox)
    if problem(shown: shown) == nil { settledAt = min(settledAt, now) }
    activeVoters.verifyNames(context, into: &outbox)
    let role =
      voter?.deadline(activeVoters, shown: shown, isAuthoritative: isAuthoritative, now: now) ?? forwarder?.deadline
      ?? now
    dueAt = min(activeVoters.askAt, role, now < settledAt ? settledAt : .distantFuture)
  }

  /// Runs the poller, the submitter and the proposer, in that order, so that our own batch makes our own next round.
  private mutating func advanceVoter(
    shown: Stamp, _ context: Context, using generator: inout Generator, _ output: inout ConsensusOutput,
    _ outbox: inout Outbox
  ) {
    let now = context.time
    voter?.measure(activeVoters, at: now)
    if settledAt <= now, let problem = problem(shown: shown), voter?.refusesAtOnce(problem) == true {
      voter?.refuseWaiting(because: problem, into: &output)
    }
    voter?.poll(activeVoters, shown: shown, isAuthoritative: isAuthoritative, at: now, into: &output)
    deliver(&output, shown: shown, context, using: &generator, into: &outbox)
    voter?.submit(
      activeVoters, shown: shown, isAuthoritative: isAuthoritative, at: now, using: &generator, into: &output)
    deliver(&output, shown: shown, context, using: &generator, into: &outbox)
    voter?.propose(activeVoters, shown: shown, at: now, using: &generator, into: &output)
  }

  // MARK: Delivery

  /// Sends the messages and the verdicts. A message to ourselves needs no datagram, and may cause more output.
  private mutating func deliver(
    _ output: inout ConsensusOutput, shown: Stamp, _ context: Context, using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    while !output.isEmpty {
      let due = output
      output = ConsensusOutput()
      for (group, verdict) in due.verdicts { give(verdict, on: group, shown: shown, context, &output, &outbox) }
      for (message, recipient) in due.messages {
        if case .vote(let vote) = message {
          precondition(vote == voter?.acceptor.synced, "a vote is on the disk first")
        }
        for address in addresses(of: recipient) {
          guard address == context.ourselves, let seat = voter?.seat else {
            activeVoters.send(message, to: address, context, into: &outbox)
            continue
          }
          voter?.receive(message, from: seat, activeVoters, at: context.time, using: &generator, into: &output, &outbox)
        }
      }
    }
  }

  private func addresses(of recipient: ConsensusOutput.Recipient) -> [Address] {
    switch recipient {
    case .seat(let seat): activeVoters.addresses[seat]
    case .allSeats: Array(activeVoters.addresses.joined())
    case .node(let address): [address]
    }
  }

  private mutating func give(
    _ verdict: BatchVerdict, on group: OperationGroup, shown: Stamp, _ context: Context,
    _ output: inout ConsensusOutput, _ outbox: inout Outbox
  ) {
    switch group.owner {
    case .forwarder(let id, let node):
      voter?.deduplicator.cacheVerdict(verdict, on: id)
      guard let token = voter?.forwardingToken(activeVoters, shown: shown, context) else { return }
      output.send(.verdict(id, verdict, token), toNode: node)
    case .client(let request):
      let outcome = group.operations[0].outcome(of: verdict)
      outcomes.count(outcome)
      outbox.tell(.decided(request, outcome))
    case .timer: isEndingTimer = false
    }
  }
}

extension ConsensusOperation {
  fileprivate func outcome(of verdict: BatchVerdict) -> Answer {
    switch verdict {
    case .applied(var stamp): apply(to: &stamp)
    case .notApplied(let problem): .notApplied(problem)
    case .unknown(let problem): change == .read ? .notApplied(problem) : .unknown(problem)
    }
  }
}
