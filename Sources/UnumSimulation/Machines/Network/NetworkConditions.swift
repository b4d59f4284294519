internal import UnumCore

/// The faults of a network as a whole, which apply to every datagram. Probabilities are per datagram.
package struct NetworkConditions: Equatable, Sendable {
  /// The probability of an independent loss.
  package var loss = 0.0
  /// The probability that a burst begins, in which everything to one host is lost, as when a queue overflows.
  package var burst = 0.0
  package var burstLength: Duration = .milliseconds(50)
  /// The minimum one-way delay, and the maximum random jitter that is added to it.
  package var delay: Duration = .microseconds(300)
  package var jitter: Duration = .microseconds(700)
  /// The site of each host, as a point on a line. The distance between two points is added to the delay. Empty if there
  /// is one site.
  package var sites: [Duration] = []
  /// The probability of a long delay. Such a delay is at least `tailDelay`, and follows a Pareto distribution: one in
  /// ten is ten times as long or more, one in a hundred a hundred times.
  package var tail = 0.0
  package var tailDelay: Duration = .milliseconds(20)
  /// The probability of arriving twice; the copy has its own delay.
  package var duplication = 0.0
  /// The probability of waiting up to `reorderDelay` more, and so being overtaken.
  package var reordering = 0.0
  package var reorderDelay: Duration = .milliseconds(30)
  /// The probability of flipped bits.
  package var corruption = 0.0
  /// The probability that the end is cut off.
  package var truncation = 0.0
  /// The probability that an old datagram arrives again.
  package var replay = 0.0

  /// A quiet local network: 0.3 to 1 ms one way, nothing lost.
  package static let lan = NetworkConditions()

  /// A LAN that loses this share of its datagrams.
  package static func lan(loss: Double) -> NetworkConditions {
    var conditions = NetworkConditions.lan
    conditions.loss = loss
    return conditions
  }

  /// Conditions without faults or delay, to which faults are added.
  package static var none: NetworkConditions {
    var conditions = NetworkConditions()
    conditions.delay = .zero
    conditions.jitter = .zero
    return conditions
  }

  /// The extra delay between two hosts' sites; zero if either host has no site.
  func distance(from one: Int?, to other: Int?) -> Duration {
    guard let one, let other, max(one, other) < sites.count else { return .zero }
    return max(sites[one], sites[other]) - min(sites[one], sites[other])
  }

  /// Combines two sets of conditions by taking the worse value of each field. If `other` has sites, they replace ours.
  func combined(with other: NetworkConditions) -> NetworkConditions {
    var worst = NetworkConditions()
    worst.loss = max(loss, other.loss)
    worst.burst = max(burst, other.burst)
    worst.burstLength = max(burstLength, other.burstLength)
    worst.delay = max(delay, other.delay)
    worst.jitter = max(jitter, other.jitter)
    worst.sites = other.sites.isEmpty ? sites : other.sites
    worst.tail = max(tail, other.tail)
    worst.tailDelay = max(tailDelay, other.tailDelay)
    worst.duplication = max(duplication, other.duplication)
    worst.reordering = max(reordering, other.reordering)
    worst.reorderDelay = max(reorderDelay, other.reorderDelay)
    worst.corruption = max(corruption, other.corruption)
    worst.truncation = max(truncation, other.truncation)
    worst.replay = max(replay, other.replay)
    return worst
  }
}
