// The laws of the value: in whatever order stamps come, the result is the same. The tests cover a small domain
// exhaustively, with every corner in it, because a law that holds for random stamps may still fail at an edge.

import Testing

@testable import UnumCore

struct StampTests {
  private static let generations: [UInt64] = [0, 1, 2, 1 << 52, (1 << 53) - 1, 1 << 53]
  private static let values: [Int64] = [.min, -1, 0, 1, 42, .max]
  /// In ascending order.
  private static let stamps = generations.flatMap { generation in
    values.map { Stamp(generation: generation, value: $0) }
  }

  private static let context = Context.withPeers(0)

  /// What a new register holds after it has merged `stamps` in turn.
  private static func merged(_ stamps: Stamp...) -> Stamp {
    var register = Register(at: start)
    for stamp in stamps { _ = register.merge(stamp, age: .unknown, context) }
    return register.stamp
  }

  @Test func `stamps are totally ordered, by generation and then by value`() {
    for (indexOfA, a) in Self.stamps.enumerated() {
      for (indexOfB, b) in Self.stamps.enumerated() {
        #expect((a < b) == (indexOfA < indexOfB))
        #expect((a == b) == (indexOfA == indexOfB))
      }
    }
  }

  @Test func `merging is commutative, associative and idempotent`() {
    // The third stamp is one of only four: the least, two in between, and the greatest.
    let sample = [0, 7, 20, 35].map { Self.stamps[$0] }
    for a in Self.stamps {
      #expect(Self.merged(a, a) == Self.merged(a))
      for b in Self.stamps {
        #expect(Self.merged(a, b) == Self.merged(b, a))
        for c in sample {
          // Generation 0 means that nothing was written, so a register ignores such a stamp.
          let written = [a, b, c].filter { $0.generation > 0 }
          let greatest = written.max() ?? .initial
          #expect(Self.merged(a, b, c) == greatest)
          #expect(Self.merged(c, b, a) == Self.merged(a, b, c))
        }
      }
    }
  }

  @Test(arguments: ["7", "7.5.1", "7.", ".5"])
  func `the text of a stamp without a timer has exactly two numbers`(text: String) {
    #expect(Stamp(text: text) == nil)
    #expect(Stamp(text: "7.5") == Stamp(generation: 7, value: 5))
  }

  @Test func `a stamp describes itself in words`() {
    #expect("\(Stamp(generation: 7, value: 5))" == "5 of generation 7")
    let timer = Stamp.Timer(duration: .seconds(1800), then: 0)
    #expect("\(Stamp(generation: 7, value: 5, timer: timer))" == "5 of generation 7 (for 30m, then 0)")
  }
}
