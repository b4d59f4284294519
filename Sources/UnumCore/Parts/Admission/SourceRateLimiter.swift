// Rate limits for unverified peers, divided into shares so that a flood exhausts only its sender's share.
//
//   known       datagrams from a seed's, an address book entry's or a dead member's address: these heal partitions
//   unknown     datagrams from anywhere else: newcomers, and senders that pretend to be one
//   pings       pings from anywhere: everybody who hears of us asks us, and an answer costs little
//   hearsay     addresses that we verify because a member mentions them; an answer gives the share back
//   challenges  newcomers that find no room in the share for unknown senders
//   proven      addresses that answered a challenge
//   foreign     nodes of another version or another cluster, which get a header of ours
//
// Answers to our nonces need no share. Sources can be forged, so a flood that seems to come from everywhere can exhaust
// the share for unknown senders. But a forger cannot answer at the address that it forges. So we challenge a newcomer
// whose share is used up: for its `join` of 500 bytes we send a ping of 190 bytes to the address that it claims, with a
// keyed hash of that address and the time as its nonce. That takes no memory, so we can send many. A newcomer that
// answers with its record becomes a member. SYN cookies do the same for TCP (Bernstein 1996).
//
// A member that mentions others uses up its share only for those that do not answer. So an honest member can introduce
// a thousand others in a moment, and a malicious one is cut off after about a hundred.
//
// Rejected: one share for all, with which 3,000 small datagrams a second keep newcomers out for minutes.

struct SourceRateLimiter: Equatable, Sendable {
  private var known: FairShareLimiter
  private var unknown: FairShareLimiter
  private var pings: FairShareLimiter
  private var challenges: FairShareLimiter
  private var proven: FairShareLimiter
  private var hearsay: FairShareLimiter
  private var foreign: FairShareLimiter
  private var challenged = ChallengeCounts()
  private let key: SecretKey

  /// Takes the key that makes the challenges and decides which sources share a slot.
  init(key: SecretKey, at now: Instant, _ settings: Settings) {
    let rate = settings.unverifiedPeerRate
    self.key = key
    known = FairShareLimiter(perSecond: rate, key: key.derived(for: 1), at: now)
    unknown = FairShareLimiter(perSecond: rate, key: key.derived(for: 2), at: now)
    challenges = FairShareLimiter(perSecond: settings.challengeRate, key: key.derived(for: 3), at: now)
    // Limit proven sources too, because one machine can answer challenges on thousands of ports.
    proven = FairShareLimiter(perSecond: settings.newcomerRate, openRate: rate, key: key.derived(for: 4), at: now)
    hearsay = FairShareLimiter(
      perSecond: rate / SourceRateLimiter.hearsayRateDivisor, burst: rate * 9 / 5, key: key.derived(for: 5), at: now)
    foreign = FairShareLimiter(perSecond: rate, key: key.derived(for: 6), at: now)
    pings = FairShareLimiter(perSecond: settings.newcomerRate, key: key.derived(for: 7), at: now)
  }

  /// Whether to process a datagram from this address. Each known address has its own share, and so has each unknown
  /// machine: forging one known address crowds out no other.
  mutating func admits(_ source: Address, isKnown: Bool, isPing: Bool = false, at now: Instant) -> Bool {
    if isKnown, known.take(for: FairShareLimiter.Source(exactly: source), at: now) { return true }
    let machine = FairShareLimiter.Source(machineAt: source)
    return isPing ? pings.take(for: machine, at: now) : !isKnown && unknown.take(for: machine, at: now)
  }

  /// Whether to verify an address because this member mentions it.
  mutating func admitsHearsay(from member: Address, at now: Instant) -> Bool {
    hearsay.take(for: FairShareLimiter.Source(exactly: member), at: now)
  }

  /// Refunds a member's share, because the address that it mentioned has answered or needs no ping.
  mutating func returnHearsay(to member: Address, at now: Instant) {
    hearsay.giveBack(to: FairShareLimiter.Source(exactly: member), at: now)
  }

  /// Whether to admit an address that answered a challenge.
  mutating func admitsProven(_ address: Address, at now: Instant) -> Bool {
    proven.take(for: FairShareLimiter.Source(machineAt: address), at: now)
  }

  /// Whether to answer a node that we cannot understand.
  mutating func admitsForeign(_ source: Address, at now: Instant) -> Bool {
    foreign.take(for: FairShareLimiter.Source(machineAt: source), at: now)
  }

  /// The nonce of a challenge to the address that a datagram from this source claims; nil when the limit is used up.
  mutating func challenge(_ address: Address, from source: Address, at now: Instant) -> UInt64? {
    let slot = SourceRateLimiter.slot(of: now)
    let nonce = nonce(for: address, in: slot)
    // Only challenges that are sent count.
    guard challenged.hasRoom(for: nonce, in: slot),
      challenges.take(for: FairShareLimiter.Source(machineAt: source), at: now)
    else { return nil }
    challenged.count(nonce)
    return nonce
  }

  /// The nonce of a challenge that is piggybacked on an answer to this address, and so costs no datagram.
  func challenge(inAnswerTo address: Address, at now: Instant) -> UInt64 {
    nonce(for: address, in: SourceRateLimiter.slot(of: now))
  }

  /// Whether we challenged this address with this nonce in the last few seconds.
  func isChallenge(_ nonce: UInt64, to address: Address, at now: Instant) -> Bool {
    let slot = SourceRateLimiter.slot(of: now)
    return nonce == self.nonce(for: address, in: slot) || nonce == self.nonce(for: address, in: slot &- 1)
  }

  private func nonce(for address: Address, in slot: UInt64) -> UInt64 {
    max(1, SipHash.hash(of: SipHash.hash(of: address, key: key) ^ slot, key: key))
  }

  /// The number of the current four-second slot. A challenge is valid in its own slot and the next.
  private static func slot(of now: Instant) -> UInt64 { UInt64(bitPattern: now.microseconds / 4_000_000) }

  /// How many times more slowly the hearsay share refills. Its burst is nearly twice that of the others, so that one
  /// member may mention two pages of addresses, and each answer is refunded. The rate is low because the kernel holds
  /// datagrams to an unused address in our subnet for three seconds, in buffer space that members need.
  private static let hearsayRateDivisor = 8
}

/// How many times each address was challenged in the present slot.
///
/// Without a limit, an attacker that claims a third party's address could have it pinged thousands of times a second.
/// All challenges to one address in a slot are the same, so a few are enough, and a forged claim keeps nobody out. An
/// address's place in the table depends on its unguessable nonce, so a flood that fills the table hits one newcomer in
/// four at most, and a different one four seconds later. Ports count separately, because members may share a machine.
private struct ChallengeCounts: Equatable, Sendable {
  private var slot: UInt64 = 0
  /// Empty until the first challenge.
  private var counts: [UInt8] = []

  /// The most challenges to one address in a slot: one a second on average, of 190 bytes each. With fewer, a newcomer
  /// would be kept out where half of them get lost.
  private static let perSlot: UInt8 = 4
  /// The size of the table, a power of two: about the number of challenges in a slot (`Settings.challengeRate`).
  private static let places = 16_384

  mutating func hasRoom(for nonce: UInt64, in slot: UInt64) -> Bool {
    if slot != self.slot || counts.isEmpty {
      self.slot = slot
      counts = Array(repeating: 0, count: ChallengeCounts.places)
    }
    return counts[place(of: nonce)] < ChallengeCounts.perSlot
  }

  mutating func count(_ nonce: UInt64) { counts[place(of: nonce)] += 1 }

  private func place(of nonce: UInt64) -> Int { Int(truncatingIfNeeded: nonce) & (ChallengeCounts.places - 1) }
}
