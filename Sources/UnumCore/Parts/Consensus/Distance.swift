// The distance to another voter: the shortest of the recent round trips of our polls.
//
// A poll needs no sync, so disks play no part in a distance. A busy machine delays some responses but seldom all, so
// the shortest round trip is far steadier than the mean.

struct Distance: Equatable, Sendable {
  /// The shortest round trip of the current period, and of the period before.
  private var currentMinimum: Duration?
  private var previousMinimum: Duration?
  private var periodEnd = Instant(microseconds: 0)

  /// The distance; nil before the first round trip.
  var value: Duration? {
    guard let currentMinimum else { return nil }
    guard let previousMinimum else { return currentMinimum }
    return min(currentMinimum, previousMinimum)
  }

  /// Records the round trip of a poll. An implausible send time is ignored.
  mutating func addRoundTrip(sentAt: Instant, receivedAt now: Instant) {
    let isWithinLastPeriod = sentAt <= now && sentAt > now - Distance.period
    guard isWithinLastPeriod else { return }
    if periodEnd <= now {
      previousMinimum = currentMinimum
      currentMinimum = nil
      periodEnd = now + Distance.period
    }
    let roundTrip = now - sentAt
    if let currentMinimum, currentMinimum <= roundTrip { return }
    currentMinimum = roundTrip
  }

  /// A distance covers the current period and the previous one. If periods were shorter, a few late responses could
  /// cause a takeover. If they were longer, we would be slow to notice that a path has become slow.
  private static let period: Duration = .seconds(4)
}
