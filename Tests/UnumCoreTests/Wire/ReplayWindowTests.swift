// Which numbered datagrams a node accepts: each one once, and none that is too old to check.

import Testing

@testable import UnumCore

struct ReplayWindowTests {
  /// The naive model: a set of every number that arrived.
  private struct Model {
    var floor: UInt64 = 0
    var isSoon = false
    var highest: UInt64
    var seen: Set<UInt64>

    init(at number: UInt64) { (highest, seen) = (number, [number]) }

    mutating func take(_ number: UInt64) -> Bool {
      let isLate = isSoon && number + 128 > floor
      let isOld = number <= floor && !isLate || number + ReplayWindow.size <= highest
      guard !isOld, seen.insert(number).inserted else { return false }
      highest = max(highest, number)
      return true
    }
  }

  /// Steps of all sizes, back and forth, from several places in a block and near the end of the range.
  @Test(arguments: [1, 63, 64, 1000, 1 << 40] as [UInt64])
  func `the window agrees with a set of all numbers`(first: UInt64) {
    var generator = Generator(seed: first)
    for _ in 0..<50 {
      var (window, model) = (ReplayWindow(at: first), Model(at: first))
      for step in 0..<2000 {
        model.isSoon = (1001..<1100).contains(step)
        let reach = [3, 70, 1100, 5000][generator.below(4)]
        let number = UInt64(clamping: Int64(model.highest) + Int64(generator.below(reach) - reach * 2 / 3))
        let (isTaken, isNew) = (window.recordIfNew(number, at: Self.time(step)), model.take(number))
        #expect(isTaken == isNew, "step \(step), number \(number)")
        guard step == 1000 else { continue }
        window.markFresh(number, at: Self.time(step))
        model.floor = number
      }
    }
  }

  /// Each step takes 0.2 ms.
  private static func time(_ step: Int) -> Instant { Instant(microseconds: Int64(200 * step)) }

  /// Networks deliver a few datagrams out of order. A recorded one comes later, or was sent much earlier.
  @Test func `a datagram from before a proven one is refused, unless it is only slightly late`() {
    var window = ReplayWindow(at: 500)
    let proof = Self.time(100)
    #expect([499, 0].map { window.recordIfNew($0, at: proof) } == [true, false])
    window.markFresh(500, at: proof)
    #expect(
      [498, 499, 373, 372, 500].map { window.recordIfNew($0, at: Self.time(199)) } == [true, false, true, false, false])
    #expect([497, 501, 501].map { window.recordIfNew($0, at: Self.time(200)) } == [false, true, false])
  }

  @Test func `a late datagram may be a thousand behind`() {
    var window = ReplayWindow(at: 1)
    let oldest = 3001 - ReplayWindow.size
    #expect([3000, oldest, oldest - 1].map { window.recordIfNew($0, at: Self.time(0)) } == [true, true, false])
  }
}
