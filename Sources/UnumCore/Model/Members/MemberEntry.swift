// One member, as this node knows it: its record, which is gossiped, and our own observations, which are not.
//
// The member list is nearly all of a node's memory that grows with the cluster, so an entry is kept to 152 bytes
// instead of 192. The record's fields are stored without the accuser, in an order that wastes no space, and impossible
// values stand for "not known yet", because an optional's flag would take eight bytes of padding.

/// A member of the cluster in a node's list.
struct MemberEntry: Equatable, Sendable {
  /// How we know that a member runs at its address (see `AddressVerifier`).
  enum Verification: Equatable, Sendable {
    /// It was named together with a sample that has answered us. Can move to: `indirect`, `direct`.
    case sampled
    /// Two members have named it, and our own ping is still to come. Can move to: `indirect`, `direct`.
    case seconded
    /// It has answered a helper, but not us. Can move to: `direct`.
    case indirect
    /// It has answered our nonce, with the cookie that marks its datagrams to us (see `Cookies`). Can move to:
    /// `indirect`, if only a helper reaches a later incarnation.
    case direct(cookie: UInt64)
  }

  let address: Address
  private(set) var httpPort: UInt16
  private(set) var state: Record.State
  /// How many of our requests the member has answered, up to 255. Answers that were held up together count once.
  private(set) var answers: UInt8 = 0
  /// Whether the member says that datagrams to and from it often get lost.
  private(set) var isLossy = false
  /// How durably the member stores the stamp that it sent last.
  private(set) var durability = DurabilityState.inMemory
  private(set) var incarnation: UInt64
  private(set) var name: String
  /// When the member entered this state. For a dead member that still answers notifies, the time of its last answer.
  private(set) var since: Instant
  /// When the member last became active. A refuted suspicion does not change that.
  private(set) var activeSince: Instant
  private(set) var lifespan: Lifespan
  private(set) var roundTrip = RoundTrip()
  private var lastHeard = Instant.never
  private var lastStamp = MemberEntry.noStamp
  /// The member's release. It is declared here to fill the three bytes after the stamp.
  private(set) var version: SoftwareVersion
  private(set) var verification: Verification
  /// Whether the member has sent from an address other than its own.
  private(set) var isElsewhere = false
  /// Whether the member's previous state was dead.
  private(set) var hasReturned = false
  /// Whether the member was last suspected soon after it joined or refuted.
  private var isShaky = false
  /// Whether the member was suspected twice in a row, each time soon after it joined or refuted. It is probably slow.
  private(set) var isFlapping = false

  init(record: Record, since: Instant, verification: Verification = .indirect) {
    self.verification = verification
    address = record.address
    httpPort = record.httpPort
    state = record.state
    incarnation = record.incarnation
    name = record.name
    version = record.version
    self.since = since
    activeSince = since
    lifespan = Lifespan(from: since)
  }

  /// The member's record. Its accuser is always nil here: accusers belong to the suspicion.
  var record: Record {
    Record(address: address, incarnation: incarnation, state: state, name: name, httpPort: httpPort, version: version)
  }

  /// When we last received an authentic datagram from the member; nil if we never did.
  var heard: Instant? { lastHeard == .never ? nil : lastHeard }

  /// The greatest stamp that the member is known to have held in this incarnation; nil if none is known.
  var stamp: Stamp? { lastStamp == MemberEntry.noStamp ? nil : lastStamp }

  /// Whether the member is not known to hold this stamp or a greater one.
  func mayLack(_ stamp: Stamp) -> Bool { self.stamp.map { $0 < stamp } ?? true }

  /// Whether the member is alive or suspect, and so is probed, pushed to and part of the digest.
  var isActive: Bool { state < .dead }

  /// Whether the member has answered us at its address. Until then we list and ping it, and send it nothing else.
  var isReached: Bool { if case .direct = verification { true } else { false } }

  /// Whether we list the member only on the word of others, until our first ping to it (see `AddressVerifier`).
  var isPresumed: Bool { verification == .sampled || verification == .seconded }

  /// Whether we presume an active member because two members have named it. Our own ping is then still to come.
  var isSeconded: Bool { isActive && verification == .seconded }

  /// Whether others reach the member, but it has not answered us.
  var isUnreached: Bool { isActive && verification == .indirect }

  /// Whether we may connect to the member's HTTP port.
  var mayBeDialled: Bool { isReached && httpPort != 0 }

  /// Whether we may connect to the member's HTTP port, now or as soon as it answers the first ping.
  var maySoonBeDialled: Bool { (isReached || isPresumed) && httpPort != 0 }

  var http: Address { address.with(port: httpPort) }

  /// Records a datagram from the member, with the durability of its stamp and whether its link is lossy.
  mutating func spoke(at now: Instant, durability: DurabilityState, isLossy: Bool = false) {
    lastHeard = now
    self.durability = durability
    self.isLossy = isLossy
  }

  /// Records that the listed incarnation has answered a request that we sent at this time.
  mutating func ran(after asked: Instant) { lifespan.extend(to: asked) }

  /// Records that the member holds this stamp, unless we know a greater one: datagrams may be reordered.
  mutating func showed(_ stamp: Stamp) { lastStamp = max(self.stamp ?? stamp, stamp) }

  /// Restarts the lifetime of a dead member's tombstone when it answers a notify, so that the notifies go on.
  mutating func keepTombstone(at now: Instant) { if state == .dead { since = now } }

  mutating func forgetStamp() { lastStamp = MemberEntry.noStamp }

  mutating func spokeFromElsewhere() { isElsewhere = true }

  /// Sets the version that the member itself has told us.
  mutating func learn(version: SoftwareVersion) { self.version = version }

  /// Records that the member has answered us or a helper. A presumed member keeps its HTTP port only if it has reported
  /// that port itself, so that no other node can choose where we post.
  mutating func markVerified(_ verification: Verification, hasOwnPort: Bool = false) {
    if isPresumed, !hasOwnPort { httpPort = 0 }
    self.verification = verification
  }

  var hasAnswered: Bool { answers > 0 }

  /// Records the round trip of an answer, and returns whether it counted (see `RoundTrip.measured`).
  @discardableResult
  mutating func answered(after elapsed: Duration, at now: Instant) -> Bool {
    guard roundTrip.measured(elapsed, at: now) else { return false }
    if answers < .max { answers += 1 }
    return true
  }

  /// Applies another record of the same member.
  mutating func apply(_ record: Record, at now: Instant) {
    assert(record.address == address)
    if !isActive, record.state < .dead, now - since > MemberEntry.absence { roundTrip.interrupted(at: now) }
    if state == .alive, record.state == .suspect { updateFlapping(at: now) }
    if !isActive { activeSince = now }
    if state != record.state {
      since = now
      hasReturned = state == .dead
    }
    state = record.state
    name = record.name
    httpPort = record.httpPort
    guard record.incarnation != incarnation else { return }
    incarnation = record.incarnation
    version = record.version
    // A new incarnation may be another process, whose stamp is unknown until we hear from it.
    forgetStamp()
    lifespan = Lifespan(from: now)
  }

  /// Whether we list the member as dead, or did until some time after this one.
  func wasDead(after time: Instant) -> Bool { state == .dead || hasReturned && since > time }

  private mutating func updateFlapping(at now: Instant) {
    let isSoon = now - since < MemberEntry.steady
    isFlapping = isShaky && isSoon
    isShaky = isSoon
  }

  /// How long a member must stay alive to count as healthy again: two dozen probes.
  private static let steady: Duration = .seconds(10)

  /// How long a member must be inactive to count as really gone. A distant member that we declared dead before we knew
  /// its round trip returns sooner, and its answers must count.
  private static let absence: Duration = .seconds(3)

  /// Stands for "no stamp". No node can hold this one: generations stay below 2^53 (see `GenerationCeiling`).
  private static let noStamp = Stamp(generation: .max, value: .min)
}

extension Instant {
  /// A sentinel for "not yet", 292,000 years before the clock's zero. An optional would be twice as large.
  fileprivate static let never = Instant(microseconds: .min)
}

/// A smoothed round-trip time and how late answers tend to be, much as TCP keeps them (RFC 6298, section 2).
///
/// Unlike TCP's, the estimate falls fast, and an early answer is no deviation: a late answer may only mean that a
/// machine was busy. Among a hundred members we measure each every 40 s, so by TCP's rule the slow answers during its
/// join would inflate its bound for a quarter of an hour.
struct RoundTrip: Equatable, Sendable {
  /// The round trip expected of an unknown member, in microseconds: the time between two pings of a probe.
  private static let expected: Int64 = 70_000
  /// The cap on a measurement, in microseconds. No real answer takes a minute, and a minute fits into 32 bits.
  private static let longest: Int64 = 60_000_000
  /// The smoothed round trip in microseconds; 0 means "not measured".
  private var smoothed: Int32 = 0
  private var deviation: Int32 = 0
  /// When the last delay ended. Requests sent before then may have been delayed together.
  private var heldUpUntil = Instant.never

  /// The smoothed round trip; nil until it has been measured.
  var estimate: Duration? { smoothed == 0 ? nil : .microseconds(smoothed) }

  /// The time within which all but a few answers come, in microseconds: the estimate plus four deviations; 0 when
  /// nothing is known. On a steady link we add an eighth, or each answer would race with the next ping.
  var bound: Int64 { Int64(smoothed) + max(4 * Int64(deviation), Int64(smoothed) / 8) }

  /// Applies one measurement, and returns whether it counted. A slower one moves the estimate by an eighth, and its
  /// lateness moves the deviation by a quarter; a faster one moves the estimate by half.
  ///
  /// Answers that waited in the socket of a stopped process say nothing about the network, and would make us wait for
  /// minutes. So a measurement counts for at most twice what was expected, and after a slow answer, another counts only
  /// if we asked for it later. If the network really is slow, the estimate reflects that after a few requests.
  @discardableResult
  mutating func measured(_ duration: Duration, at now: Instant) -> Bool {
    let measured = min(duration.microseconds, RoundTrip.longest)
    let most = max(bound, RoundTrip.expected)
    // The first measurement always counts.
    if smoothed != 0, measured > RoundTrip.expected, now < heldUpUntil + duration { return false }
    if measured > most { heldUpUntil = now }
    // The measurement and both averages are at most a minute, so neither conversion can fail.
    let sample = Int32(min(max(1, measured), 2 * most))
    if smoothed == 0 {
      smoothed = sample
      deviation = sample / 2
    } else if sample < smoothed {
      deviation -= deviation / 4
      smoothed -= (smoothed - sample + 1) / 2
    } else {
      deviation += (sample - smoothed - deviation) / 4
      smoothed += (sample - smoothed) / 8
    }
    return true
  }

  /// Ignores the answers to earlier requests when a machine comes back. Our kernel has queued those requests, so their
  /// answers take as long as the machine was gone, and counting them would delay the next death by seconds.
  mutating func interrupted(at now: Instant) { heldUpUntil = now }
}
