// Seeded randomness and hashes, which are the same in every process.

import Testing

@testable import UnumCore

struct GeneratorTests {
  /// The first numbers of the published reference for seed 1234567.
  @Test func `the generator is SplitMix64, the same in every process`() {
    var generator = Generator(seed: 1_234_567)
    let expected: [UInt64] = [
      6_457_827_717_110_365_317, 3_203_168_211_198_807_973, 9_817_491_932_198_370_423, 4_593_380_528_125_082_431,
      16_408_922_859_458_223_821,
    ]
    #expect(expected.map { _ in generator.next() } == expected)
  }

  @Test func `numbers below a bound are below it, and each is as frequent as the others`() {
    var generator = Generator(seed: 1)
    for bound in [1, 2, 3, 7, 128] {
      var counts = [Int](repeating: 0, count: bound)
      let draws = 2_000 * bound
      for _ in 0..<draws { counts[generator.below(bound)] += 1 }
      // Five standard deviations of a share of 2,000: the seed is fixed, so this cannot fail by chance.
      for count in counts { #expect(abs(count - 2_000) <= (bound == 1 ? 0 : 225)) }
    }
  }

  @Test func `a bound of zero or less gives 0, and does not trap`() {
    var generator = Generator(seed: 1)
    #expect(generator.below(0) == 0)
    #expect(generator.below(-3) == 0)
    #expect((0..<100).allSatisfy { _ in (0..<Int.max).contains(generator.below(.max)) })
  }

  @Test func `a chance comes true as often as it says`() {
    var generator = Generator(seed: 2)
    for share in [0.1, 0.5, 0.9] {
      let hits = (0..<10_000).count { _ in generator.chance(share) }
      #expect(abs(Double(hits) - share * 10_000) < 250)
    }
    #expect((0..<1_000).allSatisfy { _ in generator.chance(1) && !generator.chance(0) && generator.chance(1.5) })
  }

  @Test func `shuffling keeps every element and reaches every order`() {
    var generator = Generator(seed: 3)
    var seen: [[Int]: Int] = [:]
    for _ in 0..<6_000 {
      var list = [1, 2, 3]
      generator.shuffle(&list)
      seen[list, default: 0] += 1
    }
    #expect(seen.count == 6)
    #expect(seen.values.allSatisfy { (850...1_150).contains($0) })
    var empty: [Int] = []
    generator.shuffle(&empty)
    #expect(empty.isEmpty)
  }

  @Test func `mixing moves about half of the bits for each bit of its input`() {
    for bit in 0..<64 {
      let moved = (0..<64).map { (Hash.mix(UInt64($0) * 77) ^ Hash.mix(UInt64($0) * 77 ^ (1 << bit))).nonzeroBitCount }
      #expect((26...38).contains(moved.reduce(0, +) / moved.count))
    }
  }

  @Test func `names of clusters hash to fixed and different numbers`() {
    let names = ["unum", "unun", "", "a", "b", "ab", "ba", "Unum"]
    let hashes = names.map { Hash.of($0) }
    for (left, hash) in hashes.enumerated() { #expect(hashes.firstIndex(of: hash) == left) }
    // A change here makes old and new nodes of one cluster ignore each other.
    #expect(Hash.of("unum") == Hash.mix((0xCBF2_9CE4_8422_2325 as UInt64).hashed("unum")))
  }
}

extension UInt64 {
  /// FNV-1a, from its definition.
  fileprivate func hashed(_ text: String) -> UInt64 {
    text.utf8.reduce(self) { ($0 ^ UInt64($1)) &* 1_099_511_628_211 }
  }
}
