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
  /// Each request as it arrived, with the number of its connection.
  let requests = Collected<(connection: Int, text: String)>()
  /// The connections that have ended.
  let closed = Collected<Int>()
  let address: Address
  private let channel: any Channel
  private let children = Collected<any Channel>()
  /// Responses that wait to be released; nil if responses go out at once.
  private let held: NIOLockedValueBox<[@Sendable () -> Void]?>

  /// - Parameters:
  ///   - response: the response; with nil there is none.
  ///   - isHolding: whether responses wait for `release`.
  init(response: String?, isHolding: Bool = false, host: String = TestNetwork.randomHost()) async throws {
    let requests = self.requests
    let closed = self.closed
    let children = self.children
    let held = NIOLockedValueBox<[@Sendable () -> Void]?>(isHolding ? [] : nil)
    self.held = held
    let connections = NIOLockedValueBox(0)
    channel = try await ServerBootstrap(group: Loopback.group)
      .childChannelInitializer { child in
        let number = connections.withLockedValue { count in
          count += 1
          return count
        }
        children.add(child)
        child.closeFuture.whenComplete { _ in closed.add(number) }
        return child.eventLoop.makeCompletedFuture {
          try child.pipeline.syncOperations.addHandler(
            Recorder(connection: number, requests: requests, response: response, held: held))
        }
      }
      .bind(to: try SocketAddress(ipAddress: host, port: 0)).get()
    address = try #require(channel.localAddress.flatMap { Address($0) })
  }

  func close() async throws { try await channel.close() }

  /// Ends all connections, as the kernel does when a process ends.
  func hangUp() { for child in children.all { child.close(promise: nil) } }

  /// From now on responses wait to be released.
  func hold() { held.withLockedValue { $0 = $0 ?? [] } }

  /// Releases the responses; later ones go out at once.
  func release() {
    let held = held.withLockedValue { held in
      defer { held = nil }
      return held ?? []
    }
    for respond in held { respond() }
  }

  private final class Recorder: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private let connection: Int
    private let requests: Collected<(connection: Int, text: String)>
    private let response: String?
    private let held: NIOLockedValueBox<[@Sendable () -> Void]?>
    private var text = ""
    private var requestCount = 0

    init(
      connection: Int, requests: Collected<(connection: Int, text: String)>, response: String?,
      held: NIOLockedValueBox<[@Sendable () -> Void]?>
    ) {
      self.connection = connection
      self.requests = requests
      self.response = response
      self.held = held
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      text += String(buffer: unwrapInboundIn(data))
      guard text.hasSuffix("\r\n\r\n") else { return }
      defer { text = "" }
      guard let response else { return requests.add((connection, text)) }
      requestCount += 1
      // Like a peer that closes a kept connection just when it is used.
      if requestCount > 1, response.contains("X-Once") {
        requests.add((connection, text))
        return context.close(promise: nil)
      }
      let channel = context.channel
      let say: @Sendable () -> Void = {
        channel.writeAndFlush(ByteBuffer(string: response), promise: nil)
        if response.contains("Connection: close") { channel.close(promise: nil) }
      }
      // A test that sees the request recorded can release its response.
      let mustWait = held.withLockedValue { held in
        held?.append(say)
        return held != nil
      }
      requests.add((connection, text))
      if !mustWait { say() }
    }
  }
}
