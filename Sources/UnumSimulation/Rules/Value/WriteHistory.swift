// Which stamps were written, and when by the true time: the ground truth for the order of writes.
//
// The end of a timed write (the stamp that follows when its timer runs out) counts as written with that write. A stamp
// from outside counts as written when its notify is taken.

internal import UnumCore

struct WriteHistory {
  /// When each stamp was made. It is a range, because nodes that count on may make one stamp at different times.
  private var times: [Stamp: ClosedRange<Instant>] = [:]
  /// The stamps that nodes may hold. An end is among them only once its timer has run out.
  private var written: Set<Stamp> = [.initial]
  /// The greatest drift of any clock so far, in parts per million.
  private var maximumDrift: Int64 = 0

  mutating func allowDrift(of clock: HostClock) { maximumDrift = max(maximumDrift, abs(clock.drift)) }

  /// Records that a node has made this stamp just now. Its write counts from `arrival`, if it has waited.
  mutating func recordWrite(_ stamp: Stamp, since arrival: Instant? = nil, at time: Instant) {
    let start = arrival ?? time
    written.insert(stamp)
    times[stamp] = min(times[stamp]?.lowerBound ?? start, start)...time
    if let end = stamp.end { times[end] = min(times[end]?.lowerBound ?? start, start)...time }
  }

  /// Records that nodes may hold this stamp. It was made just now, unless we know better.
  mutating func allow(_ stamp: Stamp, since arrival: Instant? = nil, at time: Instant) {
    if times[stamp] == nil { recordWrite(stamp, since: arrival, at: time) } else { written.insert(stamp) }
  }

  func wasWritten(_ stamp: Stamp) -> Bool { written.contains(stamp) }

  /// When the stamp was made last.
  func time(of stamp: Stamp) -> Instant? { times[stamp]?.upperBound }

  /// Whether a node may find now that the stamp was written before this instant.
  func mayLookEarlier(_ stamp: Stamp, than instant: Instant, at now: Instant) -> Bool {
    guard let made = times[stamp]?.lowerBound else { return true }
    return made - driftError(since: min(made, instant), at: now) < instant
  }

  /// Whether a node may find now that the stamp is no earlier than a write that was requested at this time. The stamp
  /// looks younger by its time in `transit` to the node, and has no known age if that is nil.
  func mayLookLater(_ stamp: Stamp, than write: Stamp, requestedAt: Instant, transit: Duration?, at now: Instant)
    -> Bool
  {
    guard let made = time(of: stamp), let transit else { return false }
    let isSame = stamp.value == write.value && stamp.timer == write.timer
    let instant = isSame ? requestedAt - WriteHistory.sameTimerLeeway : requestedAt
    return made + transit + driftError(since: min(made, instant), at: now) >= instant
  }

  /// Hosts that set one timed value within this time all succeed, although the earliest timer may be the one that runs.
  private static let sameTimerLeeway: Duration = .milliseconds(100)

  /// By how much two monotonic clocks may differ about the time since `start`. Each rounds to a microsecond.
  private func driftError(since start: Instant, at now: Instant) -> Duration {
    guard maximumDrift > 0 else { return .zero }
    return (now - start) * 2 * maximumDrift / 1_000_000 + .microseconds(2)
  }
}
