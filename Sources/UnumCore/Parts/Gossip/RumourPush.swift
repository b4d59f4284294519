// Pushes of news about members, under a budget.
//
// A single change is pushed like a stamp: at once, and twice more to make up for loss (see `StampPush`). But members
// often change in bursts. If each change had its own rounds, a mass failure would keep every node pushing, and the load
// would cause more suspicions. So rounds share a budget, much smaller than that of the stamp's pushes. News that has to
// wait shares a datagram with later news, so a thousand changes need only one round for each full datagram.

/// When the next push of rumours goes out. `RumourQueue` decides what it carries.
struct RumourPush: Sendable {
  /// When the next round is due; `distantFuture` when there is nothing to push.
  private(set) var deadline = Instant.distantFuture
  /// How many rumours wait for their first round.
  private var unpushedCount = 0
  /// When we last pushed new rumours. That is a *first round*; the rounds that follow it are *repeats*.
  private var firstRoundAt: Instant
  /// How many rounds have gone out since then, including the first.
  private var rounds = 0
  private var lastNewcomerAt: Instant
  private var tokens: TokenBucket
  private var churnTokens: TokenBucket

  init(at now: Instant, _ settings: Settings) {
    firstRoundAt = now - RumourPush.largeClusterSpacing
    lastNewcomerAt = now - RumourPush.burstGap
    tokens = TokenBucket(perSecond: settings.newsRate, burst: Settings.newsBurst, at: now)
    churnTokens = TokenBucket(perSecond: RumourPush.churnRate, burst: RumourPush.churnBurst, at: now)
  }

  /// Schedules a first round for a new rumour.
  mutating func rumourAdded(_ context: Context) {
    unpushedCount += 1
    schedule(context)
  }

  /// Records a newcomer, and returns whether to push the news of it. A newcomer that came alone is always pushed. One
  /// that came in a burst is pushed only if churn is expected, and within `churnRate`.
  mutating func allowNewcomerPush(expectingChurn: Bool, at now: Instant) -> Bool {
    let cameAlone = now - lastNewcomerAt >= RumourPush.burstGap
    lastNewcomerAt = now
    if cameAlone { return true }
    guard expectingChurn else { return false }
    return churnTokens.take(at: now)
  }

  /// Starts a round if one is due, and returns its receivers.
  /// - Parameter rumours: how many rumours are left. Other datagrams may have carried some meanwhile.
  mutating func advance(rumours: Int, _ context: Context, using generator: inout Generator) -> [Address] {
    guard deadline <= context.time else { return [] }
    let peers = context.pushTargets(context.settings.fanout, using: &generator) { _ in true }
    // Ignore the result: `schedule` has set the deadline to a time at which there are enough tokens.
    _ = tokens.take(peers.count, at: context.time)
    if unpushedCount > 0 {
      firstRoundAt = context.time
      rounds = 0
    }
    let stillQueued = min(unpushedCount, rumours)
    unpushedCount = max(0, stillQueued - RumourPush.rumoursPerRound)
    rounds += 1
    schedule(context)
    return peers
  }

  /// Sets the deadline. Repeats leave half of the budget to first rounds. A large cluster has no repeats, because there
  /// the same news reaches a member again whenever another member confirms a suspicion or declares the death.
  private mutating func schedule(_ context: Context) {
    let now = context.time
    let settings = context.settings
    if unpushedCount > 0 {
      let spacing = context.isLarge ? RumourPush.largeClusterSpacing : StampPush.firstRoundSpacing
      let allowedAt = tokens.whenAvailable(settings.fanout, at: now)
      deadline = max(firstRoundAt + spacing, allowedAt)
    } else if rounds < settings.pushes.count, !context.isLarge {
      let reserve = Settings.newsBurst / 2
      let allowedAt = tokens.whenAvailable(settings.fanout + reserve, at: now)
      deadline = max(firstRoundAt + settings.pushes[rounds], allowedAt)
    } else {
      deadline = .distantFuture
    }
  }

  /// The minimum time between two first rounds in a large cluster, where the news of a mass failure comes over most of
  /// a second. Otherwise the first dozen changes would use up all tokens.
  private static let largeClusterSpacing: Duration = .milliseconds(40)
  /// Newcomers that follow each other within this time have started together.
  private static let burstGap: Duration = .seconds(2)
  /// How many newcomers a second count as churn. If 1 % of 10,000 members are replaced each minute, two join a second.
  private static let churnRate = 5
  private static let churnBurst = 4 * churnRate
  /// About how many records fit into a datagram, assuming accusations of members with Kubernetes pod names.
  private static let rumoursPerRound = 24
}
