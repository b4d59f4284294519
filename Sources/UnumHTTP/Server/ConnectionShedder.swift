// Load shedding: closes excess connections right after accept, before they cost much.
//
// At the connection limit, each new connection evicts another, and clients that connect meanwhile wait in the listen
// backlog. 10,000 clients that all retry after a second would keep the backlog full. So we rate-limit machines that
// have more than their share, and close their excess connections at once, which costs less. An orchestrator's probes
// may come through the same gateway, so a connection whose first bytes ask for /livez or /readyz in time still gets in.

import NIOCore
import NIOPosix
import Unum
import UnumCore

/// A handler of the listener's channel, on the same loop as the connections.
final class ConnectionShedder: ChannelInboundHandler {
  typealias InboundIn = any Channel
  typealias InboundOut = any Channel

  private let table: ConnectionTable
  private var evictions = TokenBucket(
    perSecond: HTTPLimits.replacementsPerSecond, burst: HTTPLimits.replacementsPerSecond / 10, at: .sinceBoot)
  /// How many more connections may wait for their first bytes.
  private var undecided: Int

  private static let probes = ["GET", "HEAD", "OPTIONS"].flatMap { method in
    [Route.livez, .readyz].map { Array("\(method) \($0.specification.path)".utf8) }
  }
  /// How long to wait for the first bytes, which a real client sends at once. Longer waits use up `undecided`, and then
  /// probes are refused. With 10,000 clients, a third of them silent, that happened to 0.5 % of probes at 50 ms, to
  /// 0.1 % at 20 ms, and to none of 5,800 at 5 ms.
  private static let firstBytes: TimeAmount = .milliseconds(5)

  init(table: ConnectionTable, limits: HTTPLimits) {
    self.table = table
    undecided = max(1, limits.connections / 4)
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    let connection = unwrapInboundIn(data)
    guard table.isOverShare(by: connection.remoteAddress.flatMap { Address($0) }), !evictions.take(at: .sinceBoot)
    else {
      return context.fireChannelRead(data)
    }
    switch ConnectionShedder.isProbe(connection) {
    case true?: context.fireChannelRead(data)
    case nil where undecided > 0:
      undecided -= 1
      context.eventLoop.assumeIsolated().scheduleTask(in: ConnectionShedder.firstBytes) { [self] in
        undecided += 1
        guard ConnectionShedder.isProbe(connection) == true, context.channel.isActive else { return reject(connection) }
        context.fireChannelRead(wrapInboundOut(connection))
        context.fireChannelReadComplete()
      }
    case nil, false?: reject(connection)
    }
  }

  /// Pauses accepting when no file descriptor is left. The next connection stays in the backlog, so the loop would
  /// spend a whole core on failures. Rejected: NIO's `AcceptBackoffHandler`, which delays the next read that somebody
  /// requests, and after a failed accept nobody requests one.
  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    // On macOS, this error means that a client closed at once.
    if error is NIOFcntlFailedError { return }
    guard error is IOError, let options = context.channel.syncOptions else { return context.fireErrorCaught(error) }
    // These fail only if the channel is closed, and then there is nothing to pause.
    try? options.setOption(.autoRead, value: false)
    context.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(100)) {
      try? options.setOption(.autoRead, value: true)
    }
  }

  private func reject(_ connection: any Channel) {
    table.countRefusal()
    connection.close(promise: nil)
  }

  /// Whether a connection begins with a health probe; nil if no bytes have arrived yet.
  private static func isProbe(_ connection: any Channel) -> Bool? {
    guard let bytes = connection.withSocket({ SocketCalls.peek(16, on: $0) }) else { return false }
    return bytes.map { bytes in probes.contains { bytes.starts(with: $0) } }
  }
}
