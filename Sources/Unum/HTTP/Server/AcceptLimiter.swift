// Turns newcomers away before they cost much.
//
// While there is no room, each newcomer evicts another connection. That takes a tenth of a millisecond, and clients
// that connect meanwhile wait in the kernel's queue. A crowd of 10,000 clients that all come back after a second would
// keep that queue full: another client's answer took 0.15 s, because a thousand of the crowd went first. So we
// rate-limit machines that have more than their share, and close their excess connections at once, which costs less.
// But an orchestrator's probes may come from the same address, through the same gateway, and it would kill a node that
// does not answer them. So we look at the first bytes: a request for /livez or /readyz gets in, unless it comes late.
// Rejected: a shorter queue. Any client that does not fit into it waits for a whole second.

import NIOCore
import UnumCore

/// Rate-limits connections from greedy machines while there is no room. Belongs to the listener's channel.
final class AcceptLimiter: ChannelInboundHandler {
  typealias InboundIn = any Channel
  typealias InboundOut = any Channel

  private let table: ConnectionTable
  private let counts: RequestCounts
  private let limits: HTTPLimits
  private let clocks: Clocks
  private var places: TokenBucket
  /// How many connections wait for their first bytes.
  private var undecided = 0

  init(table: ConnectionTable, counts: RequestCounts, limits: HTTPLimits, clocks: Clocks = .system) {
    (self.table, self.counts, self.limits, self.clocks) = (table, counts, limits, clocks)
    let rate = limits.replacementsPerSecond
    places = TokenBucket(perSecond: rate, burst: max(1, rate / 10), at: clocks.now().monotonic)
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    let newcomer = AcceptLimiter.unwrapInboundIn(data)
    guard counts.open >= limits.connections, isGreedy(newcomer), !places.take(at: clocks.now().monotonic) else {
      return context.fireChannelRead(data)
    }
    switch AcceptLimiter.isProbe(newcomer) {
    case true?: context.fireChannelRead(data)
    case nil where undecided < max(1, limits.connections / 4): wait(for: newcomer, context)
    case nil, false?: turnAway(newcomer)
    }
  }

  private func turnAway(_ newcomer: any Channel) {
    counts.noteFull()
    newcomer.close(promise: nil)
  }

  /// A client's first bytes arrive a moment after its connection.
  private func wait(for newcomer: any Channel, _ context: ChannelHandlerContext) {
    undecided += 1
    context.eventLoop.assumeIsolated().scheduleTask(in: AcceptLimiter.retryDelay) { [self] in
      undecided -= 1
      guard AcceptLimiter.isProbe(newcomer) == true, context.channel.isActive else { return turnAway(newcomer) }
      context.fireChannelRead(AcceptLimiter.wrapInboundOut(newcomer))
    }
  }

  /// Whether a connection begins with a request for the node's health; nil if it has not begun yet.
  private static func isProbe(_ newcomer: any Channel) -> Bool? {
    guard let socket = SocketTransport(newcomer), let bytes = socket.withSocket({ Sockets.peek(longestStart, on: $0) })
    else { return false }
    return bytes.map { bytes in starts.contains { bytes.starts(with: $0) } }
  }

  private static let starts = [Array("GET /livez".utf8), Array("GET /readyz".utf8)]
  private static let longestStart = 11
  /// How long to wait for the first bytes; a real client sends its request at once. With a longer wait, a crowd of
  /// 10,000, a third of it silent, fills the waiting places, and probes are turned away: one in a thousand with 20 ms,
  /// one in two hundred with 50 ms, and none of 5,800 with this.
  private static let retryDelay: TimeAmount = .milliseconds(5)

  /// Whether the newcomer's machine has more than its share. We ask the channel's core, because the channel learns the
  /// address only once it is registered. A newcomer on another loop passes, because its machine is counted there.
  private func isGreedy(_ newcomer: any Channel) -> Bool {
    guard newcomer.eventLoop.inEventLoop, let address = try? newcomer._channelCore.remoteAddress0() else {
      return false
    }
    return table.isGreedy(Address(address), limits)
  }
}
