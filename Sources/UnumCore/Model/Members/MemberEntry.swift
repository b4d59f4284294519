// One member, as this node knows it: its record, which is gossiped, and our own observations, which are not.
//
// It is small, because the member list is nearly all of a node that grows with the cluster: 120 bytes each, and a
// datagram touches two cache lines of them. So the fields of the record are stored here without its accuser, in an
// order that wastes no space. A value that cannot occur stands for "not known yet" instead of an optional, whose flag
// would take eight bytes of padding. Storing the record itself, with optionals, would take 176 bytes.

/// A member of the cluster in a node's list.
struct MemberEntry: Equatable, Sendable {
  let address: Address
  private(set) var httpPort: UInt16
  private(set) var state: Record.State
  /// How many of our requests it has answered, not counting late answers that say nothing new; the count stops at 255.
  private(set) var answers: UInt8 = 0
  private var traits: Traits = []
  /// How durably it stores the stamp that it sent last.
  private(set) var durability = Durability.inMemory
  private(set) var incarnation: UInt64
  private(set) var name: String
  /// When it entered this state; if it is dead and answers notifies, when it last did.
  private(set) var since: Instant
  /// Measured on our own requests.
  private(set) var roundTrip = RoundTrip()
  private var lastHeard = Instant.never
  private var lastStamp = MemberEntry.noStamp
  /// It fills the three bytes after the stamp.
  private(set) var version: SoftwareVersion
  /// The cookie that marks its datagrams to us (see `Cookies`); 0 until it has answered us at its address.
  private(set) var cookie: UInt64 = 0

  init(record: Record, since: Instant, isPresumed: Bool = false) {
    if isPresumed { traits = .presumed }
    address = record.address
    httpPort = record.httpPort
    state = record.state
    incarnation = record.incarnation
    name = record.name
    version = record.version
    self.since = since
  }

  /// The record that we hold of it. Its accuser is always nil here: accusers belong to the suspicion.
  var record: Record {
    Record(address: address, incarnation: incarnation, state: state, name: name, httpPort: httpPort, version: version)
  }

  /// When we last received a datagram that we accept as its own; nil if we never did.
  var heard: Instant? { lastHeard == .never ? nil : lastHeard }

  /// The greatest stamp that it is known to have held in this incarnation; nil when none is known.
  var stamp: Stamp? { lastStamp == MemberEntry.noStamp ? nil : lastStamp }

  /// Whether it is not known to hold this stamp or a greater one.
  func mayLack(_ stamp: Stamp) -> Bool { self.stamp.map { $0 < stamp } ?? true }

  /// Alive or suspect: it is probed, pushed to and part of the digest.
  var isActive: Bool { state < .dead }

  /// Whether it has answered us at its address. Until then we list and ping it, and send it nothing else.
  var isReached: Bool { cookie != 0 }

  /// Whether we list it because a sample answered for it, and our first ping to it is still to be answered (see
  /// `Verifications`).
  var isPresumed: Bool { traits.contains(.presumed) }

  /// Whether others reach it, but it has not answered us.
  var isUnreached: Bool { isActive && !isReached && !isPresumed }

  /// Whether we may connect to its HTTP port.
  var mayBeDialled: Bool { isReached && httpPort != 0 }

  /// Whether we may connect to its HTTP port, now or as soon as it answers the first ping.
  var maySoonBeDialled: Bool { (isReached || isPresumed) && httpPort != 0 }

  /// Where it serves HTTP.
  var http: Address { address.with(port: httpPort) }

  /// A datagram from it arrived, with the durability of its stamp and whether its link is lossy.
  mutating func spoke(at now: Instant, durability: Durability, isLossy: Bool = false) {
    lastHeard = now
    self.durability = durability
    if isLossy { traits.insert(.lossy) } else { traits.remove(.lossy) }
  }

  /// Whether it has sent from an address other than its own.
  var isElsewhere: Bool { traits.contains(.elsewhere) }

  /// Whether it says that datagrams to and from it often get lost.
  var isLossy: Bool { traits.contains(.lossy) }

  /// It holds this stamp. A datagram that was overtaken on its way may show an older one than we already know.
  mutating func showed(_ stamp: Stamp) { lastStamp = max(self.stamp ?? stamp, stamp) }

  /// It answered a notify. If it is dead, it stays listed, so that the notifies go on.
  mutating func keepTombstone(at now: Instant) { if state == .dead { since = now } }

  /// Marks its stamp as unknown.
  mutating func forgetStamp() { lastStamp = MemberEntry.noStamp }

  /// Its datagram came from an address other than its own.
  mutating func spokeFromElsewhere() { traits.insert(.elsewhere) }

  /// It answered our nonce at its address, and marks its datagrams to us with this cookie from now on.
  mutating func learn(cookie: UInt64) { self.cookie = cookie }

  /// It has told us its version itself.
  mutating func learn(version: SoftwareVersion) { self.version = version }

  /// We have pinged it now. We keep its HTTP port only if it reported that itself, so that nobody can make us post to a
  /// port of their choice.
  mutating func stopPresuming(hasOwnPort: Bool) {
    if isPresumed, !hasOwnPort { httpPort = 0 }
    traits.remove(.presumed)
  }

  /// Whether it has ever answered a request of ours.
  var hasAnswered: Bool { answers > 0 }

  /// It answered a request of ours.
  /// - Returns: whether that says something about the network.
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
    if state == .alive, record.state == .suspect { noteSuspicion(at: now) }
    if state != record.state { since = now }
    state = record.state
    name = record.name
    httpPort = record.httpPort
    guard record.incarnation != incarnation else { return }
    incarnation = record.incarnation
    version = record.version
    // It may be another process: until we hear from that one, its stamp is unknown.
    forgetStamp()
  }

  /// Whether it was suspected twice in a row, each time soon after it had joined or refuted. It is probably just slow.
  var isFlapping: Bool { traits.contains(.flapping) }

  private mutating func noteSuspicion(at now: Instant) {
    guard now - since < MemberEntry.steady else { return traits.subtract([.shaky, .flapping]) }
    traits.insert(traits.contains(.shaky) ? .flapping : .shaky)
  }

  /// A member that stays alive for this long is healthy again: it has passed two dozen probes.
  private static let steady: Duration = .seconds(10)

  /// The member's flags. Booleans would make each member eight bytes longer.
  private struct Traits: OptionSet {
    let rawValue: UInt8
    static let elsewhere = Traits(rawValue: 1)
    static let lossy = Traits(rawValue: 2)
    static let shaky = Traits(rawValue: 4)
    static let flapping = Traits(rawValue: 8)
    static let presumed = Traits(rawValue: 16)
  }

  /// A member that returns after more than this time was really gone. A distant member that we declared dead before we
  /// knew its round trip answers sooner, and its answers must count.
  private static let absence: Duration = .seconds(3)

  /// Stands for "no stamp". No node can hold this one: generations stay below 2^53 (see `Ceiling`).
  private static let noStamp = Stamp(generation: .max, value: .min)
}

extension Instant {
  /// Stands for "not yet" where an optional would take twice the room. No clock can show it: it is 292,000 years before
  /// the clock's zero.
  fileprivate static let never = Instant(microseconds: .min)
}

/// A smoothed round-trip time and how late answers tend to be, much as TCP keeps them (RFC 6298, section 2).
///
/// Unlike TCP's, the estimate falls fast, and an early answer is no deviation: a network is at most as slow as its
/// fastest answers, while a late answer may only mean that a machine was busy. In a cluster of a hundred, we measure
/// each member every 40 s, and by TCP's rule the slow answers of the moment of joining would inflate its bound for a
/// quarter of an hour.
struct RoundTrip: Equatable, Sendable {
  /// The round trip expected of an unknown member, in microseconds: the time between two pings of a probe.
  private static let expected: Int64 = 70_000
  /// The longest measurement in microseconds: a minute. Requests are forgotten after five seconds, so no answer takes
  /// that long, and round trips above 0.7 s are not waited for. With it everything fits into 32 bits, including the
  /// bound.
  private static let longest: Int64 = 60_000_000
  /// In microseconds; 0 means "not measured".
  private var smoothed: Int32 = 0
  private var deviation: Int32 = 0
  /// Requests from before this time may have been held up together.
  private var heldUpUntil = Instant.never

  /// Nil until it has been measured.
  var estimate: Duration? { smoothed == 0 ? nil : .microseconds(smoothed) }

  /// The time within which all but a few answers come, in microseconds: the estimate plus four deviations; 0 when
  /// nothing is known. On a steady link we add an eighth, or each answer would race with the next ping.
  var bound: Int64 { Int64(smoothed) + max(4 * Int64(deviation), Int64(smoothed) / 8) }

  /// Applies one measurement. A slower one moves the estimate by an eighth, and its lateness moves the deviation by a
  /// quarter; a faster one moves the estimate by half.
  ///
  /// A measurement counts for at most twice what was expected. An answer that waited two seconds in the socket of a
  /// stopped process says nothing about the network, and would make us wait for that member for minutes. And the dozen
  /// answers that waited there together count only once: after a slow answer, another one counts only if we asked for
  /// it later. If the network really is slow, the estimate reflects it after a few requests.
  /// - Returns: whether it counted.
  @discardableResult
  mutating func measured(_ duration: Duration, at now: Instant) -> Bool {
    let measured = min(duration.microseconds, RoundTrip.longest)
    let most = max(bound, RoundTrip.expected)
    // The first one counts in any case: it is better than nothing.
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

  /// The machine at the other end was gone, and has returned. Our kernel has kept what we sent to it for a while, and
  /// those answers took as long as it was gone. Nodes that counted those answers took up to four seconds longer than
  /// others to declare a death.
  mutating func interrupted(at now: Instant) { heldUpUntil = now }
}
