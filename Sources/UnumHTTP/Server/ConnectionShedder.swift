// Load shedding: closes excess connections right after accept, before they cost much.
//
// At the connection limit, each new connection evicts another, and clients that connect meanwhile wait in the listen
// backlog. 10,000 clients that all retry after a second would keep the backlog full. So we rate-limit machines that
// have more than their share, and close their excess connections at once, which is cheaper than an eviction.
//
// An orchestrator's health probes may come through the same gateway as the flood, and so from the same address. We
// therefore peek at a connection's first bytes, and admit it if it asks for /livez or /readyz.

import NIOCore
import NIOPosix
import Unum
import UnumCore

/// A handler of the listener's channel, on the same loop as the connections.
final class ConnectionShedder: ChannelInboundHandler {
  typealias InboundIn = any Channel
  typealias InboundOut = any Channel

  /// What a connection's first bytes show.
  private enum FirstBytes { case healthProbe, other, notArrived }

  private let table: ConnectionTable
  private var evictionBudget = TokenBucket(
    perSecond: HTTPLimits.replacementsPerSecond, burst: HTTPLimits.replacementsPerSecond / 10, at: .sinceBoot)
  /// How many more connections may wait for their first bytes.
  private var freeWaitingSlots: Int

  /// How the request line of a health probe begins.
  private static let probePrefixes = ["GET", "HEAD", "OPTIONS"].flatMap { method in
    [Route.livez, .readyz].map { Array("\(method) \($0.specification.path)".utf8) }
  }
  /// How long to wait for the first bytes, which a real client sends at once. Longer waits use up the slots, and then
  /// probes are refused. With 10,000 clients, a third of them silent, that happened to 0.5 % of probes at 50 ms, to
  /// 0.1 % at 20 ms, and to none of 5,800 at 5 ms.
  private static let firstBytesTimeout: TimeAmount = .milliseconds(5)
  /// Enough bytes for the longest of `probePrefixes`.
  private static let peekSize = 16
  /// How long to pause after a failed accept.
  private static let acceptBackoff: TimeAmount = .milliseconds(100)

  init(table: ConnectionTable, limits: HTTPLimits) {
    self.table = table
    freeWaitingSlots = max(1, limits.connections / 4)
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    let connection = unwrapInboundIn(data)
    let address = connection.remoteAddress.flatMap { Address($0) }
    guard table.isFullAndOverShare(for: address) else { return context.fireChannelRead(data) }
    let isWithinRateLimit = evictionBudget.take(at: .sinceBoot)
    if isWithinRateLimit { return context.fireChannelRead(data) }

    switch Self.firstBytes(of: connection) {
    case .healthProbe: context.fireChannelRead(data)
    case .notArrived where freeWaitingSlots > 0: decideLater(about: connection, context: context)
    case .notArrived, .other: reject(connection)
    }
  }

  /// Waits briefly for the connection's first bytes, and admits it only if they are a health probe.
  private func decideLater(about connection: any Channel, context: ChannelHandlerContext) {
    freeWaitingSlots -= 1
    context.eventLoop.assumeIsolated().scheduleTask(in: Self.firstBytesTimeout) { [self] in
      freeWaitingSlots += 1
      let isProbe = Self.firstBytes(of: connection) == .healthProbe
      guard isProbe, context.channel.isActive else { return reject(connection) }
      context.fireChannelRead(wrapInboundOut(connection))
      context.fireChannelReadComplete()
    }
  }

  /// Pauses accepting when no file descriptor is left. A connection that we fail to accept stays in the backlog, so the
  /// loop would otherwise retry without end, and use a whole core. Rejected: NIO's `AcceptBackoffHandler`. It works by
  /// delaying the next call of `read()`, but no such call follows a failed accept.
  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    // On macOS, this error means that a client closed at once.
    if error is NIOFcntlFailedError { return }
    guard error is IOError, let options = context.channel.syncOptions else { return context.fireErrorCaught(error) }
    // These fail only if the channel is closed, and then there is nothing to pause.
    try? options.setOption(.autoRead, value: false)
    context.eventLoop.assumeIsolated().scheduleTask(in: Self.acceptBackoff) {
      try? options.setOption(.autoRead, value: true)
    }
  }

  private func reject(_ connection: any Channel) {
    table.countRefusal()
    connection.close(promise: nil)
  }

  private static func firstBytes(of connection: any Channel) -> FirstBytes {
    let firstBytes = connection.withSocket { socket -> FirstBytes in
      guard let bytes = SocketCalls.peek(peekSize, on: socket) else { return .notArrived }
      let isProbe = probePrefixes.contains { bytes.starts(with: $0) }
      return isProbe ? .healthProbe : .other
    }
    return firstBytes ?? .other  // The channel has no socket.
  }
}
