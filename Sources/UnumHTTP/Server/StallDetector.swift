// Notices that the process, or its whole machine, has stood still.
//
// A write that was sent before or during a stall is dangerous. Its client may have given up and written something else
// on another node, and the old write would then come last and win.

import UnumCore

struct StallDetector {
  private let longStallThreshold: Duration
  private var lastCheckAt: Instant
  /// When the loop will have caught up after a stall.
  private var caughtUpAt = Instant(microseconds: 0)

  /// The gap between checks that counts as a stall. Checks are a second apart at most, so the loop has then stood still
  /// for at least a second. Shorter stalls do not matter, because few clients give up so soon.
  private static let stallThreshold: Duration = .seconds(2)
  /// The time that we allow after a stall for reading the input that has piled up.
  private static let catchUpTime: Duration = .seconds(2)

  init(longStallThreshold: Duration, at now: Instant) {
    self.longStallThreshold = longStallThreshold
    lastCheckAt = now
  }

  /// Whether input that was read by the last check may have been sent before a stall.
  var isCatchingUp: Bool { lastCheckAt < caughtUpAt }

  /// Returns whether a long stall has ended since the last check. Call it at least once a second.
  mutating func check(at now: Instant) -> Bool {
    let gap = now - lastCheckAt
    lastCheckAt = now
    guard gap > Self.stallThreshold else { return false }
    caughtUpAt = now + Self.catchUpTime
    return gap > longStallThreshold
  }
}
