// The routes need each client's address, which Hummingbird's own `BasicRequestContext` does not keep.

public import Hummingbird
public import NIOCore

/// A request context with the client's address, for a router that has no context of its own.
public struct UnumRequestContext: RemoteAddressRequestContext {
  /// Hummingbird's part of every context.
  public var coreContext: CoreRequestContextStorage
  /// The address at the other end of the request's connection.
  public let remoteAddress: SocketAddress?

  /// Makes the context of a request. Hummingbird calls this.
  public init(source: ApplicationRequestContextSource) {
    coreContext = CoreRequestContextStorage(source: source)
    remoteAddress = source.channel.remoteAddress
  }
}
