// What the routes know of a client's connection.

import NIOConcurrencyHelpers
package import Unum

/// The other end of a connection. `UnumServer` keeps one for as long as the connection lasts; in an application's own
/// server it stands for one request.
package final class Client: Sendable {
  /// Nil if the server does not say.
  let address: Address?
  /// Ends the client's waits. It is cancelled once the client has closed its side, or the server stops.
  package let cancellation = Cancellation()
  /// How many slots it has in the `WatcherRegistry`: one while it waits.
  let slots = NIOLockedValueBox(0)
  /// Whether it speaks TLS with `UnumServer`.
  let isSecure: Bool
  /// Whether it is on the node's own machine.
  let isLocal: Bool
  /// Whether its tokens are refused: it is on another machine, and does not use the TLS that the server offers.
  let avoidsTLS: Bool

  /// - Parameter server: the address that it has connected to. A client that asks an address of its own machine comes
  ///   from that address.
  package init(address: Address?, of server: Address? = nil, isSecure: Bool = false, isOfferedTLS: Bool = false) {
    isLocal = address.map { $0.isLoopback || $0 == server?.with(port: $0.port) } ?? false
    self.address = address
    self.isSecure = isSecure
    avoidsTLS = isOfferedTLS && !isSecure && !isLocal
  }

  /// Whether it has a watcher's slot.
  package var isWaiting: Bool { slots.withLockedValue { $0 > 0 } }

  /// The machine behind an address. As in the core's rate limits, an IPv6 /64 counts as one machine.
  static func machine(at address: Address?) -> Address {
    Address(high: address?.high ?? 0, low: address.map { $0.isIPv4 ? $0.low : 0 } ?? 0, port: 0)
  }
}
