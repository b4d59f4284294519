// Forwards the operations of a node that does not vote to the voters, each at most once.
//
// A datagram may arrive twice, or arbitrarily late, and a voter cannot remember every batch for ever. So each batch
// must carry a forwarding token. A token is valid only at the voter process that issued it, and expires by that voter's
// clock. The voter remembers the batch until the token expires, and refuses it afterwards. A batch keeps its first
// token, so no second voter can admit it.
//
// Asking for a token has no side effects, so we ask all voters and take the first response, which is the nearest
// voter's. Each verdict (a batch's result) brings the next token. Every few seconds we ask all voters again, because a
// nearer one may have come back.
//
// Rejected: a seat for every node, because the state would not fit into a datagram. Also rejected: expiry by the wall
// clock, because setting a clock back would let a batch in twice.

/// The forwarding side, at a node that does not vote.
struct Forwarder: Equatable, Sendable {
  /// A voter's forwarding token that we have not used yet.
  private struct Offer: Equatable, Sendable {
    let forwardingToken: ForwardingToken
    let voter: Address
    let expiresAt: Instant
  }

  var pending = PendingOperations()
  private(set) var survey: VoterSurvey
  private var lastBatchID: ForwardID
  private var offer: Offer?
  /// The batch in flight, and the voter that it goes to.
  private var batch: ForwardedBatch?
  private var voter: Address?
  private var resendBackoff = Forwarder.initialBackoff
  /// When to resend the batch or the request for a token; `distantFuture` before the first attempt.
  private var sendAt = Instant.distantFuture
  /// When we began to ask for a token; `distantFuture` while we need none. Responses to earlier requests bring no
  /// offer: a distant voter's late response could arrive before the nearest voter's response to the new request.
  private var tokenWantedSince = Instant.distantFuture
  /// Until when we stay with the voter that responded first.
  private var keepVoterUntil = Instant.distantFuture
  /// Whether a voter has responded since the last `advance`.
  private var hasNewResponse = false

  init(process: UInt64, at now: Instant) {
    lastBatchID = ForwardID(process: process, number: 0)
    survey = VoterSurvey(at: now)
  }

  var deadline: Instant { min(pending.deadline, sendAt, survey.deadline) }

  mutating func addressesChanged(_ context: Context) { survey.askSoon(context) }

  mutating func receive(
    _ message: ConsensusMessage, from sender: Address, _ context: Context, into output: inout ConsensusOutput
  ) {
    switch message {
    case .forwardingToken(let token, let view, let requestSentAt):
      survey.replaceReport(view, problem: token.problem, from: sender, context)
      if requestSentAt >= tokenWantedSince { considerOffer(token, from: sender, at: context.time) }
    case .verdict(let id, let verdict, let token) where id == batch?.id && sender == voter:
      endBatch(verdict, into: &output)
      survey.refreshReport(problem: token.problem, from: sender, context)
      if context.time < keepVoterUntil { considerOffer(token, from: sender, at: context.time) }
    default: return
    }
    hasNewResponse = true
  }

  private mutating func considerOffer(_ token: ForwardingToken, from sender: Address, at now: Instant) {
    guard token.problem == nil, batch == nil else { return }
    // Keep the first offer for as long as it is valid.
    if let offer, now <= offer.expiresAt { return }
    offer = Offer(forwardingToken: token, voter: sender, expiresAt: now + Forwarder.offerLifetime)
    let wasWaitingForToken = tokenWantedSince <= now
    guard wasWaitingForToken else { return }
    tokenWantedSince = .distantFuture
    keepVoterUntil = now + Forwarder.choiceInterval
  }

  private mutating func endBatch(_ verdict: BatchVerdict, into output: inout ConsensusOutput) {
    pending.endBatch(verdict, into: &output)
    batch = nil
    voter = nil
    sendAt = .distantFuture
  }

  /// Expires operations, sends the batch and asks for tokens. `mayRefuse` is false while the node has just started.
  mutating func advance(
    _ activeVoters: ActiveVoters, mayRefuse: Bool, _ context: Context, into output: inout ConsensusOutput
  ) {
    survey.expire(context)
    if pending.deadline <= context.time {
      pending.expire(at: context.time, because: survey.problem ?? .timeout, mayBeApplied: true, into: &output)
    }
    abandonBatchIfUseless(into: &output)
    beginBatchIfPossible(context)
    var wantsToken = false
    if isAttemptDue(at: context.time) {
      scheduleResend(at: context.time)
      if let batch, let voter {
        output.send(.forward(batch), toNode: voter)
      } else {
        wantsToken = true
      }
    }
    if wantsToken { tokenWantedSince = min(tokenWantedSince, context.time) }
    if wantsToken || survey.isDue(at: context.time) {
      survey.requestSent(context)
      output.broadcast(.forwardingTokenWanted(sentAt: context.time))
    }
    if mayRefuse { refuseWaitingIfProblemLasts(activeVoters, at: context.time, into: &output) }
    hasNewResponse = false
    if isIdle {
      sendAt = .distantFuture
      tokenWantedSince = .distantFuture
    }
  }

  private var isIdle: Bool { batch == nil && !pending.isWaiting }

  /// Gives up a batch that nobody waits for, or whose voter has failed. A batch of reads is retried at another voter.
  private mutating func abandonBatchIfUseless(into output: inout ConsensusOutput) {
    guard let voter else { return }
    if pending.isInFlight, survey.isWorthWaiting(for: voter) { return }
    if let batch, batch.operations.areReads { pending.retryBatch() }
    // Retried reads are back in the queue, so they do not get this verdict.
    endBatch(.unknown(.voterChanged), into: &output)
  }

  private mutating func refuseWaitingIfProblemLasts(
    _ activeVoters: ActiveVoters, at now: Instant, into output: inout ConsensusOutput
  ) {
    // The voters' reports may be seconds old, so we refuse only on a new response, or if no voter responds at all.
    guard hasNewResponse || survey.isSilent(activeVoters, at: now) else { return }
    guard let problem = survey.problem, problem.isLasting else { return }
    pending.refuseWaiting(because: problem, into: &output)
  }

  /// Begins a batch if operations are waiting, none is in flight, and we have a usable token.
  private mutating func beginBatchIfPossible(_ context: Context) {
    guard batch == nil, pending.isWaiting, let offer else { return }
    let isUsable = context.time <= offer.expiresAt && context.isActive(offer.voter)
    if isUsable { beginBatch(with: offer, at: context.time) }
  }

  private var isFirstAttempt: Bool { sendAt == .distantFuture }

  /// Whether it is time to send the batch, or to ask for a token if there is no batch.
  private func isAttemptDue(at now: Instant) -> Bool {
    if isIdle { return false }
    return isFirstAttempt || sendAt <= now
  }

  private mutating func scheduleResend(at now: Instant) {
    if isFirstAttempt { resendBackoff = Forwarder.initialBackoff }
    sendAt = now + resendBackoff.nextDelay()
  }

  private mutating func beginBatch(with offer: Offer, at now: Instant) {
    let operations = pending.beginBatch()
    let clientDeadline = pending.batchDeadline ?? now
    let timeLeft = clientDeadline - now
    // The voter times out a little before we do, so that its verdict still reaches us. It may know that the batch was
    // not applied, whereas our own timeout could only report an unknown outcome.
    let margin = min(timeLeft / 10, Forwarder.maximumMargin)
    let wholeMilliseconds = (timeLeft - margin).microseconds / 1000
    let timeout = Duration.milliseconds(wholeMilliseconds)
    lastBatchID.number += 1
    batch = ForwardedBatch(
      id: lastBatchID, forwardingToken: offer.forwardingToken, timeout: timeout, operations: operations)
    voter = offer.voter
    self.offer = nil
    sendAt = .distantFuture
  }

  /// How often a busy node chooses its voter anew. Each choice costs one round trip to the nearest voter.
  private static let choiceInterval: Duration = .seconds(2)
  /// The largest margin that we subtract from a forwarded deadline: a round trip around the world.
  private static let maximumMargin: Duration = .milliseconds(300)
  /// How long we keep an unused token. The older the token, the likelier that its voter has died, and a batch that is
  /// sent to a dead voter has an unknown outcome.
  private static let offerLifetime: Duration = .milliseconds(20)
  /// The waits between resends. A voter responds within milliseconds; a dozen tries fit into a client's deadline.
  private static let initialBackoff = Backoff(from: .milliseconds(20), to: .milliseconds(250))
}

/// The voter's side: it hands out forwarding tokens, and admits each batch once.
struct ForwardDeduplicator: Equatable, Sendable {
  /// A forwarder's last batch. The forwarder has given up on all earlier ones.
  private struct LastBatch: Equatable, Sendable {
    var id: ForwardID
    /// When we may forget the forwarder: all tokens that it has used have expired, and it has stopped waiting.
    var expiresAt: Instant
    var verdict: BatchVerdict?
  }

  enum Decision {
    case new
    /// The batch is in progress, nobody waits for it, or we have no room for another forwarder.
    case ignored
    case decided(BatchVerdict)
  }

  private let process: UInt64
  private var entries: [LastBatch] = []
  /// Whether the voter is about to leave. It honours its earlier tokens, but its new ones name a problem.
  var isClosing = false

  init(process: UInt64) { self.process = process }

  func forwardingToken(_ problem: ConsensusProblem?, _ context: Context) -> ForwardingToken {
    var problem = problem
    // Any problem makes forwarders avoid this voter. We name `timeout`, because it does not count as lasting.
    if isClosing, problem == nil { problem = .timeout }
    let expires = context.time + ForwardDeduplicator.tokenLifetime(context.settings)
    return ForwardingToken(process: process, expires: expires, problem: problem)
  }

  /// Whether this process has issued the token, and the token has not expired.
  private func isValid(_ token: ForwardingToken, _ context: Context) -> Bool {
    guard token.process == process else { return false }
    let latestPossibleExpiry = context.time + ForwardDeduplicator.tokenLifetime(context.settings)
    return context.time < token.expires && token.expires <= latestPossibleExpiry
  }

  mutating func admit(_ forward: ForwardedBatch, _ context: Context) -> Decision {
    let now = context.time
    entries.removeAll { $0.expiresAt <= now }
    let index = entries.firstIndex { $0.id.process == forward.id.process }
    if let index, forward.id.number <= entries[index].id.number {
      let repeatsLastBatch = forward.id == entries[index].id
      guard repeatsLastBatch, let verdict = entries[index].verdict else { return .ignored }
      return .decided(verdict)
    }
    guard isValid(forward.forwardingToken, context) else {
      // We may have admitted this batch before a restart, or so long ago that we have forgotten it.
      return .decided(.unknown(.timeout))
    }
    let forwarderDeadline = now + forward.timeout + context.settings.consensusTimeout
    let expiresAt = max(forward.forwardingToken.expires, forwarderDeadline)
    if let index {
      entries[index] = LastBatch(id: forward.id, expiresAt: max(entries[index].expiresAt, expiresAt))
    } else {
      guard entries.count < ForwardDeduplicator.capacity else { return .ignored }
      entries.append(LastBatch(id: forward.id, expiresAt: expiresAt))
    }
    return .new
  }

  /// Keeps a verdict, in case its datagram is lost.
  mutating func cacheVerdict(_ verdict: BatchVerdict, on id: ForwardID) {
    if let index = entries.firstIndex(where: { $0.id == id }) { entries[index].verdict = verdict }
  }

  /// How long a token is valid: ample for a batch to arrive. An admitted batch is kept as long as its forwarder waits.
  private static func tokenLifetime(_ settings: Settings) -> Duration { settings.consensusTimeout * 2 }
  /// The most forwarders that we remember: more nodes than any cluster has had.
  private static let capacity = 4096
}
