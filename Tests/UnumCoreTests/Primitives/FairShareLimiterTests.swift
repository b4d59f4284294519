// Shares of attention: a flood uses up its own share, however many senders it seems to have.

import Testing

@testable import UnumCore

struct FairShareLimiterTests {
  private static let key = SecretKey(low: 1, high: 2)
  private func at(_ milliseconds: Int64) -> Instant { Instant(microseconds: milliseconds * 1000) }
  private func machine(_ number: UInt32) -> FairShareLimiter.Source {
    FairShareLimiter.Source(machineAt: Address(ipv4: number, port: 7946))
  }

  @Test func `a single source may take everything: the burst, and then the rate`() {
    var share = FairShareLimiter(perSecond: 100, key: Self.key, at: at(0))
    var taken = 0
    for millisecond in 0..<10_000 where share.take(for: machine(1), at: at(Int64(millisecond))) { taken += 1 }
    #expect((1_040...1_100).contains(taken), "\(taken)")
  }

  @Test(arguments: [1, 10, 40] as [UInt32])
  func `a modest source gets its share, however much one, ten or forty others take`(floods: UInt32) {
    var share = FairShareLimiter(perSecond: 100, key: Self.key, at: at(0))
    var (asked, taken) = (0, 0)
    for tick in 0..<30_000 {
      let time = Instant(microseconds: Int64(tick) * 333)
      _ = share.take(for: machine(1000 + UInt32(tick) % floods), at: time)
      // The first of forty use up the reserve at once; after a second or two it is full again.
      guard tick > 9000, tick % 3000 == 1500 else { continue }
      asked += 1
      if share.take(for: machine(7), at: time) { taken += 1 }
    }
    #expect(taken == asked)
  }

  @Test func `a flood from everywhere gets no more than the total rate`() {
    var share = FairShareLimiter(perSecond: 100, key: Self.key, at: at(0))
    let taken = (0..<30_000).count { tick in
      share.take(for: machine(UInt32(tick) &* 2_654_435_761), at: Instant(microseconds: Int64(tick) * 333))
    }
    #expect((1_090...1_100).contains(taken), "\(taken)")
  }

  @Test func `all addresses of an IPv6 network are one source, and all ports of an address`() {
    let one = Address(high: 0x2001_0DB8_0000_0001, low: 1, port: 1)
    let other = Address(high: 0x2001_0DB8_0000_0001, low: 99, port: 2)
    #expect(FairShareLimiter.Source(machineAt: one) == FairShareLimiter.Source(machineAt: other))
    #expect(FairShareLimiter.Source(exactly: one) != FairShareLimiter.Source(exactly: other))
    #expect(FairShareLimiter.Source(exactly: one) != FairShareLimiter.Source(exactly: one.with(port: 3)))
    let next = Address(high: 0x2001_0DB8_0000_0002, low: 1, port: 1)
    #expect(FairShareLimiter.Source(machineAt: one) != FairShareLimiter.Source(machineAt: next))
    #expect(machine(1) != machine(2))
  }

  @Test func `a source shares a slot with a flood for a minute at most, and under another key not at all`() {
    /// Whether a flood of the first keeps the second out in this minute.
    func isKeptOut(_ number: UInt32, inMinute minute: Int64, key: SecretKey) -> Bool {
      var share = FairShareLimiter(perSecond: 100, key: key, at: at(minute * 60_000))
      for _ in 0..<200 { _ = share.take(for: machine(1), at: at(minute * 60_000)) }
      return !share.take(for: machine(number), at: at(minute * 60_000))
    }
    let sharing = (2...20_000).first { isKeptOut($0, inMinute: 5, key: Self.key) }
    #expect(sharing != nil)
    #expect(sharing.map { isKeptOut($0, inMinute: 6, key: Self.key) } == false)
    #expect(sharing.map { isKeptOut($0, inMinute: 5, key: SecretKey(low: 3, high: 4)) } == false)
  }
}
