// SipHash, the keyed hash behind cookies and nonces.

import Testing

@testable import UnumCore

struct SipHashTests {
  /// The key of the reference implementation's vectors: the bytes 0 to 15.
  private static let key = SecretKey(low: 0x0706_0504_0302_0100, high: 0x0F0E_0D0C_0B0A_0908)

  /// The reference hashes of the bytes 0, 1, 2 and so on, by length. The last is from the paper's appendix A.
  private static let vectors: [(length: Int, hash: UInt64)] = [
    (0, 0x726F_DB47_DD0E_0E31), (1, 0x74F8_39C5_93DC_67FD), (2, 0x0D6C_8009_D9A9_4F5A), (3, 0x8567_6696_D7FB_7E2D),
    (4, 0xCF27_94E0_2771_87B7), (5, 0x1876_5564_CD99_A68D), (6, 0xCBC9_466E_58FE_E3CE), (7, 0xAB02_00F5_8B01_D137),
    (8, 0x93F5_F579_9A93_2462), (9, 0x9E00_82DF_0BA9_E4B0), (15, 0xA129_CA61_49BE_45E5),
  ]

  @Test func `the hashes are those of the reference vectors`() {
    for (length, hash) in Self.vectors {
      let message = (0..<length).map { UInt8($0) }
      #expect(SipHash.hash(of: message[...], key: Self.key) == hash, "of \(length) bytes")
    }
  }

  @Test func `a number is hashed as its eight bytes`() {
    #expect(SipHash.hash(of: 0x0706_0504_0302_0100, key: Self.key) == 0x93F5_F579_9A93_2462)
  }

  /// Otherwise a cookie for one IPv6 address would be valid for an address in another network.
  @Test func `an address is hashed as its sixteen bytes and its port`() {
    let address = Address(high: 0x0706_0504_0302_0100, low: 0x0F0E_0D0C_0B0A_0908, port: 0x1110)
    let bytes = ArraySlice<UInt8>(0..<18)

    #expect(SipHash.hash(of: address, key: Self.key) == SipHash.hash(of: bytes, key: Self.key))
  }

  @Test func `keys for different purposes differ from each other and from their parent`() {
    let keys = [Self.key] + (0..<100).map { Self.key.derived(for: $0) }
    let halves = keys.flatMap { [$0.low, $0.high] }

    #expect(Set(halves).count == halves.count)
  }

  /// Inverts `x ^ (x >> shift)`. Each iteration recovers `shift` more bits.
  private static func undoXorShift(_ value: UInt64, by shift: UInt64) -> UInt64 {
    var result = value
    for _ in 0...(64 / shift) { result = value ^ (result >> shift) }
    return result
  }

  /// The multiplicative inverse modulo 2^64, by Newton's method. Each iteration doubles the number of correct bits.
  private static func inverse(of odd: UInt64) -> UInt64 {
    var result = odd
    for _ in 0..<6 {
      let correction = 2 &- (odd &* result)
      result &*= correction
    }
    return result
  }

  /// Recovers SplitMix64's state from one output, by undoing its steps in reverse order.
  private static func state(after output: UInt64) -> UInt64 {
    var state = undoXorShift(output, by: 31)
    state &*= inverse(of: 0x94D0_49BB_1331_11EB)
    state = undoXorShift(state, by: 27)
    state &*= inverse(of: 0xBF58_476D_1CE4_E5B9)
    return undoXorShift(state, by: 30)
  }

  /// Shows that the attack in the next test would work if nonces came from the seeded generator.
  @Test func `one output of the seeded generator predicts the next`() {
    var generator = Generator(seed: 77)
    let output = generator.next()
    var predictor = Generator(seed: Self.state(after: output))

    #expect(predictor.next() == generator.next())
  }

  @Test func `a nonce predicts no later nonce, because nonces do not come from the seeded generator`() {
    var fixture = NodeFixture { $0.notifyInterval = .seconds(1000) }

    fixture.join([Peer(1), Peer(2), Peer(3)])
    let nonces = fixture.advance(by: .seconds(20)).sent(.ping).map(\.message.nonce)
    #expect(nonces.count > 40, "a probe every 400 ms")

    for (index, nonce) in nonces.enumerated() {
      var predictor = Generator(seed: Self.state(after: nonce))
      // An attacker needs many guesses, because the node also draws peers, orders and delays between two nonces.
      let guesses = Set((0..<200).map { _ in predictor.next() })
      let laterNonces = nonces.dropFirst(index + 1)
      #expect(guesses.isDisjoint(with: laterNonces))
    }
  }
}
