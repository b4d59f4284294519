// Which numbered datagrams a node accepts: each one once, and none that is too old to check.
//
// A datagram is *fresh* if it echoes the receiver's nonce, so that it cannot be a replay. Lower numbers are refused
// from then on, apart from a short grace period. `start` is time zero.

import Testing

@testable import UnumCore

struct ReplayWindowTests {
  /// For this long after a datagram is proven fresh, slightly earlier datagrams are still accepted.
  private static let gracePeriod = Duration.milliseconds(20)
  /// In the grace period, a datagram must be less than this many numbers before the fresh one.
  private static let maximumReordering: UInt64 = 128

  /// The naive model: a set of every number that arrived.
  private struct Model {
    private(set) var highest: UInt64
    private var seen: Set<UInt64>
    private var freshNumber: UInt64 = 0
    private var graceEnd = start

    init(at number: UInt64) {
      highest = number
      seen = [number]
    }

    mutating func markFresh(_ number: UInt64, at now: Instant) {
      freshNumber = number
      graceEnd = now + gracePeriod
    }

    mutating func recordIfNew(_ number: UInt64, at now: Instant) -> Bool {
      if number <= freshNumber {
        guard now < graceEnd, freshNumber - number < maximumReordering else { return false }
      }
      let isInWindow = number + ReplayWindow.size > highest
      guard isInWindow, !seen.contains(number) else { return false }
      seen.insert(number)
      highest = max(highest, number)
      return true
    }
  }

  /// A number near `highest` or far from it. Two of three are below it.
  private func randomNumber(around highest: UInt64, using generator: inout Generator) -> UInt64 {
    // Within a 64-bit block, across blocks, about the window's size of 1,024, and far beyond it.
    let spans = [3, 70, 1100, 5000]
    let span = spans[generator.below(spans.count)]
    let offset = generator.below(span) - span * 2 / 3
    return UInt64(clamping: Int64(highest) + Int64(offset))
  }

  /// The first numbers include both sides of a boundary between the window's 64-bit blocks.
  @Test(arguments: [1, 63, 64, 1000, 1 << 40] as [UInt64])
  func `the window agrees with a set of all numbers`(first: UInt64) {
    var generator = Generator(seed: first)
    for _ in 0..<50 {
      var window = ReplayWindow(at: first)
      var model = Model(at: first)
      for step: Int64 in 0..<2000 {
        let now = Instant(microseconds: 200 * step)
        let number = randomNumber(around: model.highest, using: &generator)
        let windowAccepts = window.recordIfNew(number, at: now)
        let modelAccepts = model.recordIfNew(number, at: now)
        #expect(windowAccepts == modelAccepts, "step \(step), number \(number)")

        // Halfway through, a datagram proves to be fresh.
        if step == 1000 {
          window.markFresh(number, at: now)
          model.markFresh(number, at: now)
        }
      }
    }
  }

  /// Networks deliver a few datagrams out of order. A replayed one comes later, or was sent much earlier.
  @Test func `a datagram from before a fresh one is refused, unless it is only slightly late`() {
    var window = ReplayWindow(at: 500)
    let proofTime = start + .milliseconds(20)
    #expect(window.recordIfNew(499, at: proofTime) == true)
    #expect(window.recordIfNew(0, at: proofTime) == false, "numbers begin at 1")

    window.markFresh(500, at: proofTime)
    let graceEnd = proofTime + Self.gracePeriod
    let inGrace = graceEnd - .microseconds(200)
    let tooEarly = 500 - Self.maximumReordering
    #expect(window.recordIfNew(498, at: inGrace) == true)
    #expect(window.recordIfNew(499, at: inGrace) == false, "a duplicate")
    #expect(window.recordIfNew(tooEarly + 1, at: inGrace) == true)
    #expect(window.recordIfNew(tooEarly, at: inGrace) == false)
    #expect(window.recordIfNew(500, at: inGrace) == false, "a duplicate")

    #expect(window.recordIfNew(497, at: graceEnd) == false)
    #expect(window.recordIfNew(501, at: graceEnd) == true)
    #expect(window.recordIfNew(501, at: graceEnd) == false, "a duplicate")
  }

  @Test func `a late datagram is accepted as long as it is within the window`() {
    var window = ReplayWindow(at: 1)
    let highest: UInt64 = 3000
    let oldest = highest - ReplayWindow.size + 1

    #expect(window.recordIfNew(highest, at: start) == true)
    #expect(window.recordIfNew(oldest, at: start) == true)
    #expect(window.recordIfNew(oldest - 1, at: start) == false)
  }
}
