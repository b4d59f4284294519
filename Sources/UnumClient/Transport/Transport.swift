// Requests to single nodes, with the client's connections and credentials. Which node gets a request is decided above.

import NIOConcurrencyHelpers
import NIOCore
import NIOSSL

final class Transport: Sendable {
  struct Credentials {
    var token: String?
    /// See `ClientRequest.hasSharedToken`.
    var isTokenShared = false
    var authorities: [NIOSSLCertificate]?
    var hasNodeChain = false
  }

  /// How often a write is sent again to a node that has stalled. Each refusal closes one old connection, and the pool
  /// keeps eight by default. A higher limit would only prolong the exchange with a server that always refuses.
  private static let maximumResends = 16

  let connections: ConnectionPool
  let loop: any EventLoop
  /// How long a node may take to respond, unless the request has its own timeout.
  let timeout: Duration
  let credentials = NIOLockedValueBox(Credentials())

  init(connections: ConnectionPool, timeout: Duration, on loop: any EventLoop) {
    self.connections = connections
    self.timeout = timeout
    self.loop = loop
  }

  /// The connect timeout. The minimum of 2 s covers one lost SYN, which is resent after 1 s. It grows with `timeout`,
  /// because a user who raises that probably has a slow network.
  private var connectTime: Duration { max(.seconds(2), timeout * 0.4) }

  /// Sends a request, and returns the node's whole response. It sends a write again that the node has refused because
  /// it could not know that we still wait.
  func send(_ request: ClientRequest, to node: Endpoint) async throws(NodeError) -> ClientResponse {
    let deadline = ContinuousClock.now + (request.timeout ?? timeout)
    var request = request
    var resends = 0
    while true {
      do throws(NodeError) {
        return try await sendOnce(request, to: node)
      } catch {
        guard error.reason == .stalled, resends < Self.maximumResends, .now < deadline else { throw error }
        resends += 1
        // With a slow path or a wrong clock, each new sending time would look late too.
        request.hasSendingTime = false
      }
    }
  }

  var hasToken: Bool { credentials.withLockedValue { $0.token != nil } }

  private func sendOnce(_ request: ClientRequest, to node: Endpoint) async throws(NodeError) -> ClientResponse {
    let collected = NIOLockedValueBox<(head: NodeHeaders?, text: String)>((nil, ""))
    // The caller's task wakes only once, when the response is complete.
    let (completions, sink) = AsyncStream.makeStream(of: NodeError?.self)
    let cancel = start(request, to: node) { part in
      switch part {
      case .head(let head): collected.withLockedValue { $0.head = head }
      case .line(let body): collected.withLockedValue { $0.text = body }
      }
    } onEnd: { failure in
      sink.yield(failure)
    }
    var iterator = completions.makeAsyncIterator()
    guard let failure = await iterator.next(isolation: #isolation) else {
      cancel()
      throw NodeError(node, CancellationError())
    }
    if let failure { throw failure }
    let (head, text) = collected.withLockedValue { $0 }
    guard let head else { throw NodeError(node, CancellationError()) }
    return ClientResponse(node: node, head: head, text: text)
  }

  /// Asks for a node's headers. The HTTP status does not matter: a draining node says 503, and serves as before.
  func probe(_ node: Endpoint, in cluster: String?) async throws(NodeError) -> NodeHeaders {
    do {
      return try await head(of: ClientRequest("readyz", cluster: cluster), at: node)
    } catch {
      // An application may have mounted only some of the routes.
      guard error.cause == .notANode(status: 404) else { throw error }
      return try await head(of: ClientRequest("get", cluster: cluster), at: node)
    }
  }

  private func head(of request: ClientRequest, at node: Endpoint) async throws(NodeError) -> NodeHeaders {
    do {
      return try await send(request, to: node).head
    } catch {
      guard let refusal = error.refusal else { throw error }
      return refusal.head
    }
  }

  /// Opens a plain TCP connection, and returns an error only if that times out. Other failures are left for the request
  /// that follows to report.
  func probeTCP(of node: Endpoint) -> EventLoopFuture<NodeError?> {
    guard let probe = connectionProbe(of: node) else { return loop.makeSucceededFuture(nil) }
    return probe.checkTCP().map { nil }.recover { error in
      guard case ChannelError.connectTimeout = error else { return nil }
      var failure = NodeError(node, .silence(probe.timeout))
      failure.wasSent = false
      failure.step = .connection
      failure.addHint(about: node)
      return failure
    }
  }

  /// Begins a request, and returns a function that cancels it.
  ///
  /// If the address gets no token at first, a 401 starts a second exchange with the token. We do not remember that for
  /// later requests, because another server may have the address by then. A node's 401 to a request without a cluster
  /// ends the request (``NodeError/isTokenWithheld``), because the address may be a stale one among several.
  func start(
    _ request: ClientRequest, to node: Endpoint, onPart: @escaping @Sendable (Exchange.Part) throws -> Void,
    onEnd: @escaping @Sendable (NodeError?) -> Void
  ) -> @Sendable () -> Void {
    if let failure = node.lookupFailure {
      onEnd(failure)
      return {}
    }
    guard node.withholdsToken, hasToken, !request.sendsTokenAtOnce else {
      return startExchange(request, with: node, sendsToken: true, onPart: onPart, onEnd: onEnd)
    }
    let exchanges = ExchangeGroup()
    exchanges.add(
      startExchange(request, with: node, sendsToken: false, onPart: onPart) { [self] failure in
        guard var failure, failure.asksForToken(at: node), !exchanges.isCancelled else { return onEnd(failure) }
        failure.isTokenWithheld = failure.isFromNode && request.cluster == nil
        if failure.isTokenWithheld { return onEnd(failure) }
        request.onTokenNeeded?()
        exchanges.add(startExchange(request, with: node, sendsToken: true, onPart: onPart, onEnd: onEnd))
      })
    return { exchanges.cancel() }
  }

  private func startExchange(
    _ request: ClientRequest, with node: Endpoint, sendsToken: Bool,
    onPart: @escaping @Sendable (Exchange.Part) throws -> Void, onEnd: @escaping @Sendable (NodeError?) -> Void
  ) -> @Sendable () -> Void {
    let credentials = credentials.withLockedValue { $0 }
    var request = request
    request.hasSharedToken = credentials.isTokenShared
    let connectTime = request.handshakeTime ?? self.connectTime
    let exchange = Exchange(
      node, request, connectTime: connectTime, timeout: request.timeout ?? timeout, probe: connectionProbe(of: node),
      onPart: onPart, onEnd: onEnd)
    let client = pool(of: node).client(for: node, trusting: credentials.authorities, connectTime: connectTime)
    return exchange.start(token: sendsToken ? credentials.token : nil, with: client, on: loop)
  }

  private func pool(of node: Endpoint) -> ConnectionPool { node.pin?.connections ?? connections }

  private func connectionProbe(of node: Endpoint) -> ConnectionProbe? {
    pool(of: node).probe(of: node, timeout: connectTime, on: loop)
  }
}

/// The exchanges of one request, which are cancelled together.
private final class ExchangeGroup: Sendable {
  /// The functions that cancel the exchanges; nil once the group is cancelled.
  private let cancellers = NIOLockedValueBox<[@Sendable () -> Void]?>([])

  var isCancelled: Bool { cancellers.withLockedValue { $0 == nil } }

  /// Adds an exchange, or cancels it if the group was cancelled while it started.
  func add(_ cancelExchange: @escaping @Sendable () -> Void) {
    cancellers.withLockedValue { $0?.append(cancelExchange) }
    if isCancelled { cancelExchange() }
  }

  func cancel() {
    let pending = cancellers.withLockedValue { $0.take() }
    for cancelExchange in pending ?? [] { cancelExchange() }
  }
}

/// A node's complete response with status 200.
struct ClientResponse {
  var node: Endpoint
  var head: NodeHeaders
  var text: String

  func decoded<Value: Decodable>() throws(NodeError) -> Value {
    guard let value = Value(json: text) else {
      throw NodeError(node, .broken("the answer is not the JSON of a node"))
    }
    return value
  }
}
