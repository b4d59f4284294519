import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import Unum
import UnumCore

/// A server that records everything that it receives, and responds to each request head with the same bytes.
final class RawHTTPServer: Sendable {
  struct Request {
    /// The number of the request's connection, counted from 1.
    let connection: Int
    let text: String

    var methodAndPath: Substring { text.prefix { $0 != "?" } }
  }

  /// When the server closes a connection.
  enum Closing {
    case never
    case afterResponse
    /// Without a response, like a peer that closes an idle connection just when it is reused.
    case onSecondRequest
  }

  let requests = Collected<Request>()
  /// The numbers of the connections that have ended.
  let closedConnections = Collected<Int>()
  let address: Address
  private let listener: any Channel
  private let connections = NIOLockedValueBox<[any Channel]>([])
  private let responses = NIOLockedValueBox(ResponseQueue())

  /// - Parameters:
  ///   - response: the response to every request; with nil the server stays silent.
  ///   - isHolding: whether responses wait for `release`.
  init(
    response: String? = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", closing: Closing = .never,
    isHolding: Bool = false, host: String = TestNetwork.randomHost()
  ) async throws {
    responses.withLockedValue { $0.isHolding = isHolding }
    listener = try await ServerBootstrap(group: Loopback.group)
      .childChannelInitializer { [requests, closedConnections, connections, responses] channel in
        let number = connections.withLockedValue { connections in
          connections.append(channel)
          return connections.count
        }
        channel.closeFuture.whenComplete { _ in closedConnections.add(number) }
        return channel.eventLoop.makeCompletedFuture {
          let reader = RequestReader { text, isFirst in
            requests.add(Request(connection: number, text: text))
            if closing == .onSecondRequest, !isFirst { return channel.close(promise: nil) }
            guard let response else { return }
            let pending = Response(channel: channel, text: response, closesConnection: closing == .afterResponse)
            responses.withLockedValue { $0.sendOrHold(pending) }
          }
          try channel.pipeline.syncOperations.addHandler(reader)
        }
      }
      .bind(to: try SocketAddress(ipAddress: host, port: 0)).get()
    address = try #require(listener.localAddress.flatMap { Address($0) })
  }

  func close() async throws { try await listener.close() }

  /// Ends all connections, as the kernel does when a process ends.
  func hangUp() {
    let channels = connections.withLockedValue { $0 }
    for channel in channels { channel.close(promise: nil) }
  }

  /// Makes all later responses wait for `release`.
  func hold() { responses.withLockedValue { $0.isHolding = true } }

  /// Sends the held responses; later ones go out at once.
  func release() { responses.withLockedValue { $0.release() } }

  private struct Response {
    let channel: any Channel
    let text: String
    let closesConnection: Bool

    func send() {
      channel.writeAndFlush(ByteBuffer(string: text), promise: nil)
      if closesConnection { channel.close(promise: nil) }
    }
  }

  private struct ResponseQueue {
    var isHolding = false
    var held: [Response] = []

    mutating func sendOrHold(_ response: Response) {
      if isHolding { held.append(response) } else { response.send() }
    }

    mutating func release() {
      for response in held { response.send() }
      held = []
      isHolding = false
    }
  }

  /// Splits the bytes of one connection into request heads.
  private final class RequestReader: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private let onRequest: (_ text: String, _ isFirst: Bool) -> Void
    private var text = ""
    private var isFirst = true

    init(onRequest: @escaping (String, Bool) -> Void) { self.onRequest = onRequest }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      text += String(buffer: unwrapInboundIn(data))
      guard text.hasSuffix("\r\n\r\n") else { return }
      onRequest(text, isFirst)
      text = ""
      isFirst = false
    }
  }
}
