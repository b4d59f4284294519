// Replay protection for one sender: each datagram has a sequence number, and a repeated number is refused.

/// The sequence numbers that one sender has used recently, in a sliding window as in IPsec (RFC 6479).
struct ReplayWindow: Sendable {
  /// How far a datagram's number may lag behind the highest: one second of traffic at 1,000 datagrams/s. The window
  /// takes 136 bytes for each sender.
  static let size: UInt64 = 1024
  private static let blocks: UInt64 = size / 64 + 1

  /// How long after `prove` earlier datagrams are still accepted. Nearly all reordered datagrams arrive within it, so a
  /// starting node refuses no honest ones; and it is all the time that an attacker has to replay recorded ones.
  private static let lateness: Duration = .milliseconds(20)
  /// How many numbers before the proven one may be late: enough for a write to a hundred members, and some pings.
  private static let mostLate: UInt64 = 128

  /// A bit for each number, 64 in a block; the blocks form a ring.
  private var bits = [UInt64](repeating: 0, count: Int(blocks))
  private var highest: UInt64
  /// The number that `prove` marked as fresh. It and all lower ones are refused, apart from a few late arrivals.
  private var floor: UInt64 = 0
  private var lateUntil = Instant(microseconds: .min)
  /// Whether a datagram of this sender was shown to be fresh. Until then, all may be replays from before our restart.
  private(set) var isProven = false

  /// Starts with the number of the first datagram that came.
  init(at number: UInt64) {
    highest = number
    mark(number)
  }

  /// Marks this number as fresh. Lower ones are refused from now on, except the last few for another 20 ms.
  mutating func prove(_ number: UInt64, at now: Instant) {
    floor = number
    lateUntil = now + ReplayWindow.lateness
    isProven = true
  }

  /// Records a number; false if it came before, or is too old to check. `now` is costly, and read only if needed.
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
