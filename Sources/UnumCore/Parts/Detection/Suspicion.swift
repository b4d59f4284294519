// The state between alive and dead (SWIM, section 4.2). A member that fails a probe becomes suspect. It can refute the
// suspicion by raising its incarnation (see `Refutation`). We keep pinging the suspect, and declare it dead once the
// suspicion has expired and it has missed enough pings. The more members accuse it, the sooner the suspicion expires
// (Lifeguard, section IV.B). `Suspicions` sends the pings and makes that decision.
//
// Unum adds three things to the papers:
//
// 1. We never declare a death on reports alone. A report that an active member is dead only becomes a fully confirmed
//    suspicion. Otherwise one forged datagram would remove live members, and so would the end of a partition, because
//    each side lists the other as dead.
//
// 2. An HTTP port that refuses connections is *evidence* that the process has ended (see `ConnectionMonitor`). If an
//    accuser reports evidence, we dial the port ourselves, and ping in quick succession without waiting for acks. If
//    the port refuses us too, and the suspect misses more pings than packet loss can explain, it is dead at once.
//    Neither sign is enough alone: a running process may close its port, and one on a busy machine sends its acks late.
//
// 3. In a large cluster only a few members, the *witnesses*, keep pinging the suspect. Pings from all members would
//    overload a suspect that is merely slow. The others are *bystanders*, and do not dial the port. A bystander waits
//    for enough accusers or for evidence, and then pings once, after a random delay. If another member has already
//    declared the death, that one missed ping is enough. Without such a report, the bystander needs as many missed
//    pings as a witness, and sends one per `Context.spreadWindow`.

/// Our suspicion of one member: its accusers, its missed pings and its timers.
struct Suspicion: Equatable, Sendable {
  /// What we know about whether the suspect's port refuses connections.
  enum Evidence: Sendable {
    case none
    /// Evidence has been reported, and we have not dialled the port ourselves.
    case reported
    /// We are dialling the port.
    case dialling
    /// The port has refused our own connection.
    case refused
    /// The suspect sent an ack, or its port accepts connections: the usual timeouts apply.
    case withdrawn
  }

  /// When a bystander may ping.
  struct BystanderSchedule: Equatable, Sendable {
    /// How long our first ping waits once the suspicion has enough accusers or evidence. The delay is random, and
    /// becomes nil when it has been applied to `nextTurn` or we have pinged.
    var firstPingDelay: Duration?
    /// The earliest time for our next ping.
    var nextTurn: Instant
  }

  let address: Address
  let incarnation: UInt64
  private let startedAt: Instant
  /// The first accuser, followed by those that confirmed the suspicion. We keep only as many as shorten the timeout.
  private(set) var accusers: [Address] = []
  /// Whether another member declared the suspect dead. That shrinks the timeout to its minimum.
  private(set) var isReportedDead: Bool
  /// How many of our pings the suspect has missed since its last ack, not counting one that is still in flight.
  private(set) var missedPings: Int
  private var isAwaitingAck = false
  /// Whether the suspect has sent us an ack since the suspicion began, in any incarnation. If so, a bystander needs the
  /// full number of missed pings. Without this rule, an attacker could keep reporting the death until a single ping
  /// gets lost.
  var hasAcknowledged = false
  /// Whether others say that the suspect has refuted. This applies only to a member that we know just from reports
  /// (`MemberEntry.isCorroborated`). We then ping it for longer before we declare it dead.
  var isDisputed = false
  /// When `Suspicions` next reviews this suspicion, to ping again or to declare the death. A death is declared only at
  /// a review, so that the last ping's ack has time to arrive.
  private(set) var nextReviewAt: Instant
  /// Multiplies all times, for a member with long round trips.
  private let timeoutMultiplier: Double
  private(set) var evidence: Evidence
  /// How long we wait for an ack while we check evidence.
  private let evidenceTimeout: Duration
  /// Nil if we are a witness.
  private var bystander: BystanderSchedule?

  init(
    of address: Address, incarnation: UInt64, accuser: Address?, isReportedDead: Bool, missedPings: Int,
    timeoutMultiplier: Double, firstPingDelay: Duration, evidence: Evidence = .none,
    evidenceTimeout: Duration = .zero,
    at now: Instant
  ) {
    self.address = address
    self.incarnation = incarnation
    startedAt = now
    if let accuser { accusers = [accuser] }
    self.isReportedDead = isReportedDead
    self.missedPings = missedPings
    self.timeoutMultiplier = timeoutMultiplier
    self.evidence = evidence
    self.evidenceTimeout = evidenceTimeout
    nextReviewAt = now + firstPingDelay
  }

  // MARK: Confirmations and the timeout

  /// Adds an accuser, unless it is known already or we have enough. Returns whether it was added.
  /// - Parameter confirmationsNeeded: how many confirmations shrink the timeout to its minimum (Lifeguard's K).
  mutating func confirm(by accuser: Address, confirmationsNeeded: Int, at now: Instant) -> Bool {
    let accusersNeeded = 1 + confirmationsNeeded
    guard !accusers.contains(accuser), accusers.count < accusersNeeded else { return false }
    accusers.append(accuser)
    if accusers.count == accusersNeeded { wakeBystander(at: now) }
    return true
  }

  /// Records that another member has declared the suspect dead.
  mutating func deathReported(at now: Instant) {
    if !isReportedDead { wakeBystander(at: now) }
    isReportedDead = true
  }

  /// When the suspect's time to refute ends. The timeout shrinks from the maximum to the minimum with the logarithm of
  /// the confirmations (Lifeguard, section IV.B, formula (1)).
  func expiry(confirmationsNeeded: Int, _ settings: Settings) -> Instant {
    let maximum = Double(settings.suspicionMaximum.microseconds)
    let minimum = Double(settings.suspicionMinimum.microseconds)
    let timeout = maximum - (maximum - minimum) * progress(towards: confirmationsNeeded)
    return startedAt + .microseconds(Int64(timeout * timeoutMultiplier))
  }

  /// How far the timeout has shrunk: 0 without confirmations, and 1 with all that are needed.
  private func progress(towards confirmationsNeeded: Int) -> Double {
    if isReportedDead || confirmationsNeeded == 0 { return 1 }
    let confirmations = max(accusers.count - 1, 0)
    return min(1, Suspicion.log2(confirmations + 1) / Suspicion.log2(confirmationsNeeded + 1))
  }

  /// The binary logarithm, from a table: nobody waits for more than eight confirmations.
  private static func log2(_ number: Int) -> Double {
    // Indexed by the number, so the first entry is unused.
    let table = [0, 0, 1, 1.584_963, 2, 2.321_928, 2.584_963, 2.807_355, 3, 3.169_925]
    let clamped = min(max(number, 1), table.count - 1)
    return table[clamped]
  }

  // MARK: Pings

  /// Records a witness's ping, and schedules the next one.
  /// - Parameter pingsNeeded: how many missed pings prove a death, together with a port that refuses.
  mutating func pingSent(interval: Duration, pingsNeeded: Int, _ settings: Settings, at now: Instant) {
    isAwaitingAck = true
    let isCheckingEvidence = evidence == .dialling || evidence == .refused
    if isCheckingEvidence, missedPings < Settings.maximumPingsNeeded {
      nextReviewAt = now + intervalWithEvidence(pingsNeeded: pingsNeeded, settings, at: now)
    } else {
      nextReviewAt = now + interval.scaled(by: timeoutMultiplier)
    }
  }

  /// With evidence, pings follow each other quickly. We wait for the ack only if this ping may be the last before we
  /// declare the death.
  private func intervalWithEvidence(pingsNeeded: Int, _ settings: Settings, at now: Instant) -> Duration {
    let earliestExpiry = startedAt + settings.suspicionMinimum.scaled(by: timeoutMultiplier)
    let mayExpireSoon = earliestExpiry <= now + evidenceTimeout
    // Once the suspicion has expired, the usual few missed pings are enough. To declare the death before then, we need
    // enough of them to rule out packet loss.
    let pingsToDeclareDeath = mayExpireSoon ? settings.pingsBeforeDeath : pingsNeeded
    let mayBeLastPing = missedPings + 1 >= pingsToDeclareDeath
    return mayBeLastPing ? evidenceTimeout : Settings.evidenceInterval
  }

  /// Records the suspect's ack: whatever others say, it was alive a round trip ago.
  mutating func ackReceived() {
    missedPings = 0
    hasAcknowledged = true
    isAwaitingAck = false
    if hasEvidence { evidence = .withdrawn }
  }

  /// Counts the last ping as missed, unless its ack has arrived.
  mutating func ackDeadlinePassed() {
    if isAwaitingAck { missedPings += 1 }
    isAwaitingAck = false
  }

  // MARK: Evidence

  /// Whether an accuser has evidence. Members that hear of the suspicion from us then look for evidence themselves.
  var hasEvidence: Bool { evidence != .none && evidence != .withdrawn }

  var reasonForDeath: StatusChangeReason {
    if evidence == .refused { return .portRefused(missedPings: missedPings) }
    return .suspicionExpired(missedPings: missedPings)
  }

  /// Whether the port refuses us and the suspect has missed this many pings.
  func isProvenDead(pingsNeeded pings: Int) -> Bool { evidence == .refused && missedPings >= pings }

  /// Records the first report of evidence, and brings the next ping forward.
  mutating func evidenceReported(at now: Instant) {
    guard evidence == .none else { return }
    evidence = .reported
    if isBystander {
      wakeBystander(at: now)
    } else {
      // This cuts short the wait for the last ping's ack, so that ping must not count as missed.
      isAwaitingAck = false
      nextReviewAt = now
    }
  }

  mutating func dialStarted() { evidence = .dialling }

  mutating func dialCompleted(isOpen: Bool, at now: Instant) {
    guard hasEvidence else { return }
    if isOpen {
      evidence = .withdrawn
    } else {
      evidence = .refused
      // Act on the refusal soon, even if the next ping is a long way off.
      nextReviewAt = min(nextReviewAt, now + evidenceTimeout)
    }
  }

  // MARK: Bystanders

  var isBystander: Bool { bystander != nil }

  /// Makes us a bystander. Until accusers or evidence support the suspicion, our turn comes after the maximum timeout.
  mutating func becomeBystander(delay: Duration, _ settings: Settings) {
    nextReviewAt = startedAt + settings.suspicionMaximum.scaled(by: timeoutMultiplier) + delay
    bystander = BystanderSchedule(firstPingDelay: delay, nextTurn: nextReviewAt)
    if isReportedDead || hasEvidence { wakeBystander(at: startedAt) }
  }

  /// If we are a bystander, schedules a review for now, and brings our first ping forward.
  private mutating func wakeBystander(at now: Instant) {
    guard let schedule = bystander, !isAwaitingAck else { return }
    if let delay = schedule.firstPingDelay {
      bystander = BystanderSchedule(firstPingDelay: nil, nextTurn: min(schedule.nextTurn, now + delay))
    }
    nextReviewAt = now
  }

  /// Postpones a bystander's ping if it is not needed, or if our turn has not come. Returns whether it was postponed.
  /// - Parameter hasMissedEnough: whether the suspect has missed enough pings, so that only `expiry` delays the death.
  mutating func postponeBystanderPing(hasMissedEnough: Bool, expiry: Instant, at now: Instant) -> Bool {
    guard let bystander else { return false }
    if hasMissedEnough {
      nextReviewAt = expiry
      return true
    }
    guard now < bystander.nextTurn else { return false }
    nextReviewAt = bystander.nextTurn
    // Also review the suspicion when it expires.
    if now < expiry { nextReviewAt = min(nextReviewAt, expiry) }
    return true
  }

  /// Records a bystander's ping. We check for its ack after the probe timeout, and may ping again after `window`.
  mutating func bystanderPingSent(window: Duration, _ context: Context) {
    isAwaitingAck = true
    bystander = BystanderSchedule(firstPingDelay: nil, nextTurn: context.time + window)
    nextReviewAt = context.time + context.settings.probeTimeout.scaled(by: timeoutMultiplier)
  }
}
