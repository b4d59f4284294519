import NIOConcurrencyHelpers
package import NIOCore
package import Unum

/// The client at the other end of a connection. `UnumServer` keeps one for as long as the connection lasts; in an
/// application's own server each request has its own.
package final class Client: Sendable {
  /// The client's address; nil if the server does not report it.
  let address: Address?
  /// Ends the client's stream or long poll, once the client has closed its sending side, or the server stops.
  package let watchCancellation = RequestCancellation()
  /// Ends the client's other waits (for copies, `seen=` or `/status`) when the connection has to close.
  let requestCancellation = RequestCancellation()
  /// How many slots the client has in the `WatcherRegistry`: one while it waits.
  let slotCount = NIOLockedValueBox(0)
  /// Whether the client uses TLS with `UnumServer`.
  let isSecure: Bool
  /// Whether the client is on the node's own machine.
  let isLocal: Bool
  /// Whether the client is on another machine and does not use the server's TLS. Its tokens are then refused.
  let avoidsTLS: Bool
  /// The event loop of the client's connection to `UnumServer`.
  let loop: (any EventLoop)?

  /// Makes a client that has connected to `server`. It counts as local if it connects from loopback, from the
  /// server's own IP address, or over a Unix socket.
  package init(
    address: Address?, of server: Address? = nil, usesUnixSocket: Bool = false, isSecure: Bool = false,
    isOfferedTLS: Bool = false, on loop: (any EventLoop)? = nil
  ) {
    if let address {
      // Giving both addresses the same port compares only their IP addresses.
      isLocal = address.isLoopback || address == server?.with(port: address.port)
    } else {
      isLocal = usesUnixSocket
    }
    self.address = address
    self.isSecure = isSecure
    self.loop = loop
    avoidsTLS = isOfferedTLS && !isSecure && !isLocal
  }

  package var isWaiting: Bool { slotCount.withLockedValue { $0 > 0 } }

  package func endAllWaits() {
    watchCancellation.cancel()
    requestCancellation.cancel()
  }

  /// A key for the machine behind an address. As in the core's rate limits, an IPv6 /64 counts as one machine.
  static func machine(at address: Address?) -> Address {
    // All clients with unknown addresses count as one machine.
    guard let address else { return Address(high: 0, low: 0, port: 0) }
    let low = address.isIPv4 ? address.low : 0
    return Address(high: address.high, low: low, port: 0)
  }
}
