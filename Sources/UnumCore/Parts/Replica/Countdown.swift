// When the timed stamp that this node holds ends.
//
// Clocks need not agree, so nodes exchange the time that is left, rounded up, and never a time of day. A node counts
// from when it learnt the stamp, and keeps the earliest end that a member tells it. Each step can only make it late, so
// no node ends a timer before the fastest clock of the cluster has counted all of it. The clock is the monotonic one
// with this process's stalls, and the machine's sleep, left in.
//
// Rejected: a time of day in the stamp. One wrong wall clock would end a write early, or never.

/// The count of one timed stamp.
struct Countdown: Equatable, Sendable {
  /// On the clock of `Context.uptime`, like the others.
  private var end: Instant
  /// When to announce the end. It is later than `end` only while the voters have yet to agree on it.
  private var announceAt: Instant
  /// When to store the time that is left.
  private var storeAt: Instant
  private let processStart: Instant

  init(_ left: Duration, at now: Instant, processStart: Instant) {
    self.processStart = processStart
    end = now + left
    announceAt = end
    storeAt = Countdown.nextStore(after: now, processStart: processStart)
  }

  var deadline: Instant { min(announceAt, storeAt) }

  func timeLeft(at now: Instant) -> Duration { max(end - now, .zero) }

  /// A member has this much time left.
  mutating func shorten(to left: Duration, at now: Instant) {
    guard now + left < end else { return }
    end = now + left
    announceAt = end
  }

  /// Whether the time is up. After that it says so again at intervals, for voters that could not agree at once.
  mutating func takeExpiry(at now: Instant) -> Bool {
    guard announceAt <= now else { return false }
    announceAt = now + Countdown.retryInterval
    return true
  }

  /// Whether the disk should get the time that is left now.
  mutating func takeStoreRequest(at now: Instant) -> Bool {
    guard storeAt <= now else { return false }
    storeAt = Countdown.nextStore(after: now, processStart: processStart)
    return true
  }

  /// A young process stores after 1, 2, 4 … s, so that a timer also ends if each run lasts only seconds.
  private static func nextStore(after now: Instant, processStart: Instant) -> Instant {
    now + min(max(now - processStart, .seconds(1)), storeInterval)
  }

  /// The node is about to stop, and its next start should go on from here.
  mutating func storeSoon(at now: Instant) { storeAt = now }

  /// If all nodes crash, a timer is late by this much at most, plus the time in which none ran. More often would keep
  /// disks busy for the thirty days that a timer may run.
  private static let storeInterval: Duration = .seconds(60)
  /// The end follows a quorum's return this soon, and an attempt without one costs nothing.
  private static let retryInterval: Duration = .milliseconds(250)
}
