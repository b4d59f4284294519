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
    let numbers = (0..<expected.count).map { _ in generator.next() }

    #expect(numbers == expected)
  }

  @Test func `numbers below a bound are below it, and each is as frequent as the others`() {
    var generator = Generator(seed: 1)
    for bound in [1, 2, 3, 7, 128] {
      var counts = [Int](repeating: 0, count: bound)
      let draws = 2_000 * bound
      for _ in 0..<draws { counts[generator.below(bound)] += 1 }
      // The tolerance is five standard deviations. The seed is fixed, so this cannot fail by chance.
      for count in counts { #expect(abs(count - 2_000) <= 225) }
    }
  }

  @Test func `extreme bounds do not trap, and a bound of zero or less gives 0`() {
    var generator = Generator(seed: 1)
    #expect(generator.below(0) == 0)
    #expect(generator.below(-3) == 0)

    let numbers = (0..<100).map { _ in generator.below(.max) }
    #expect(numbers.allSatisfy { (0..<Int.max).contains($0) })
  }

  @Test func `a chance comes true as often as it says`() {
    var generator = Generator(seed: 2)
    for share in [0.1, 0.5, 0.9] {
      let hits = (0..<10_000).count { _ in generator.chance(share) }
      // The tolerance is at least five standard deviations.
      #expect(abs(Double(hits) - share * 10_000) < 250)
    }
    for _ in 0..<1_000 {
      #expect(generator.chance(1) == true)
      #expect(generator.chance(0) == false)
      #expect(generator.chance(1.5) == true)
    }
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
    // Each of the six orders should come about 1,000 times.
    #expect(seen.values.allSatisfy { (850...1_150).contains($0) })

    var empty: [Int] = []
    generator.shuffle(&empty)
    #expect(empty.isEmpty)
  }

  @Test func `flipping one bit of the input flips about half of the mixed bits`() {
    // Any inputs will do.
    let inputs = (0..<64).map { UInt64($0) * 77 }
    for bit in 0..<64 {
      var flippedBits = 0
      for input in inputs {
        let changedInput = input ^ (1 << bit)
        let difference = Hash.mix(input) ^ Hash.mix(changedInput)
        flippedBits += difference.nonzeroBitCount
      }
      let average = flippedBits / inputs.count
      #expect((26...38).contains(average), "about 32 of 64")
    }
  }

  @Test func `names of clusters hash to fixed and different numbers`() {
    let names = ["unum", "unun", "", "a", "b", "ab", "ba", "Unum"]
    let hashes = names.map { Hash.of($0) }

    #expect(Set(hashes).count == names.count)
    // A change here makes old and new nodes of one cluster ignore each other.
    #expect(Hash.of("unum") == Hash.mix(fnv1a("unum")))
  }

  /// FNV-1a, from its definition.
  private func fnv1a(_ text: String) -> UInt64 {
    let offsetBasis: UInt64 = 0xCBF2_9CE4_8422_2325
    let prime: UInt64 = 1_099_511_628_211
    var hash = offsetBasis
    for byte in text.utf8 { hash = (hash ^ UInt64(byte)) &* prime }
    return hash
  }
}
