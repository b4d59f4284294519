// How long a waiter backs off when it learns of a release, so that only a few of many waiters race for the lock.
//
// This is Ethernet's truncated exponential backoff: a random number of slots, from a window that grows with lost races.
// New waiters never back off. They cannot starve an old waiter, because the old one sometimes draws zero slots.

struct ContentionBackoff {
  /// The window in slots, indexed by the number of lost races. A window of 1 means no delay. The first loss causes no
  /// delay, because the loser may be the only waiter left. A window above 16 would save few requests among 100 waiters,
  /// and would leave the lock idle when only a few of them remain.
  private static let windows = [1, 1, 4, 16]
  /// The limit of a slot, which keeps the delay below half a second even if a lost race took very long.
  private static let maximumSlot: Duration = .milliseconds(30)

  private var losses = 0
  /// The length of a slot, which should be the time needed to learn that another waiter has taken the lock. We estimate
  /// it by the duration of our quickest lost attempt.
  private var slot = Self.maximumSlot

  mutating func recordLoss(after time: Duration) {
    losses = min(losses + 1, Self.windows.count - 1)
    slot = min(slot, time)
  }

  func delay() -> Duration { slot * Int.random(in: 0..<Self.windows[losses]) }
}
