// Leaving gracefully: announce it, wait for confirmations, stop. The others then know within a round trip, and nobody
// declares the node dead. Without the confirmations, one lost datagram would make it look like a crash.

struct GracefulLeave: Sendable {
  private(set) var isUnderWay = false
  private(set) var isOver = false
  /// The members that have acknowledged the announcement, each listed once.
  private(set) var confirmed: [Address] = []
  private var giveUpAt = Instant.distantFuture
  private var announceAt = Instant.distantFuture

  /// How many members must confirm that we leave.
  private static let requiredConfirmations = 3

  /// When the next announcement or the end is due. The end is due at once if enough members have confirmed.
  func deadline(_ context: Context) -> Instant {
    guard isUnderWay, !isOver else { return .distantFuture }
    if isConfirmed(context) { return context.time }
    return min(giveUpAt, announceAt)
  }

  mutating func begin(at now: Instant, _ settings: Settings) {
    isUnderWay = true
    announceAt = now
    giveUpAt = now + settings.leaveTimeout
  }

  mutating func ackReceived(from member: Address) {
    if !confirmed.contains(member) { confirmed.append(member) }
  }

  /// Announces that we are leaving, and ends when enough members know or the time is over.
  mutating func advance(_ context: Context, using generator: inout Generator, into outbox: inout Outbox) {
    guard isUnderWay, !isOver else { return }
    if isConfirmed(context) || giveUpAt <= context.time {
      isOver = true
      return outbox.emit(.left(confirmed: confirmed.count))
    }
    guard announceAt <= context.time else { return }
    announceAt = context.time + GracefulLeave.interval
    let informed = confirmed + [context.localAddress]
    let peers = context.members.random(GracefulLeave.requiredConfirmations + 1, using: &generator) {
      $0.state == .alive && $0.isReached && !informed.contains($0.address)
    }
    for peer in peers {
      var ping = Outgoing(body: .ping(target: peer), destination: peer, purpose: .farewell)
      ping.priorityRecords = [context.ownRecord]
      outbox.send(ping)
    }
  }

  /// Whether enough members know. We are no longer active in our own list, so `activeCount` counts the others.
  private func isConfirmed(_ context: Context) -> Bool {
    confirmed.count >= min(GracefulLeave.requiredConfirmations, context.members.activeCount)
  }

  /// The time between two announcements: several round trips of a LAN; ten announcements fit in before we give up.
  private static let interval: Duration = .milliseconds(100)
}
