// Checks that no process counts a timer for longer than it has to.
//
// The rules keep their own countdown for each process. The countdown begins with the whole duration when the process
// learns the stamp, or with the time left on the disk when the process starts. A member's datagram with less time left
// shortens it. No stall, turn of the wall clock or change of proposer extends it. So a node is late by at most the time
// that the stamp took to reach it.

internal import UnumCore

/// The rules of the countdown of one process.
struct CountdownRules {
  private let cluster: UInt64
  private let hasVoters: Bool
  /// The process's clock. Its rate changes only while the host is down.
  private let clock: HostClock
  /// The timed stamp that the process holds, and the true time at which its countdown runs out.
  private var countdown: (stamp: Stamp, end: Instant)?
  /// The time from which nothing delays the process's wake-ups; the distant future while its host is unhealthy.
  private var punctualFrom = Instant.distantFuture
  /// Until when the process may postpone the end of a timer, because it has stalled.
  private var graceEnd = Instant(microseconds: 0)

  init(_ settings: Settings = Settings(), clock: HostClock = HostClock(origin: 0)) {
    cluster = Hash.of(settings.clusterIdentity)
    hasVoters = settings.voters != nil
    self.clock = clock
  }

  /// Begins the countdown of the process's new stamp, or cancels the countdown if the stamp has no timer. `timeLeft` is
  /// nil if the whole duration is left.
  mutating func begin(_ stamp: Stamp, timeLeft: Duration? = nil, at time: Instant) {
    guard let timer = stamp.timer else {
      countdown = nil
      return
    }
    countdown = (stamp, end(after: timeLeft ?? timer.duration, from: time))
  }

  /// Updates `punctualFrom`. A host that has just recovered is punctual only once its delayed events have run.
  mutating func updatePunctuality(of host: Int, _ snapshot: HostsSnapshot) {
    guard snapshot.isHealthy(host) else {
      punctualFrom = .distantFuture
      return
    }
    var caughtUpAt = snapshot.time + CountdownRules.maximumLateness
    if let lateWakeUp = snapshot.hosts[host].lateWakeUp { caughtUpAt = max(caughtUpAt, lateWakeUp) }
    punctualFrom = min(punctualFrom, caughtUpAt)
  }

  mutating func check(_ step: Step, _ node: Node, _ findings: inout ViolationCollector) {
    if !hasVoters { checkEnd(step, &findings) }
    for effect in step.effects {
      switch effect {
      case .publish(let stamp), .retract(let stamp): begin(stamp, at: step.time)
      default: break
      }
    }
    guard countdown != nil else { return }
    // The order matters: a node may store the time left before it reads the step's datagram, but sends only afterwards.
    for effect in step.effects { checkStored(effect, at: step.time, &findings) }
    shortenCountdown(step, node)
    checkSent(step, &findings)
  }

  /// Checks that a timed write ends on time, or soon after its process was held up.
  private mutating func checkEnd(_ step: Step, _ findings: inout ViolationCollector) {
    let earlierGraceEnd = graceEnd
    for case .report(.stalled) in step.effects { graceEnd = step.time + CountdownRules.graceAfterStall }
    guard let (stamp, end) = countdown else { return }
    let dueAt = max(end, earlierGraceEnd)
    guard step.time > dueAt + CountdownRules.tolerance else { return }
    // The end was due before this step. That is allowed only if the process was delayed.
    let holdsStampTooLong = step.shownStamp == stamp && step.time > graceEnd
    let couldHaveEndedOnTime = step.time > punctualFrom && dueAt > punctualFrom
    guard holdsStampTooLong || couldHaveEndedOnTime else { return }
    findings.broken(.timersEndOnTime, "holds \(stamp.description) \((step.time - end).formatted) after its end")
  }

  /// Shortens the countdown if a verified member sends the same stamp with less time left.
  private mutating func shortenCountdown(_ step: Step, _ node: Node) {
    guard let (stamp, end) = countdown else { return }
    guard case .received(let bytes, let source) = step.event, DatagramPreview(bytes)?.stamp == stamp else { return }
    guard let message = try? Wire.decode(bytes, cluster: cluster), let timeLeft = message.timeLeft else { return }
    guard source == message.sender.address, node.recognizes(message.sender.cookie, of: source) else { return }
    guard let member = node.copy(of: source) else { return }
    guard member.incarnation == message.sender.incarnation, member.convergence == .current else { return }
    countdown = (stamp, min(end, self.end(after: timeLeft, from: step.time)))
  }

  private func checkStored(_ effect: Effect, at time: Instant, _ findings: inout ViolationCollector) {
    switch effect {
    case .store(let stamp, let timeLeft, _), .storeVotes(_, let stamp, let timeLeft):
      check(timeLeft, of: stamp, "stores", at: time, &findings)
    default: break
    }
  }

  /// Checks the time left in a step's first datagram. Decoding is slow, and the others say the same.
  private func checkSent(_ step: Step, _ findings: inout ViolationCollector) {
    for case .send(let bytes, _) in step.effects where DatagramPreview(bytes)?.stamp == countdown?.stamp {
      guard let message = try? Wire.decode(bytes, cluster: cluster) else { continue }
      check(message.timeLeft, of: message.stamp, "sends", at: step.time, &findings)
      return
    }
  }

  private func check(
    _ timeLeft: Duration?, of stamp: Stamp, _ verb: String, at time: Instant, _ findings: inout ViolationCollector
  ) {
    guard let countdown, countdown.stamp == stamp else { return }
    // Stating no time left means that the whole duration is left.
    guard let timeLeft = timeLeft ?? stamp.timer?.duration else { return }
    let excess = end(after: timeLeft, from: time) - max(countdown.end, time)
    guard excess > CountdownRules.tolerance else { return }
    findings.broken(.timeLeftIsTrue, "\(verb) \(excess.formatted) too much as the time left of \(stamp.description)")
  }

  private func end(after timeLeft: Duration, from time: Instant) -> Instant {
    clock.trueTime(of: clock.now(at: time).monotonic + timeLeft)
  }

  /// The tolerance: the time left is rounded up to a millisecond, and a wake-up comes up to 0.1 ms late.
  private static let tolerance: Duration = .microseconds(1100)
  /// The time after a stall in which a process may look for a timer's renewal.
  private static let graceAfterStall: Duration = .seconds(1)
  /// The maximum time by which a busy host delays an event that is due.
  private static let maximumLateness: Duration = .milliseconds(400)
}
