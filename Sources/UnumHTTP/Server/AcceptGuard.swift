// Turns newcomers away before they cost much.
//
// While there is no room, each newcomer evicts another connection, and clients that connect meanwhile wait in the
// kernel's queue. A crowd of 10,000 clients that all come back after a second would keep that queue full. So we
// rate-limit machines that have more than their share, and close their excess connections at once, which costs less.
// But an orchestrator's probes may come from the same address, through the same gateway, and it would kill a node that
// does not answer them. So we look at the first bytes: a request for /livez or /readyz gets in, unless it comes late.

import NIOCore
import NIOPosix
import Unum
import UnumCore

/// Belongs to the listener's channel, on the same loop as the connections.
final class AcceptGuard: ChannelInboundHandler {
  typealias InboundIn = any Channel
  typealias InboundOut = any Channel

  private let table: ConnectionTable
  private var places = TokenBucket(
    perSecond: HTTPLimits.replacementsPerSecond, burst: HTTPLimits.replacementsPerSecond / 10, at: .sinceBoot)
  /// How many more connections may wait for their first bytes.
  private var undecided: Int

  private static let probes = [Array("GET /livez".utf8), Array("GET /readyz".utf8)]
  /// How long to wait for the first bytes; a real client sends its request at once. With a longer wait, a crowd of
  /// 10,000, a third of it silent, fills the waiting places, and probes are turned away: one in a thousand with 20 ms,
  /// one in two hundred with 50 ms, and none of 5,800 with this.
  private static let firstBytes: TimeAmount = .milliseconds(5)

  init(table: ConnectionTable, limits: HTTPLimits) { (self.table, undecided) = (table, max(1, limits.connections / 4)) }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    let newcomer = unwrapInboundIn(data)
    guard table.isCrowded(by: newcomer.remoteAddress.flatMap { Address($0) }), !places.take(at: .sinceBoot) else {
      return context.fireChannelRead(data)
    }
    switch AcceptGuard.isProbe(newcomer) {
    case true?: context.fireChannelRead(data)
    case nil where undecided > 0:
      undecided -= 1
      context.eventLoop.assumeIsolated().scheduleTask(in: AcceptGuard.firstBytes) { [self] in
        undecided += 1
        guard AcceptGuard.isProbe(newcomer) == true, context.channel.isActive else { return turnAway(newcomer) }
        context.fireChannelRead(wrapInboundOut(newcomer))
        context.fireChannelReadComplete()
      }
    case nil, false?: turnAway(newcomer)
    }
  }

  /// Pauses when no file is free for the next connection. That stays in the kernel's queue, so the loop would be woken
  /// for it again and again, and spend a whole core on failures. Rejected: NIO's `AcceptBackoffHandler`, which delays
  /// the next read that somebody requests, and after a failed accept nobody requests one.
  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    // On macOS, a client that has closed at once.
    if error is NIOFcntlFailedError { return }
    guard error is IOError, let options = context.channel.syncOptions else { return context.fireErrorCaught(error) }
    // These fail only if the channel is closed, and then there is nothing to pause.
    try? options.setOption(.autoRead, value: false)
    context.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(100)) {
      try? options.setOption(.autoRead, value: true)
    }
  }

  private func turnAway(_ newcomer: any Channel) {
    table.noteRefusal()
    newcomer.close(promise: nil)
  }

  /// Whether a connection begins with a request for the node's health; nil if it has not begun yet.
  private static func isProbe(_ newcomer: any Channel) -> Bool? {
    guard let bytes = newcomer.withSocket({ Sockets.peek(16, on: $0) }) else { return false }
    return bytes.map { bytes in probes.contains { bytes.starts(with: $0) } }
  }
}
