// The HTTP clients under a `ClusterClient`, set up so that a failed request never delays a later one.
//
// Rejected: the caller's `HTTPClient`, or the shared one. By default it retries a failed connection with a back-off of
// up to a minute, and later requests wait for that although the node is back.

import AsyncHTTPClient
import Dispatch
import NIOConcurrencyHelpers
import NIOCore
import NIOSSL

final class ConnectionPool: Sendable {
  /// The HTTP clients that are not shut down yet. A pool shares this list with its copies from `pinning(_:to:)`.
  typealias OpenClients = NIOLockedValueBox<[ObjectIdentifier: HTTPClient]>

  /// An HTTP client that closes its connections when it is released, unless the pool has closed them.
  final class Client: Sendable {
    private let http: HTTPClient
    private let openClients: OpenClients
    /// How many connections to one host the HTTP client opens before it makes requests wait.
    private let connectionLimit: Int
    private let openRequestCount = NIOLockedValueBox(0)

    init(_ http: HTTPClient, connectionLimit: Int, among openClients: OpenClients) {
      self.http = http
      self.connectionLimit = connectionLimit
      self.openClients = openClients
      openClients.withLockedValue { $0[ObjectIdentifier(http)] = http }
    }

    var isOpen: Bool { openClients.withLockedValue { $0[ObjectIdentifier(http)] != nil } }

    /// Starts a request, which never waits for another to end: that may be a stream, or go to a hung node.
    ///
    /// A request that demands its connection's event loop is exempt from the limit. But async-http-client 1.37 then
    /// opens a spare connection for its first request, so we demand the loop only at the limit.
    func execute(_ request: HTTPClient.Request, for exchange: Exchange, on loop: any EventLoop) -> HTTPClient.Task<Void>
    {
      let isAboveLimit = openRequestCount.withLockedValue { count in
        count += 1
        return count > connectionLimit
      }
      let preference: HTTPClient.EventLoopPreference =
        isAboveLimit ? .delegateAndChannel(on: loop) : .delegate(on: loop)
      let task = http.execute(request: request, delegate: exchange, eventLoop: preference)
      // This also keeps the client alive: a stream may outlive its `ClusterClient`, or a change of the certificates.
      task.futureResult.whenComplete { _ in self.openRequestCount.withLockedValue { $0 -= 1 } }
      return task
    }

    deinit {
      let unclosedClient = openClients.withLockedValue { $0.removeValue(forKey: ObjectIdentifier(http)) }
      unclosedClient?.shutdown(queue: .global()) { _ in }
    }
  }

  /// What `HTTPClient` cannot set for one request, so that each combination needs its own client.
  private struct Settings: Hashable {
    let connectTime: Duration
    /// The DNS name that the server's certificate must have.
    let serverName: String?
  }

  private struct State {
    var authorities: [NIOSSLCertificate]?
    /// The clients that trust these authorities.
    var clients: [Settings: Client] = [:]
  }

  private let configuration: HTTPClient.Configuration
  private let loop: any EventLoop
  private let openClients: OpenClients
  private let state = NIOLockedValueBox(State())

  /// All signature algorithms that a node can use. BoringSSL's default leaves out P-521 and Ed25519.
  static let signatures: [SignatureAlgorithm] = [
    .ecdsaSecp256R1Sha256, .ecdsaSecp384R1Sha384, .ecdsaSecp521R1Sha512, .ed25519, .rsaPssRsaeSha256, .rsaPssRsaeSha384,
    .rsaPssRsaeSha512, .rsaPkcs1Sha256, .rsaPkcs1Sha384, .rsaPkcs1Sha512,
  ]

  init(_ given: HTTPClient.Configuration, on loop: any EventLoop, openClients: OpenClients = OpenClients([:])) {
    var configuration = given
    configuration.connectionPool.retryConnectionEstablishment = false
    // With HTTP/2, all requests share one connection. If that dies in silence, every retry goes into it too.
    configuration.httpVersion = .http1Only
    // Each exchange has a deadline of its own.
    configuration.timeout.read = nil
    var tls = given.tlsConfiguration ?? .makeClientConfiguration()
    tls.verifySignatureAlgorithms = tls.verifySignatureAlgorithms ?? Self.signatures
    // While we waited for the server's `close_notify`, the kernel could still deliver a write that we have given up on.
    tls.shutdownTimeout = .zero
    configuration.tlsConfiguration = tls
    self.configuration = configuration
    self.loop = loop
    self.openClients = openClients
  }

  /// Closes all connections, which ends their requests. A later request opens new ones.
  func close() async {
    let clients = openClients.withLockedValue { exchange(&$0, with: [:]) }
    for http in clients.values { try? await http.shutdown() }
  }

  /// The client for a request. If the trusted authorities have changed, the old clients close once their requests have
  /// ended.
  ///
  /// Rejected: TLS settings for each request. An `HTTPClient` keeps a pool for each such setting until it shuts down.
  func client(for node: Endpoint, trusting authorities: [NIOSSLCertificate]?, connectTime: Duration) -> Client {
    let checksName = node.isSecure && configuration.tlsConfiguration?.certificateVerification == .fullVerification
    let settings = Settings(connectTime: connectTime, serverName: checksName ? node.hostName : nil)
    return state.withLockedValue { state in
      if state.authorities != authorities { state = State(authorities: authorities) }
      if let client = state.clients[settings], client.isOpen { return client }
      var configuration = self.configuration
      if let authorities { configuration.tlsConfiguration?.trustRoots = .certificates(authorities) }
      // A connection attempt must time out when its request does. Otherwise the next request would wait for that
      // attempt, while the kernel repeats its SYN at growing intervals. The margin lets the exchange's own deadline
      // come first. The attempt of a cancelled probe also runs until then, because it cannot be cancelled.
      configuration.timeout.connect = TimeAmount(connectTime) + .milliseconds(250)
      configuration.prepareConnections(to: settings.serverName)
      let http = HTTPClient(eventLoopGroup: loop, configuration: configuration)
      let limit = configuration.connectionPool.concurrentHTTP1ConnectionsPerHostSoftLimit
      let client = Client(http, connectionLimit: limit, among: openClients)
      state.clients[settings] = client
      return client
    }
  }

  /// A probe of a node with TLS. Nil with a proxy or a `localAddress`, because the probe would take another path.
  func probe(of node: Endpoint, timeout: Duration, on loop: any EventLoop) -> ConnectionProbe? {
    let connectsDirectly = configuration.proxy == nil && configuration.localAddress == nil
    guard node.isSecure, connectsDirectly else { return nil }
    let ip = configuration.dnsOverride[node.host] ?? node.host
    guard let address = try? SocketAddress(ipAddress: ip, port: node.port) else { return nil }
    return ConnectionProbe(address: address, serverName: node.hostName, timeout: timeout, loop: loop)
  }

  /// A pool that reaches this host at one of its addresses. Requests and certificates still have the host's name.
  func pinning(_ host: String, to ip: String) -> ConnectionPool {
    var configuration = configuration
    configuration.dnsOverride[host] = ip
    return ConnectionPool(configuration, on: loop, openClients: openClients)
  }

  /// Whether we must look this host up ourselves. With a proxy or a `dnsOverride`, we need not.
  func needsLookup(of host: String) -> Bool { configuration.proxy == nil && configuration.dnsOverride[host] == nil }
}

extension HTTPClient.Configuration {
  /// Prepares each new connection before its first request. Despite its name, the debug initializer is the only hook
  /// for that, and it runs in all builds.
  fileprivate mutating func prepareConnections(to serverName: String?) {
    let callersInitializer = http1_1ConnectionDebugInitializer
    http1_1ConnectionDebugInitializer = { channel in
      if let serverName, channel.hasCertificate(forOtherNameThan: serverName) {
        // The HTTP client leaves the channel open, and traps if it hears of the close before it hears of the failure.
        channel.eventLoop.execute { channel.close(promise: nil) }
        return channel.eventLoop.makeFailedFuture(NIOSSLExtraError.failedToValidateHostname)
      }
      channel.resetOnClose()
      return callersInitializer?(channel) ?? channel.eventLoop.makeSucceededVoidFuture()
    }
  }
}

extension Channel {
  /// Sets `SO_LINGER` to 0. After an orderly close, the kernel would go on sending a write that we have given up on,
  /// even if our process is gone. The reset loses nothing else, because we close only when we want no more bytes.
  fileprivate func resetOnClose() {
    // This fails only if the channel is closed already.
    _ = (self as? any SocketOptionProvider)?.setSoLinger(.init(l_onoff: 1, l_linger: 0))
  }

  fileprivate func hasCertificate(forOtherNameThan name: String) -> Bool {
    // With Apple's Network framework there is no such handler, and the system checks the name.
    guard let tls = try? pipeline.syncOperations.handler(type: NIOSSLHandler.self) else { return false }
    guard let certificate = tls.peerCertificate else { return true }
    return certificate.hasOnlyMatchedAddress(of: name)
  }
}
