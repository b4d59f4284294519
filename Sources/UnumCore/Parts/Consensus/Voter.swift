// A node whose name is in `--voters`: an acceptor, a submitter and a poller, and at times the proposer.

/// Combines the roles of one voter, and keeps track of the highest ballot.
struct Voter: Equatable, Sendable {
  let seat: Int
  var acceptor: Acceptor
  var deduplicator: ForwardDeduplicator
  private(set) var submitter: BatchSubmitter
  private(set) var proposer: Proposer?
  private var poller: VoterPoller
  private var monitor: QuorumMonitor
  /// The highest ballot that we have seen. Batches go to its seat.
  private(set) var highest: Ballot
  /// Whether our disk has been seen to hold our seat in a round after the bootstrap.
  private var wasSeated: Bool
  /// Why no round can commit although enough voters answer, as our last attempt has shown.
  private var impasse: ConsensusProblem?
  /// The earliest time for the next takeover from a distant proposer.
  private var mayPreemptAt: Instant

  init(
    seat: Int, of voters: VoterSet, _ record: VoterRecord, shown: Stamp, at now: Instant, _ settings: Settings,
    using generator: inout Generator
  ) {
    self.seat = seat
    acceptor = Acceptor(record, shown: shown, settings)
    deduplicator = ForwardDeduplicator(process: generator.next())
    submitter = BatchSubmitter(seat: seat, identity: record.identity)
    poller = VoterPoller(nonce: generator.next(), at: now)
    monitor = QuorumMonitor(ownSeat: seat, voters, window: settings.quorumWindow)
    highest = record.promised
    mayPreemptAt = now
    wasSeated = record.state.round > 1 && record.state.holder(of: seat) == record.identity
  }

  // MARK: What it knows

  var identity: UInt64 { acceptor.record.identity }

  /// The latest state that we have accepted or seen committed.
  private var known: ConsensusState {
    submitter.committed.round > acceptor.record.state.round ? submitter.committed : acceptor.record.state
  }

  private var holdsSeat: Bool { known.holder(of: seat) == identity }

  /// Whether our disk has a state. A commit may give us the seat before that, and a restart could then lose it.
  private var hasSyncedState: Bool { acceptor.synced.state.round > 0 }

  /// Whether our disk has had our seat, and would still have it after a restart.
  var hasHeldSeat: Bool { wasSeated && hasSyncedState }

  /// Whether anything shows that the voters have all met, and finished the bootstrap.
  func isBootstrapped(_ activeVoters: ActiveVoters, shown: Stamp) -> Bool {
    known.round > 1 || shown > activeVoters.voters.initial || monitor.hasSeenBootstrapped
  }

  func problem(_ activeVoters: ActiveVoters, shown: Stamp) -> ConsensusProblem? {
    if let impasse = impasse ?? monitor.impasse(in: highest), monitor.canBeginRound { return impasse }
    guard isBootstrapped(activeVoters, shown: shown) else { return .notBootstrapped }
    guard monitor.hasQuorum(of: known, activeVoters) else {
      return holdsSeat && monitor.hasLostDisks(of: known, activeVoters) ? .disksLost : .noMajority
    }
    return holdsSeat ? nil : .noSeat
  }

  /// Whether to refuse operations at once, because with this problem they would wait in vain.
  func refusesAtOnce(_ problem: ConsensusProblem) -> Bool {
    problem.isLasting || problem == .notBootstrapped && !monitor.canBeginRound
  }

  /// A token for a forwarder. It names a problem if our own disk does not work, as each read would then need a round.
  func forwardingToken(_ activeVoters: ActiveVoters, shown: Stamp, _ context: Context) -> ForwardingToken {
    let hasDisk = acceptor.health(at: context.time) == .working
    return deduplicator.forwardingToken(problem(activeVoters, shown: shown) ?? (hasDisk ? nil : .timeout), context)
  }

  func view(_ activeVoters: ActiveVoters) -> VoterView {
    let hasProposer = monitor.hasQuorum(of: known, activeVoters) && mayHaveProposer(activeVoters)
    return VoterView(
      states: activeVoters.addresses.indices.map { monitor.state(of: $0, in: known, activeVoters) },
      proposer: hasProposer ? highest.seat : nil)
  }

  private func mayHaveProposer(_ activeVoters: ActiveVoters) -> Bool {
    proposer.exists || monitor.mayHaveProposer(in: highest, activeVoters)
  }

  private func answer(to nonce: UInt64, sentAt: Instant, at now: Instant) -> PollAnswer {
    var answer = PollAnswer(
      nonce: nonce, identity: identity, accepted: acceptor.synced.accepted, round: acceptor.synced.state.round,
      highest: highest, disk: acceptor.health(at: now), holdsSeat: holdsSeat && hasSyncedState,
      isProposing: proposer.exists && monitor.canBeginRound, heard: monitor.heard, impasse: impasse)
    answer.askedAt = sentAt
    return answer
  }

  // MARK: Clients

  var pendingCount: Int { submitter.pending.count + poller.reads.count }

  mutating func add(_ group: OperationGroup) {
    if group.operations.areReads { poller.reads.add(group) } else { submitter.pending.add(group) }
  }

  mutating func refuseWaiting(because problem: ConsensusProblem, into output: inout ConsensusOutput) {
    submitter.pending.refuseWaiting(because: problem, into: &output)
    // A poll has no side effects, so its reads can be refused while it is still in flight.
    poller.reads.retryBatch()
    poller.reads.refuseWaiting(because: problem, into: &output)
  }

  // MARK: Messages

  /// Hands a message to the role that it is for. The sender's seat may be our own.
  mutating func receive(
    _ message: ConsensusMessage, from sender: Int, _ activeVoters: ActiveVoters, at now: Instant,
    using generator: inout Generator, into output: inout ConsensusOutput, _ outbox: inout Outbox
  ) {
    switch message {
    case .prepare(let ballot):
      see(ballot, at: now, using: &generator)
      acceptor.prepare(ballot, from: sender, into: &output)
    case .accept(let ballot, let state):
      see(ballot, at: now, using: &generator)
      acceptor.accept(state, in: ballot, from: sender, into: &output)
    case .vote(let record):
      see(record.promised, at: now, using: &generator)
      monitor.renewAnswer(after: record, from: sender, at: now)
      let isFirst = proposer?.committed == nil
      proposer?.voted(record, in: sender, at: now, into: &output)
      if isFirst, proposer?.committed != nil { outbox.report(.consensus(.proposing(ballot: highest.counter))) }
    case .commit(let state): learn(state, isOurs: sender == seat, at: now, into: &output, &outbox)
    case .submit(let identity, let batch): proposer?.submitted(batch, by: identity, in: sender)
    case .poll(let nonce, let sentAt):
      var answer = answer(to: nonce, sentAt: sentAt, at: now)
      answer.quorumDistance = monitor.quorumDistance(of: known, activeVoters)
      output.send(.pollAnswer(answer), to: sender)
    case .pollAnswer(let answer):
      see(answer.highest, at: now, using: &generator)
      monitor.storeAnswer(answer, from: sender, activeVoters, at: now)
      switch poller.receive(answer, from: sender, of: activeVoters.addresses.count, at: now, into: &output) {
      case .committed(let state):
        learn(state, isOurs: false, at: now, into: &output, &outbox)
        impasse = nil
      case .belowKnown: impasse = .belowKnown
      case nil: break
      }
    case .forwardingTokenWanted, .forwardingToken, .forward, .verdict: break
    }
    precondition(highest >= acceptor.record.promised, "our next ballot is above our own promise")
    precondition(proposer?.ballot ?? highest == highest, "we propose only in the highest ballot that we have seen")
  }

  private mutating func learn(
    _ state: ConsensusState, isOurs: Bool, at now: Instant, into output: inout ConsensusOutput, _ outbox: inout Outbox
  ) {
    outbox.tell(.agreed(state.stamp, isOurs: isOurs))
    guard state.round > submitter.committed.round else { return }
    let hadSeat = submitter.isSeated
    submitter.learn(state, endsImpasse: impasse != nil, at: now, into: &output)
    impasse = nil
    monitor.forgetImpasses()
    if submitter.isSeated, state.round > 1 { wasSeated = true }
    if submitter.isSeated, !hadSeat { outbox.report(.consensus(.seated)) }
  }

  private mutating func see(_ ballot: Ballot, at now: Instant, using generator: inout Generator) {
    guard ballot > highest else { return }
    highest = ballot
    proposer = nil
    submitter.proposerChanged(at: now, using: &generator)
  }

  mutating func addressesChanged(at now: Instant) { poller.pollSoon(at: now) }

  // MARK: Time

  /// Whether we need a round although no client waits: to get our seat, to see whether an impasse has ended, to catch
  /// up, or to publish a stamp that we have accepted but nobody shows. That stamp's proposer may have answered a client
  /// and died. We do not take over from a proposer that other voters still reach.
  private func wantsRound(_ activeVoters: ActiveVoters, shown: Stamp) -> Bool {
    if !submitter.isSeated || !wasSeated || acceptor.record.state.round == 0 || impasse != nil { return true }
    if isBehind(shown: shown) { return monitor.heard.contains(highest.seat) || !mayHaveProposer(activeVoters) }
    return acceptor.record.state.stamp > shown && !mayHaveProposer(activeVoters)
  }

  /// Whether we have missed a round. It may have taken our seat, so until we know we cannot say who can vote.
  private func isBehind(shown: Stamp) -> Bool { known.stamp < shown || monitor.hasSeenNewer(than: acceptor.record) }

  /// Whether to begin a batch now.
  private func hasBatch(_ activeVoters: ActiveVoters, shown: Stamp) -> Bool {
    submitter.isIdle && monitor.canBeginRound && (submitter.pending.isWaiting || wantsRound(activeVoters, shown: shown))
  }

  /// When to begin a ballot. Never before the node is authoritative: it does not know yet which stamp to stay above.
  /// The very first ballot waits for all voters, as the bootstrap does. Until then no disk has promised anything, so
  /// each may still be copied.
  private func takeoverTime(_ activeVoters: ActiveVoters, shown: Stamp, isAuthoritative: Bool) -> Instant {
    guard !proposer.exists, isAuthoritative, monitor.canBeginRound,
      highest.counter > 0 || monitor.heard.count == activeVoters.addresses.count
        || isBootstrapped(activeVoters, shown: shown)
    else { return .distantFuture }
    let timeout = submitter.takeoverTime(
      mayHaveProposer: mayHaveProposer(activeVoters), networkTime: monitor.networkTime(in: highest),
      expectedRoundEnd: acceptor.expectedRoundEnd)
    return wantsToPreempt(activeVoters) ? min(timeout, mayPreemptAt) : timeout
  }

  /// Whether our waiting clients would be served much faster if we were the proposer.
  private func wantsToPreempt(_ activeVoters: ActiveVoters) -> Bool {
    submitter.pending.isInFlight
      && monitor.isProposerFar(in: highest, ours: monitor.quorumDistance(of: known, activeVoters))
  }

  func deadline(_ activeVoters: ActiveVoters, shown: Stamp, isAuthoritative: Bool, now: Instant) -> Instant {
    guard !hasBatch(activeVoters, shown: shown) else { return now }
    let roles = min(acceptor.deadline, submitter.deadline, proposer?.deadline ?? .distantFuture)
    return min(
      roles, poller.deadline(mayRead: isAuthoritative, now: now),
      takeoverTime(activeVoters, shown: shown, isAuthoritative: isAuthoritative))
  }

  /// Brings what we know of the voters, ourselves included, up to date.
  mutating func measure(_ activeVoters: ActiveVoters, at now: Instant) {
    monitor.expire(activeVoters, at: now)
    monitor.storeAnswer(answer(to: 0, sentAt: now, at: now), from: seat, activeVoters, at: now)
  }

  mutating func poll(
    _ activeVoters: ActiveVoters, shown: Stamp, isAuthoritative: Bool, at now: Instant,
    into output: inout ConsensusOutput
  ) {
    if poller.reads.deadline <= now {
      poller.reads.expire(
        at: now, because: problem(activeVoters, shown: shown) ?? .timeout, mayBeApplied: false, into: &output)
    }
    poller.advance(
      acceptor.synced, shown: shown, mayRead: isAuthoritative, seats: activeVoters.addresses.count, at: now,
      into: &output)
    for group in poller.takeUnanswerable(expected: monitor.heard) { submitter.pending.add(group) }
  }

  mutating func submit(
    _ activeVoters: ActiveVoters, shown: Stamp, isAuthoritative: Bool, at now: Instant,
    using generator: inout Generator, into output: inout ConsensusOutput
  ) {
    if submitter.pending.deadline <= now {
      submitter.expire(at: now, because: problem(activeVoters, shown: shown) ?? .timeout, into: &output)
    }
    submitter.dropUnwantedBatch(canBeginRound: monitor.canBeginRound)
    if hasBatch(activeVoters, shown: shown) { submitter.beginBatch(at: now, using: &generator) }
    if takeoverTime(activeVoters, shown: shown, isAuthoritative: isAuthoritative) <= now {
      if mayPreemptAt <= now, wantsToPreempt(activeVoters) { mayPreemptAt = now + Voter.preemptionInterval }
      beginBallot(shown: shown, at: now, using: &generator, into: &output)
    }
    submitter.send(to: highest.seat, at: now, into: &output)
  }

  mutating func propose(
    _ activeVoters: ActiveVoters, shown: Stamp, at now: Instant, using generator: inout Generator,
    into output: inout ConsensusOutput
  ) {
    guard proposer.exists else { return }
    let hasQuorum = monitor.hasQuorum(of: known, activeVoters)
    switch proposer?.advance(activeVoters, shown: shown, hasQuorum: hasQuorum, at: now, into: &output) {
    case .overtaken: beginBallot(shown: shown, at: now, using: &generator, into: &output)
    case .impasse(let problem): impasse = problem
    case nil: break
    }
  }

  private mutating func beginBallot(
    shown: Stamp, at now: Instant, using generator: inout Generator, into output: inout ConsensusOutput
  ) {
    see(Ballot(counter: highest.counter + 1, seat: seat, random: generator.next()), at: now, using: &generator)
    proposer = Proposer(highest, shown: shown, at: now, into: &output)
  }

  /// The least time between our takeovers from a far proposer. It bounds the cost of distances that keep changing.
  private static let preemptionInterval: Duration = .seconds(10)
}
