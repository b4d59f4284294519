// Hummingbird's HTTP/1.1, with our guard in each connection's pipeline, and the client in each request's context.
//
// Each connection with TLS takes the certificate of the moment, and keeps it. Rejected: HummingbirdTLS, which fixes the
// certificate at the start.

import HTTPTypes
import Hummingbird
import HummingbirdCore
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOHTTP1
import NIOSSL
import Unum

/// The context of `UnumServer`'s own router.
struct ServerContext: RequestContext, ClientContext {
  struct Source: RequestContextSource {
    let logger: Logger
    let client: Client
  }

  var coreContext: CoreRequestContextStorage
  let client: Client

  init(source: Source) { (coreContext, client) = (CoreRequestContextStorage(source: source), source.client) }
}

/// Sets up and serves the connections of one server.
struct GuardedChannel {
  /// A connection on its way to `handle`. It may never get there, if its set-up fails or the listener closes meanwhile.
  /// NIO traps if such a channel is just dropped, so we close it.
  final class Value: Sendable {
    let http: HTTP1Channel.Value
    let client: Client
    let isHandled = NIOLockedValueBox(false)
    var channel: any Channel { http.channel }

    init(http: HTTP1Channel.Value, client: Client) { (self.http, self.client) = (http, client) }

    deinit {
      guard !isHandled.withLockedValue({ $0 }) else { return }
      _ = channel.eventLoop.makeFutureWithTask { [http] in try await http.executeThenClose { _, _ in } }
    }
  }

  private let routes: UnumRoutes
  private let isSecure: Bool
  private let certificate: NIOLockedValueBox<ServerCertificate?>
  private let responder: RouterResponder<ServerContext>
  private let table: NIOLoopBound<ConnectionTable>

  /// - Parameters:
  ///   - isSecure: whether these connections speak TLS.
  ///   - certificate: the server's, which its plain listener gets too; nil if it has no TLS.
  init(
    routes: UnumRoutes, table: NIOLoopBound<ConnectionTable>, isSecure: Bool,
    certificate: NIOLockedValueBox<ServerCertificate?>
  ) {
    (self.isSecure, self.certificate) = (isSecure, certificate)
    let router = Router(context: ServerContext.self)
    routes.add(to: router)
    (self.routes, self.table, responder) = (routes, table, router.buildResponder())
  }

  func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<Value> {
    let (address, tls) = (channel.remoteAddress.flatMap { Address($0) }, certificate.withLockedValue { $0?.context })
    let avoidsTLS = tls != nil && !isSecure && !Self.isLocal(address, on: channel)
    let client = Client(address: address, isSecure: isSecure, avoidsTLS: avoidsTLS)
    return http(for: client, logger).setup(channel: channel, logger: logger).flatMapThrowing { http in
      let value = Value(http: http, client: client)
      try channel.syncOptions?.setOption(
        .recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: HTTPLimits.read))
      try channel.syncOptions?.setOption(.maxMessagesPerRead, value: 1)
      try channel.syncOptions?.setOption(.autoRead, value: false)
      let pipeline = channel.pipeline.syncOperations
      if isSecure, let tls { try pipeline.addHandler(NIOSSLServerHandler(context: tls), position: .first) }
      let wire = try pipeline.context(handlerType: HTTPResponseEncoder.self)
      let decoder = try pipeline.handler(type: ByteToMessageHandler<HTTPRequestDecoder>.self)
      let connection = ConnectionGuard(client: client, table: table.value, wire: wire)
      try pipeline.addHandler(connection.meter, position: .before(decoder))
      try pipeline.addHandler(connection, position: .after(decoder))
      return value
    }
  }

  /// Whether a client is on this machine. One that asks an address of its own machine comes from that address.
  private static func isLocal(_ client: Address?, on channel: any Channel) -> Bool {
    guard let client else { return false }
    return client.isLoopback || client == channel.localAddress.flatMap { Address($0) }?.with(port: client.port)
  }

  func handle(value: Value, logger: Logger) async {
    value.isHandled.withLockedValue { $0 = true }
    await http(for: value.client, logger).handle(value: value.http, logger: logger)
  }

  private func http(for client: Client, _ logger: Logger) -> HTTP1Channel {
    let limits = HTTP1Channel.Configuration.DecoderConfiguration(
      maxHeaderFieldSize: HTTPLimits.head, maxHeaderListSize: HTTPLimits.head,
      maxHeaderFieldCount: HTTPLimits.fieldCount)
    return HTTP1Channel(
      responder: { (request, writer: consuming ResponseWriter, _) in
        let context = ServerContext(source: ServerContext.Source(logger: logger, client: client))
        var response = try await responder.respond(to: request, context: context)
        // Every answer of our routes has the field, so the router has found none.
        if response.status == .notFound, !response.headers.contains(.unumState) {
          response = noSuchPath(request, client)
        }
        try await writer.write(response: response.head, body: response.body)
      }, configuration: HTTP1Channel.Configuration(httpDecoderConfiguration: limits))
  }

  private func noSuchPath(_ request: Request, _ client: Client) -> Response {
    var reply = Reply(.noSuchPath, Call(.summary, request, arguments: [], client: client).format)
    routes.finish(&reply, of: nil, after: .zero)
    return request.method == .head ? reply.response.createHeadResponse() : reply.response
  }
}
