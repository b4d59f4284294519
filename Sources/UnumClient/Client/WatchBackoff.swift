// When a watch connects to a node again, and how long it waits for the TLS handshake.
//
// After a restart, all watchers of a node queue for their handshakes. If they gave up before their turn, the node would
// work only for clients that have gone, and would never catch up.

struct WatchBackoff {
  /// The bounds of the handshake's timeout. A node with an RSA key of 4,096 bits makes 2,000 handshakes in 15 s,
  /// and more than 10,000 in 120 s.
  private static let handshakeTimes = Duration.seconds(15)...Duration.seconds(120)

  private(set) var handshakeTime = Self.handshakeTimes.lowerBound

  /// The pause before a node is asked again: short enough for a restart, and no burden for an overloaded node. The
  /// jitter spreads the watchers that lost their streams together.
  static func pause() -> Duration { .milliseconds(Int.random(in: 500...1500)) }

  /// Records how an attempt or its stream has ended.
  mutating func record(_ failure: NodeError?) {
    guard case .silence(let timeout) = failure?.cause else {
      handshakeTime = Self.handshakeTimes.lowerBound
      return
    }
    if failure?.step == .handshake { handshakeTime = min(timeout * 2, Self.handshakeTimes.upperBound) }
  }
}
