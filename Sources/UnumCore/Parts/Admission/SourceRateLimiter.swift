// Rate limits for unverified peers, divided into shares so that a flood exhausts only its sender's share.
//
//   known         datagrams from a seed's, an address book entry's or a dead member's address: these heal partitions
//   unknown       datagrams from anywhere else: newcomers, and senders that pretend to be one
//   pings         pings from anywhere: every node that hears of us pings us, and an ack costs little
//   hints         addresses that we verify because a member mentions them; an ack refunds the token
//   challenges    newcomers that find no room in the share for unknown senders
//   proven        addresses that acknowledged a challenge
//   incompatible  nodes of another version or another cluster, to which we send only our header
//
// Responses to our nonces need no share. Sources can be forged, so a flood that seems to come from everywhere can
// exhaust the share for unknown senders. But a forger cannot respond at the address that it forges. So if that share is
// used up, we *challenge* a newcomer: we ping the address that it claims (190 bytes, in return for a `join` of 500).
// The ping's nonce is a keyed hash of the address and the time. We can check that nonce without storing it, so we can
// send many challenges. A newcomer that responds with its record becomes a member. SYN cookies do the same for TCP
// (Bernstein 1996).
//
// A member's hints use up its share only if their addresses do not respond. So an honest member can introduce
// a thousand others in a moment, and a malicious one is cut off after about a hundred.
//
// Rejected: a single limit for all senders. A flood of 3,000 small datagrams a second would then keep newcomers out for
// minutes.

struct SourceRateLimiter: Sendable {
  private var known: FairShareLimiter
  private var unknown: FairShareLimiter
  private var pings: FairShareLimiter
  private var challenges: FairShareLimiter
  private var proven: FairShareLimiter
  private var hints: FairShareLimiter
  private var incompatible: FairShareLimiter
  private var challengeCounts = ChallengeCounts()
  private let key: SecretKey

  /// - Parameter key: the secret for the nonces of challenges, and for hashing sources to their shares.
  init(key: SecretKey, at now: Instant, _ settings: Settings) {
    let rate = settings.unverifiedPeerRate
    self.key = key
    // The numbers 1 to 7 only give each limiter its own key.
    known = FairShareLimiter(perSecond: rate, key: key.derived(for: 1), at: now)
    unknown = FairShareLimiter(perSecond: rate, key: key.derived(for: 2), at: now)
    challenges = FairShareLimiter(perSecond: settings.challengeRate, key: key.derived(for: 3), at: now)
    // Limit proven sources too, because one machine can acknowledge challenges on thousands of ports.
    proven = FairShareLimiter(perSecond: Settings.newcomerRate, openRate: rate, key: key.derived(for: 4), at: now)
    let hintRate = rate / SourceRateLimiter.hintRateDivisor
    // Nearly twice the usual burst, so that one member may mention two pages of addresses.
    let hintBurst = rate * 9 / 5
    hints = FairShareLimiter(perSecond: hintRate, burst: hintBurst, key: key.derived(for: 5), at: now)
    incompatible = FairShareLimiter(perSecond: rate, key: key.derived(for: 6), at: now)
    pings = FairShareLimiter(perSecond: Settings.newcomerRate, key: key.derived(for: 7), at: now)
  }

  /// Whether to process a datagram from this address. Each known address has its own share, and so has each unknown
  /// machine. So a flood that forges one known address cannot lock out the other known addresses.
  mutating func takeToken(for source: Address, isKnown: Bool, isPing: Bool = false, at now: Instant) -> Bool {
    if isKnown, known.take(for: FairShareLimiter.Source(exactly: source), at: now) { return true }
    let machine = FairShareLimiter.Source(machineAt: source)
    if isPing { return pings.take(for: machine, at: now) }
    // A known address that has used up its own share may not take the newcomers' tokens.
    if isKnown { return false }
    return unknown.take(for: machine, at: now)
  }

  /// Whether to verify an address because this member mentions it.
  mutating func takeToken(forHintFrom member: Address, at now: Instant) -> Bool {
    hints.take(for: FairShareLimiter.Source(exactly: member), at: now)
  }

  /// Refunds a member's share, because the address that it mentioned has responded or needs no ping.
  mutating func refundHint(to member: Address, at now: Instant) {
    hints.giveBack(to: FairShareLimiter.Source(exactly: member), at: now)
  }

  /// Whether to admit an address that responded to a challenge.
  mutating func takeToken(forProven address: Address, at now: Instant) -> Bool {
    proven.take(for: FairShareLimiter.Source(machineAt: address), at: now)
  }

  /// Whether to respond to a node that we cannot understand.
  mutating func takeToken(forIncompatible source: Address, at now: Instant) -> Bool {
    incompatible.take(for: FairShareLimiter.Source(machineAt: source), at: now)
  }

  /// The nonce of a challenge to the address that a datagram from this source claims; nil when the limit is used up.
  mutating func challenge(_ address: Address, from source: Address, at now: Instant) -> UInt64? {
    let slot = SourceRateLimiter.timeSlot(of: now)
    let nonce = nonce(for: address, in: slot)
    challengeCounts.resetIfNeeded(for: slot)
    guard challengeCounts.hasRoom(for: nonce) else { return nil }
    guard challenges.take(for: FairShareLimiter.Source(machineAt: source), at: now) else { return nil }
    challengeCounts.increment(for: nonce)
    return nonce
  }

  /// The nonce of a challenge that is piggybacked on a response to this address, and so costs no datagram.
  func challenge(inResponseTo address: Address, at now: Instant) -> UInt64 {
    nonce(for: address, in: SourceRateLimiter.timeSlot(of: now))
  }

  /// Whether we challenged this address with this nonce in the last few seconds.
  func isChallenge(_ nonce: UInt64, to address: Address, at now: Instant) -> Bool {
    let slot = SourceRateLimiter.timeSlot(of: now)
    return nonce == self.nonce(for: address, in: slot) || nonce == self.nonce(for: address, in: slot &- 1)
  }

  private func nonce(for address: Address, in slot: UInt64) -> UInt64 {
    let addressHash = SipHash.hash(of: address, key: key)
    // Zero stands for "no challenge".
    return max(1, SipHash.hash(of: addressHash ^ slot, key: key))
  }

  /// The number of the current four-second slot. A challenge is valid in its own slot and the next.
  private static func timeSlot(of now: Instant) -> UInt64 { UInt64(bitPattern: now.microseconds / microsecondsPerSlot) }

  private static let microsecondsPerSlot: Int64 = 4_000_000

  /// The share for hints refills at the base rate divided by this number. The rate is low because a false hint may
  /// name an unused address in our subnet. The kernel holds a ping to such an address for three seconds, and so uses up
  /// buffer space that our datagrams to members need.
  private static let hintRateDivisor = 8
}

/// How many times each address was challenged in the current time slot.
///
/// Without a limit, an attacker that claims a third party's address could have it pinged thousands of times a second.
/// All challenges to one address in a slot have the same nonce, so a few are enough. If a forger uses them up, the
/// address's real owner still receives them, and can respond.
///
/// Addresses may share a counter, which is chosen by the unguessable nonce. So a flood blocks at most one newcomer in
/// four, and blocks different newcomers in the next slot. Ports count separately, because members may share a machine.
private struct ChallengeCounts: Sendable {
  private var slot: UInt64 = 0
  /// Empty until the first challenge.
  private var counts: [UInt8] = []

  /// The most challenges to one address in a slot: one a second on average, of 190 bytes each. A lower limit would keep
  /// newcomers out on a network that loses half of the challenges.
  private static let maximumPerSlot: UInt8 = 4
  /// The size of the table, a power of two: about the number of challenges in a slot (`Settings.challengeRate`).
  private static let tableSize = 16_384

  /// Sets all counts to zero on first use, and whenever a new time slot has begun.
  mutating func resetIfNeeded(for slot: UInt64) {
    guard slot != self.slot || counts.isEmpty else { return }
    self.slot = slot
    counts = Array(repeating: 0, count: ChallengeCounts.tableSize)
  }

  func hasRoom(for nonce: UInt64) -> Bool { counts[index(of: nonce)] < ChallengeCounts.maximumPerSlot }

  mutating func increment(for nonce: UInt64) { counts[index(of: nonce)] += 1 }

  private func index(of nonce: UInt64) -> Int { Int(nonce % UInt64(ChallengeCounts.tableSize)) }
}
