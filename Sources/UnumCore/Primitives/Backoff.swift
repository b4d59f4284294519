// Exponential backoff, for retries and repeated reports.

struct Backoff: Equatable, Sendable {
  private let initialDelay: Duration
  private let maximumDelay: Duration
  private var currentDelay: Duration

  init(from initialDelay: Duration, to maximumDelay: Duration) {
    self.initialDelay = initialDelay
    self.maximumDelay = maximumDelay
    currentDelay = initialDelay
  }

  /// Returns the delay to wait now, and doubles the next one, up to the maximum.
  mutating func nextDelay() -> Duration {
    defer { currentDelay = min(currentDelay * 2, maximumDelay) }
    return currentDelay
  }

  mutating func reset() { currentDelay = initialDelay }
}
