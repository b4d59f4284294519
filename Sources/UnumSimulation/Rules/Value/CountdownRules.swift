// Checks that no process counts a timer for longer than it has to.
//
// The rules keep their own countdown for each process. It begins with the whole duration when the process learns the
// stamp, or with what its disk has when it starts, and each member's datagram may shorten it. No stall, turn of the
// wall clock or change of proposer extends it. So a node is late by at most the time that the stamp took to reach it.

internal import UnumCore

/// The rules of the countdown of one process.
struct CountdownRules {
  private let cluster: UInt64
  private let hasVoters: Bool
  /// The process's clock. Its rate changes only while the host is down.
  private let clock: HostClock
  /// The timed stamp that the process holds, and the true time at which its count runs out.
  private var count: (stamp: Stamp, end: Instant)?
  /// The time from which nothing delays the process's wake-ups.
  private var punctualFrom = Instant.distantFuture

  init(_ settings: Settings = Settings(), clock: HostClock = HostClock(origin: 0)) {
    cluster = Hash.of(settings.clusterIdentity)
    hasVoters = settings.voters != nil
    self.clock = clock
  }

  /// Begins the countdown of a stamp that the process now holds. `left` is nil if the whole duration is left.
  mutating func begin(_ stamp: Stamp, left: Duration? = nil, at time: Instant) {
    count = stamp.timer.map { (stamp, end(after: left ?? $0.duration, from: time)) }
  }

  /// Records whether the host runs, and is not busy.
  mutating func updatePunctuality(of host: Int, _ now: HostsSnapshot) {
    let caughtUp = max(now.time + CountdownRules.longestLateness, now.hosts[host].lateWakeUp ?? now.time)
    punctualFrom = now.isHealthy(host) ? min(punctualFrom, caughtUp) : .distantFuture
  }

  mutating func check(_ step: Step, _ node: Node, _ findings: inout ViolationCollector) {
    if !hasVoters { checkEnd(step, &findings) }
    for effect in step.effects {
      switch effect {
      case .publish(let stamp), .retract(let stamp): begin(stamp, at: step.time)
      default: break
      }
    }
    guard count != nil else { return }
    // A step may store the time that is left before it reads its datagram, but it sends afterwards.
    for effect in step.effects { checkStored(effect, at: step.time, &findings) }
    shorten(step, node)
    checkSent(step, &findings)
  }

  /// Checks that a timed write ends on time, or in the first step of a process that was held up.
  private func checkEnd(_ step: Step, _ findings: inout ViolationCollector) {
    guard let (stamp, end) = count, step.time > end + CountdownRules.rounding,
      step.stamp == stamp || step.time > punctualFrom && end > punctualFrom
    else { return }
    findings.broken(.timersEndOnTime, "holds \(stamp.inWords) \((step.time - end).inWords) after its end")
  }

  private mutating func shorten(_ step: Step, _ node: Node) {
    guard let (stamp, end) = count, case .received(let bytes, let source) = step.event,
      DatagramPreview(bytes)?.stamp == stamp,
      let message = try? Wire.decode(bytes, cluster: cluster), let left = message.timeLeft,
      source == message.sender.address, node.recognizes(message.sender.cookie, of: source),
      let member = node.copy(of: source), member.incarnation == message.sender.incarnation,
      member.convergence == .current
    else { return }
    count = (stamp, min(end, self.end(after: left, from: step.time)))
  }

  private func checkStored(_ effect: Effect, at time: Instant, _ findings: inout ViolationCollector) {
    switch effect {
    case .store(let stamp, _, let left), .storeVotes(_, let stamp, let left):
      check(left, of: stamp, "stores", at: time, &findings)
    default: break
    }
  }

  /// Checks the time left in a step's first datagram. Decoding is slow, and the others say the same.
  private func checkSent(_ step: Step, _ findings: inout ViolationCollector) {
    for case .send(let bytes, _) in step.effects where DatagramPreview(bytes)?.stamp == count?.stamp {
      guard let message = try? Wire.decode(bytes, cluster: cluster) else { continue }
      return check(message.timeLeft, of: message.stamp, "sends", at: step.time, &findings)
    }
  }

  private func check(
    _ left: Duration?, of stamp: Stamp, _ verb: String, at time: Instant, _ findings: inout ViolationCollector
  ) {
    guard let count, count.stamp == stamp, let left = left ?? stamp.timer?.duration else { return }
    let excess = end(after: left, from: time) - max(count.end, time)
    guard excess > CountdownRules.rounding else { return }
    findings.broken(.timeLeftIsTrue, "\(verb) \(excess.inWords) too much as the time left of \(stamp.inWords)")
  }

  private func end(after left: Duration, from time: Instant) -> Instant {
    clock.trueTime(of: clock.now(at: time).monotonic + left)
  }

  /// The tolerance: the time left is rounded up to a millisecond, and a wake-up comes up to 0.1 ms late.
  private static let rounding: Duration = .microseconds(1100)
  /// The most by which a busy host delays an event that is due.
  private static let longestLateness: Duration = .milliseconds(400)
}
