// Pushes of news about members, under a budget.
//
// A single change is pushed like a stamp: at once, and twice more to make up for loss (see `StampPush`). But members
// often change in bursts. If each change had its own rounds, a mass failure would keep every node pushing, and the load
// would cause more suspicions. So rounds share a budget, much smaller than that of the stamp's pushes. News that has to
// wait shares a datagram with later news, and a thousand changes take only as many rounds as they fill.

/// When the next push of rumours goes out. `RumourQueue` decides what it carries.
struct RumourPush: Equatable, Sendable {
  /// When the next round is due; `distantFuture` when there is nothing to push.
  private(set) var deadline = Instant.distantFuture
  /// How many rumours wait for their first round.
  private var waiting = 0
  /// When the last first round went out, and how many rounds have since, including that one.
  private var began: Instant
  private var rounds = 0
  private var lastNewcomer: Instant
  private var tokens: TokenBucket
  private var churn: TokenBucket

  init(at now: Instant, _ settings: Settings) {
    began = now - RumourPush.largeSpacing
    lastNewcomer = now - RumourPush.burstGap
    tokens = TokenBucket(perSecond: settings.newsRate, burst: settings.newsBurst, at: now)
    churn = TokenBucket(perSecond: RumourPush.churnRate, burst: 4 * RumourPush.churnRate, at: now)
  }

  /// Schedules a first round for a new rumour.
  mutating func added(_ context: Context) {
    waiting += 1
    schedule(context)
  }

  /// Records a newcomer, and returns whether to push it: if it came alone, or within the expected churn.
  mutating func allowNewcomerPush(expectingChurn: Bool, at now: Instant) -> Bool {
    defer { lastNewcomer = now }
    return now - lastNewcomer >= RumourPush.burstGap || expectingChurn && churn.take(at: now)
  }

  /// The receivers of the round that is due, if one is.
  /// - Parameter rumours: how many rumours are left. Other datagrams may have carried some meanwhile.
  mutating func advance(rumours: Int, _ context: Context, using generator: inout Generator) -> [Address] {
    guard deadline <= context.time else { return [] }
    let peers = context.pushTargets(context.settings.fanout, using: &generator) { _ in true }
    _ = tokens.take(peers.count, at: context.time)
    if waiting > 0 {
      began = context.time
      rounds = 0
    }
    waiting = max(0, min(waiting, rumours) - RumourPush.rumoursPerRound)
    rounds += 1
    schedule(context)
    return peers
  }

  /// Sets the deadline. Repeats leave half of the budget to first rounds. A large cluster has no repeats, because there
  /// the same news reaches a member again with each confirmation and each verdict.
  private mutating func schedule(_ context: Context) {
    let now = context.time
    let settings = context.settings
    if waiting > 0 {
      deadline = max(
        began + (context.isLarge ? RumourPush.largeSpacing : settings.pushSpacing),
        tokens.ready(settings.fanout, at: now))
    } else if rounds < settings.pushes.count, !context.isLarge {
      let ready = tokens.ready(settings.fanout + settings.newsBurst / 2, at: now)
      deadline = max(began + settings.pushes[rounds], ready)
    } else {
      deadline = .distantFuture
    }
  }

  /// The least time between two first rounds in a large cluster, where the news of a mass failure comes over most of a
  /// second. Otherwise the first dozen changes would use up the burst.
  private static let largeSpacing: Duration = .milliseconds(40)
  /// Newcomers that follow each other within this time have started together.
  private static let burstGap: Duration = .seconds(2)
  /// How many newcomers a second count as churn. If 1 % of 10,000 members are replaced each minute, two join each second.
  private static let churnRate = 5
  /// About how many records fit into a datagram: accusations of members with names like those of pods.
  private static let rumoursPerRound = 24
}
