// A suspicion lasts from a failed probe until the member is declared dead. Meanwhile we ping the suspect, and it may
// refute, for a shorter time if several members accuse it (Lifeguard, section IV.B).
//
// Nobody is declared dead on others' reports alone. A report that an active member is dead becomes a fully confirmed
// suspicion, and only our own timer and unanswered pings declare the death. Otherwise one forged datagram would remove
// live members, and so would a healing partition, where each side brings its list of the dead.
//
// Evidence shortens the suspicion (see `ConnectionMonitor`). If an accuser says that the suspect's port refuses, we try
// the port ourselves, and ping quickly. If it refuses us too, and the suspect misses more pings than chance can
// explain, we wait no longer. Neither is enough alone: a running process may close its port, and one on a busy machine
// answers late. These pings do not wait for each other's answers, so a far member takes little more than a round trip.
//
// In a large cluster only a few *witnesses* ping the suspect this often. If all members did, one that is merely slow
// would be overloaded, and never answer in time again. The others are *bystanders*. They wait until the suspicion is
// corroborated by enough accusers or by evidence, and then ping once, each in its own turn, without trying the port. If
// that goes unanswered and a member has declared the death, they declare it too. Without such a verdict, or after an
// answer, they check once in each window, and need as many misses as a witness.

struct Suspicion: Equatable, Sendable {
  /// What we know of evidence that the suspect's process has ended: a port that refuses connections.
  enum PortCheck: Equatable, Sendable {
    case none
    /// A member has evidence, and we have not tried the port ourselves.
    case told
    /// We are trying the port.
    case sought
    /// The port refuses us.
    case seen
    /// The suspect answered, or its port accepts connections: the usual timeouts apply.
    case withdrawn
  }

  let address: Address
  let incarnation: UInt64
  private let began: Instant
  /// The accusers, in order; at most one more than the confirmations that count.
  private(set) var accusers: [Address]
  /// Whether another member declared the suspect dead, which counts as all confirmations.
  private(set) var isConfirmed: Bool
  /// How many of our pings the suspect has missed since it last answered, not counting one that is still awaited.
  private(set) var unanswered: Int
  private var isAwaiting = false
  /// Whether the suspect has answered us since the suspicion began, in any incarnation. Then a verdict proves nothing:
  /// an attacker who keeps repeating one would only have to wait for a single lost ping.
  var hasAnswered = false
  /// Whether others say that the suspect has refuted, although we do not take their word, because it is only seconded.
  var isDisputed = false
  /// When the next ping is due. Deaths are declared only at these times, so that the last ping has had its time.
  private(set) var nextPing: Instant
  /// Multiplies all times, for a member with long round trips.
  private let timeoutMultiplier: Double
  private(set) var evidence: PortCheck
  /// How long we wait for an answer while we look for evidence.
  private let evidenceTimeout: Duration
  /// Our turn as a bystander; nil if we are a witness.
  private var turn: BystanderSchedule?

  /// When a bystander may ping.
  struct BystanderSchedule: Equatable, Sendable {
    /// The delay after corroboration; nil once that has happened, or we have pinged.
    var delay: Duration?
    var next: Instant
  }

  init(
    of address: Address, incarnation: UInt64, accuser: Address?, isConfirmed: Bool, unanswered: Int,
    timeoutMultiplier: Double, firstPing: Duration, evidence: PortCheck = .none, evidenceTimeout: Duration = .zero,
    at now: Instant
  ) {
    self.address = address
    self.incarnation = incarnation
    began = now
    accusers = accuser.map { [$0] } ?? []
    self.isConfirmed = isConfirmed
    self.unanswered = unanswered
    self.timeoutMultiplier = timeoutMultiplier
    self.evidence = evidence
    self.evidenceTimeout = evidenceTimeout
    nextPing = now + firstPing
  }

  // MARK: Bystanders

  var isBystander: Bool { turn != nil }

  /// Makes us a bystander. Without corroboration, our turn comes after the longest time to refute.
  mutating func becomeBystander(delay: Duration, _ settings: Settings) {
    nextPing = began + stretched(settings.suspicionMaximum) + delay
    turn = BystanderSchedule(delay: delay, next: nextPing)
    if isConfirmed || hasEvidence { corroborate(at: began) }
  }

  /// Brings a bystander's turn forward, or has it evaluate its pings, because witnesses have confirmed the suspicion.
  private mutating func corroborate(at now: Instant) {
    guard let turn, !isAwaiting else { return }
    if let delay = turn.delay { self.turn = BystanderSchedule(delay: nil, next: min(turn.next, now + delay)) }
    nextPing = now
  }

  /// Whether a bystander skips the ping now. If so, it checks again in its turn, or when the time to refute ends.
  /// - Parameter hasChecked: whether the suspect has missed enough pings, so that only `expiry` delays the death.
  mutating func waits(hasChecked: Bool, expiry: Instant, at now: Instant) -> Bool {
    guard let turn, hasChecked || now < turn.next else { return false }
    nextPing = hasChecked ? expiry : now < expiry ? min(expiry, turn.next) : turn.next
    return true
  }

  /// Records a bystander's ping, and puts off the next one for this window.
  mutating func checked(window: Duration, _ context: Context) {
    isAwaiting = true
    turn = BystanderSchedule(delay: nil, next: context.time + window)
    nextPing = context.time + stretched(context.settings.probeTimeout)
  }

  // MARK: Evidence

  /// Whether an accuser has evidence. Members that hear of the suspicion from us then look for evidence themselves.
  var hasEvidence: Bool { evidence != .none && evidence != .withdrawn }

  var reasonForDeath: StatusChangeReason {
    evidence == .seen ? .portRefused(unansweredPings: unanswered) : .suspicionExpired(unansweredPings: unanswered)
  }

  /// Whether the port refuses us and the suspect has missed this many pings.
  func isProven(by pings: Int) -> Bool { evidence == .seen && unanswered >= pings }

  /// Records the first report of evidence, and brings the next ping forward.
  mutating func heardOfEvidence(at now: Instant) {
    guard evidence == .none else { return }
    evidence = .told
    if isBystander { return corroborate(at: now) }
    // The last ping may still be answered, so it does not count.
    isAwaiting = false
    nextPing = now
  }

  mutating func seek() { evidence = .sought }

  mutating func portAnswered(isOpen: Bool, at now: Instant) {
    guard hasEvidence else { return }
    evidence = isOpen ? .withdrawn : .seen
    // A late refusal is evaluated soon, and not only when the next ping is due.
    if !isOpen { nextPing = min(nextPing, now + evidenceTimeout) }
  }

  /// Adds an accuser. Returns whether that is news: a new accuser, and one of the first few, which count.
  mutating func confirm(by accuser: Address, wanted: Int, at now: Instant) -> Bool {
    guard !accusers.contains(accuser), accusers.count <= wanted else { return false }
    accusers.append(accuser)
    if accusers.count > wanted { corroborate(at: now) }
    return true
  }

  mutating func confirmFully(at now: Instant) {
    if !isConfirmed { corroborate(at: now) }
    isConfirmed = true
  }

  /// Records that the suspect answered: whatever others say, it was alive a round trip ago.
  mutating func answered() {
    unanswered = 0
    hasAnswered = true
    isAwaiting = false
    if hasEvidence { evidence = .withdrawn }
  }

  /// Schedules a witness's next ping. With evidence it follows quickly, unless missing this one may prove the death.
  /// - Parameter needed: how many missed pings prove a death, together with a port that refuses.
  mutating func pinged(interval: Duration, needed: Int, _ settings: Settings, at now: Instant) {
    isAwaiting = true
    guard evidence == .sought || evidence == .seen, unanswered < Settings.mostPingsNeeded else {
      return nextPing = now + stretched(interval)
    }
    let mayExpire = began + stretched(settings.suspicionMinimum) <= now + evidenceTimeout
    let mayDecide = unanswered + 1 >= (mayExpire ? settings.pingsBeforeDeath : needed)
    nextPing = now + (mayDecide ? evidenceTimeout : settings.evidenceInterval)
  }

  private func stretched(_ time: Duration) -> Duration {
    .microseconds(Int64(Double(time.microseconds) * timeoutMultiplier))
  }

  /// Counts the last ping as unanswered, because its time is over.
  mutating func pingWentUnanswered() {
    if isAwaiting { unanswered += 1 }
    isAwaiting = false
  }

  /// When the member's time to refute ends. It shrinks from the maximum to the minimum with the logarithm of the
  /// confirmations (Lifeguard, section IV.B, formula (1)).
  func expiry(wanted: Int, _ settings: Settings) -> Instant {
    let maximum = Double(settings.suspicionMaximum.microseconds)
    let minimum = Double(settings.suspicionMinimum.microseconds)
    let confirmations = max(accusers.count - 1, 0)
    let share = isConfirmed || wanted == 0 ? 1 : min(1, Suspicion.log2(confirmations + 1) / Suspicion.log2(wanted + 1))
    return began + .microseconds(Int64((maximum - (maximum - minimum) * share) * timeoutMultiplier))
  }

  /// The binary logarithm, from a table: nobody waits for more than eight confirmations.
  private static func log2(_ number: Int) -> Double {
    let table = [0, 0, 1, 1.584_963, 2, 2.321_928, 2.584_963, 2.807_355, 3, 3.169_925]
    return table[min(max(number, 1), table.count - 1)]
  }
}
