// One port of a server: it accepts connections, and at a stop lets them finish.
//
// Rejected: Hummingbird's `Server`, which takes only names, and has the system look up even a literal address. That
// fails for `::1` on a machine whose other addresses are all IPv4, as in most containers.

import Logging
import NIOCore
import NIOExtras
import NIOPosix
import ServiceLifecycle
import Unum

/// A bound TCP socket. It must be served, which also closes it.
struct Listener {
  private let socket: NIOAsyncChannel<ConnectionFactory.Value, Never>
  private let quiescing: ServerQuiescingHelper
  private let connections: ConnectionFactory
  private let logger: Logger

  init(
    at address: Address, for connections: ConnectionFactory, table: NIOLoopBound<ConnectionTable>, limits: HTTPLimits,
    logger: Logger
  ) async throws {
    let quiescing = ServerQuiescingHelper(group: table.eventLoop)
    self.quiescing = quiescing
    self.connections = connections
    self.logger = logger
    socket = try await ServerBootstrap(group: table.eventLoop)
      .serverChannelOption(.backlog, value: Int32(clamping: limits.connections))
      .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
      .childChannelOption(.allowRemoteHalfClosure, value: true)
      .serverChannelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          try channel.pipeline.syncOperations.addHandlers(
            ConnectionShedder(table: table.value, limits: limits), quiescing.makeServerChannelHandler(channel: channel))
        }
      }
      .bind(to: SocketAddress(address)) { connections.setup(channel: $0, logger: logger) }
  }

  /// The bound address, with the real port.
  var address: Address? { socket.channel.localAddress.flatMap { Address($0) } }

  /// Serves until the task's cancellation, or until the last connection has ended after a graceful shutdown.
  /// - Throws: also if the system takes the socket away.
  func serve() async throws {
    try await withGracefulShutdownHandler {
      try await withThrowingDiscardingTaskGroup { tasks in
        try await socket.executeThenClose { accepted in
          for try await connection in accepted {
            tasks.addTask { await connections.handle(value: connection, logger: logger) }
          }
        }
        try Task.checkCancellation()
        guard Task.isShuttingDownGracefully else { throw ChannelError.alreadyClosed }
      }
    } onGracefulShutdown: {
      quiescing.initiateShutdown(promise: nil)
    }
  }
}
