// The monitored members whose connection ended, and when to connect to each again.
//
// Most connections end once: the member restarted, or a firewall forgot the connection. The next notify then opens a
// new one. But some members cannot keep one, because a proxy in front of them closes it after each answer. Each end
// costs us a ping and an attempt to connect, so for these the wait doubles each time. Meanwhile the other monitored
// members get the notifies.

struct LostConnections: Equatable, Sendable {
  private struct Lost: Equatable, Sendable {
    let address: Address
    var retryAt: Instant
    /// Whether we have reconnected.
    var isBack = false
    var backoff = LostConnections.usualWait
  }

  private var list: [Lost] = []

  /// The wait before reconnecting: from the time between two notifies up to about a minute. With more, a member whose
  /// proxy was fixed would go unmonitored for longer; with less, we would ping and connect more often in vain.
  private static let usualWait = Backoff(from: .seconds(2), to: .seconds(64))
  /// A connection that lasts this long counts as stable, so we reconnect at once when it ends.
  private static let steady: Duration = .seconds(60)

  /// Whether this member has no connection now.
  func contains(_ address: Address) -> Bool { list.contains { $0.address == address && !$0.isBack } }

  /// Records that a connection ended, and schedules the next attempt.
  mutating func add(_ address: Address, at now: Instant) {
    guard let index = list.firstIndex(where: { $0.address == address }) else {
      return list.append(Lost(address: address, retryAt: now))
    }
    guard list[index].isBack else { return }
    if now - list[index].retryAt >= LostConnections.steady {
      list[index].backoff.reset()
      list[index].retryAt = now
    } else {
      list[index].retryAt = now + list[index].backoff.wait()
    }
    list[index].isBack = false
  }

  /// The next member to connect to again, if it is time.
  mutating func next(at now: Instant) -> Address? {
    guard let index = list.firstIndex(where: { !$0.isBack && $0.retryAt <= now }) else { return nil }
    reconnect(to: list[index].address, at: now)
    return list[index].address
  }

  mutating func reconnect(to address: Address, at now: Instant) {
    guard let index = list.firstIndex(where: { $0.address == address }) else { return }
    list[index].isBack = true
    list[index].retryAt = now
  }

  /// Forgets all members except the monitored ones.
  mutating func keep(_ monitored: [Address]) { list.removeAll { !monitored.contains($0.address) } }
}
