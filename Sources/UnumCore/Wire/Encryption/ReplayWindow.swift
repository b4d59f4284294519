// Which datagrams of one sender have arrived already. Each has a number, and a recorded one that comes again is
// refused.

/// The numbers that one sender has used lately, as IPsec keeps them (RFC 6479).
struct ReplayWindow: Sendable {
  /// How far behind the highest number a datagram may come. Networks reorder a few at a time, and a member that sends a
  /// thousand a second may be a second late. With more, each of ten thousand members would cost more than these 136
  /// bytes.
  static let size: UInt64 = 1024
  private static let blocks: UInt64 = size / 64 + 1

  /// After `prove`, datagrams that were sent before it are still accepted for this long. Networks deliver nearly all
  /// reordered datagrams within it. Without it, each node that starts or restarts in a cluster would refuse a few
  /// honest datagrams. An attacker who recorded datagrams to a node before its restart has only this long to replay
  /// them.
  private static let lateness: Duration = .milliseconds(20)
  /// How many numbers before the proven one are still accepted then: enough for a write to a hundred members and some
  /// pings.
  private static let mostLate: UInt64 = 128

  /// A bit for each number, 64 in a block; the blocks form a ring.
  private var bits = [UInt64](repeating: 0, count: Int(blocks))
  private var highest: UInt64
  /// All numbers up to this one are refused, except those that are merely late.
  private var floor: UInt64 = 0
  private var lateUntil = Instant(microseconds: .min)
  /// Whether a datagram has shown that it is new. Until then somebody may be replaying the sender's datagrams to our
  /// previous process, so the node treats them as unverified.
  private(set) var isProven = false

  /// - Parameter number: the number of the first datagram that came.
  init(at number: UInt64) {
    highest = number
    mark(number)
  }

  /// The datagram with this number is new. What was sent before it is refused from now on, except the last few for
  /// another 20 ms.
  mutating func prove(_ number: UInt64, at now: Instant) {
    floor = number
    lateUntil = now + ReplayWindow.lateness
    isProven = true
  }

  /// Notes a number. Returns false if it came before, or is too old to check.
  /// - Parameter now: read only for numbers up to the proven one, because that costs time.
  mutating func take(_ number: UInt64, at now: @autoclosure () -> Instant) -> Bool {
    if number <= highest {
      let isNew = number > floor || floor - number < ReplayWindow.mostLate && now() < lateUntil
      guard isNew, highest - number < ReplayWindow.size, !isMarked(number) else { return false }
    } else {
      let steps = min(number / 64 - highest / 64, ReplayWindow.blocks)
      for step in 0..<steps { bits[Int((number / 64 - step) % ReplayWindow.blocks)] = 0 }
      highest = number
    }
    mark(number)
    return true
  }

  private mutating func mark(_ number: UInt64) { bits[ReplayWindow.block(of: number)] |= 1 << (number % 64) }
  private func isMarked(_ number: UInt64) -> Bool { bits[ReplayWindow.block(of: number)] & 1 << (number % 64) != 0 }
  private static func block(of number: UInt64) -> Int { Int(number / 64 % blocks) }
}
