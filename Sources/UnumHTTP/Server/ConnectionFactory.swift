// Hummingbird's HTTP/1.1, with an `HTTPConnection` in each connection's pipeline. Only requests that wait or stream get past it.
//
// Each TLS connection uses the certificate that is current when it opens. Rejected: HummingbirdTLS, which fixes the
// certificate at the start.

import HummingbirdCore
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOHTTP1
import NIOSSL
import Unum

/// Where an `HTTPConnection` leaves the request that Hummingbird's task is to finish.
typealias Handover = NIOLockedValueBox<(request: RouteRequest, result: RouteResult)?>

/// Sets up and serves the connections of one server.
struct ConnectionFactory {
  /// A connection on its way to `handle`. It may never get there, if its set-up fails or the listener closes meanwhile.
  /// NIO traps if such a channel is just dropped, so we close it.
  final class Value: Sendable {
    let http: HTTP1Channel.Value
    let handover: Handover
    let isHandled = NIOLockedValueBox(false)
    var channel: any Channel { http.channel }

    init(http: HTTP1Channel.Value, handover: Handover) {
      self.http = http
      self.handover = handover
    }

    deinit {
      guard !isHandled.withLockedValue({ $0 }) else { return }
      _ = channel.eventLoop.makeFutureWithTask { [http] in try await http.executeThenClose { _, _ in } }
    }
  }

  private let routes: UnumRoutes
  private let isSecure: Bool
  private let certificate: NIOLockedValueBox<ServerCertificate?>
  private let table: NIOLoopBound<ConnectionTable>

  /// - Parameters:
  ///   - isSecure: whether these connections speak TLS.
  ///   - certificate: the server's, which its plain listener gets too; nil if it has no TLS.
  init(
    routes: UnumRoutes, table: NIOLoopBound<ConnectionTable>, isSecure: Bool,
    certificate: NIOLockedValueBox<ServerCertificate?>
  ) {
    self.routes = routes
    self.table = table
    self.isSecure = isSecure
    self.certificate = certificate
  }

  func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<Value> {
    let address = channel.remoteAddress.flatMap { Address($0) }
    let tls = certificate.withLockedValue { $0?.context }
    let client = Client(
      address: address, of: channel.localAddress.flatMap { Address($0) }, isSecure: isSecure, isOfferedTLS: tls != nil)
    let handover = Handover(nil)
    return http(handover).setup(channel: channel, logger: logger).flatMapThrowing { http in
      let value = Value(http: http, handover: handover)
      try channel.syncOptions?.setOption(
        .recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: HTTPLimits.read))
      try channel.syncOptions?.setOption(.maxMessagesPerRead, value: 1)
      try channel.syncOptions?.setOption(.autoRead, value: false)
      let pipeline = channel.pipeline.syncOperations
      if isSecure, let tls { try pipeline.addHandler(NIOSSLServerHandler(context: tls), position: .first) }
      let wire = try pipeline.context(handlerType: HTTPResponseEncoder.self)
      let decoder = try pipeline.handler(type: ByteToMessageHandler<HTTPRequestDecoder>.self)
      let connection = HTTPConnection(client: client, table: table.value, wire: wire, handover: handover)
      try pipeline.addHandler(connection.meter, position: .before(decoder))
      try pipeline.addHandler(connection, position: .after(decoder))
      return value
    }
  }

  func handle(value: Value, logger: Logger) async {
    value.isHandled.withLockedValue { $0 = true }
    await http(value.handover).handle(value: value.http, logger: logger)
  }

  private func http(_ handover: Handover) -> HTTP1Channel {
    let limits = HTTP1Channel.Configuration.DecoderConfiguration(
      maxHeaderFieldSize: HTTPLimits.head, maxHeaderListSize: HTTPLimits.head,
      maxHeaderFieldCount: HTTPLimits.fieldCount)
    return HTTP1Channel(
      responder: { (_, writer: consuming ResponseWriter, _) in
        guard let (request, result) = handover.withLockedValue({ $0.take() }) else {
          throw ChannelError.ioOnClosedChannel
        }
        let response = await routes.response(to: request, from: result)
        try await writer.write(response: response.head, body: response.body)
      }, configuration: HTTP1Channel.Configuration(httpDecoderConfiguration: limits))
  }
}
