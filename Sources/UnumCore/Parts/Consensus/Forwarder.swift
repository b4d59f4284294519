// Forwards the operations of a node that does not vote to the voters, each at most once.
//
// A datagram may come twice and however late, and a voter cannot remember every batch for ever. So a batch needs a
// forwarding token, which names one process of one voter and expires by that voter's own clock; the voter remembers the
// batch until then. A batch keeps its first token, so it never reaches a second voter. Asking for a token has no side
// effects, so we ask all voters and take the first answer, which is the nearest voter's. Each verdict (a batch's result)
// brings the next token, but every few seconds we ask all again, because a nearer voter may have come back.
//
// Rejected: a seat for every node (the state would not fit into a datagram), and deadlines by the wall clock (a clock
// that is set back would let a batch in twice).

/// The forwarding side, at a node that does not vote.
struct Forwarder: Equatable, Sendable {
  private struct Offer: Equatable, Sendable {
    let forwardingToken: ForwardingToken
    let voter: Address
    let until: Instant
  }

  var pending = PendingOperations()
  private(set) var survey: VoterSurvey
  private var last: ForwardID
  private var offer: Offer?
  private var batch: ForwardedBatch?
  private var voter: Address?
  private var resends = Forwarder.usualResends
  private var sendAt = Instant.distantFuture
  /// When we began to ask for a token. Answers to earlier requests are ignored, because they may arrive first although
  /// their voter is far away.
  private var wantedSince = Instant.distantFuture
  /// Until when we stay with the voter that answered first.
  private var keepVoterUntil = Instant.distantFuture
  /// Whether a voter has answered since the last `advance`.
  private var hasNews = false

  init(process: UInt64, at now: Instant) {
    last = ForwardID(process: process, number: 0)
    survey = VoterSurvey(at: now)
  }

  var deadline: Instant { min(pending.deadline, sendAt, survey.deadline) }

  mutating func addressesChanged(_ context: Context) { survey.askSoon(context) }

  mutating func receive(
    _ message: ConsensusMessage, from sender: Address, _ context: Context, into output: inout ConsensusOutput
  ) {
    switch message {
    case .forwardingToken(let token, let view, let askedAt):
      survey.replaceReport(view, problem: token.problem, from: sender, context)
      if askedAt >= wantedSince { take(token, from: sender, at: context.time) }
    case .verdict(let id, let verdict, let token) where id == batch?.id && sender == voter:
      endBatch(verdict, into: &output)
      survey.refreshReport(problem: token.problem, from: sender, context)
      if context.time < keepVoterUntil { take(token, from: sender, at: context.time) }
    default: return
    }
    hasNews = true
  }

  private mutating func take(_ token: ForwardingToken, from sender: Address, at now: Instant) {
    guard token.problem == nil, batch == nil, offer.map({ $0.until < now }) ?? true else { return }
    offer = Offer(forwardingToken: token, voter: sender, until: now + Forwarder.freshness)
    guard wantedSince <= now else { return }
    wantedSince = .distantFuture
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
    // Give up a batch that nobody waits for, or whose voter has failed. Its reads can be retried at another voter.
    if let voter, !pending.isInFlight || !survey.isWorthWaiting(for: voter) {
      if batch?.operations.areReads == true { pending.retryBatch() }
      endBatch(.unknown(.timeout), into: &output)
    }
    let wantsToken = send(context, into: &output)
    if wantsToken { wantedSince = min(wantedSince, context.time) }
    if wantsToken || survey.isDue(at: context.time) {
      survey.asked(context)
      output.broadcast(.forwardingTokenWanted(sentAt: context.time))
    }
    // What the voters said may be seconds old, so we refuse only on a new answer, or if none answers at all.
    if mayRefuse, hasNews || survey.isSilent(activeVoters, at: context.time), let problem = survey.problem,
      problem.isLasting
    {
      pending.refuseWaiting(because: problem, into: &output)
    }
    hasNews = false
    guard batch == nil, !pending.isWaiting else { return }
    sendAt = .distantFuture
    wantedSince = .distantFuture
  }

  /// Begins a batch if there is a token for it, and sends it when due. Returns whether to ask for a token now.
  private mutating func send(_ context: Context, into output: inout ConsensusOutput) -> Bool {
    let now = context.time
    guard batch != nil || pending.isWaiting else { return false }
    if batch == nil, let offer, now <= offer.until, context.isActive(offer.voter) { beginBatch(with: offer, at: now) }
    if sendAt == .distantFuture {
      sendAt = now
      resends = Forwarder.usualResends
    }
    guard sendAt <= now else { return false }
    sendAt = now + resends.wait()
    guard let batch, let voter else { return true }
    output.send(.forward(batch), toNode: voter)
    return false
  }

  private mutating func beginBatch(with offer: Offer, at now: Instant) {
    let operations = pending.beginBatch()
    // The voter times out a little before we do, because it may be able to give a definite answer.
    let left = (pending.batchDeadline ?? now) - now
    let timeout = Duration.milliseconds((left - min(left / 10, Forwarder.longestMargin)).microseconds / 1000)
    last.number += 1
    batch = ForwardedBatch(id: last, forwardingToken: offer.forwardingToken, timeout: timeout, operations: operations)
    voter = offer.voter
    self.offer = nil
    sendAt = .distantFuture
  }

  /// How often a busy node chooses its voter anew. Each choice costs one round trip to the nearest voter.
  private static let choiceInterval: Duration = .seconds(2)
  /// The largest margin that we subtract from a forwarded deadline: a round trip around the world.
  private static let longestMargin: Duration = .milliseconds(300)
  /// How long we use a forwarding token. It is short, because a batch sent to a dead voter has an unknown outcome.
  private static let freshness: Duration = .milliseconds(20)
  /// The waits between resends. A voter answers within milliseconds; a dozen tries fit into a client's deadline.
  private static let usualResends = Backoff(from: .milliseconds(20), to: .milliseconds(250))
}

/// The voter's side: it hands out forwarding tokens, and admits each batch once.
struct ForwardDeduplicator: Equatable, Sendable {
  /// A forwarder's last batch. The forwarder has given up on all earlier ones.
  private struct LastBatch: Equatable, Sendable {
    var id: ForwardID
    /// When the forwarding tokens of all its batches so far have expired, and it has stopped waiting.
    var until: Instant
    var verdict: BatchVerdict?
  }

  enum Decision {
    case new
    /// The batch is in progress, or nobody waits for it.
    case ignored
    case decided(BatchVerdict)
  }

  private let process: UInt64
  private var entries: [LastBatch] = []
  /// Whether the voter is about to leave. It honours the forwarding tokens that it has given, and gives no more.
  var isClosing = false

  init(process: UInt64) { self.process = process }

  func forwardingToken(_ problem: ConsensusProblem?, _ context: Context) -> ForwardingToken {
    ForwardingToken(
      process: process, expires: context.time + ForwardDeduplicator.lifetime(context.settings),
      problem: isClosing ? problem ?? .timeout : problem)
  }

  mutating func admit(_ forward: ForwardedBatch, _ context: Context) -> Decision {
    let now = context.time
    let expires = forward.forwardingToken.expires
    entries.removeAll { $0.until <= now }
    let index = entries.firstIndex { $0.id.process == forward.id.process }
    if let index, forward.id.number <= entries[index].id.number {
      return forward.id == entries[index].id ? entries[index].verdict.map { .decided($0) } ?? .ignored : .ignored
    }
    // We may have admitted this batch before a restart, or so long ago that we have forgotten it.
    guard forward.forwardingToken.process == process, now < expires,
      expires <= now + ForwardDeduplicator.lifetime(context.settings)
    else {
      return .decided(.unknown(.timeout))
    }
    let until = max(expires, now + forward.timeout + context.settings.consensusTimeout)
    if let index {
      entries[index] = LastBatch(id: forward.id, until: max(entries[index].until, until))
    } else {
      guard entries.count < ForwardDeduplicator.capacity else { return .ignored }
      entries.append(LastBatch(id: forward.id, until: until))
    }
    return .new
  }

  /// Keeps a verdict, in case its datagram is lost.
  mutating func cacheVerdict(_ verdict: BatchVerdict, on id: ForwardID) {
    if let index = entries.firstIndex(where: { $0.id == id }) { entries[index].verdict = verdict }
  }

  /// How long a token is valid: ample for a batch to arrive. An admitted batch is kept as long as its forwarder waits.
  private static func lifetime(_ settings: Settings) -> Duration { settings.consensusTimeout * 2 }
  /// The most forwarders that we remember: more nodes than any cluster has had.
  private static let capacity = 4096
}
