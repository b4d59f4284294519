// How long a waiter backs off when it learns of a release, so that only a few of many waiters race for the lock.
//
// This is Ethernet's truncated exponential backoff: a random number of slots, from a window that grows with lost races.
// Some draws are no delay at all, so new waiters, which never back off, cannot starve an old one.

struct ContentionBackoff {
  /// The window in slots, by the number of lost races. After one loss the waiter may be the only one left. A wider
  /// window saves few requests among 100 waiters, and leaves the lock idle when the last of them take their turns.
  private static let windows = [1, 1, 4, 16]
  /// The limit of a slot, which keeps the delay below half a second even if a lost race took very long.
  private static let maximumSlot: Duration = .milliseconds(30)

  private var losses = 0
  /// The time of the quickest lost attempt. It takes about as long to learn that another waiter has taken the lock.
  private var slot = Self.maximumSlot

  mutating func recordLoss(after time: Duration) {
    losses = min(losses + 1, Self.windows.count - 1)
    slot = min(slot, time)
  }

  func delay() -> Duration { slot * Int.random(in: 0..<Self.windows[losses]) }
}
