// The one source of randomness: a seeded generator that the node owns.
//
// The same seed gives the same run in every process, so a simulated failure can be replayed. We avoid the standard
// library's `shuffled`, `random(in:)` and `randomElement`, whose use of random bits may change between toolchains.

/// SplitMix64 (Steele, Lea, Flood 2014, "Fast splittable pseudorandom number generators", section 4). It is good enough
/// to choose peers, but its output reveals its state: numbers that nobody must guess come from `SipHash`.
package struct Generator: RandomNumberGenerator, Sendable {
  private var state: UInt64

  package init(seed: UInt64) { state = seed }

  package mutating func next() -> UInt64 {
    let goldenGamma: UInt64 = 0x9E37_79B9_7F4A_7C15
    state &+= goldenGamma
    return Hash.mix(state)
  }

  /// A number in `0 ..< bound`; 0 when `bound` is 0. It multiplies (Lemire 2019) and never draws again, so the number
  /// of draws is known. The bias is below 2^-40 for any bound that a cluster can need.
  package mutating func below(_ bound: Int) -> Int {
    let product = next().multipliedFullWidth(by: UInt64(max(bound, 0)))
    return Int(truncatingIfNeeded: product.high)
  }

  /// True with the given probability; always true from 1 up, and never at 0 or below.
  package mutating func chance(_ probability: Double) -> Bool {
    // The top 53 bits, which is a `Double`'s precision, scaled to `0 ..< 1`.
    let uniform = Double(next() >> 11) * 0x1p-53
    return uniform < probability
  }

  /// One of the choices, of which there must be at least one.
  package mutating func pick<Choice>(_ choices: [Choice]) -> Choice { choices[below(choices.count)] }

  /// Puts the elements into a random order (Fisher and Yates).
  package mutating func shuffle<Element>(_ elements: inout [Element]) {
    for last in stride(from: elements.count - 1, to: 0, by: -1) {
      elements.swapAt(last, below(last + 1))
    }
  }
}

/// Hashing that is the same in every process and release, unlike `Hasher`'s, because nodes compare its results.
package enum Hash {
  /// The finaliser of SplitMix64: a bijection in which each input bit flips about half of the output bits.
  package static func mix(_ value: UInt64) -> UInt64 {
    var z = value
    z = (z ^ (z >> 30)) &* 0xBF58_476D_1CE4_E5B9
    z = (z ^ (z >> 27)) &* 0x94D0_49BB_1331_11EB
    return z ^ (z >> 31)
  }

  /// The hash of a text, such as a cluster's name.
  package static func of(_ text: String) -> UInt64 { fnv(text.utf8) }

  /// The hash of a datagram.
  package static func of(_ bytes: [UInt8]) -> UInt64 { fnv(bytes) }

  /// FNV-1a over the bytes, then mixed. Always inlined, because a generic loop makes a call for each byte.
  @inline(__always) private static func fnv(_ bytes: some Sequence<UInt8>) -> UInt64 {
    let offsetBasis: UInt64 = 0xCBF2_9CE4_8422_2325
    let prime: UInt64 = 0x100_0000_01B3
    var hash = offsetBasis
    for byte in bytes { hash = (hash ^ UInt64(byte)) &* prime }
    return mix(hash)
  }
}
