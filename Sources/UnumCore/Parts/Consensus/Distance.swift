// The distance to another voter: the shortest of the recent round trips of our polls.
//
// A poll needs no sync, so disks play no part in a distance. A busy machine delays some answers but seldom all, so it
// changes the shortest round trip far less than a mean.

struct Distance: Equatable, Sendable {
  /// The shortest round trip of the present period, and of the period before.
  private var present: Duration?
  private var previous: Duration?
  private var periodEnd = Instant(microseconds: 0)

  /// The distance; nil before the first round trip.
  var value: Duration? { present.map { min($0, previous ?? $0) } }

  /// Records the round trip of a poll. An implausible send time is ignored.
  mutating func addRoundTrip(sentAt: Instant, answeredAt now: Instant) {
    guard sentAt <= now, now - Distance.period < sentAt else { return }
    if periodEnd <= now {
      previous = present
      present = nil
      periodEnd = now + Distance.period
    }
    present = min(present ?? now - sentAt, now - sentAt)
  }

  /// A distance is the shortest round trip of one or two periods. With a shorter period, a few late answers would move
  /// the proposer; with a longer one, a path that has become slow would count as near for longer.
  private static let period: Duration = .seconds(4)
}
