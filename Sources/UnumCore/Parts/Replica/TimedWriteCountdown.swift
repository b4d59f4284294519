// Counts down the timer of the timed stamp that this node holds.
//
// One wrong wall clock would end a write early, or never. So nodes exchange the time that is left, rounded up, and
// never a time of day. A node counts from when it learnt the stamp, and keeps the earliest end that a member tells it.
// Rounding and network delays can only make that end later. So no node ends a timer before its full duration has passed
// on the cluster's fastest clock. The clock is the monotonic one, including this process's stalls and the machine's
// sleep.
//
// Nobody counts while all nodes are down, so only after that does the cluster's clock shorten a count (see
// `Replica.shortenTimerOfUnknownAge`).

struct TimedWriteCountdown: Sendable {
  /// When the timer ends. All instants here are on the clock of `Context.uptime`.
  private var end: Instant
  /// When `takeExpiry` next returns true: at `end`, and then at each retry.
  private var nextExpiryAt: Instant
  /// When to store the time that is left.
  private var storeAt: Instant
  private let processStart: Instant

  init(_ remaining: Duration, at now: Instant, processStart: Instant) {
    self.processStart = processStart
    end = now + remaining
    nextExpiryAt = end
    storeAt = TimedWriteCountdown.nextStore(after: now, processStart: processStart)
  }

  func deadline(earliestExpiry: Instant) -> Instant { min(max(nextExpiryAt, earliestExpiry), storeAt) }

  func timeLeft(at now: Instant) -> Duration { max(end - now, .zero) }

  /// Shortens the countdown if less time is left than it shows.
  mutating func shorten(to remaining: Duration, at now: Instant) {
    guard now + remaining < end else { return }
    end = now + remaining
    nextExpiryAt = end
  }

  /// Whether the time is up. It is true again after each `retryInterval`, for voters that could not agree at once.
  mutating func takeExpiry(at now: Instant, earliestExpiry: Instant) -> Bool {
    guard max(nextExpiryAt, earliestExpiry) <= now else { return false }
    nextExpiryAt = now + TimedWriteCountdown.retryInterval
    return true
  }

  /// Returns whether to store the time left now, and if so schedules the next store.
  mutating func takeStoreRequest(at now: Instant) -> Bool {
    guard storeAt <= now else { return false }
    storeAt = TimedWriteCountdown.nextStore(after: now, processStart: processStart)
    return true
  }

  /// When to store next. A new process stores after 1, 2, 4 … s, so that the countdown makes progress even in a crash
  /// loop.
  private static func nextStore(after now: Instant, processStart: Instant) -> Instant {
    let processAge = now - processStart
    let delay = max(processAge, .seconds(1))
    return now + min(delay, storeInterval)
  }

  /// Makes the next store of the time left due at once.
  mutating func requestStore(at now: Instant) { storeAt = now }

  /// How long after a stall no timer ends. Reading the socket takes much less, but a long backlog is dropped unread
  /// (see `LoadShedder`), so this also covers the next probe. The guide promises a delay of a second at most.
  static let graceAfterStall: Duration = .milliseconds(900)
  /// How often to store the time left. If all nodes crash and no clock says how long they were down, a timer is late
  /// by that time and up to this much more. Storing more often would keep disks busy for a timer's thirty days.
  private static let storeInterval: Duration = .seconds(60)
  /// How often to ask the voters again to end a timer. It is short because an attempt without a quorum costs nothing.
  private static let retryInterval: Duration = .milliseconds(250)
}
