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

  /// Sends a request, and returns the node's whole response. It sends the request again in two cases, in which the node
  /// has certainly done nothing.
  func send(_ request: ClientRequest, to node: Endpoint) async throws(NodeError) -> ClientResponse {
    let deadline = ContinuousClock.now + (request.timeout ?? timeout)
    var node = node
    var resends = 0
    while true {
      do throws(NodeError) {
        return try await sendOnce(request, to: node)
      } catch {
        if error.reason == .stalled, resends < Self.maximumResends, .now < deadline {
          // The node could not know that we still wait.
          resends += 1
        } else if error.tokenFault != nil, node.withholdsToken, hasToken {
          node.withholdsToken = false
        } else {
          throw error
        }
      }
    }
  }

  var hasToken: Bool { credentials.withLockedValue { $0.token != nil } }

  private func sendOnce(_ request: ClientRequest, to node: Endpoint) async throws(NodeError) -> ClientResponse {
    let collected = NIOLockedValueBox<(head: NodeHeaders?, lines: [String])>((nil, []))
    // The caller's task wakes only once, when the response is complete.
    let (completions, sink) = AsyncStream.makeStream(of: NodeError?.self)
    let cancel = start(request, to: node) { part in
      switch part {
      case .head(let head): collected.withLockedValue { $0.head = head }
      case .line(let line): collected.withLockedValue { $0.lines.append(line) }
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
    let (head, lines) = collected.withLockedValue { $0 }
    guard let head else { throw NodeError(node, CancellationError()) }
    return ClientResponse(node: node, head: head, text: lines.joined(separator: "\n"))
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

  /// Begins an exchange, and returns a function that cancels it.
  func start(
    _ request: ClientRequest, to node: Endpoint, onPart: @escaping @Sendable (Exchange.Part) throws -> Void,
    onEnd: @escaping @Sendable (NodeError?) -> Void
  ) -> @Sendable () -> Void {
    if let failure = node.lookupFailure {
      onEnd(failure)
      return {}
    }
    let credentials = credentials.withLockedValue { $0 }
    var request = request
    request.hasSharedToken = credentials.isTokenShared
    let connectTime = request.handshakeTime ?? self.connectTime
    let exchange = Exchange(
      node, request, connectTime: connectTime, timeout: request.timeout ?? timeout, probe: connectionProbe(of: node),
      onPart: onPart, onEnd: onEnd)
    let client = pool(of: node).client(for: node, trusting: credentials.authorities, connectTime: connectTime)
    let token = node.withholdsToken ? nil : credentials.token
    return exchange.start(token: token, with: client, on: loop)
  }

  private func pool(of node: Endpoint) -> ConnectionPool { node.pin?.connections ?? connections }

  private func connectionProbe(of node: Endpoint) -> ConnectionProbe? {
    pool(of: node).probe(of: node, timeout: connectTime, on: loop)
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
