import NIOConcurrencyHelpers
package import Unum

/// The client at the other end of a connection. `UnumServer` keeps one for as long as the connection lasts; in an
/// application's own server each request has its own.
package final class Client: Sendable {
  /// The client's address; nil if the server does not report it.
  let address: Address?
  /// Ends the client's stream or long poll, once the client has closed its sending side, or the server stops.
  package let watchCancellation = RequestCancellation()
  /// Ends the wait for the copies of the client's write, or for its status, once the response can wait no longer.
  let writeCancellation = RequestCancellation()
  /// How many slots the client has in the `WatcherRegistry`: one while it waits.
  let slots = NIOLockedValueBox(0)
  /// Whether the client uses TLS with `UnumServer`.
  let isSecure: Bool
  /// Whether the client is on the node's own machine.
  let isLocal: Bool
  /// Whether the client is on another machine and does not use the server's TLS. Its tokens are then refused.
  let avoidsTLS: Bool

  /// Makes a client that has connected to `server`. It counts as local if it connects from that same address.
  package init(address: Address?, of server: Address? = nil, isSecure: Bool = false, isOfferedTLS: Bool = false) {
    isLocal = address.map { $0.isLoopback || $0 == server?.with(port: $0.port) } ?? false
    self.address = address
    self.isSecure = isSecure
    avoidsTLS = isOfferedTLS && !isSecure && !isLocal
  }

  package var isWaiting: Bool { slots.withLockedValue { $0 > 0 } }

  package func endAllWaits() {
    watchCancellation.cancel()
    writeCancellation.cancel()
  }

  /// The machine behind an address. As in the core's rate limits, an IPv6 /64 counts as one machine.
  static func machine(at address: Address?) -> Address {
    Address(high: address?.high ?? 0, low: address.map { $0.isIPv4 ? $0.low : 0 } ?? 0, port: 0)
  }
}
