// What the routes know of a client's connection.

import NIOConcurrencyHelpers
import Unum

/// The other end of a connection. `UnumServer` keeps one for as long as the connection lasts; in an application's own
/// server it stands for one request.
final class Client: Sendable {
  /// Nil if the server does not say.
  let address: Address?
  /// Cancelled once the client has closed its side, or the connection has ended.
  let disconnection = Cancellation()
  /// How many slots it has in the `WatcherRegistry`: one while it waits.
  let slots = NIOLockedValueBox(0)
  /// Whether it speaks TLS with `UnumServer`.
  let isSecure: Bool
  /// Whether it is on the node's own machine.
  let isLocal: Bool
  /// Whether its tokens are refused: it is on another machine, and does not use the TLS that the server offers.
  let avoidsTLS: Bool
  /// Detects a disconnect; nil in `UnumServer`, which sees it directly.
  let inbound: DisconnectDetector?

  /// - Parameter server: the address that it has connected to. A client that asks an address of its own machine comes
  ///   from that address.
  init(
    address: Address?, of server: Address? = nil, isSecure: Bool = false, isOfferedTLS: Bool = false,
    inbound: DisconnectDetector? = nil
  ) {
    isLocal = address.map { $0.isLoopback || $0 == server?.with(port: $0.port) } ?? false
    self.inbound = inbound
    self.address = address
    self.isSecure = isSecure
    avoidsTLS = isOfferedTLS && !isSecure && !isLocal
  }

  var isWaiting: Bool { slots.withLockedValue { $0 > 0 } }

  /// Runs a long operation, and cancels `disconnection` if the client disconnects meanwhile.
  @concurrent func whileWatched<Result>(_ body: @concurrent () async throws -> Result) async rethrows -> Result {
    guard let inbound else { return try await body() }
    return try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask { [disconnection] in try? await inbound.run { disconnection.cancel() } }
      defer { tasks.cancelAll() }
      return try await body()
    }
  }

  /// The machine behind an address. As in the core's rate limits, an IPv6 /64 counts as one machine.
  static func machine(at address: Address?) -> Address {
    Address(high: address?.high ?? 0, low: address.map { $0.isIPv4 ? $0.low : 0 } ?? 0, port: 0)
  }
}
