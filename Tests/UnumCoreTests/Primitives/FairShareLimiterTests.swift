// A rate limiter with a share for each source. A flood uses up only its own share.
//
// At 100 tokens a second, the burst is 100 tokens too. Half of the burst is a *reserve*, from which each source gets
// only about one token a second. Sources are hashed into *slots* by a secret key and the current minute. `start` is
// time zero.

import Testing

@testable import UnumCore

struct FairShareLimiterTests {
  private static let key = SecretKey(low: 1, high: 2)
  /// A flood sends one request in each tick.
  private let ticksPerSecond = 3000

  private func time(ofTick tick: Int) -> Instant { start + .microseconds(333 * tick) }

  private func machine(_ number: UInt32) -> FairShareLimiter.Source {
    FairShareLimiter.Source(machineAt: Address(ipv4: number, port: 7946))
  }

  @Test func `a single source may take the unreserved burst, and then the whole rate`() {
    var limiter = FairShareLimiter(perSecond: 100, key: Self.key, at: start)
    let granted = (0..<10_000).count { millisecond in
      limiter.take(for: machine(1), at: start + .milliseconds(millisecond))
    }

    // Ten seconds give 1,000 tokens, and the burst adds at most 100. One source leaves most of the reserve.
    #expect((1_040...1_100).contains(granted))
  }

  @Test(arguments: [1, 10, 40] as [UInt32])
  func `a source with one request a second is always served, although others flood`(flooderCount: UInt32) {
    var limiter = FairShareLimiter(perSecond: 100, key: Self.key, at: start)
    // Forty flooders drain the reserve at first. It needs a second or two to refill.
    let warmUpTicks = 3 * ticksPerSecond

    for tick in 0..<10 * ticksPerSecond {
      let flooder = machine(1000 + UInt32(tick) % flooderCount)
      _ = limiter.take(for: flooder, at: time(ofTick: tick))

      let isMiddleOfSecond = tick % ticksPerSecond == ticksPerSecond / 2
      if isMiddleOfSecond, tick > warmUpTicks {
        let isGranted = limiter.take(for: machine(7), at: time(ofTick: tick))
        #expect(isGranted, "at tick \(tick)")
      }
    }
  }

  @Test func `a flood from everywhere gets no more than the total rate`() {
    var limiter = FairShareLimiter(perSecond: 100, key: Self.key, at: start)
    let granted = (0..<10 * ticksPerSecond).count { tick in
      // Knuth's multiplicative hash scatters the sources over all addresses.
      let source = machine(UInt32(tick) &* 2_654_435_761)
      return limiter.take(for: source, at: time(ofTick: tick))
    }

    // Ten seconds give 1,000 tokens, and the burst adds 100.
    #expect((1_090...1_100).contains(granted))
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

  @Test func `a source shares a slot with a flood for a minute at most, and under another key not at all`() throws {
    /// Whether a flood from machine 1 blocks the machine with this number.
    func isBlocked(_ number: UInt32, inMinute minute: Int, key: SecretKey = Self.key) -> Bool {
      let now = start + .seconds(60 * minute)
      var limiter = FairShareLimiter(perSecond: 100, key: key, at: now)
      for _ in 0..<200 { _ = limiter.take(for: machine(1), at: now) }
      return !limiter.take(for: machine(number), at: now)
    }
    // Find a machine that happens to share the flooder's slot.
    let candidates: ClosedRange<UInt32> = 2...20_000
    let victim = try #require(candidates.first { isBlocked($0, inMinute: 5) })

    #expect(!isBlocked(victim, inMinute: 6))
    #expect(!isBlocked(victim, inMinute: 5, key: SecretKey(low: 3, high: 4)))
  }
}
