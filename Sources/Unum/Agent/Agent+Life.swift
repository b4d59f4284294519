// The start and the stop of a node. Starting creates the sockets, then the identity that follows from them, then the
// node. Stopping orders its steps so that nothing gets lost.
//
// To stop, a node first says that it is not ready, and may keep serving for a while, so that load balancers notice.
// Then it finishes what clients began (their writes still spread), announces that it is leaving, and closes its sockets
// last. Every step has its own time limit, so from then on a stop takes under five seconds, whatever the network does.

package import Logging
import NIOConcurrencyHelpers
package import NIOCore
import NIOPosix
import ServiceLifecycle
package import UnumCore

extension Agent {
  /// The workers for effects that take time.
  struct Workers: Sendable {
    var notifier: Notifier
    var resolver: NameResolver
    /// The loop that serves most clients. It also handles completed disk writes, so that all waiting clients get their
    /// answers in one go.
    var clients: any EventLoop
  }

  /// What the node is bound to, once it is.
  struct Bindings {
    /// Its address and HTTP port are those of the configuration until both sockets are bound.
    var identity: Identity
    var workers: Workers?
    var server: HTTPServer?
    /// The configured address until it is bound.
    var httpAddress: Address
  }

  /// Binds the sockets, finds the advertised address, and starts a node.
  /// - Parameters:
  ///   - version: of the program, for the first line of the log.
  ///   - udp: its loop runs the protocol. Many nodes may share it.
  ///   - http: runs clients' connections, in both directions.
  ///   - extraMetrics: further counters to show among the shell's own.
  package static func start(
    configuration: AgentConfiguration, version: String, udp: any EventLoopGroup, http: any EventLoopGroup,
    logger: Logger, clocks: Clocks = .system,
    extraMetrics: @escaping @Sendable () -> [ShellMetric] = { [] }
  ) async throws -> Agent {
    let disk = try configuration.data.map { path throws(DiskError) in
      try Disk(path, cluster: configuration.cluster, forgetsMembers: configuration.forgetsMembers)
    }
    do {
      return try await start(
        configuration: configuration, disk: disk, version: version, udp: udp, http: http, logger: logger,
        clocks: clocks, extraMetrics: extraMetrics)
    } catch {
      await disk?.close(with: nil, within: configuration.stopTimes.disk, on: udp.next())
      throw error
    }
  }

  private static func start(
    configuration: AgentConfiguration, disk: Disk?, version: String, udp: any EventLoopGroup,
    http: any EventLoopGroup, logger: Logger, clocks: Clocks, extraMetrics: @escaping @Sendable () -> [ShellMetric]
  ) async throws -> Agent {
    let loop = udp.next()
    let datagrams = try await StartError.catching(.datagrams, configuration.bind) {
      try await Datagrams.bind(to: configuration.bind, loop: loop)
    }
    let agent = Agent(
      configuration: configuration, datagrams: datagrams, disk: disk, clocks: clocks, logger: logger,
      extraMetrics: extraMetrics)
    do {
      if let failure = await datagrams.sendToItself() {
        // Without access to the socket we can never send. Other failures may affect only this machine's own addresses.
        guard failure != .notConnected else { throw StartError.cannotSend(datagrams.localAddress) }
        agent.log(LogLines.ownDatagramRefused(at: datagrams.localAddress, failure))
      }
      let advertised = try await AdvertisedAddress.find(
        configured: configuration.advertise, bound: datagrams.localAddress, seeds: configuration.seeds,
        loop: loop, onWait: { agent.log(LogLines.noAddressYet) })
      let server = try await StartError.catching(.http, configuration.http) {
        try await HTTPServer.bind(
          address: configuration.http, backend: agent, group: http, limits: configuration.limits,
          browsers: BrowserRules(names: [configuration.name, CurrentProcess.hostName] + configuration.allowedHosts),
          access: configuration.access.accepting(configuration.signatures), isOpen: false)
      }
      agent.begin(advertised: advertised, server: server, httpLoop: http.next(), version: version)
    } catch {
      await datagrams.close()
      throw error
    }
    return agent
  }

  private func begin(advertised: AdvertisedAddress, server: HTTPServer, httpLoop: any EventLoop, version: String) {
    let identity = Identity(
      address: advertised.address, name: configuration.name,
      httpPort: advertised.httpPort(of: server.localAddress))
    logStart(of: identity, advertised, http: server.localAddress, version: version)
    let notifier = Notifier(
      peers: configuration.notify, name: identity.name, cluster: configuration.cluster, loop: httpLoop,
      signatures: configuration.signatures
    ) { [weak self] in self?.handle($0) }
    let resolver = NameResolver(
      seeds: configuration.seeds, loop: loop, bound: datagramAddress
    ) { [weak self] seed, addresses, failure in
      self?.handle(.resolved(seed: seed, addresses, failure: failure))
    }
    bindings.withLockedValue { bindings in
      bindings.identity = identity
      bindings.server = server
      bindings.httpAddress = server.localAddress
      bindings.workers = Workers(notifier: notifier, resolver: resolver, clients: httpLoop)
    }
    var settings = configuration.settings
    settings.reach = datagramAddress.reach
    settings.hasDisk = disk != nil
    var system = SystemRandomNumberGenerator()
    let key = SecretKey(low: system.next(), high: system.next())
    let now = clocks.now()
    let restored = disk?.restored ?? .initial
    let node = Node(
      identity: identity, settings: settings, seed: system.next(), key: key, now: now, restored: restored,
      lastSeen: disk?.lastSeen ?? [])
    core.withLockedValue { $0.node = node }
    if let disk { for line in LogLines.restored(disk) { log(line) } }
    datagrams.open { [weak self] bytes, sender, moreFollow in
      self?.received(bytes, from: sender, moreFollow: moreFollow)
    }
    handle(.timePassed)
    server.open()
    loop.execute { [self] in
      summarise(DropSummary(), 0)
      tendDisk()
      AddressWatcher(agent: self, resolver: resolver).watch(advertised)
    }
  }

  private func logStart(of identity: Identity, _ advertised: AdvertisedAddress, http: Address, version: String) {
    eventLog.use(advertised)
    log(
      LogLines.started(
        version: version, identity: identity, found: advertised.source, datagrams: datagramAddress,
        http: http, configuration: configuration))
    let open = LogLines.openToAll(
      datagrams: configuration.keys == nil ? datagramAddress : nil,
      http: configuration.access.isOpen ? http : nil)
    if let open { log(open) }
    if let keys = configuration.keys { log(LogLines.sealing(with: keys)) }
  }

  /// Switches to these access rules and keys.
  package func change(_ access: AccessRules, _ keys: KeyRing<ClusterKey>?) {
    let (server, workers) = bindings.withLockedValue { ($0.server, $0.workers) }
    let signatures = keys.map { NotifySignatures($0, cluster: configuration.cluster) }
    if let keys {
      seal.change(keys)
      log(LogLines.sealing(with: keys))
    }
    workers?.notifier.sign(with: signatures)
    server?.change(access.accepting(signatures))
  }

  /// Returns when the node has stopped: after `stop`, when the task is cancelled, or on a graceful shutdown.
  package func run() async throws {
    await withTaskCancellationOrGracefulShutdownHandler {
      await stopRequested.wait()
    } onCancelOrGracefulShutdown: { [stopRequested] in
      stopRequested.open()
    }
    await stop()
  }

  /// Stops properly, within five seconds after it stops serving. It may be called more than once; each call returns
  /// when the stop is done.
  package func stop() async {
    stopRequested.open()
    let isFirst = shown.withLockedValue { shown in
      defer { shown.show(.leaving) }
      return shown.readiness != .leaving
    }
    guard isFirst else { return await stopped.wait() }
    settled.open()
    await keepServing(for: configuration.stopTimes.lameDuck)
    logger.info("Leaving: finishing requests, then telling the members")
    let (server, workers) = bindings.withLockedValue { ($0.server, $0.workers) }
    await server?.drain(within: configuration.stopTimes.drain)
    await announceLeaving()
    let waiting = core.withLockedValue { core in
      core.isOver = true
      defer { core.waiting = [:] }
      return core.waiting.values.map(\.answer)
    }
    for completion in waiting { completion(.overloaded) }
    // Remaining listeners would keep this node alive.
    wakeListeners()
    await disk?.close(
      with: core.withLockedValue { $0.node?.register.latest }, within: configuration.stopTimes.disk, on: loop)
    await workers?.notifier.close()
    await joinPorts.close()
    await datagrams.close()
    // The server refers to its backend, which is this agent.
    bindings.withLockedValue { $0.server = nil }
    loop.execute { [self] in
      timer.value?.cancel()
      timer.value = nil
    }
    eventLog.logHeldBack()
    stopped.open()
    logger.info("Stopped")
  }

  /// Serves as before, while `/readyz` already says no. This is not a sleep, because a cancelled task would not sleep,
  /// and the clients are still there.
  private func keepServing(for time: Duration) async {
    guard time > .zero else { return }
    logger.info("Leaving: not ready any more, but serving for another \(time.inWords)")
    let isOver = Latch()
    loop.scheduleTask(in: .microseconds(time.microseconds)) { _ = isOver.open() }
    await isOver.wait()
  }

  /// Lets the node say goodbye. The node itself bounds the time; this timer is a backstop in case it fails to.
  private func announceLeaving() async {
    let bound = loop.scheduleTask(in: .microseconds(configuration.stopTimes.leave.microseconds)) { [left] in
      _ = left.open()
    }
    handle(.leaveRequested)
    await left.wait()
    bound.cancel()
  }
}

// MARK: The shell's own metrics

extension Agent {
  package func shellMetrics() -> [ShellMetric] {
    let counts = datagrams.currentCounts
    var metrics = counts.sendErrors.sorted { $0.key.number < $1.key.number }.map { error, count in
      ShellMetric(
        name: "unum_datagram_send_errors_total", help: "Datagrams that the system refused to send, by error.",
        labels: [("error", error.symbol)], value: Double(count))
    }
    metrics.append(
      ShellMetric(
        name: "unum_datagram_receive_errors_total", help: "Errors while reading datagrams.",
        value: Double(counts.receiveErrors)))
    metrics.append(
      ShellMetric(
        name: "unum_datagram_rebinds_total", help: "Times that the datagram socket was lost and bound again.",
        value: Double(counts.rebinds)))
    if let workers = bindings.withLockedValue({ $0.workers }) {
      metrics += workers.notifier.metrics()
      metrics.append(
        ShellMetric(
          name: "unum_seed_lookup_failures_total", help: "Look-ups of a seed that gave no address.",
          value: Double(workers.resolver.failures)))
    }
    return metrics + replayer.metrics + (disk?.metrics ?? []) + extraMetrics()
  }

  /// Logs what was dropped since the last call in one line, and schedules itself again. Runs on the loop.
  private func summarise(_ last: DropSummary, _ lastRebinds: UInt64) {
    guard !stopped.isOpen else { return }
    let summary = DropSummary(status().counters)
    let counts = datagrams.currentCounts
    if let line = summary.line(since: last, over: summaryInterval) { log(line) }
    if counts.rebinds > lastRebinds {
      logger.warning("The datagram socket was lost and bound again (since the start: \(counts.rebinds))")
    }
    loop.assumeIsolated().scheduleTask(in: .microseconds(summaryInterval.microseconds)) { [weak self] in
      self?.summarise(summary, counts.rebinds)
    }
  }

  /// Checks that the disk still has the stamp, stores the members' addresses there, and schedules itself again. Runs on
  /// the loop.
  private func tendDisk() {
    guard let disk, !stopped.isOpen else { return }
    // Even if nobody writes, this node keeps telling others that its stamp is on disk.
    disk.check { [weak self] in self?.handle(.storeFailed($0)) }
    disk.keep(core.withLockedValue { $0.node?.lastSeen } ?? [])
    // A crash loses the members that joined since then.
    loop.assumeIsolated().scheduleTask(in: .seconds(5)) { [weak self] in self?.tendDisk() }
  }

  /// The interval of the other periodic lines, or a minute if those are turned off.
  private var summaryInterval: Duration {
    let interval = configuration.settings.reportInterval
    return interval > .zero ? interval : .seconds(60)
  }
}
