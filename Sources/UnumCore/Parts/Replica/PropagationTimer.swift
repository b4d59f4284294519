// Measures how long a write of this node takes until a majority is known to hold it.
//
// Members say in each datagram what they hold. So it is enough to count the members that newly show the write, which
// costs nothing per datagram. We follow one write at a time: a stream of writes gives enough samples, and in a stream
// most are replaced before they have arrived.

struct PropagationTimer: Equatable, Sendable {
  private struct Sample: Equatable, Sendable {
    let stamp: Stamp
    let since: Instant
    var holders = 1
  }

  private var sample: Sample?

  /// How long we follow one write at most. After that, we assume that there is no majority to reach.
  private static let longest: Duration = .seconds(10)

  /// Starts to follow this write, unless we are following another.
  mutating func wrote(_ stamp: Stamp, at now: Instant) {
    if let sample, now - sample.since < PropagationTimer.longest { return }
    sample = Sample(stamp: stamp, since: now)
  }

  /// Records the stamp that a member shows. Returns how long the write took, if a majority has it now.
  /// - Parameters:
  ///   - before: the stamp that the member held before, as far as we know.
  ///   - members: how many are active, this node included.
  mutating func heard(_ stamp: Stamp, before: Stamp?, of members: Int, at now: Instant) -> Duration? {
    guard let sample, stamp >= sample.stamp, before.map({ $0 < sample.stamp }) ?? true else { return nil }
    let holders = sample.holders + 1
    self.sample?.holders = holders
    guard holders > members / 2 else { return nil }
    self.sample = nil
    return now - sample.since
  }
}
