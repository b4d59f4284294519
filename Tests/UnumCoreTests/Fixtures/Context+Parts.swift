// For tests of a single part without a node: a context for it to read, and views of the outbox that it fills.

@testable import UnumCore

/// The instant at which a test's monotonic clock begins.
let start = Instant(microseconds: 0)

extension Context {
  /// The context of a node with `peers` verified peers, at `time` after the start.
  static func withPeers(_ peers: Int, at time: Duration = .zero, _ change: (inout Settings) -> Void = { _ in })
    -> Context
  {
    var settings = Settings()
    change(&settings)
    let records = (0...peers).map { Peer($0).record() }
    guard var members = Membership(of: records) else { preconditionFailure("no members") }
    for index in 0..<members.count {
      members.updateObservations(at: index) { $0.markVerified(.direct(cookie: 1)) }
    }
    return Context(
      identity: Identity(address: Peer(0).address, name: "p0", httpPort: 8080), settings: settings,
      now: Now(monotonic: start + time, wall: NodeFixture.wall), members: members)
  }
}

extension Outbox {
  /// Where each datagram goes, and why.
  var sent: [(to: Address, purpose: PendingRequests.Purpose?)] { datagrams.map { ($0.destination, $0.purpose) } }
}

extension ConnectionMonitor {
  /// A monitor that chose three of five members to connect to, one second after the start.
  static func monitoring() -> ConnectionMonitor {
    var monitor = ConnectionMonitor()
    var outbox = Outbox()
    monitor.listChanged(Context.withPeers(5))
    _ = monitor.advance(pingsNeeded: 4, Context.withPeers(5, at: .seconds(1)), into: &outbox)
    return monitor
  }
}
