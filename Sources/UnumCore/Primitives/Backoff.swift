// Exponential backoff, for attempts and reports that repeat, and matter less the longer they go on.

struct Backoff: Equatable, Sendable {
  private let first: Duration
  private let longest: Duration
  private var next: Duration

  init(from first: Duration, to longest: Duration) {
    self.first = first
    self.longest = longest
    next = first
  }

  /// The wait that begins now. The one after it is twice as long, up to the longest.
  mutating func wait() -> Duration {
    defer { next = min(next * 2, longest) }
    return next
  }

  mutating func reset() { next = first }
}
