// A node with its HTTP interface on a port of its own, as the program `unum` runs it.
//
// The server runs the node, because their starts and stops interleave. The HTTP port must be bound before the node
// starts, because the node's first datagram announces it. To stop, the node first says that it is not ready, and may
// keep serving for a while, so that load balancers notice. Then the server finishes the requests in progress. The node
// leaves the cluster last, so that it can still spread the final writes.
//
// Rejected: Hummingbird as the server. In reads per second, a native Hummingbird route reaches 0.42 to 0.58 times the
// rate of the Go tutorial, while this server reads faster than the tutorial (see `Tests/Benchmarks/README.md`).
// Hummingbird also has no deadline for a whole request and no share of the connections for each client, so it would
// need a second server in front. `UnumHummingbird` mounts the same routes in an application's router.

import Logging
import NIOConcurrencyHelpers
public import NIOCore
public import NIOPosix
import NIOSSL
public import ServiceLifecycle
public import Unum

/// Runs a node, and serves HTTP/1.1 for it, also over TLS, with limits on what a client may cost.
public final class UnumServer: Service {
  /// Where and how to serve.
  public struct Configuration: Sendable {
    /// The address to listen on: `ip`, `ip:port`, `[ipv6]:port` or `:port`. Port 0 takes any free one. On loopback the
    /// server serves only this machine, and its port is not announced to members on other machines.
    ///
    /// A port alone stands for all IPv4 addresses. If the node is bound to IPv6, it stands for both families.
    public var address: String
    /// A second address, in the same form, that serves TLS and needs a ``certificate``. Both addresses share the
    /// limits. With a secure address, the plain ``address`` refuses tokens from other machines.
    public var secureAddress: String?
    /// The certificate that ``secureAddress`` presents, until ``UnumServer/replaceCertificate(with:)``.
    public var certificate: ServerCertificate?
    /// Access control and limits. The limit on watchers is lowered if there are too few file descriptors for it.
    public var routes: UnumRoutes.Configuration
    /// How long to keep serving after a graceful shutdown has begun, while `/readyz` already says 503, and each
    /// response closes its connection.
    public var drainTime = Duration.zero
    /// How many file descriptors the node and its connections may use; nil for all that the process may open.
    public var openFiles: Int?

    /// Makes a configuration. The properties of the same names say what the parameters mean.
    public init(address: String = ":8080", routes: UnumRoutes.Configuration = UnumRoutes.Configuration()) {
      self.address = address
      self.routes = routes
    }

    /// The address that the server will bind.
    /// - Throws: a `StartError` if ``address`` is not one.
    package func bindAddress(for node: UnumNode.Configuration) throws(StartError) -> Address {
      try Address(
        listening: address, defaultHost: Self.wildcard(for: node), defaultPort: DefaultPort.http, for: .address)
    }

    /// The address that the server will bind for ``secureAddress``, by default with port 8443; nil if there is none.
    package func secureBindAddress(for node: UnumNode.Configuration) throws(StartError) -> Address? {
      guard let secureAddress else { return nil }
      return try Address(
        listening: secureAddress, defaultHost: Self.wildcard(for: node), defaultPort: UnumServer.defaultSecurePort,
        for: .secureAddress)
    }

    /// The host for a port alone. It covers every address that the node may advertise.
    private static func wildcard(for node: UnumNode.Configuration) throws(StartError) -> String {
      let gossipAddress = try Address(listening: node.bind, defaultPort: DefaultPort.gossip, for: .bind)
      return gossipAddress.isIPv4 ? "0.0.0.0" : "[::]"
    }
  }

  /// The node that the server runs.
  public let node: UnumNode
  /// The server's routes, whose tokens can be replaced while it runs.
  public let routes: UnumRoutes
  private let configuration: Configuration
  private let limits: HTTPLimits
  private let loop: any EventLoop
  /// The real addresses of the listeners, once all are open.
  private let listenerAddresses = NIOLockedValueBox<[ConfigurationKey: Address]>([:])
  private let certificate: NIOLockedValueBox<ServerCertificate?>

  private static let defaultSecurePort: UInt16 = 8443
  /// How long a stop waits for connections and requests that are already in flight: a round trip around the world. If
  /// we closed a connection while a write was in flight, the client could not know that the write was never read.
  private static let inFlightGracePeriod: Duration = .milliseconds(250)

  /// Makes a server, without any I/O.
  /// - Parameters:
  ///   - node: do not run it yourself; the server does.
  ///   - configuration: where and how to serve.
  ///   - eventLoopGroup: all connections are on one of these loops, because two loops were slower on two cores.
  ///     Avoid the node's own loop, or heavy HTTP load may delay acks and get the node suspected.
  public init(
    node: UnumNode, configuration: Configuration = Configuration(),
    eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton
  ) {
    self.node = node
    self.configuration = configuration
    loop = eventLoopGroup.next()
    certificate = NIOLockedValueBox(configuration.certificate)
    limits = HTTPLimits(
      openFiles: configuration.openFiles ?? Machine.maximumOpenFiles, watchers: max(configuration.routes.watchers, 0),
      share: configuration.routes.connectionsPerClient)
    var routesConfiguration = configuration.routes
    routesConfiguration.watchers = limits.watchers
    routesConfiguration.connections = limits.connections
    routesConfiguration.connectionsPerClient = limits.share
    routesConfiguration.extraMetrics = { [certificate] in
      var metrics = configuration.routes.extraMetrics()
      let expiryGauge = certificate.withLockedValue { $0?.expiryGauge }
      if let expiryGauge { metrics.append(expiryGauge) }
      return metrics
    }
    routes = UnumRoutes(node: node, configuration: routesConfiguration)
    node.addAlarmSource { [certificate] name in certificate.withLockedValue { $0 }?.alarm(of: name) }
  }

  /// The address at which the server listens, with the real port; nil until the node has started.
  public var address: Address? { listenerAddresses.withLockedValue { $0[.address] } }

  /// The address at which the server listens for TLS; nil until the node has started, and without TLS.
  public var secureAddress: Address? { listenerAddresses.withLockedValue { $0[.secureAddress] } }

  /// Uses this certificate for new connections. Open ones are unaffected.
  /// - Throws: if the server was configured without a certificate, or if the new one is expired or not yet valid
  ///   while the present one is still valid. Then nothing changes.
  public func replaceCertificate(with new: ServerCertificate) throws(ServerCertificate.LoadError) {
    guard let present = certificate.withLockedValue({ $0 }) else {
      throw ServerCertificate.LoadError(
        isOfKey: false, problem: "the server has no certificate to replace",
        remedy: "give its first certificate in its configuration")
    }
    if !new.isValid, present.isValid {
      throw ServerCertificate.LoadError(
        isOfKey: false, problem: "the certificate \(new.validity)",
        remedy: "get another, or correct this machine's clock")
    }
    certificate.withLockedValue { $0 = new }
  }

  /// Runs the node and serves until a graceful shutdown or the task's cancellation. After ``Configuration/drainTime``,
  /// a stop takes five seconds at most.
  /// - Throws: a `StartError` if a setting, a port or the directory cannot be used.
  public func run() async throws {
    try await node.run {
      let hasSecureAddress = configuration.secureAddress != nil
      let hasCertificate = configuration.certificate != nil
      guard hasSecureAddress == hasCertificate else {
        throw StartError(
          .configuration, "TLS needs a secure address and a certificate", remedy: "give both or neither",
          with: [.secureAddress]
        )
      }
      var addresses: [ConfigurationKey: Address] = [:]
      addresses[.address] = try configuration.bindAddress(for: node.configuration)
      addresses[.secureAddress] = try configuration.secureBindAddress(for: node.configuration)
      try await serve(at: addresses)
    }
  }

  /// A check for a watchdog. It returns once the server's loop and the node's have both run, and never if one hangs.
  /// Unlike a request to `/livez`, it does not queue behind clients.
  /// - Throws: a loop's error if it has been shut down.
  public func checkLiveness() async throws {
    try await node.checkLiveness()
    // Read the stamp as a request would, so that we also hang if that read hangs.
    try await loop.submit { [node] in _ = node.heldStamp }.get()
  }

  private func serve(at addresses: [ConfigurationKey: Address]) async throws {
    let (jobs, queue) = AsyncThrowingStream.makeStream(of: ConnectionTable.Job.self)
    let table = try await loop.submit { [self] in
      NIOLoopBound(ConnectionTable(routes: routes, limits: limits, loop: loop, jobs: queue), eventLoop: loop)
    }.get()
    let sweeps = loop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { _ in table.value.sweep() }
    defer { sweeps.cancel() }
    try await withThrowingDiscardingTaskGroup { tasks in
      tasks.addTask { [self] in await closeAtStop(table) }
      defer { tasks.cancelAll() }
      var boundAddresses = addresses
      for (setting, address) in addresses.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
        do {
          boundAddresses[setting] = try await listen(at: address, isSecure: setting == .secureAddress, table)
        } catch {
          throw StartError.binding(setting, to: address, error)
        }
      }
      listenerAddresses.withLockedValue { $0 = boundAddresses }
      startNode()
      for try await job in jobs {
        tasks.addTask { await job() }
      }
    }
  }

  /// Accepts connections until the table closes the socket. Returns the bound address, with the real port.
  private func listen(at address: Address, isSecure: Bool, _ table: NIOLoopBound<ConnectionTable>) async throws
    -> Address
  {
    var bootstrap = ServerBootstrap(group: loop)
    if address.isDualStack {
      // `::` also takes IPv4, whatever the machine's default. Commands look for their local node at 127.0.0.1.
      let ipv6Only = ChannelOptions.Types.SocketOption(level: .ipv6, name: .ipv6_v6only)
      bootstrap = bootstrap.serverChannelOption(ipv6Only, value: 0)
    }
    return
      try await bootstrap
      // After a restart, all watchers connect at once.
      .serverChannelOption(.backlog, value: Int32(clamping: limits.connections + limits.watchers))
      .serverChannelOption(.maxMessagesPerRead, value: HTTPLimits.acceptsPerWakeUp)
      .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
      // Accepted sockets inherit these.
      .serverChannelOption(.socketOption(.so_rcvbuf), value: HTTPLimits.receiveBuffer)
      .serverChannelOption(.socketOption(.so_sndbuf), value: HTTPLimits.sendBuffer)
      .serverChannelInitializer { [limits] channel in
        channel.eventLoop.makeCompletedFuture {
          // If a watcher's machine vanishes, our small heartbeats still fit into the socket's buffer, so we notice
          // nothing. Let the kernel close a connection whose data stays unacknowledged.
          _ = channel.withSocket { SocketCalls.setUserTimeout(.seconds(HTTPLimits.blockedSeconds), on: $0) }
          try channel.pipeline.syncOperations.addHandler(ConnectionShedder(table: table.value, limits: limits))
        }
      }
      .childChannelInitializer { [self] channel in
        loop.makeCompletedFuture { try setUp(channel, isSecure: isSecure, table.value) }
      }
      // `bind(host:port:)` would look the address up, which fails for ::1 where all other addresses are IPv4.
      .bind(to: SocketAddress(address))
      .map { channel in
        table.value.add(listener: channel)
        guard let localAddress = channel.localAddress else { return address }
        return Address(localAddress) ?? address
      }.get()
  }

  /// Makes a connection's pipeline, with the certificate that is current now.
  private func setUp(_ channel: any Channel, isSecure: Bool, _ table: ConnectionTable) throws {
    // The bootstrap's `childChannelOption` would cost each connection 40,000 more instructions.
    guard let options = channel.syncOptions else { throw ChannelError.operationUnsupported }
    try options.setOption(.allowRemoteHalfClosure, value: true)
    try options.setOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: HTTPLimits.maximumReadSize))
    try options.setOption(.maxMessagesPerRead, value: 1)
    try options.setOption(
      .writeBufferWaterMark, value: .init(low: HTTPLimits.maximumUnsentBytes / 2, high: HTTPLimits.maximumUnsentBytes))
    try options.setOption(.autoRead, value: false)
    let tls = certificate.withLockedValue { $0?.context }
    let remoteAddress = channel.remoteAddress.flatMap { Address($0) }
    let localAddress = channel.localAddress.flatMap { Address($0) }
    let client = Client(
      address: remoteAddress, of: localAddress, isSecure: isSecure, isOfferedTLS: tls != nil, on: table.loop)
    if isSecure, let tls { try channel.pipeline.syncOperations.addHandler(NIOSSLServerHandler(context: tls)) }
    let connection = HTTPConnection(client: client, table: table)
    try channel.pipeline.syncOperations.addHandlers(connection.handlers)
    table.connectionAccepted(connection, on: channel)
  }

  /// Closes all sockets: step by step after a graceful shutdown, and at once when the task is cancelled.
  private func closeAtStop(_ table: NIOLoopBound<ConnectionTable>) async {
    // This waits for the shutdown, and throws if the task is cancelled first.
    let isGraceful = (try? await gracefulShutdown()) != nil
    if isGraceful {
      loop.execute { table.value.enter(.draining) }
      await node.beginDraining(for: configuration.drainTime)
      loop.execute { table.value.enter(.stopping) }
      try? await Task.sleep(for: UnumServer.inFlightGracePeriod)
      loop.execute { table.value.enter(.finishing) }
      try? await Task.sleep(for: HTTPLimits.finishingTime)
    }
    try? await loop.submit { table.value.closeAll() }.get()
  }

  /// Starts the node. Called once all listeners are open, so that a node that cannot bind its ports never joins.
  private func startNode() {
    let securePort = secureAddress?.port
    routes.securePort.withLockedValue { $0 = securePort }
    node.begin(http: address, openFiles: limits.openFiles)
    guard let secureAddress, let validity = configuration.certificate?.validity else { return }
    node.logger.info(
      "HTTPS \(secureAddress), with a certificate that \(validity)",
      metadata: ["event": "https_started", "address": "\(secureAddress)"])
  }
}
