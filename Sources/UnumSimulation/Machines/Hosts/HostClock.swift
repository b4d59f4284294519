// The clocks of one simulated machine. They have their own zero and may run fast or slow, and the wall clock may be
// wrong or be turned. Only the simulation knows the true time; a node sees what its machine shows.

internal import UnumCore

/// A machine's two clocks as functions of the true time.
package struct HostClock: Sendable {
  /// The monotonic clock's reading at the true zero: machines were switched on at different times.
  private var origin: Int64
  /// How fast both clocks drift, in parts per million; a cheap crystal is off by less than 100.
  package private(set) var drift: Int64 = 0
  /// How far the wall clock is ahead of the truth, in microseconds; negative is behind.
  private var offset: Int64 = 0

  /// The true wall clock at the simulation's zero, microseconds since 1970 (a day after the release).
  package static let epoch: UInt64 = 1_795_300_000_000_000

  /// The error of a clock that was never set: it shows a day in 1970.
  package static let unset: Duration = .seconds(-56 * 365 * 86_400)

  init(origin: Int64) { self.origin = origin }

  /// Reads both clocks at this true time.
  func now(at time: Instant) -> Now {
    let elapsed = time.microseconds + time.microseconds * drift / 1_000_000
    let wall = Int64(HostClock.epoch) + elapsed + offset
    return Now(monotonic: Instant(microseconds: origin + elapsed), wall: UInt64(max(wall, 0)))
  }

  /// The first true time at which the monotonic clock shows this instant or a later one.
  func trueTime(of instant: Instant) -> Instant {
    guard instant < .distantFuture else { return .distantFuture }
    let elapsed = instant.microseconds - origin
    guard drift != 0 else { return Instant(microseconds: elapsed) }
    let estimate = elapsed - elapsed * drift / (1_000_000 + drift)
    // The division rounds, so start just below the estimate and step up to the exact time.
    var time = Instant(microseconds: max(0, estimate) - 2)
    while now(at: time).monotonic < instant { time = time + .microseconds(1) }
    return time
  }

  /// Whether the wall clock shows the true time.
  var isRight: Bool { offset == 0 && drift == 0 }

  /// Sets the wall clock forward or back.
  mutating func turn(by duration: Duration) { offset += duration.microseconds }

  /// Makes the monotonic clock jump, as a faulty hypervisor does.
  mutating func shiftUptime(by duration: Duration) { origin += duration.microseconds }

  /// Sets the drift. Call it only while the host is down: it makes the monotonic clock jump.
  mutating func set(drift: Int64) { self.drift = drift }
}
