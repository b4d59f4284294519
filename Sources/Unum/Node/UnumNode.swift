// A node as applications see it. It exists before any socket does, so that an application can hand it around during its
// setup; `run` creates the `Agent` that does the work. It is not an actor, so that reading the value needs no `await`.

public import Logging
import NIOConcurrencyHelpers
public import NIOCore
public import NIOPosix
public import ServiceLifecycle
public import UnumCore

/// One member of a cluster, inside your own process.
///
/// It finds and probes the other members with SWIM (Das, Gupta and Motivala 2002) and Lifeguard (Dadgar, Phillips and
/// Currey 2018), and keeps a copy of the value. Every method may be called from any thread.
public final class UnumNode: Service {
  /// The settings of a node.
  public typealias Configuration = NodeConfiguration

  /// The version of Unum, as in the log's first line. `deploy/docs/Compatibility.md` says what a release may change.
  public static let version = Release.version

  /// The error of a wait that ended early, because the node stopped or the waiting service was told to stop.
  public struct StoppedError: Error {}

  private enum Phase {
    /// The node has not been run. Can move to: opening.
    case new
    /// The node opens its disk and socket. Can move to: open, failed.
    case opening
    /// The node has its socket. Can move to: failed, unless it has begun to join.
    case open(Agent)
    case failed(any Error)
  }

  /// The settings that the node was made with.
  public let configuration: Configuration
  package let logger: Logger
  let published: StatePublisher
  private let loop: any EventLoop
  private let threads: NIOThreadPool
  private let nearby: NearbyAddresses
  private let phase = NIOLockedValueBox(Phase.new)
  private let alarmSources = NIOLockedValueBox<[AlarmSource]>([])
  private let watchSources = NIOLockedValueBox<[@Sendable () -> [Stamp?]]>([])

  /// Makes a node, without any I/O.
  /// - Parameters:
  ///   - configuration: its settings, which ``run()`` checks.
  ///   - eventLoopGroup: the node takes one of these loops. If other work blocks that loop for half a second, members
  ///     suspect the node.
  ///   - threadPool: for calls that block, such as looking up names.
  ///   - logger: gets a line for each change of the members and of the value, at a limited rate. It is called on
  ///     several threads, the node's loop among them, so it should not block.
  public init(
    configuration: Configuration,
    eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton, threadPool: NIOThreadPool = .singleton,
    logger: Logger
  ) {
    self.configuration = configuration
    self.logger = logger
    published = StatePublisher(configuration)
    loop = eventLoopGroup.next()
    threads = threadPool
    nearby = NearbyAddresses(trusting: configuration.trustedNetworks, loop: loop, threads: threadPool)
  }

  /// Joins the cluster, and runs until a graceful shutdown or the task's cancellation. Then the node announces its
  /// leave, which takes three seconds at most. A node runs only once.
  /// - Throws: a ``StartError`` if a setting, a port or the directory cannot be used.
  public func run() async throws {
    try await run { [self] in
      // We know only the port of the application's server, so assume that it listens on 0.0.0.0.
      let http = configuration.httpPort.map { Address(ipv4: 0, port: $0) }
      begin(http: http, openFiles: Machine.maximumOpenFiles)
      try? await gracefulShutdown()
    }
  }

  /// Opens the node, calls `serve`, and then stops the node. `serve` must call `begin` once it knows its HTTP port.
  package func run(_ serve: () async throws -> Void) async throws {
    let isFirstRun = phase.withLockedValue { phase in
      guard case .new = phase else { return false }
      phase = .opening
      return true
    }
    guard isFirstRun else { throw StartError(.machine, "this node has been run before", remedy: "make a new one") }
    defer { published.finish() }
    var opened: Agent?
    do {
      let agent = try await Agent.open(
        try AgentConfiguration(configuration), on: loop, threads: threads, logger: logger, published: published,
        nearby: nearby, alarmSources: { [alarmSources] in alarmSources.withLockedValue { $0 } })
      opened = agent
      phase.withLockedValue { $0 = .open(agent) }
      try await serve()
      await agent.stop()
    } catch {
      if !hasBegun { phase.withLockedValue { $0 = .failed(error) } }
      await opened?.stop()
      published.change(.readiness) { $0.showStopped() }
      throw error
    }
  }

  /// Begins to join. `http` is where the node serves HTTP. `openFiles` is the limit for the node and its server.
  package func begin(http: Address?, openFiles: Int) {
    guard let agent = openAgent else { return }
    agent.begin(http: http, openFiles: openFiles, watches: appliedStamps)
    // Wake the tasks that wait for the start. The first event may have changed nothing that is published.
    published.change(.readiness) { $0.hasBegun = true }
    watchesChanged()
    published.change(.members) { $0.memberChanges += 1 }
  }

  /// Reports the node as not ready, and keeps serving for this long.
  package func beginDraining(for time: Duration) async { await openAgent?.beginDraining(for: time) }

  /// The agent, once it has begun.
  var agent: Agent? { hasBegun ? openAgent : nil }

  /// The agent, once it has its socket. It refuses the requests that come before `begin`.
  var openAgent: Agent? {
    phase.withLockedValue { phase in
      guard case .open(let agent) = phase else { return nil }
      return agent
    }
  }
}

// MARK: Reading

extension UnumNode {
  /// The value, and the generation in which it was written. Reading it takes a few nanoseconds, and allocates nothing.
  ///
  /// It is nil while a starting node asks the others, for three seconds at most, even with a value on disk. It stays
  /// nil while the node waits and has only its initial value, or has evidence that its value is not the cluster's. It
  /// is also nil while the node's address is refused, if no member has ever told it the value.
  ///
  /// Unless ``readiness`` is `ready`, the value may be out of date, for example because it comes from the disk.
  public var current: Stamp? { published.current }

  /// The time until ``current`` expires, as this node measures it. It is nil unless the node has started and holds a
  /// timed write. With voters, it stays at zero until they have agreed that the write has expired.
  public var timeLeft: Duration? {
    guard heldStamp.timer != nil else { return nil }
    return agent?.timeLeft
  }

  /// The current stamp, and then the newest after each change. A slow reader skips those in between. There is no first
  /// stamp while ``current`` is nil.
  ///
  /// The sequence ends with the node, or as soon as the reading service is told to stop. A service group stops its
  /// services from last to first, so list the node before any service that reads this sequence.
  public var updates: Updates<Stamp> { Updates(of: [.value, .readiness], in: published) { [self] _ in current } }

  /// Whether the node's value can be trusted now.
  public var readiness: Readiness { state.readiness }

  /// The current readiness, and then the newest after each change. The sequence ends as ``updates`` does.
  public var readinessUpdates: Updates<Readiness> { Updates(of: .readiness, in: published) { $0.node.readiness } }

  /// The members that this node knows, itself included, in the order of their addresses; none before its start. Dead
  /// and departed members stay listed for an hour.
  public var members: [Member] { snapshot?.members ?? [] }

  /// An event for each current member, and then one for each change. A slow reader misses short-lived states, such as a
  /// suspicion that was soon refuted. The sequence ends as ``updates`` does.
  public var memberEvents: MemberEvents { MemberEvents(node: self) }

  /// The UDP address that this node advertises, which others can use as a seed; nil before its start.
  public var address: Address? { agent?.identity.address }
}

// MARK: Monitoring

extension UnumNode {
  /// A snapshot of the node's state; nil before its start. It takes time in proportion to the members.
  var snapshot: StatusSnapshot? { agent?.status() }

  /// The node's own standing faults, at most about a second old. They change nothing about ``readiness``.
  public var alarms: [Alarm] { published.alarms }

  /// The last values that the node held and where each came from, in the order of their stamps.
  public var history: [HistoryEntry] { agent?.historyEntries ?? [] }

  /// The node's series of `/metrics`; none before its start. It takes time in proportion to the members.
  /// ``MetricsReporter`` hands them to swift-metrics.
  public var metrics: [Metric] {
    // Read this before the snapshot, whose stamp could otherwise predate the value that the node has learnt.
    let hasValue = current != nil
    guard let snapshot else { return [] }
    return metrics(with: snapshot, hasValue: hasValue)
  }
}

// MARK: Waiting

extension UnumNode {
  /// Returns once the node has its sockets, and so an ``address``.
  /// - Throws: what ``run()`` throws, ``StoppedError``, or `CancellationError`.
  public func waitUntilStarted() async throws { try await wait { hasBegun } }

  /// Returns once the node is `ready` or `cutOff`. That takes milliseconds in a running cluster, three seconds if no
  /// seed responds, and 1.5 seconds without seeds, unless the size is 1. A node without a value waits until it has met
  /// a majority of the size, or without a size until all seeds have answered.
  /// - Throws: what ``run()`` throws, ``StoppedError``, or `CancellationError`.
  public func waitUntilReady() async throws {
    try await wait { hasBegun && [.ready, .cutOff].contains(readiness) }
  }

  private func wait(until condition: () -> Bool) async throws {
    let changes = changes(of: .readiness)
    while await changes.nextUntilShutdown() {
      if condition() { return }
    }
    try Task.checkCancellation()
    let finalPhase = phase.withLockedValue { $0 }
    if case .failed(let error) = finalPhase { throw error }
    throw StoppedError()
  }

  /// Returns once the node's loop and lock have both responded. If either hangs, so does this call, which a watchdog
  /// can detect.
  /// - Throws: the loop's error if it has been shut down.
  public func checkLiveness() async throws {
    try await loop.submit { [self] in _ = agent?.checkLiveness() }.get()
  }

  /// Switches to these keys, for a rotation without a restart.
  /// - Throws: if the node was configured without keys, or has not started yet. Then nothing changes.
  public func replaceKeys(with keys: ClusterKeys) throws(SecretError) {
    guard configuration.keys != nil else {
      throw SecretError(problem: "the node has no keys to replace", remedy: "give its first keys in its configuration")
    }
    guard let agent else {
      throw SecretError(problem: "the node has not started yet", remedy: "replace its keys once it has")
    }
    agent.change(keys.ring)
  }
}

// MARK: For the HTTP interface

extension UnumNode {
  package var hasBegun: Bool { published.hasBegun }

  package var state: NodeState { published.node }

  /// The time left on this stamp's timer; nil unless the node holds that stamp. An untimed stamp takes no lock.
  package func timeLeft(of stamp: Stamp) -> Duration? {
    guard stamp.timer != nil else { return nil }
    return agent?.timeLeft(of: stamp)
  }

  /// The node's stamp. Unlike ``current``, it shows the initial value while the node waits for the cluster's.
  package var heldStamp: Stamp { published.stamp }

  /// Why this machine refuses to send the node's datagrams, as a clause; nil if it sends them.
  /// Anybody may read it, so it does not name the node.
  package var sendingProblem: String? { agent?.recentRefusal?.description(host: "its host") }

  /// How the node's disk would probably fail or hold up a write; nil if it would not.
  package var diskFault: DiskFault? { agent?.disk?.expectedFault }

  /// Adds a source of ``alarms``. The node retains the source, so the source should not retain the node.
  package func addAlarmSource(_ source: @escaping AlarmSource) { alarmSources.withLockedValue { $0.append(source) } }

  /// Adds a source of the stamps that expected watches have applied (see `Event.watchesChanged`). It should not retain
  /// the node either.
  package func addWatchSource(_ source: @escaping @Sendable () -> [Stamp?]) {
    watchSources.withLockedValue { $0.append(source) }
    watchesChanged()
  }

  /// Makes the node ask its watch sources again. That happens later, so the caller may hold their locks.
  package func watchesChanged() {
    guard let agent else { return }
    loop.execute { [self] in agent.handle(.watchesChanged(appliedStamps)) }
  }

  private var appliedStamps: [Stamp?] { watchSources.withLockedValue { $0 }.flatMap { $0() } }

  /// The cluster's clock, or with voters the node's own, in microseconds since 1970; nil if it is unknown.
  package var clusterTime: UInt64? { agent?.read { $0.node?.clusterTime(at: .system) } }

  /// Whether routes without tokens serve a client at this address, which is nil if it is unknown.
  package func isNearby(_ address: Address?) -> Bool {
    guard let address else { return nearby.trustsAnybody }
    return openAgent?.isNearby(address) ?? nearby.contains(address) { false }
  }

  /// Like `isNearby`, but first looks whether the machine has gained a subnet. A refusal is logged.
  package func confirmNearby(_ address: Address?) async -> Bool {
    try? await nearby.listOwnSubnets().get()
    if isNearby(address) { return true }
    if let address { openAgent?.logRefusal(of: address, isOfDatagram: false) }
    return false
  }

  /// The keys for members' notifies; nil for a node without keys.
  package var notifyKeys: NotifyKeys? {
    if let agent = openAgent { return agent.notifyKeys }
    return configuration.keys.map { NotifyKeys($0.ring, cluster: configuration.cluster) }
  }

  /// The last lines of the log, oldest first, without the periodic ones.
  package var recentLines: [LogLine] { published.lines }

  package var memberChanges: UInt64 { published.memberChanges }

  /// Tells nodes apart, however many scrape targets lead to each. The name alone would not do: nodes may share one.
  private var nodeInfo: Metric {
    .gauge(
      "unum_node_info", "Always 1; the labels name this node.", 1,
      labels: [("unum_cluster", configuration.cluster), ("member", name), ("address", address?.description ?? "")])
  }

  private func metrics(with status: StatusSnapshot, hasValue: Bool) -> [Metric] {
    // The label is not called `cluster`. On Kubernetes, scrape targets often have a label of that name, and Prometheus
    // would then rename ours.
    let clusterInfo = Metric.gauge(
      "unum_cluster_info", "Always 1; the label names the node's cluster.", 1,
      labels: [("unum_cluster", configuration.cluster)])
    var metrics = Metric.all(of: status, isReady: state.unreadyReason == nil)
    if !hasValue { metrics.removeAll { $0.name == "unum_value" || $0.name == "unum_generation" } }
    metrics += [clusterInfo, nodeInfo]
    if let size = configuration.size {
      metrics.append(.gauge("unum_cluster_size", "The stated size of the cluster.", size))
    }
    metrics += Metric.gauges(of: alarms)
    if let agent { metrics += agent.metrics() }
    return metrics
  }

  package func changes(of topics: ChangeKinds) -> ChangeSubscription { published.changes(of: topics) }

  package func listener(onChange: @escaping @Sendable () -> Void) -> ChangeListener {
    published.listener(Wakeup(yield: onChange, finish: {}))
  }

  /// A number that grows with each change of any topic.
  package var stateVersion: UInt64 { published.version }
}
