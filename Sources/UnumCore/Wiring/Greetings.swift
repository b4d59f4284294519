// Reached before used, for the parts that would otherwise ask a member many times a second. A member that we only presume
// may be a third party that a liar has named.

/// The presumed members that any of those parts has pinged lately.
struct Greetings: Equatable, Sendable {
  private var greeted: [Address] = []
  private var forgetAt = Instant(microseconds: 0)

  /// Whether this member may get a ping now. If it is only presumed, that uses up its turn.
  mutating func allow(_ address: Address, _ context: Context) -> Bool {
    guard context.isPresumed(address) else { return true }
    if forgetAt <= context.time { (greeted, forgetAt) = ([], context.time + Greetings.interval) }
    guard !greeted.contains(address) else { return false }
    greeted.append(address)
    return true
  }

  /// Eight tries within a client's deadline, and 500 bytes a second at most.
  private static let interval: Duration = .milliseconds(250)
}
