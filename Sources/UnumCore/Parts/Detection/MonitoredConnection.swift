// The TCP connection to one monitored member, and when it needs the next post.
//
// Posting a notify is the only way to open a connection, or to keep it from going idle. The posts of `NotifyTicker` do
// that too, but it chooses members at random, so in a large cluster it seldom posts to this one.

struct MonitoredConnection: Sendable {
  private enum State: Equatable, Sendable {
    /// No notify has been delivered yet on this connection.
    case connecting
    case open(since: Instant)
    /// The other side has ended the connection, and we wait before we open another.
    case ended
  }

  let address: Address
  private(set) var nextPost: Instant
  private var state = State.connecting
  /// The wait before reconnecting. It doubles because some proxies drop a connection right after each response, and
  /// each dropped connection makes us ping the member and dial its port. With a higher limit, a member whose proxy was
  /// fixed would go unmonitored for longer.
  private var reconnectBackoff = Backoff(from: .seconds(1), to: .seconds(64))

  /// How long a connection may be idle: well below the minute after which servers and balancers close one.
  private static let maximumIdleTime: Duration = .seconds(20)
  /// When to repeat a post that was not delivered: after the notifier's timeouts, which add up to 5.5 s at most.
  private static let retryInterval: Duration = .seconds(6)
  /// A connection that has lasted this long was stable, so its end resets the backoff. With a longer time, members
  /// behind a proxy with a short idle timeout would mostly go unmonitored.
  private static let stableLifetime: Duration = .seconds(5)

  init(to address: Address, at now: Instant) {
    self.address = address
    nextPost = now
  }

  mutating func notifyPosted(at now: Instant) {
    if state == .ended { state = .connecting }
    nextPost = now + Self.retryInterval
  }

  mutating func notifyDelivered(at now: Instant) {
    if state == .connecting || state == .ended { state = .open(since: now) }
    nextPost = now + Self.maximumIdleTime
  }

  mutating func connectionEnded(at now: Instant) {
    if case .open(let openedAt) = state, now - openedAt >= Self.stableLifetime { reconnectBackoff.reset() }
    state = .ended
    nextPost = now + reconnectBackoff.nextDelay()
  }

  /// Skips the wait before reconnecting, because the member may just have restarted.
  mutating func reconnectIfEnded(at now: Instant) {
    if state == .ended { nextPost = now }
  }
}
