// Replay protection for one sender: each datagram has a sequence number, and a repeated number is refused.

/// The sequence numbers that one sender has used recently, in a sliding window as in IPsec (RFC 6479).
struct ReplayWindow: Sendable {
  /// How far a datagram's number may lag behind the highest: one second of traffic at 1,000 datagrams/s. The window
  /// takes 136 bytes for each sender.
  static let size: UInt64 = 1024
  /// One block more than `size` needs, because the newest block is only partly used.
  private static let blockCount: UInt64 = size / 64 + 1

  /// How long after `markFresh` earlier datagrams are still accepted. Nearly all reordered datagrams arrive within this
  /// time, so a starting node does not refuse honest ones. A longer period would give an attacker more time to replay
  /// recorded datagrams.
  private static let gracePeriod: Duration = .milliseconds(20)
  /// How far below `floor` a late datagram's number may be. A sender uses one sequence for all receivers, so this
  /// allows for a write to a hundred members, and some pings.
  private static let maximumLateCount: UInt64 = 128

  /// A bit for each number, 64 in a block; the blocks form a ring.
  private var bits = [UInt64](repeating: 0, count: Int(blockCount))
  private var highest: UInt64
  /// The number that `markFresh` marked as fresh. It and all lower ones are refused, apart from a few late arrivals.
  private var floor: UInt64 = 0
  private var gracePeriodEnd = Instant(microseconds: .min)
  /// Whether this sender has sent a fresh datagram: one that echoed our nonce, and so cannot be a recording. Until
  /// then, any of its datagrams may be a replay from before our restart.
  private(set) var hasFreshDatagram = false

  /// Starts with the number of the first datagram that came.
  init(at number: UInt64) {
    highest = number
    mark(number)
  }

  /// Marks this number as fresh. Lower ones are refused from now on, except the last few for another 20 ms.
  mutating func markFresh(_ number: UInt64, at now: Instant) {
    floor = number
    gracePeriodEnd = now + Self.gracePeriod
    hasFreshDatagram = true
  }

  /// Records a number; false if it came before, or is too old to check. `now` is costly, and read only if needed.
  mutating func recordIfNew(_ number: UInt64, at now: @autoclosure () -> Instant) -> Bool {
    if number <= highest {
      if number <= floor {
        let isLateArrival = floor - number < Self.maximumLateCount && now() < gracePeriodEnd
        guard isLateArrival else { return false }
      }
      let isInWindow = highest - number < Self.size
      guard isInWindow, !isMarked(number) else { return false }
    } else {
      // Clear the blocks that the window slides onto.
      let newBlock = number / 64
      let oldBlock = highest / 64
      let blocksToClear = min(newBlock - oldBlock, Self.blockCount)
      for step in 0..<blocksToClear {
        let ringIndex = Int((newBlock - step) % Self.blockCount)
        bits[ringIndex] = 0
      }
      highest = number
    }
    mark(number)
    return true
  }

  private mutating func mark(_ number: UInt64) { bits[Self.block(of: number)] |= Self.mask(of: number) }
  private func isMarked(_ number: UInt64) -> Bool { bits[Self.block(of: number)] & Self.mask(of: number) != 0 }
  private static func mask(of number: UInt64) -> UInt64 { 1 << (number % 64) }
  private static func block(of number: UInt64) -> Int { Int(number / 64 % blockCount) }
}
