// A node whose name is in `--voters`: an acceptor, a submitter and a poller, and at times the proposer.
// `Consensus.swift` shows how these roles work together, and explains seats and the shown stamp.

/// Combines the roles of one voter, and keeps track of the highest ballot.
struct Voter: Equatable, Sendable {
  let seat: Int
  var acceptor: Acceptor
  var deduplicator: ForwardDeduplicator
  private(set) var submitter: BatchSubmitter
  /// Nil unless this voter is the proposer.
  private(set) var proposer: Proposer?
  private var poller: VoterPoller
  private var monitor: QuorumMonitor
  /// The highest ballot that we have seen. Batches go to its seat.
  private(set) var highestBallot: Ballot
  /// Whether we have seen a round after the bootstrap in which our disk held our seat.
  private var wasSeated: Bool
  /// The last vote that came with a later state in which our disk lacks our seat. Without a quorum no proposal or commit
  /// comes, so only such a vote shows that we have lost the seat. It changes what we report, but never how we vote.
  private var voteWithoutOurSeat: VoterRecord?
  /// An impasse is a reason why no round can commit although enough voters respond, such as lost disks. This is the
  /// impasse that our last ballot or poll found, if any.
  private var impasse: ConsensusProblem?
  /// The earliest time at which we may preempt again, that is, take over from a proposer that works but is far away.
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
    highestBallot = record.promised
    mayPreemptAt = now
    wasSeated = record.state.isPastBootstrap && record.state.holder(of: seat) == record.identity
  }

  // MARK: State

  var identity: UInt64 { acceptor.record.identity }

  /// The latest state that we have accepted or seen committed.
  private var latestState: ConsensusState {
    if submitter.committed.round > acceptor.record.state.round { return submitter.committed }
    return acceptor.record.state
  }

  private var holdsSeat: Bool { latestState.holder(of: seat) == identity && !hasMissedLossOfSeat }

  /// The disk that holds a seat, in the latest state that we have heard of.
  func seatedDisk(of seat: Int) -> UInt64 {
    if hasMissedLossOfSeat, let vote = voteWithoutOurSeat { return vote.state.holder(of: seat) }
    return latestState.holder(of: seat)
  }

  private var hasMissedLossOfSeat: Bool {
    guard let vote = voteWithoutOurSeat else { return false }
    return vote.state.round > latestState.round && vote.accepted >= acceptor.record.accepted
  }

  /// Whether our disk has synced any state. A commit may give us the seat while our disk is still blank, and a restart
  /// could then cost us the seat (see `VoterRecord.identity`).
  private var hasSyncedState: Bool { !acceptor.synced.state.isBlank }

  /// Whether our disk has had our seat, and would still have it after a restart.
  var hasHeldSeat: Bool { wasSeated && hasSyncedState }

  /// Whether a poll or a round has shown us a committed state since our start. `wantsRound` sees to it that one does.
  var hasLearntState: Bool { !submitter.committed.isBlank }

  /// The stamp that we have last voted for.
  var votedStamp: Stamp { acceptor.record.state.stamp }

  /// Whether we have any evidence that the voters have finished the bootstrap.
  func isBootstrapped(_ activeVoters: ActiveVoters, shown: Stamp) -> Bool {
    latestState.isPastBootstrap || shown > activeVoters.voters.initial || monitor.hasSeenBootstrapped
  }

  /// Why operations would fail now; nil if they should succeed.
  func problem(_ activeVoters: ActiveVoters, shown: Stamp) -> ConsensusProblem? {
    let knownImpasse = impasse ?? monitor.impasse(in: highestBallot)
    // An impasse is the cause only while enough voters respond.
    if let knownImpasse, monitor.canBeginRound { return knownImpasse }
    guard isBootstrapped(activeVoters, shown: shown) else { return .notBootstrapped }
    guard monitor.hasQuorum(of: latestState, activeVoters) else {
      if holdsSeat, monitor.hasLostDisks(of: latestState, activeVoters) { return .disksLost }
      return .noQuorum
    }
    guard holdsSeat else { return .noSeat }
    return nil
  }

  /// A token for a forwarder (see `Forwarder`).
  func forwardingToken(_ activeVoters: ActiveVoters, shown: Stamp, _ context: Context) -> ForwardingToken {
    var problem = problem(activeVoters, shown: shown)
    // While our disk does not work, it falls behind, so polls cannot confirm its state and each read would need a
    // round. So we name a problem, which makes forwarders choose another voter. `timeout` is the closest case.
    if problem == nil, acceptor.health(at: context.time) != .working { problem = .timeout }
    return deduplicator.forwardingToken(problem, context)
  }

  func view(_ activeVoters: ActiveVoters) -> VoterView {
    let hasProposer = monitor.hasQuorum(of: latestState, activeVoters) && mayHaveProposer(activeVoters)
    let proposerSeat = hasProposer ? highestBallot.seat : nil
    let states = activeVoters.addresses.indices.map { monitor.state(of: $0, in: latestState, activeVoters) }
    return VoterView(states: states, proposer: proposerSeat)
  }

  private func mayHaveProposer(_ activeVoters: ActiveVoters) -> Bool {
    proposer.exists || monitor.mayHaveProposer(in: highestBallot, activeVoters)
  }

  private func pollResponse(nonce: UInt64, sentAt: Instant, at now: Instant) -> PollResponse {
    var response = PollResponse(
      nonce: nonce,
      identity: identity,
      accepted: acceptor.synced.accepted,
      round: acceptor.synced.state.round,
      highestBallot: highestBallot,
      disk: acceptor.health(at: now),
      holdsSeat: holdsSeat && hasSyncedState,
      isProposing: proposer.exists && monitor.canBeginRound,
      responsiveSeats: monitor.responsiveSeats,
      impasse: impasse)
    response.pollSentAt = sentAt
    return response
  }

  // MARK: Clients

  var pendingCount: Int { submitter.pending.count + poller.reads.count }

  mutating func add(_ group: OperationGroup) {
    if group.operations.areReads {
      poller.reads.add(group)
    } else {
      submitter.pending.add(group)
    }
  }

  /// Refuses the waiting operations at once, if the problem is unlikely to end before they time out.
  mutating func refuseWaitingIfLasting(_ problem: ConsensusProblem, into output: inout ConsensusOutput) {
    let isBootstrapStalled = problem == .notBootstrapped && !monitor.canBeginRound
    guard problem.isLasting || isBootstrapStalled else { return }
    submitter.pending.refuseWaiting(because: problem, into: &output)
    // Reads have no side effects, so we may refuse even those in flight. `retryBatch` moves them back to the queue.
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
      recordBallot(ballot, at: now, using: &generator)
      acceptor.prepare(ballot, from: sender, into: &output)
    case .accept(let ballot, let state):
      recordBallot(ballot, at: now, using: &generator)
      acceptor.accept(state, in: ballot, from: sender, into: &output)
    case .vote(let record):
      recordBallot(record.promised, at: now, using: &generator)
      monitor.renewResponse(after: record, from: sender, at: now)
      let isAhead = record.state.round > latestState.round
      if isAhead, record.state.holder(of: seat) != identity { voteWithoutOurSeat = record }
      let hadCommitted = proposer?.committed != nil
      proposer?.voteReceived(record, from: sender, at: now, into: &output)
      let isFirstCommit = !hadCommitted && proposer?.committed != nil
      if isFirstCommit { outbox.report(.consensus(.proposing(ballot: highestBallot.counter))) }
    case .commit(let state): learn(state, isOurs: sender == seat, at: now, into: &output, &outbox)
    case .submit(let identity, let batch): proposer?.batchReceived(batch, from: identity, in: sender)
    case .poll(let nonce, let sentAt):
      var response = pollResponse(nonce: nonce, sentAt: sentAt, at: now)
      response.quorumDistance = monitor.quorumDistance(of: latestState, activeVoters)
      output.send(.pollResponse(response), to: sender)
    case .pollResponse(let response):
      recordBallot(response.highestBallot, at: now, using: &generator)
      monitor.recordResponse(response, from: sender, activeVoters, at: now)
      switch poller.receive(response, from: sender, of: activeVoters.addresses.count, at: now, into: &output) {
      case .committed(let state):
        learn(state, isOurs: false, at: now, into: &output, &outbox)
        impasse = nil
      case .belowKnown: impasse = .belowKnown
      case nil: break
      }
    case .forwardingTokenWanted, .forwardingToken, .forward, .verdict: break
    }
    precondition(highestBallot >= acceptor.record.promised, "our next ballot is above our own promise")
    if let ownBallot = proposer?.ballot {
      precondition(ownBallot == highestBallot, "we propose only in the highest ballot that we have seen")
    }
  }

  /// Handles a committed state. `isOurs` tells whether we have just committed it as the proposer.
  private mutating func learn(
    _ state: ConsensusState, isOurs: Bool, at now: Instant, into output: inout ConsensusOutput, _ outbox: inout Outbox
  ) {
    outbox.tell(.agreed(state.stamp, isOurs: isOurs))
    guard state.round > submitter.committed.round else { return }
    let hadSeat = submitter.isSeated
    submitter.learn(state, endsImpasse: impasse != nil, at: now, into: &output)
    impasse = nil
    monitor.forgetImpasses()
    if submitter.isSeated, state.isPastBootstrap { wasSeated = true }
    if submitter.isSeated, !hadSeat { outbox.report(.consensus(.seated)) }
  }

  /// Keeps the highest ballot. A higher ballot than our own ends our time as the proposer.
  private mutating func recordBallot(_ ballot: Ballot, at now: Instant, using generator: inout Generator) {
    guard ballot > highestBallot else { return }
    highestBallot = ballot
    proposer = nil
    submitter.proposerChanged(at: now, using: &generator)
  }

  mutating func addressesChanged(at now: Instant) { poller.pollSoon(at: now) }

  // MARK: Time

  /// Whether we need a round although no client waits.
  private func wantsRound(_ activeVoters: ActiveVoters, shown: Stamp) -> Bool {
    let isSeatEstablished = submitter.isSeated && wasSeated && !acceptor.record.state.isBlank
    // Only a round can give us our seat, or confirm it after a restart.
    guard isSeatEstablished else { return true }
    // A round shows whether an impasse has ended.
    if impasse != nil { return true }
    if isBehind(shown: shown) {
      // A round would bring us up to date. But if only other voters reach the proposer, our batch would time out, and
      // we would take over needlessly.
      let reachesProposer = monitor.responsiveSeats.contains(highestBallot.seat)
      return reachesProposer || !mayHaveProposer(activeVoters)
    }
    // We may have accepted a stamp without seeing its commit. The proposer may have confirmed that stamp to a client
    // and then died, so a new round must publish it.
    let hasUnpublishedStamp = acceptor.record.state.stamp > shown
    return hasUnpublishedStamp && !mayHaveProposer(activeVoters)
  }

  /// Whether we have missed a round. That round may have changed the seats, so we cannot tell who can vote.
  private func isBehind(shown: Stamp) -> Bool {
    latestState.stamp < shown || monitor.hasSeenNewer(than: acceptor.record)
  }

  private func shouldBeginBatch(_ activeVoters: ActiveVoters, shown: Stamp) -> Bool {
    guard submitter.isIdle, monitor.canBeginRound else { return false }
    return submitter.pending.isWaiting || wantsRound(activeVoters, shown: shown)
  }

  private func mayBeginBallot(_ activeVoters: ActiveVoters, shown: Stamp, isAuthoritative: Bool) -> Bool {
    // A proposal must not fall below the cluster's stamp, and only an authoritative node has learnt that stamp.
    guard isAuthoritative else { return false }
    guard !proposer.exists, monitor.canBeginRound else { return false }
    let isFirstBallot = highestBallot.counter == 0
    guard isFirstBallot else { return true }
    // The very first ballot waits for all voters, as the bootstrap does. So no disk promises anything while the cluster
    // is being set up, and an operator can still copy one safely (see `DiskFormat.repeatLast`).
    let reachesAllVoters = monitor.responsiveSeats.count == activeVoters.addresses.count
    return reachesAllVoters || isBootstrapped(activeVoters, shown: shown)
  }

  /// When to begin a ballot of our own.
  private func takeoverTime(_ activeVoters: ActiveVoters, shown: Stamp, isAuthoritative: Bool) -> Instant {
    guard mayBeginBallot(activeVoters, shown: shown, isAuthoritative: isAuthoritative) else { return .distantFuture }
    let timeoutAt = submitter.takeoverTime(
      mayHaveProposer: mayHaveProposer(activeVoters), networkTime: monitor.networkTime(in: highestBallot),
      expectedRoundEnd: acceptor.expectedRoundEnd)
    guard wantsToPreempt(activeVoters) else { return timeoutAt }
    return min(timeoutAt, mayPreemptAt)
  }

  /// Whether our waiting clients would be served much faster if we were the proposer.
  private func wantsToPreempt(_ activeVoters: ActiveVoters) -> Bool {
    submitter.pending.isInFlight
      && monitor.isProposerFar(in: highestBallot, ownDistance: monitor.quorumDistance(of: latestState, activeVoters))
  }

  func deadline(_ activeVoters: ActiveVoters, shown: Stamp, isAuthoritative: Bool, now: Instant) -> Instant {
    if shouldBeginBatch(activeVoters, shown: shown) { return now }
    let roundDeadline = min(acceptor.deadline, submitter.deadline, proposer?.deadline ?? .distantFuture)
    return min(
      roundDeadline, poller.deadline(mayRead: isAuthoritative, now: now),
      takeoverTime(activeVoters, shown: shown, isAuthoritative: isAuthoritative))
  }

  /// Expires the other voters' old poll responses, and records a new one for ourselves.
  mutating func refreshMonitor(_ activeVoters: ActiveVoters, at now: Instant) {
    monitor.expire(activeVoters, at: now)
    let ownResponse = pollResponse(nonce: 0, sentAt: now, at: now)
    monitor.recordResponse(ownResponse, from: seat, activeVoters, at: now)
  }

  mutating func poll(
    _ activeVoters: ActiveVoters, shown: Stamp, isAuthoritative: Bool, at now: Instant,
    into output: inout ConsensusOutput
  ) {
    if poller.reads.deadline <= now {
      let reason = problem(activeVoters, shown: shown) ?? .timeout
      poller.reads.expire(at: now, because: reason, mayBeApplied: false, into: &output)
    }
    poller.advance(
      acceptor.synced, shown: shown, mayRead: isAuthoritative, seats: activeVoters.addresses.count, at: now,
      into: &output)
    for group in poller.takeReadsNeedingRound(expected: monitor.responsiveSeats) { submitter.pending.add(group) }
  }

  mutating func submit(
    _ activeVoters: ActiveVoters, shown: Stamp, isAuthoritative: Bool, at now: Instant,
    using generator: inout Generator, into output: inout ConsensusOutput
  ) {
    if submitter.pending.deadline <= now {
      let reason = problem(activeVoters, shown: shown) ?? .timeout
      submitter.expire(at: now, because: reason, into: &output)
    }
    submitter.dropUnwantedBatch(canBeginRound: monitor.canBeginRound)
    if shouldBeginBatch(activeVoters, shown: shown) { submitter.beginBatch(at: now, using: &generator) }
    if takeoverTime(activeVoters, shown: shown, isAuthoritative: isAuthoritative) <= now {
      let isPreempting = mayPreemptAt <= now && wantsToPreempt(activeVoters)
      if isPreempting { mayPreemptAt = now + Voter.preemptionInterval }
      beginBallot(shown: shown, at: now, using: &generator, into: &output)
    }
    submitter.send(to: highestBallot.seat, at: now, into: &output)
  }

  mutating func propose(
    _ activeVoters: ActiveVoters, shown: Stamp, at now: Instant, using generator: inout Generator,
    into output: inout ConsensusOutput
  ) {
    guard proposer.exists else { return }
    let hasQuorum = monitor.hasQuorum(of: latestState, activeVoters)
    switch proposer?.advance(activeVoters, shown: shown, hasQuorum: hasQuorum, at: now, into: &output) {
    case .overtaken: beginBallot(shown: shown, at: now, using: &generator, into: &output)
    case .impasse(let problem): impasse = problem
    case nil: break
    }
  }

  private mutating func beginBallot(
    shown: Stamp, at now: Instant, using generator: inout Generator, into output: inout ConsensusOutput
  ) {
    let ballot = Ballot(counter: highestBallot.counter + 1, seat: seat, random: generator.next())
    recordBallot(ballot, at: now, using: &generator)
    proposer = Proposer(highestBallot, shown: shown, at: now, into: &output)
  }

  /// The minimum time between our takeovers from a distant proposer. It limits takeovers while round trips fluctuate.
  private static let preemptionInterval: Duration = .seconds(10)
}
