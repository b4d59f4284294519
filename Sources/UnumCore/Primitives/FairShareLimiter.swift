// A rate limit that many sources share fairly: a greedy source cannot starve the others.
//
// Some tokens, usually half, go to the sources that come first. The rest are reserved for sources that have taken
// little recently, so that a few flooding sources crowd out only themselves.
//
// Rejected: a queue for each source (an attacker can forge any number of sources), and a fixed limit for each source
// (a hundred newcomers behind one address would join one by one).

/// A token bucket with a share for each source.
struct FairShareLimiter: Sendable {
  private var totalBucket: TokenBucket
  /// Limits the tokens that are first come, first served. If it is nil, any source may drain `totalBucket` down to
  /// `reserve`.
  private var firstComeBucket: TokenBucket?
  /// How many tokens are kept for sources that have not used up their share.
  private let reserve: Int
  private let key: SecretKey
  /// Sources are hashed into slots. This is when each slot will have regained all its tokens, in microseconds; empty
  /// until first needed.
  private var fullAt: [Int64] = []

  /// - Parameters:
  ///   - openRate: how many tokens a second are first come, first served. By default, all above the reserve are.
  ///   - burst: how many tokens there are after a quiet time; one second's worth by default.
  init(perSecond: Int, burst: Int? = nil, openRate: Int? = nil, key: SecretKey, at now: Instant) {
    let burst = burst ?? perSecond
    totalBucket = TokenBucket(perSecond: perSecond, burst: burst, at: now)
    firstComeBucket = openRate.map { TokenBucket(perSecond: $0, burst: $0, at: now) }
    reserve = burst / 2
    self.key = key
  }

  /// Takes one token for this source.
  mutating func take(for source: Source, at now: Instant) -> Bool {
    if takeUnreserved(at: now) { return true }
    return takeFromShare(of: source, at: now)
  }

  private mutating func takeUnreserved(at now: Instant) -> Bool {
    if firstComeBucket == nil { return totalBucket.take(leaving: reserve, at: now) }
    guard firstComeBucket?.take(at: now) == true else { return false }
    return totalBucket.take(at: now)
  }

  private mutating func takeFromShare(of source: Source, at now: Instant) -> Bool {
    if fullAt.isEmpty { fullAt = Array(repeating: 0, count: FairShareLimiter.slotCount) }
    let slot = slot(of: source, at: now)
    // Each token taken adds one `refillInterval` to this time, so it shows how many tokens the slot lacks.
    let timeUntilFull = max(fullAt[slot] - now.microseconds, 0)
    let hasShareLeft = timeUntilFull < FairShareLimiter.tokensPerSource * FairShareLimiter.refillInterval
    guard hasShareLeft else { return false }
    guard totalBucket.take(at: now) else { return false }
    fullAt[slot] = now.microseconds + timeUntilFull + FairShareLimiter.refillInterval
    return true
  }

  /// Gives back a token that this source took.
  mutating func giveBack(to source: Source, at now: Instant) {
    totalBucket.giveBack(at: now)
    guard !fullAt.isEmpty else { return }
    let slot = slot(of: source, at: now)
    fullAt[slot] = max(fullAt[slot] - FairShareLimiter.refillInterval, 0)
  }

  /// The slot of a source in the table. A source in the same slot as a flooder shares its limit. Without the key
  /// nobody can pick a victim's slot, and slots change every minute.
  private func slot(of source: Source, at now: Instant) -> Int {
    let minute = UInt64(bitPattern: now.microseconds / 60_000_000)
    var hash = SipHash.hash(of: source.high, key: key)
    hash = SipHash.hash(of: hash ^ source.low, key: key)
    hash = SipHash.hash(of: hash ^ minute, key: key)
    return Int(hash % UInt64(FairShareLimiter.slotCount))
  }

  /// The party that a limit applies to.
  struct Source: Equatable, Sendable {
    fileprivate let high: UInt64
    fileprivate let low: UInt64

    /// A machine: its IPv4 address, or the /64 network of its IPv6 address, because one sender can use every address in
    /// it.
    init(machineAt address: Address) {
      high = address.high
      low = address.isIPv4 ? address.low : 0
    }

    /// An address with its port.
    init(exactly address: Address) {
      high = address.high
      // The hash folds the port into the lower 64 bits. Its key need not be secret.
      low = SipHash.hash(of: address.low, key: SecretKey(low: UInt64(address.port), high: 0))
    }
  }

  /// The number of slots, of eight bytes each. However many sources are forged, each slot gets a few tokens a second.
  private static let slotCount = 1024
  /// How many tokens one source may take from the reserve at once: a newcomer needs a `join`, a pull and two responses.
  private static let tokensPerSource: Int64 = 4
  /// The time in which a slot regains one token, in microseconds. Newcomers retry each second, so a shorter interval
  /// would only help a flood.
  private static let refillInterval: Int64 = 1_000_000
}
