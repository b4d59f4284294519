// Pauses a listener when no file descriptor is free for the next connection.
//
// The connection stays in the kernel's queue, so the loop would be woken for it again and again, and spend a whole core
// on failures. Rejected: NIO's `AcceptBackoffHandler`. It delays the next read that somebody requests, and after a
// failed accept nobody requests one.

import NIOCore

/// Pauses after each connection that could not be accepted. Belongs to the listener's channel.
final class AcceptPause: ChannelInboundHandler {
  typealias InboundIn = any Channel

  /// With a tenth of a second, there are ten attempts a second, and a client waits no longer than that once a
  /// descriptor is free.
  static let time: TimeAmount = .milliseconds(100)

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    guard error is IOError, let options = context.channel.syncOptions else { return context.fireErrorCaught(error) }
    // These fail only if the channel is closed, and then there is nothing to pause.
    try? options.setOption(.autoRead, value: false)
    context.eventLoop.assumeIsolated().scheduleTask(in: AcceptPause.time) {
      try? options.setOption(.autoRead, value: true)
    }
  }
}
