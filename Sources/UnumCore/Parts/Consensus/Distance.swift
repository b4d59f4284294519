// The distance to another voter: the shortest of the recent round trips of our polls.
//
// A poll needs no sync, so disks play no part in a distance. A busy machine delays some responses but seldom all, so it
// changes the shortest round trip far less than a mean.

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
    guard sentAt <= now, now - Distance.period < sentAt else { return }
    if periodEnd <= now {
      previousMinimum = currentMinimum
      currentMinimum = nil
      periodEnd = now + Distance.period
    }
    let roundTrip = now - sentAt
    if let currentMinimum, currentMinimum <= roundTrip { return }
    currentMinimum = roundTrip
  }

  /// A distance is the shortest round trip of one or two periods. With a shorter period, a few late responses would
  /// move the proposer; with a longer one, a path that has become slow would count as near for longer.
  private static let period: Duration = .seconds(4)
}
