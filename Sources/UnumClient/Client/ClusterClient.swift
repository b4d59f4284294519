// A client of the HTTP interface, for applications that run no node of their own.
//
// The client adds three things to plain HTTP. It trusts only a complete response from a node. It fails over to the next
// address when that is safe. And it keeps reads monotonic: each request carries the greatest stamp seen so far, and a
// node must have reached that stamp to serve the request.
//
// Rejected: repeating a write whose response was lost. The original may have arrived, and the repetition would then
// undo whatever others wrote in between, or add twice.

public import AsyncHTTPClient
public import Logging
import NIOConcurrencyHelpers
public import NIOCore
import NIOSSL
public import ServiceLifecycle

/// Reads, writes and watches the value of a cluster over HTTP.
///
/// ```swift
/// let client = try ClusterClient(configuration: .init(addresses: ["10.0.0.1", "10.0.0.2"]), logger: logger)
/// try await client.set(5)
/// for try await stamp in client.watch() { print(stamp.value) }
/// ```
///
/// Each call uses a node that is connected to its cluster, and one that is cut off only if no other responds.
///
/// Run the client as a service, and ``current`` has the value in memory. Single requests also work without ``run()``;
/// the client then holds its connections open until it is released.
public final class ClusterClient: ValueStore, Service {
  /// The settings of a client.
  public struct Configuration: Sendable {
    /// The nodes to ask: `host` (port 8080), `host:port`, `:port` (this machine), or an `http` or `https` URL with the
    /// path of the routes. A name stands for all of its IP addresses, and is looked up again in the background.
    public var addresses: [String]
    /// The bearer token that is sent with each request, for nodes that require one.
    public var token: String?
    /// CA certificates in PEM format, which are trusted for `https` in place of the system's. In either case, a node's
    /// certificate must be valid for the host in its address.
    public var authorities: String?
    /// The cluster's name, so that nodes of other clusters refuse the client. If nil, the first response decides.
    public var cluster: String?
    /// How long one node may take to respond, in addition to a call's own timeout. The maximum is an hour. The default
    /// allows for a node that has just started, which defers writes for up to 4 s.
    ///
    /// Connecting may take 40 % of this time, or 2 s if that is more. The TLS handshake of a watch has its own timeout:
    /// 15 s at first, which doubles each time it expires, up to two minutes.
    public var timeout = Duration.seconds(5)
    /// The settings of async-http-client, such as a proxy or a client certificate. The client replaces the connect and
    /// read timeouts, never retries a failed connection, and never follows a redirect.
    public var http = HTTPClient.Configuration()
    /// Further deadlines, which only tests change.
    package var tuning = ClientTuning()

    /// Makes a configuration. Each parameter sets the property of the same name.
    public init(addresses: [String], token: String? = nil, cluster: String? = nil) {
      self.addresses = addresses
      self.token = token
      self.cluster = cluster
    }
  }

  private struct Credentials {
    var token: String?
    /// See `ClientRequest.hasSharedToken`.
    var isTokenShared = false
    var authorities: [NIOSSLCertificate]?
    var hasNodeChain = false
  }

  /// What responses have said about the cluster that their nodes belong to.
  private struct ClusterIdentity {
    var name: String?
    var addressInOtherCluster: String?
  }

  /// The nodes' addresses, in the form that errors use. A call tries them in this order, beginning with the node that
  /// last responded as ready. A node that has timed out goes last.
  public var addresses: [String] { resolver.given.map(\.name) }
  /// Those of ``addresses`` that lead to other machines without TLS.
  package var cleartextAddresses: [String] { resolver.given.filter { !$0.isSecure && !$0.isLoopback }.map(\.name) }
  /// The DNS names in those of ``addresses`` that use TLS.
  package var secureHostNames: [String] { resolver.given.filter(\.isSecure).compactMap(\.hostName) }
  /// The hosts of ``addresses``, as a URL spells them.
  package var urlHosts: [String] { resolver.given.map { $0.isIPv6 ? "[\($0.host)]" : $0.host } }
  /// The cluster's value, from memory; nil until ``run()`` has begun and a node has sent the value. It includes this
  /// client's own writes, and keeps its last value through an outage.
  public var current: Stamp? {
    guard hasStarted.withLockedValue({ $0 }) else { return nil }
    return seen.withLockedValue { $0.stamp }
  }

  /// The name of the client's cluster: the one that it was given, or else the first that a node has reported.
  public var cluster: String? { identity.withLockedValue { $0.name } }
  /// An address at which a node of another cluster has responded, if there was one.
  package var addressInOtherCluster: String? { identity.withLockedValue { $0.addressInOtherCluster } }

  let resolver: EndpointResolver
  let selector: NodeSelector
  let timeout: Duration
  let tuning: ClientTuning
  /// The event loop of the connections and their timers.
  package let loop: any EventLoop
  private let connections: ConnectionPool
  private let credentials: NIOLockedValueBox<Credentials>
  private let identity: NIOLockedValueBox<ClusterIdentity>
  let seen = NIOLockedValueBox(SeenStamp())
  private let hasStarted = NIOLockedValueBox(false)
  let logger: Logger

  /// The pause before nodes that were behind or unready are asked again. They may respond at once, and we must not retry
  /// in a tight loop.
  private static let retryPause: Duration = .milliseconds(250)
  /// How often a write is sent again to a node that has stalled. Each refusal closes one old connection, and the pool
  /// keeps eight by default. A higher limit would only prolong the exchange with a server that always refuses.
  private static let maximumResends = 16

  /// Makes a client, without any I/O.
  /// - Parameters:
  ///   - configuration: the client's settings.
  ///   - eventLoopGroup: runs the connections, and must outlive the client.
  ///   - logger: gets a warning while the value may be stale, and when the client goes back to an older one.
  /// - Throws: `invalid` if a setting cannot be used.
  public init(
    configuration: Configuration, eventLoopGroup: any EventLoopGroup = HTTPClient.defaultEventLoopGroup, logger: Logger
  ) throws(StoreError) {
    guard !configuration.addresses.isEmpty else { throw .invalid("a client needs at least one address") }
    try Write.validate(timeout: configuration.timeout)
    let given = try configuration.addresses.map(Endpoint.init)
    identity = NIOLockedValueBox(ClusterIdentity(name: configuration.cluster))
    timeout = configuration.timeout
    tuning = configuration.tuning
    loop = eventLoopGroup.any()
    connections = ConnectionPool(configuration.http, on: eventLoopGroup)
    resolver = EndpointResolver(given, connections: connections, tuning: tuning, on: loop)
    selector = NodeSelector(among: resolver, tuning: tuning, logger: logger)
    credentials = NIOLockedValueBox(Credentials())
    self.logger = logger
    try replaceToken(with: configuration.token)
    try replaceAuthorities(with: configuration.authorities)
  }

  /// A client of one node. It shares the cluster, credentials and connections of `other`, but has its own `seen`.
  /// - Parameter sharesCluster: whether `other` adopts a cluster name that this client learns.
  init(of node: Endpoint, like other: ClusterClient, sharesCluster: Bool = true) {
    identity = sharesCluster ? other.identity : NIOLockedValueBox(ClusterIdentity(name: other.cluster))
    timeout = other.timeout
    tuning = other.tuning
    loop = other.loop
    connections = other.connections
    resolver = EndpointResolver([node], connections: connections, tuning: tuning, on: loop)
    selector = NodeSelector(among: resolver, tuning: tuning, logger: nil)
    credentials = other.credentials
    logger = other.logger
  }

  /// A client of a listed member, with the token, the TLS settings and the connections of another client.
  ///
  /// A program other than Unum may be listening on the member's port. So without TLS, the token is sent only after a
  /// node has asked for it.
  /// - Parameters:
  ///   - address: the node's address, in any form of ``addresses``.
  ///   - ip: the IP address of the node's host, in place of a look-up.
  ///   - other: the client to share with.
  package convenience init(of address: String, at ip: String? = nil, like other: ClusterClient) throws(StoreError) {
    var node = try Endpoint(address)
    node.withholdsToken = !node.isSecure
    if let ip, let host = node.hostToResolve {
      node = node.pinned(to: ip, with: other.connections.pinning(host, to: ip))
    }
    self.init(of: node, like: other)
  }

  /// Keeps ``current`` fresh until a graceful shutdown or the task's cancellation, and then closes all connections.
  ///
  /// It keeps running through outages and refused tokens, also at its start, and logs a warning about them. A service
  /// group stops its services from last to first, so list the client before those that use it.
  public func run() async {
    hasStarted.withLockedValue { $0 = true }
    await followValue()
    await connections.close()
  }

  /// A client for each node behind the addresses, to ask them one by one.
  package func clientsOfEachNode() async -> [ClusterClient] {
    await resolver.settledNodes().map { ClusterClient(of: $0, like: self) }
  }

  /// Waits for first look-ups, and returns a failure for each name that has no IP address.
  /// - Parameter time: how long to wait; nil for as long as a request would.
  package func lookupFailures(within time: Duration? = nil) async -> [NodeError] {
    await resolver.nodesAfterLookups(within: time ?? tuning.firstLookupTimeout).compactMap(\.lookupFailure)
  }

  /// Whether the client has neither a token nor its cluster's name. See `NodeError.isAnonymousDenial`.
  private var isAnonymous: Bool { !hasToken && cluster == nil }
  /// Whether the client sends a token.
  package var hasToken: Bool { credentials.withLockedValue { $0.token != nil } }
  /// Whether the client trusts certificates of its own, in place of the system's.
  package var hasAuthorities: Bool { credentials.withLockedValue { $0.authorities != nil } }
  /// Whether the client was given certificates, even ones that leave the trust to the system.
  package var hasCertificates: Bool { credentials.withLockedValue { $0.authorities != nil || $0.hasNodeChain } }

  /// Replaces the token for all later requests, including those of a watch that reconnects.
  /// - Throws: `invalid` if the token is not printable ASCII without spaces. The client then keeps its old token.
  public func replaceToken(with token: String?) throws(StoreError) { try replaceToken(with: token, isShared: false) }

  /// Replaces the token. `isShared` says that the token comes from a file that lists the tokens of several clients, and
  /// so may not identify this client.
  package func replaceToken(with token: String?, isShared: Bool) throws(StoreError) {
    let visibleASCII = UInt8(ascii: "!")...UInt8(ascii: "~")
    if let token, !token.utf8.allSatisfy(visibleASCII.contains) {
      throw .invalid("the token has a space or a character outside ASCII")
    }
    credentials.withLockedValue { credentials in
      credentials.token = token
      credentials.isTokenShared = isShared
    }
  }

  /// Replaces the trusted CA certificates for all later requests; nil trusts the system's. Open streams continue.
  /// - Throws: `invalid` if the text is not in PEM format. The client then keeps its old certificates.
  public func replaceAuthorities(with authorities: String?) throws(StoreError) {
    let roots = try authorities.map(Self.certificates)
    credentials.withLockedValue { $0.authorities = roots }
  }

  /// Trusts a node's own certificate if it is self-signed, and otherwise the system's roots. A root at the end of the
  /// chain does not count, because a public CA's root must not pass for the cluster's own CA.
  package func replaceAuthorities(withNodeChain text: String) throws(StoreError) {
    let chain = try Self.certificates(in: text)
    let isSelfSigned = chain.first?.isSelfIssued == true
    credentials.withLockedValue { credentials in
      credentials.authorities = isSelfSigned ? chain : nil
      credentials.hasNodeChain = true
    }
  }

  private static func certificates(in authorities: String) throws(StoreError) -> [NIOSSLCertificate] {
    guard let roots = try? NIOSSLCertificate.fromPEMBytes(Array(authorities.utf8)) else {
      throw .invalid("the authorities are not certificates in PEM format")
    }
    return roots
  }

  /// The connect timeout. The minimum of 2 s covers one lost SYN, which is resent after 1 s. It grows with `timeout`,
  /// because a user who raises that probably has a slow network.
  private var connectTime: Duration { max(.seconds(2), timeout * 0.4) }

  /// Reads the value from a node that is ready, preferably one that is connected to its cluster.
  ///
  /// If the cluster has lost a stamp that this client has seen, the next read or write takes about six seconds.
  /// - Throws: `refused`, `cancelled`, or a code that `isRetryable`, such as `unavailable`.
  public func read() async throws(StoreError) -> Stamp { try await readWithTimeLeft().stamp }

  /// Reads the value as ``read()`` does, with the time that a timed write has left.
  public func readWithTimeLeft() async throws(StoreError) -> Reading {
    try await withSeenStamp { seen throws(StoreError) in
      let (reading, head): (Reading, NodeHeaders) = try await selector.askBestNode { node throws(NodeError) in
        var request = ClientRequest("get")
        request.query["seen"] = seen?.text
        let response = try await ask(node, request)
        guard response.head.state != .unready else { throw NodeError(node, .unready) }
        let reading: Reading = try response.decoded()
        return (result: (reading, response.head), state: response.head.state)
      }
      // Record only the chosen node's stamp. A cut-off node's stamp could make all connected nodes seem to be behind.
      recordStamp(reading.stamp, fromCluster: head.cluster, after: seen)
      return reading
    }
  }

  /// Reads the value from the best node that has one. If that node is unready, this asks again for five seconds, and
  /// then returns its value with a warning. It is for a single read, and ignores the stamps that the client has seen.
  package func readAllowingUnready() async throws(StoreError) -> Reading {
    let deadline = ContinuousClock.now + tuning.readinessTimeout
    while true {
      let (reading, response): (Reading, ClientResponse) = try await selector.askBestNode { node throws(NodeError) in
        let response = try await ask(node, ClientRequest("get"))
        return (result: (try response.decoded(), response), state: response.head.state)
      }
      if response.head.state != .unready { return reading }
      if .now >= deadline {
        logger.warning("the value may be stale: \(response.node.name) is not ready; unum status says why")
        return reading
      }
      try? await Task.sleep(for: Self.retryPause)
    }
  }

  /// Reads the value through the voters, so that it includes every write that was confirmed before this call.
  /// - Parameter timeout: how long a node waits for the voters, two minutes at most; nil for two seconds. It is
  ///   rounded down to milliseconds, and starts again for each node that the client tries.
  /// - Throws: as ``read()`` does, and `noVoters`.
  public func readLinearizable(timeout: Duration?) async throws(StoreError) -> Stamp {
    try await readLinearizableWithTimeLeft(timeout: timeout).stamp
  }

  /// Reads as ``readLinearizable(timeout:)`` does, and adds the time that a timed write has left, according to the
  /// node that responds.
  public func readLinearizableWithTimeLeft(timeout: Duration? = nil) async throws(StoreError) -> Reading {
    try Write.validate(timeout: timeout)
    var request = ClientRequest("get", query: ["linearizable": ""])
    request.query["timeout"] = timeout?.asParameter
    let seen = seen.withLockedValue { $0.requiredStamp }
    let totalTimeout = self.timeout + (timeout ?? .zero)
    return try await selector.askBestNode { node throws(NodeError) in
      let response = try await ask(node, request, within: totalTimeout)
      let reading: Reading = try response.decoded()
      recordStamp(reading.stamp, fromCluster: response.head.cluster, after: seen)
      // The stamp comes from the voters, so the state of the node that asked them does not matter.
      return (reading, .ready)
    }
  }

  /// Sends a write to one node, preferably one that is connected to its cluster.
  ///
  /// The client tries the next node only if the first has certainly not applied the write. The write's timeout is
  /// rounded down to milliseconds, and starts again for each node.
  public func write(_ write: Write) async throws(StoreError) -> WriteResult {
    try write.validate()
    // A forced write takes its generation from the clock. Unless it uses the current value, it does not matter whether
    // the node is behind.
    if write.isForced, !write.change.needsCurrentValue { return try await send(write, seen: nil) }
    return try await withSeenStamp(isForced: write.isForced) { seen throws(StoreError) in
      try await send(write, seen: seen)
    }
  }

  private func send(_ write: Write, seen: Stamp?) async throws(StoreError) -> WriteResult {
    try await selector.probeThenAskBestNode(with: probe, isWrite: true) { node throws(NodeError) in
      var request = ClientRequest(write.change)
      request.query["seen"] = seen?.text
      request.condition = write.condition
      request.query["wait"] = write.copies?.text
      request.query["timeout"] = write.timeLimit?.asParameter
      // A node refuses `force` for an addition. Writes that need voters gain nothing from it, because the voters order
      // them.
      if write.isForced, !write.needsVoters { request.query["force"] = "" }
      let totalTimeout = timeout + (write.timeLimit ?? .zero)
      let response = try await askResendingAfterStall(node, request, within: totalTimeout)
      let result = try response.result(of: write)
      recordStamp(result.stamp, fromCluster: response.head.cluster, after: seen)
      return (result, response.head.state)
    } finalError: { failure in
      // An error response may carry a stamp too (see `NodeHeaders.tag`).
      if let head = failure.refusal?.head, let stamp = head.tag { recordStamp(stamp, fromCluster: head.cluster) }
      guard let error = StoreError(endingWrite: failure, needsVoters: write.needsVoters) else { return nil }
      if error.code.wasWritten == true, failure.state == .cutOff { selector.warn(ofCutOff: failure.address) }
      return error
    }
  }

  /// Sends a write, and again if the node refuses it after a stall, because the node cannot know that we still wait.
  /// No resend begins once `time` has passed.
  private func askResendingAfterStall(_ node: Endpoint, _ request: ClientRequest, within time: Duration)
    async throws(NodeError) -> ClientResponse
  {
    let deadline = ContinuousClock.now + time
    for _ in 0..<Self.maximumResends {
      do {
        return try await ask(node, request, within: time)
      } catch {
        guard error.isStalled, .now < deadline else { throw error }
      }
    }
    return try await ask(node, request, within: time)
  }

  // MARK: What the client has seen

  /// Adopts the first cluster name that a node reports, and remembers a node that reports another.
  func learnCluster(named name: String?, of node: Endpoint) {
    guard let name else { return }
    identity.withLockedValue { identity in
      if identity.name == nil { identity.name = name }
      if identity.name != name { identity.addressInOtherCluster = node.name }
    }
  }

  /// Makes a request that requires the node to hold at least the greatest stamp that this client has seen. Repeats the
  /// request while connected nodes are behind that stamp.
  /// - Parameter isForced: whether to drop the requirement as soon as any node is behind, even one that is cut off.
  private func withSeenStamp<Value>(
    isForced: Bool = false, _ request: (Stamp?) async throws(StoreError) -> Value
  ) async throws(StoreError) -> Value {
    while let stamp = seen.withLockedValue({ $0.requiredStamp }) {
      do {
        return try await request(stamp)
      } catch {
        guard error.code.isRetryable else { throw error }
        if isForced, error.failures.contains(where: \.isBehind) { return try await request(nil) }
        let isBehind = error.failures.contains(where: \.isConnectedButBehind)
        let isLost = seen.withLockedValue { $0.record(isBehind: isBehind, at: .now) }
        guard isBehind else { throw error }
        if isLost {
          forget(stamp)
        } else {
          try? await Task.sleep(for: Self.retryPause)
        }
      }
    }
    // No stamp is required: we have seen none, or the cluster has lost it.
    return try await request(nil)
  }

  /// Records a stamp that a node has sent, unless the node belongs to another cluster.
  /// - Parameter earlier: the stamp that we had seen before. If `stamp` is lower, the cluster has lost `earlier`.
  func recordStamp(_ stamp: Stamp, fromCluster name: String?, after earlier: Stamp? = nil) {
    identity.withLockedValue { identity in
      if identity.name == nil { identity.name = name }
    }
    guard name == cluster else { return }
    if let earlier, stamp < earlier { forget(earlier) }
    seen.withLockedValue { $0.record(stamp) }
  }

  /// Continues from the cluster and the stamp of a client that this one replaces.
  package func takeOver(from other: ClusterClient) {
    if let stamp = other.seen.withLockedValue({ $0.stamp }) { recordStamp(stamp, fromCluster: other.cluster) }
  }

  private func forget(_ stamp: Stamp) {
    let didForget = seen.withLockedValue { $0.markLost(stamp) }
    guard didForget else { return }
    logger.warning(
      "the cluster has lost \(stamp.description), or has started over; going back to the value that it holds")
  }

  // MARK: Requests

  /// Sends a request, and returns the node's whole response.
  func ask(_ node: Endpoint, _ request: ClientRequest, within time: Duration? = nil) async throws(NodeError)
    -> ClientResponse
  {
    let collected = NIOLockedValueBox<(head: NodeHeaders?, lines: [String])>((nil, []))
    // The caller's task wakes only once, when the response is complete.
    let (completions, sink) = AsyncStream.makeStream(of: Result<Void, NodeError>.self)
    let cancel = start(node, request, within: time ?? timeout) { part in
      switch part {
      case .head(let head): collected.withLockedValue { $0.head = head }
      case .line(let line): collected.withLockedValue { $0.lines.append(line) }
      }
    } onEnd: { failure in
      if let failure {
        sink.yield(.failure(failure))
      } else {
        sink.yield(.success(()))
      }
    }
    var iterator = completions.makeAsyncIterator()
    let completion = await iterator.next(isolation: #isolation)
    let isCancelled = completion == nil
    if isCancelled { cancel() }
    let (head, lines) = collected.withLockedValue { $0 }
    if let head { learnClusterAndState(from: head, of: node) }
    if case .failure(let failure) = completion {
      learnCluster(named: failure.refusal?.head.cluster, of: node)
      if failure.isTimeout { selector.recordTimeout(of: node) }
      // If we withheld the token and the node demands it, ask again with the token. That is safe: only nodes of our
      // cluster refuse with 401 and `Unum-State`. A node of another cluster would send 409.
      let isTokenDemanded = failure.refusal?.status == 401
      guard isTokenDemanded, node.withholdsToken, hasToken else { throw failure }
      var verifiedNode = node
      verifiedNode.withholdsToken = false
      return try await ask(verifiedNode, request, within: time)
    }
    guard !isCancelled, let head else { throw NodeError(node, CancellationError()) }
    return ClientResponse(node: node, head: head, text: lines.joined(separator: "\n"))
  }

  /// Sends a request, and returns the response's head and a stream of its lines. Releasing the stream closes the
  /// connection.
  func open(
    _ node: Endpoint, _ request: ClientRequest, within time: Duration
  ) async throws(NodeError) -> (NodeHeaders, AsyncThrowingStream<Exchange.Part, any Error>) {
    let (parts, sink) = AsyncThrowingStream.makeStream(of: Exchange.Part.self)
    let cancel = start(node, request, within: time, onPart: { sink.yield($0) }, onEnd: { sink.finish(throwing: $0) })
    sink.onTermination = { termination in
      if case .cancelled = termination { cancel() }
    }
    do {
      // Read only the head, and leave the lines for the caller.
      for try await case .head(let head) in parts {
        learnClusterAndState(from: head, of: node)
        return (head, parts)
      }
      throw CancellationError()
    } catch {
      throw NodeError(node, error)
    }
  }

  /// Asks for a node's state. The HTTP status does not matter: a draining node says 503, and serves as before.
  func probe(_ node: Endpoint) async throws(NodeError) -> Readiness {
    do {
      let state = try await state(of: node, at: "readyz")
      try await checkAnonymousAccess(to: node)
      return state
    } catch {
      // An application may have mounted only some of the routes. If `/readyz` is missing, use `/get`.
      guard error.cause == .notANode(status: 404) else { throw error }
      return try await state(of: node, at: "get")
    }
  }

  /// Throws if a node whose `/readyz` has left the client anonymous denies it access. That route denies nobody, so
  /// without this check the client could pass the node over, and adopt the cluster of a later address.
  func checkAnonymousAccess(to node: Endpoint) async throws(NodeError) {
    guard isAnonymous else { return }
    do {
      _ = try await ask(node, ClientRequest("get"))
    } catch {
      if error.isAnonymousDenial { throw error }
    }
  }

  private func state(of node: Endpoint, at path: String) async throws(NodeError) -> Readiness {
    let head: NodeHeaders
    do {
      head = try await ask(node, ClientRequest(path)).head
    } catch {
      guard let refusal = error.refusal, !error.isInOtherCluster, !error.isAnonymousDenial else { throw error }
      head = refusal.head
    }
    selector.recordProbe(of: node, hasDegradedDisk: head.hasDegradedDisk)
    return head.state
  }

  /// Probes in the background, and calls back if a node that is connected to its cluster responds. The connection is
  /// closed, so that a load balancer chooses anew each time.
  func probe(_ node: Endpoint, ifReady: @escaping @Sendable () -> Void) {
    var request = ClientRequest("get")
    request.closesConnection = true
    _ = start(node, request, within: timeout) { part in
      if case .head(let head) = part, head.state == .ready { ifReady() }
    } onEnd: { failure in
      if failure?.state == .ready { ifReady() }
    }
  }

  private func learnClusterAndState(from head: NodeHeaders, of node: Endpoint) {
    learnCluster(named: head.cluster, of: node)
    selector.recordState(head.state, of: node)
  }

  private func pool(of node: Endpoint) -> ConnectionPool { node.pin?.connections ?? connections }

  /// Opens a plain TCP connection, and returns an error only if that times out. Other failures are left for the request
  /// that follows to report.
  func probeTCP(of node: Endpoint) -> EventLoopFuture<NodeError?> {
    guard let probe = connectionProbe(of: node) else { return loop.makeSucceededFuture(nil) }
    return probe.checkTCP().map { nil }.recover { [isAnonymous] error in
      guard case ChannelError.connectTimeout = error else { return nil }
      var failure = NodeError(node, .silence(probe.timeout))
      failure.wasSent = false
      failure.wasAnonymous = isAnonymous
      failure.step = .connection
      failure.addHint(about: node)
      return failure
    }
  }

  private func connectionProbe(of node: Endpoint) -> ConnectionProbe? {
    pool(of: node).probe(of: node, timeout: connectTime, on: loop)
  }

  /// Begins an exchange, and returns a function that cancels it.
  func start(
    _ node: Endpoint, _ request: ClientRequest, within time: Duration,
    onPart: @escaping @Sendable (Exchange.Part) throws -> Void,
    onEnd: @escaping @Sendable (NodeError?) -> Void
  ) -> @Sendable () -> Void {
    if let failure = node.lookupFailure {
      onEnd(failure)
      return {}
    }
    var request = request
    request.query["cluster"] = request.query["cluster"] ?? cluster
    let credentials = credentials.withLockedValue { $0 }
    request.hasSharedToken = credentials.isTokenShared
    let connectTime = request.handshakeTime ?? self.connectTime
    let probe = connectionProbe(of: node)
    let exchange = Exchange(node, request, connectTime: connectTime, timeout: time, probe: probe, onPart: onPart) {
      [identity, isAnonymous] failure in
      var failure = failure
      failure?.wasAnonymous = isAnonymous
      if failure?.isInOtherCluster == true { identity.withLockedValue { $0.addressInOtherCluster = node.name } }
      onEnd(failure)
    }
    let client = pool(of: node).client(trusting: credentials.authorities, connectTime: connectTime)
    let token = node.withholdsToken ? nil : credentials.token
    return exchange.start(token: token, with: client, on: loop)
  }
}

extension Write.Change {
  fileprivate var needsCurrentValue: Bool {
    switch self {
    case .set: false
    case .setTimed(_, _, let then): then == nil
    case .setBit, .add: true
    }
  }
}

extension ClientRequest {
  fileprivate init(_ change: Write.Change) {
    switch change {
    case .set(let value): self.init("set/\(value)", isWrite: true)
    case .add(let amount): self.init("add/\(amount)", isWrite: true)
    case .setBit(let bit, to: true): self.init("set/bit-\(bit)/on", isWrite: true)
    case .setBit(let bit, to: false): self.init("set/bit-\(bit)/off", isWrite: true)
    case .setTimed(let value, let duration, let then):
      self.init("set/\(value)", isWrite: true)
      // `asParameter` rounds down. Round up instead, so that the timer never ends early.
      let almostOneMillisecond = Duration.nanoseconds(999_999)
      self.query["for"] = (duration + almostOneMillisecond).asParameter
      self.query["then"] = then.map { "\($0)" }
    }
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

  /// Decodes the response to this write.
  fileprivate func result(of write: Write) throws(NodeError) -> WriteResult {
    var result = WriteResult(stamp: try decoded())
    if write.copies != nil { result.receipt = try decoded() as Receipt }
    if write.isForced {
      let report: ShortfallReport = try decoded()
      result.shortfalls = report.knownShortfalls
      result.warning = report.warning
    }
    return result
  }
}

extension Duration {
  /// The duration as a query parameter, in whole milliseconds. A positive duration is never rounded down to zero.
  var asParameter: String {
    let milliseconds = microseconds / 1000
    if self > .zero, milliseconds < 1 { return "1ms" }
    return "\(milliseconds)ms"
  }
}
