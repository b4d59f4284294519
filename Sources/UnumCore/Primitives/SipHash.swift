// Numbers that nobody can guess: a keyed one-way function, and the nonces made with it.
//
// We accept a response because it repeats our request's nonce, so nonces must be unpredictable. `Generator` cannot make
// them: one output reveals its state. The system's randomness would put a system call into the core, and make simulated
// runs unrepeatable. SipHash-2-4 was made for short inputs and a secret key, takes some 20 ns and needs no library.

/// A secret of this process: drawn from the system's generator at the start, or from the seed in a simulation.
package struct SecretKey: Equatable, Sendable {
  package var low: UInt64
  package var high: UInt64

  package init(low: UInt64, high: UInt64) {
    self.low = low
    self.high = high
  }

  /// A separate key for one purpose, so that one use reveals nothing about another. The new key consists of the hashes
  /// of two numbers near `UInt64.max`. Small numbers would not be safe, because the hashes of 1, 2, 3 … are sent in the
  /// clear as nonces.
  package func derived(for purpose: UInt64) -> SecretKey {
    let input = UInt64.max - purpose &* 2
    return SecretKey(low: SipHash.hash(of: input, key: self), high: SipHash.hash(of: input &- 1, key: self))
  }
}

/// SipHash-2-4 (Aumasson, Bernstein 2012, section 2): 64 bits that depend on the key and on all of the input.
package struct SipHash: Sendable {
  private var v0: UInt64
  private var v1: UInt64
  private var v2: UInt64
  private var v3: UInt64

  private init(_ key: SecretKey) {
    // The paper's constants: "somepseudorandomlygeneratedbytes" in ASCII.
    v0 = key.low ^ 0x736F_6D65_7073_6575
    v1 = key.high ^ 0x646F_7261_6E64_6F6D
    v2 = key.low ^ 0x6C79_6765_6E65_7261
    v3 = key.high ^ 0x7465_6462_7974_6573
  }

  /// The hash of one number, as its eight bytes in little-endian order.
  package static func hash(of word: UInt64, key: SecretKey) -> UInt64 {
    var state = SipHash(key)
    state.compress(word)
    return state.finish(length: 8, rest: 0)
  }

  /// The hash of an address and its port.
  static func hash(of address: Address, key: SecretKey) -> UInt64 {
    var state = SipHash(key)
    state.compress(address.high)
    state.compress(address.low)
    // 16 bytes of address, and 2 of port.
    return state.finish(length: 18, rest: UInt64(address.port))
  }

  /// The hash of any bytes. It is not generic, because that would be fifty times slower in a debug build.
  package static func hash(of bytes: ArraySlice<UInt8>, key: SecretKey) -> UInt64 {
    var state = SipHash(key)
    var word: UInt64 = 0
    var bytesInWord: UInt64 = 0
    for byte in bytes {
      word |= UInt64(byte) << (8 * bytesInWord)
      bytesInWord += 1
      if bytesInWord == 8 {
        state.compress(word)
        word = 0
        bytesInWord = 0
      }
    }
    return state.finish(length: bytes.count, rest: word)
  }

  /// Absorbs eight bytes: two rounds.
  private mutating func compress(_ word: UInt64) {
    v3 ^= word
    round()
    round()
    v0 ^= word
  }

  /// Absorbs the remaining bytes and the length, and runs the four final rounds.
  private mutating func finish(length: Int, rest: UInt64) -> UInt64 {
    let lengthInTopByte = UInt64(truncatingIfNeeded: length) << 56
    compress(lengthInTopByte | rest)
    v2 ^= 0xFF
    for _ in 0..<4 { round() }
    return v0 ^ v1 ^ v2 ^ v3
  }

  private mutating func round() {
    v0 &+= v1
    v1 = SipHash.rotateLeft(v1, 13) ^ v0
    v0 = SipHash.rotateLeft(v0, 32)
    v2 &+= v3
    v3 = SipHash.rotateLeft(v3, 16) ^ v2
    v0 &+= v3
    v3 = SipHash.rotateLeft(v3, 21) ^ v0
    v2 &+= v1
    v1 = SipHash.rotateLeft(v1, 17) ^ v2
    v2 = SipHash.rotateLeft(v2, 32)
  }

  private static func rotateLeft(_ word: UInt64, _ bits: UInt64) -> UInt64 { (word << bits) | (word >> (64 - bits)) }
}

/// The nonces of one process: the hashes of 1, 2, 3 … under its key. Knowing some says nothing about the others.
struct Nonces: Sendable {
  private let key: SecretKey
  private var count: UInt64 = 0

  init(key: SecretKey) { self.key = key }

  /// The next nonce. It is never zero, because zero marks a datagram that wants no response.
  mutating func next() -> UInt64 {
    count &+= 1
    return max(1, SipHash.hash(of: count, key: key))
  }
}
