// A node's statistics for `unum top`, from `/members` and `/metrics`: RTT, ping loss, local health and datagram rates.

import UnumClient

struct NodeStatistics: Sendable {
  /// The datagram counters at one time.
  private struct Sample {
    var time: ContinuousClock.Instant
    var sent = 0.0
    var received = 0.0
    var pings = 0.0
    var acks = 0.0
  }

  /// The samples of the last minute, one every five seconds.
  private var samples: [Sample] = []
  private static let kept = 13
  private var roundTrips: [Duration] = []
  private var health = 0
  private var writes: UInt64 = 0
  /// How many writes were overwritten; a range if the outcome of some is unknown.
  private var overwritten = "0"

  mutating func take(_ list: MemberList) {
    roundTrips = list.members.filter(\.isActive).compactMap(\.roundTrip).sorted()
    health = list.localHealth
    writes = list.sets
    let least = list.overwrittenWrites
    let most = least &+ list.unknownWrites
    overwritten = most > least ? "\(least) to \(most)" : "\(least)"
  }

  mutating func take(metrics text: String, at now: ContinuousClock.Instant) {
    var sample = Sample(time: now)
    for line in text.split(separator: "\n") where line.hasPrefix("unum_datagrams_total{") {
      guard let count = line.split(separator: " ").last.flatMap({ Double($0) }) else { continue }
      let isSent = line.contains("direction=\"sent\"")
      if isSent { sample.sent += count } else { sample.received += count }
      if isSent, line.contains("kind=\"ping\"") { sample.pings += count }
      if !isSent, line.contains("kind=\"ack\"") { sample.acks += count }
    }
    // A restarted node counts from zero.
    if let last = samples.last, last.sent > sample.sent { samples = [] }
    samples = (samples + [sample]).suffix(NodeStatistics.kept)
  }

  /// The statistics as three lines of two columns.
  var lines: [String] {
    let trips =
      roundTrips.last.map { maximum in
        let median = roundTrips[roundTrips.count / 2]
        return "median \(NodeStatistics.inMilliseconds(median)), max \(NodeStatistics.inMilliseconds(maximum))"
      } ?? "-"
    return [
      NodeStatistics.line("RTT", trips, "Local health", "\(health) (0 is healthy)"),
      NodeStatistics.line("Ping loss", unanswered, "Overwritten", "\(overwritten) of \(writes)"),
      NodeStatistics.line("Datagrams/s", rates, "", ""),
    ]
  }

  private static func line(_ name: String, _ figure: String, _ second: String, _ other: String) -> String {
    let left = name.padded(to: 20) + figure
    return second.isEmpty ? left : left.padded(to: 48) + second.padded(to: 14) + other
  }

  private var unanswered: String {
    guard let first = samples.first, let last = samples.last, last.pings > first.pings else { return "-" }
    let pings = last.pings - first.pings
    let missing = max(pings - (last.acks - first.acks), 0)
    return "\(NodeStatistics.tenths(missing / pings * 100)) % in the last minute"
  }

  private var rates: String {
    guard samples.count > 1, let last = samples.last else { return "-" }
    let before = samples[samples.count - 2]
    let seconds = (last.time - before.time) / .seconds(1)
    guard seconds > 0 else { return "-" }
    return "\(NodeStatistics.tenths((last.sent - before.sent) / seconds)) sent, "
      + "\(NodeStatistics.tenths((last.received - before.received) / seconds)) received"
  }

  /// Formats a time as `0.4 ms` or `120 ms`.
  static func inMilliseconds(_ time: Duration) -> String {
    let count = time / .milliseconds(1)
    return count < 10 ? "\(tenths(count)) ms" : "\(rounded(count)) ms"
  }

  static func tenths(_ number: Double) -> String {
    let tenths = rounded(number * 10)
    return "\(tenths / 10).\(tenths % 10)"
  }

  /// Rounds a number that is not negative.
  private static func rounded(_ number: Double) -> UInt64 { UInt64(exactly: number.rounded()) ?? 0 }
}
