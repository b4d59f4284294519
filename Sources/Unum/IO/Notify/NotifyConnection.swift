// A keep-alive connection to a peer's HTTP port. Each response is read to its end before the next request is sent. A
// response that breaks a limit, or arrives without a request, ends the connection.

package import NIOCore
import NIOHTTP1
import NIOPosix
import SystemPackage

/// How long each step of a post may take. Tests change these, so that they do not fail when the machine is busy.
package struct NotifyTimeouts: Sendable {
  /// The connect timeout. A peer in the same network accepts in milliseconds; a lost SYN is sent again after a second.
  package var connect: TimeAmount = .milliseconds(1500)
  /// The timeout for the whole response. A `/notify` needs no work; a peer that is slower than this is stalled.
  package var response: TimeAmount = .seconds(2)
  /// How long to keep an idle connection: less than the 60 s after which balancers close one, and our server's 75 s.
  /// Among 20 members, the ticker uses 19 of 20 connections again within this time.
  package var idle: TimeAmount = .seconds(55)

  package init() {}
}

/// One connection to a peer. Use it only on its loop.
final class NotifyConnection: Sendable {
  private let channel: any Channel
  private let handler: NIOLoopBound<NotifyHandler>
  private let host: String

  private init(channel: any Channel, handler: NotifyHandler, host: String) {
    self.channel = channel
    self.handler = NIOLoopBound(handler, eventLoop: channel.eventLoop)
    self.host = host
  }

  static func open(
    _ address: Address, on loop: any EventLoop, times: NotifyTimeouts
  ) -> EventLoopFuture<NotifyConnection> {
    var limits = NIOHTTPDecoderLimitConfiguration()
    limits.maxHeaderFieldSize = 8 * 1024
    limits.maxHeaderListSize = 16 * 1024
    return loop.makeCompletedFuture { try SocketAddress(address) }
      .flatMap { [limits] socket in
        ClientBootstrap(group: loop)
          .connectTimeout(times.connect)
          .channelOption(.tcpOption(.tcp_nodelay), value: 1)
          .channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
              let pipeline = channel.pipeline.syncOperations
              try pipeline.addHTTPClientHandlers(decoderLimitConfiguration: limits)
              try pipeline.addHandler(NotifyHandler())
            }
          }
          .connect(to: socket)
      }
      .flatMapThrowing { channel in
        let handler = try channel.pipeline.syncOperations.handler(type: NotifyHandler.self)
        return NotifyConnection(channel: channel, handler: handler, host: address.description)
      }
  }

  /// Whether the error means that nothing listens at the port.
  static func isRefusal(_ error: any Error) -> Bool {
    (error as? IOError)?.errnoCode == Errno.connectionRefused.rawValue
  }

  var isOpen: Bool { channel.isActive && handler.value.isReusable }

  func close() { channel.close(promise: nil) }

  func whenClosed(_ body: @escaping () -> Void) {
    channel.closeFuture.assumeIsolated().whenComplete { _ in body() }
  }

  /// Sends the request, and returns the head of the response.
  func post(
    _ uri: String, fields: HTTPHeaders = [:], body: [UInt8] = [], within time: TimeAmount
  ) -> EventLoopFuture<HTTPResponseHead> {
    var headers: HTTPHeaders = ["Host": host, "Content-Length": String(body.count)]
    headers.add(contentsOf: fields)
    let head = HTTPRequestHead(version: .http1_1, method: .POST, uri: uri, headers: headers)
    let promise = channel.eventLoop.makePromise(of: HTTPResponseHead.self)
    let handler = self.handler.value
    handler.expect(promise)
    let timeout = channel.eventLoop.assumeIsolated().scheduleTask(in: time) {
      handler.fail(NotifyError.timedOut)
    }
    promise.futureResult.whenComplete { _ in timeout.cancel() }
    channel.write(HTTPClientRequestPart.head(head), promise: nil)
    if !body.isEmpty { channel.write(HTTPClientRequestPart.body(.byteBuffer(ByteBuffer(bytes: body))), promise: nil) }
    channel.writeAndFlush(HTTPClientRequestPart.end(nil)).assumeIsolated().whenFailure { handler.fail($0) }
    return promise.futureResult
  }
}

/// Why a post got no response.
enum NotifyError: Error {
  case timedOut, tooLong, unsolicited, closed, cipherFailed
}

/// Collects one response at a time.
final class NotifyHandler: ChannelInboundHandler {
  typealias InboundIn = HTTPClientResponsePart

  private var promise: EventLoopPromise<HTTPResponseHead>?
  private var head: HTTPResponseHead?
  private var bodySize = 0
  /// Whether the next request may go out on the same connection.
  private(set) var isReusable = true

  /// The largest response body; a larger one closes the connection. The body is normally empty, but may be an error
  /// page.
  private static let maximumBodySize = 16 * 1024

  func expect(_ promise: EventLoopPromise<HTTPResponseHead>) {
    self.promise = promise
    head = nil
    bodySize = 0
  }

  /// Fails the current request, if there is one, and prevents reuse of the connection.
  func fail(_ error: any Error) {
    isReusable = false
    promise?.fail(error)
    promise = nil
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    guard promise != nil else { return failAndClose(context, NotifyError.unsolicited) }
    switch unwrapInboundIn(data) {
    case .head(let head): self.head = head
    case .body(let bytes):
      bodySize += bytes.readableBytes
      if bodySize > NotifyHandler.maximumBodySize { failAndClose(context, NotifyError.tooLong) }
    case .end:
      guard let head else { return failAndClose(context, NotifyError.unsolicited) }
      // Take the promise before the connection closes, which would otherwise fail the request.
      let promise = self.promise.take()
      if !head.isKeepAlive {
        isReusable = false
        context.close(promise: nil)
      }
      promise?.succeed(head)
    }
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) { failAndClose(context, error) }

  func channelInactive(context: ChannelHandlerContext) { fail(NotifyError.closed) }

  private func failAndClose(_ context: ChannelHandlerContext, _ error: any Error) {
    fail(error)
    context.close(promise: nil)
  }
}
