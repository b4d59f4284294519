// A request context for routers without sockets, whose client is wherever the test says.

import Hummingbird
import NIOCore

/// Where the client of a `PlacedContext` seems to be.
protocol ClientPlace {
  /// Nil if the server does not know it.
  static var address: SocketAddress? { get }
}

struct PlacedContext<Place: ClientPlace & Sendable>: RemoteAddressRequestContext {
  var coreContext: CoreRequestContextStorage
  var remoteAddress: SocketAddress? { Place.address }

  init(source: ApplicationRequestContextSource) { coreContext = CoreRequestContextStorage(source: source) }
}

enum OnLoopback: ClientPlace {
  static var address: SocketAddress? { try? SocketAddress(ipAddress: "127.0.0.1", port: 50_000) }
}

/// A public address, from a range that is reserved for documents.
enum FarAway: ClientPlace {
  static var address: SocketAddress? { try? SocketAddress(ipAddress: "203.0.113.7", port: 50_000) }
}

enum InPrivateNetwork: ClientPlace {
  static var address: SocketAddress? { try? SocketAddress(ipAddress: "10.0.0.7", port: 50_000) }
}

enum OnUnixSocket: ClientPlace {
  static var address: SocketAddress? { try? SocketAddress(unixDomainSocketPath: "client") }
}

enum AtUnknownAddress: ClientPlace {
  static var address: SocketAddress? { nil }
}
