// Asks all members which stamp and which alarms they have, when a client wants the cluster's status.
//
// Ordinary traffic is too rare for that: among sixty members, we probe each only every 24 s. So a *round* pings every
// member whose last reply is old or lacks our stamp. Clients share rounds, and the node keeps nothing for each client.
//
// Pings go out in batches of up to 64, which the rate limit of `CopyWaits` allows without acks. The last ack of a batch
// starts the next one, or ends the round.
//
// Rejected: asking each member over HTTP, which fails behind a port mapping and sends API tokens to every member.

struct StatusPoller: Sendable {
  /// What a member's ack has said.
  struct Reply: Sendable {
    let stamp: Stamp
    let alarms: AlarmSet
    let watches: WatchProgress
    /// Nil if it was withheld, as it always is from a node that members cannot reach at its address.
    let nodeCount: NodeCount?
    let digest: UInt64
    let incarnation: UInt64
    /// When we sent the ping. The reply's age counts from then, because the ack may have waited in a socket.
    let sentAt: Instant

    /// Whether the member and its expected watches have this stamp, or a later one.
    func hasApplied(_ wanted: Stamp) -> Bool { stamp.covers(wanted) && watches.covers(wanted) }

    /// How many nodes the cluster has according to this member.
    func total(_ context: Context) -> Int {
      guard let nodeCount else { return 0 }
      // In a large cluster, some member has nearly always heard of a newcomer that we are still to ping.
      if context.isLarge, !nodeCount.isAnyMissing { return 0 }
      return nodeCount.total(beside: context.members.activeCount)
    }

    /// Whether we need the member's count again: it was withheld, or may be too high because one of us is behind.
    func isInDoubt(_ context: Context) -> Bool {
      if nodeCount == nil { return context.settings.size == nil }
      return digest != context.members.digest && total(context) > context.members.activeCount
    }
  }

  /// A member that a round asks.
  struct Entry: Sendable {
    let address: Address
    var reply: Reply?
  }

  /// One poll of all members. It makes several passes over them, and each pass pings those that it still awaits.
  private struct Round: Sendable {
    let stamp: Stamp
    let deadline: Instant
    /// The members to ask, in address order.
    var entries: [Entry]
    /// The next entry of this pass.
    var cursor = 0
    var passes = 1
    /// How many pings of this pass have no ack yet.
    var unansweredCount: Int = 0

    func isComplete(_ context: Context) -> Bool { !entries.contains { awaits($0, context) } }

    func awaits(_ entry: Entry, _ context: Context) -> Bool {
      if let reply = entry.reply, reply.hasApplied(stamp), !reply.isInDoubt(context) { return false }
      return context.isActive(entry.address)
    }
  }

  private var round: Round?
  /// The entries of the last finished round.
  private var lastEntries: [Entry] = []
  private var finishedRounds: UInt64 = 0
  /// The number of the round that serves the last request. Rounds count from 1.
  private(set) var wantedRound: UInt64 = 0
  private(set) var deadline = Instant.distantFuture
  private var nextPassAt = Instant.distantFuture
  private var budget: TokenBucket = TokenBucket(
    perSecond: StatusPoller.pingRate, burst: StatusPoller.pingBurst, at: Instant(microseconds: 0))

  /// A member's reply in the last finished round; nil if it was silent, or became active later.
  func reply(of member: Address) -> Reply? {
    guard let index = lastEntries.index(of: member) else { return nil }
    return lastEntries[index].reply
  }

  /// Assigns a client's request to a round: to the present round if it polls for the same stamp, or else to the next.
  mutating func request(for stamp: Stamp, at now: Instant) {
    let currentRound = finishedRounds + 1
    let canShareRound = round == nil || round?.stamp == stamp
    let servingRound = canShareRound ? currentRound : currentRound + 1
    wantedRound = max(wantedRound, servingRound)
    if round == nil { deadline = now }
  }

  /// Adds a newcomer to the present round, or a fleet with steady joins would never have a complete status.
  mutating func memberArrived(_ address: Address) {
    guard let entries = round?.entries, entries.index(of: address) == nil else { return }
    let index = BinarySearch.first(below: entries.count) { entries[$0].address > address }
    round?.entries.insert(Entry(address: address), at: index)
    // Keep the cursor on the same entry.
    if let cursor = round?.cursor, index < cursor { round?.cursor += 1 }
  }

  /// Takes a member's ack. A member that has yet to verify us withholds some facts, and is asked again.
  mutating func ackReceived(_ message: Message, sentAt: Instant, at now: Instant) {
    guard let index = round?.entries.index(of: message.sender.address) else { return }
    round?.unansweredCount -= 1
    if round?.unansweredCount == 0 { deadline = now }
    guard let alarms = message.alarms, !message.withholdsStamp else { return }
    // Acks may be reordered, so keep the reply to the latest ping.
    if let existing = round?.entries[index].reply, existing.sentAt > sentAt { return }
    round?.entries[index].reply = Reply(
      stamp: message.stamp, alarms: alarms, watches: message.watches, nodeCount: message.nodeCount,
      digest: message.digest, incarnation: message.sender.incarnation, sentAt: sentAt)
  }

  /// Begins, continues or finishes a round.
  /// - Parameter takePingToken: takes a token from the rate limit for unacknowledged pings; false if there is none.
  mutating func advance(
    _ stamp: Stamp, ownWatches: WatchProgress, _ context: Context, takePingToken: () -> Bool, into outbox: inout Outbox
  ) {
    var round = self.round.take() ?? makeRound(for: stamp, context)
    let isPassComplete = round.cursor == round.entries.count
    if isPassComplete, nextPassAt <= context.time {
      round.cursor = 0
      round.passes += 1
      round.unansweredCount = 0
      // A pass that waits only for our own watches sends no ping, and takes its time all the same.
      nextPassAt = context.time + StatusPoller.passInterval(context)
    }
    let hasTimedOut = round.deadline <= context.time || round.passes > StatusPoller.maximumPasses
    let isComplete = ownWatches.covers(round.stamp) && round.isComplete(context)
    if hasTimedOut || isComplete {
      lastEntries = round.entries
      finishedRounds += 1
      let needsAnotherRound = wantedRound > finishedRounds
      deadline = needsAnotherRound ? context.time + StatusPoller.tick : .distantFuture
      return outbox.emit(.publishStatus(round: finishedRounds))
    }
    ping(&round, context, takePingToken: takePingToken, into: &outbox)
    self.round = round
    deadline = context.time + StatusPoller.tick
  }

  private func makeRound(for stamp: Stamp, _ context: Context) -> Round {
    let entries = context.members.active(except: context.localAddress).map { address in
      Entry(address: address, reply: reusableReply(of: address, for: stamp, context))
    }
    let timeout =
      StatusPoller.passInterval(context) * StatusPoller.maximumPasses + StatusPoller.timePerMember * entries.count
    return Round(stamp: stamp, deadline: context.time + timeout, entries: entries)
  }

  /// A member's reply from the last round, if it makes another ping unnecessary.
  ///
  /// Voters are always asked. An operator who has just stopped one goes on to the next if the status is healthy, and two
  /// stopped voters may be a lost quorum.
  private func reusableReply(of address: Address, for stamp: Stamp, _ context: Context) -> Reply? {
    guard let reply = reply(of: address), let member = context.members[address] else { return nil }
    let isVoter = context.settings.voters?.seat(of: member.name) != nil
    let isFresh = context.time - reply.sentAt < StatusPoller.replyLifetime
    guard !isVoter, isFresh, reply.stamp.covers(stamp), reply.incarnation == member.incarnation else { return nil }
    return reply
  }

  private mutating func ping(
    _ round: inout Round, _ context: Context, takePingToken: () -> Bool, into outbox: inout Outbox
  ) {
    for entry in round.entries[round.cursor...] {
      if round.awaits(entry, context) {
        guard budget.take(at: context.time) else { return }
        guard takePingToken() else { return budget.giveBack(at: context.time) }
        if outbox.allowPing(to: entry.address, context) {
          outbox.ask(.ping(target: entry.address), entry.address, for: .status)
          round.unansweredCount += 1
        }
        nextPassAt = context.time + StatusPoller.passInterval(context)
      }
      round.cursor += 1
    }
  }

  /// The wait for acks after a pass. It has a minimum, because `Outbox.allowPing` refuses more frequent pings to
  /// presumed members.
  private static func passInterval(_ context: Context) -> Duration {
    max(Outbox.presumedPingInterval, .microseconds(context.members.roundTrip.bound))
  }

  /// The rate limit for all pings, however often clients ask. With their acks, they cost a hundredth of a core.
  private static let pingRate: Int = 400
  /// The pings that a status may send without that limit. A larger burst would crowd `PendingRequests`.
  private static let pingBurst: Int = 512
  /// How many times a silent member is asked. At 20 % loss each way, one member in 460 misses that many pings.
  private static let maximumPasses = 6
  /// How much each member adds to a round's timeout: the time of two pings at the rate limit. A round needs a timeout
  /// because `CopyWaits` may leave no pings for us.
  private static let timePerMember: Duration = .milliseconds(5)
  /// How long a reply serves later rounds, so that a client that asks in a loop costs a member one ping a second.
  private static let replyLifetime: Duration = .seconds(1)
  /// How often a round goes on if acks or tokens are missing. A check after each ack would take quadratic time.
  private static let tick: Duration = .milliseconds(10)
}

extension [StatusPoller.Entry] {
  fileprivate func index(of address: Address) -> Int? {
    let index = BinarySearch.first(below: count) { self[$0].address >= address }
    guard index < count, self[index].address == address else { return nil }
    return index
  }
}
