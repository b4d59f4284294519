// The cluster's value as it changes.
//
// A watch follows all addresses at once, and shows the greatest stamp among the nodes that are not cut off. So a
// node that hangs or is cut off costs no time at all. Rejected: following one node and moving on when it seems stale.
// That needs a rule for each way of being stale, and each rule takes seconds.
//
// A watch also goes back to an older stamp if its cluster does. Rejected: keeping the greatest stamp for good. After a
// lost write, the watch would show a value that no node holds, and ignore later writes with lower generations.

import Logging
import NIOConcurrencyHelpers
import NIOCore
import ServiceLifecycle

extension ClusterClient {
  /// The values of ``watchWithWarnings()``, whose warnings go to the logger. It throws the same errors.
  public func watch() -> StampSequence { values(of: watchWithWarnings()) }

  /// Keeps the client's stamp up to date, until the service stops.
  func followValue() async {
    let watch = ValueWatch(client: self, retriesAtStart: true, tracksSeenStamp: true)
    var stamps = values(of: watch).makeAsyncIterator()
    // The watch records each stamp in the client, so we only have to keep it going.
    while (try? await stamps.next()) != nil {}
  }

  private func values(of watch: ValueWatch) -> StampSequence {
    StampSequence(
      watch.compactMap { [logger] event in
        switch event {
        case .value(let stamp): return stamp
        case .warning(let warning): logger.warning("\(warning)")
        case .recovered: logger.notice("\(ValueWatch.recovery)")
        }
        return nil
      })
  }

  /// The present value, each newer one, and warnings while the value may be stale. A slow reader skips to the newest.
  ///
  /// Each loop over the watch opens one connection to each address, or two for a DNS name with several nodes, and
  /// reconnects until the loop ends. The watch uses a cut-off or unready node only while no connected node responds. It
  /// waits for a minute before it begins with an unready node's value, which may come from an old disk.
  ///
  /// If a write is lost or the cluster starts over, no node holds the watch's last stamp any more. Once connected nodes
  /// have responded with older stamps for five seconds, the watch goes back to their stamp.
  ///
  /// The watch throws `unavailable` or `refused` if no node accepts it at the start. After that it never gives up.
  public func watchWithWarnings() -> ValueWatch { ValueWatch(client: self) }
}

/// The sequence of ``ClusterClient/watchWithWarnings()``. It ends at a graceful shutdown or cancellation.
public struct ValueWatch: AsyncSequence, Sendable {
  /// What a watch reports.
  @nonexhaustive public enum Event: Equatable, Sendable {
    /// The first stamp, or a new one. Stamps go backwards only if the cluster has lost the previous stamp.
    case value(Stamp)
    /// A problem that has lasted two seconds. The watch reports it again only if it ends and then recurs.
    case warning(Warning)
    /// The problems of all earlier warnings have ended.
    case recovered
  }

  /// Why the last value may be stale, or an address is ignored.
  @nonexhaustive public enum Warning: Equatable, Sendable, CustomStringConvertible {
    /// No node of the cluster responds. The array has an error for each address.
    case noResponse([NodeError])
    /// No node serves the watch, and some refuse it, perhaps for its token. The array has an error for each address.
    case refused([NodeError])
    /// All connected nodes are behind the stamp that the watch last reported. This is the greatest stamp that they
    /// hold.
    case behind(Stamp)
    /// Each node that responds is cut off from the majority, or is not ready. The array has an error for each address.
    case cutOff([NodeError])
    /// This address is ignored, because its node belongs to a cluster with another name.
    case otherCluster(address: String)

    /// One line for people.
    public var description: String {
      switch self {
      case .noResponse(let failures): "no node answers, still trying: \(failures.formatted)"
      case .refused(let failures): "the nodes refuse this watch, still trying: \(failures.formatted)"
      case .behind(let stamp): "every connected node is behind this watch, with \(stamp.description) at most"
      case .cutOff(let failures):
        "no connected node answers, so the value may be stale or unknown: \(failures.formatted)"
      case .otherCluster(let address): "\(address) belongs to another cluster, and is ignored"
      }
    }
  }

  /// The log message for ``Event/recovered``.
  package static let recovery = "the watch follows the cluster again"

  let client: ClusterClient
  /// If no node accepts the watch at its start, true makes it warn and retry, and false makes it throw.
  package var retriesAtStart = false
  /// Whether the watch also notices when the cluster loses a stamp that the client got from a read or a write.
  var tracksSeenStamp = false
  /// The watch's name. A node that was told to expect this name raises an alarm while the watch is not connected,
  /// or while its reader has stopped asking for events. Only the first address is told the name. Otherwise one host's
  /// watch would count for all hosts.
  package var name: String?
  /// Returns the reader's name while the reader cannot apply the value, and nil otherwise. The name is sent as
  /// `?failing=` with each stream, and makes the node raise an alarm. So the alarm ends when the stream does, and a
  /// node that restarts learns of the failure when we reconnect.
  package var failureReport: @Sendable () -> String? = { nil }
  /// Whether the reader has applied a value, and its output is not stalled. A named watch asks several times a second,
  /// and sends heartbeats only while that is so.
  package var isReaderWorking: @Sendable () -> Bool = { true }

  /// Connects to the nodes.
  public func makeAsyncIterator() -> Iterator { Iterator(WatchConnections(of: self)) }

  /// One loop over a watch. Its connections close when it is released.
  public final class Iterator: AsyncIteratorProtocol {
    private let streams: WatchConnections

    fileprivate init(_ streams: WatchConnections) {
      self.streams = streams
      streams.open()
    }

    deinit { streams.close() }

    /// Waits for the next event; nil at a graceful shutdown, or if the task is cancelled.
    public func next() async throws(StoreError) -> Event? {
      // A timer causes several wakeups a second, so we notice a shutdown even if no node sends anything.
      for await _ in streams.wakeups {
        guard !Task.isCancelled, !Task.isShuttingDownGracefully else { break }
        // Heartbeats are sent from here, and not by a timer, so that they stop while the reader hangs.
        streams.sendDueHeartbeats()
        if let event = try streams.nextEvent() { return event }
      }
      return nil
    }
  }
}

/// The connections of one loop over a watch. They run on the client's event loop, and need no tasks.
private final class WatchConnections: Sendable {
  private struct State {
    var machine: WatchStateMachine
    /// The function that cancels each stream.
    var cancels: [Endpoint.ID: @Sendable () -> Void] = [:]
    var isClosed = false
    /// The failure report that each established stream was opened with.
    var reports: [Endpoint.ID: (node: Endpoint, report: String?)] = [:]
    var timers: [RepeatedTask] = []
    var heartbeats = HeartbeatSchedule()

    func needsStream(to node: Endpoint) -> Bool {
      guard !isClosed else { return false }
      let hasStream = cancels[node.id] != nil
      return machine.has(node) && !hasStream
    }

    mutating func streamOpened(to node: Endpoint, report: String?, isNamed: Bool) {
      reports[node.id] = (node, report)
      if isNamed { heartbeats.streamOpened(to: node, at: .now) }
    }

    mutating func addStream(to node: Endpoint, cancel: @escaping @Sendable () -> Void) {
      guard !isClosed else { return }
      cancels[node.id] = cancel
    }
  }

  /// How often to check for warnings, which depend on time alone, and for a new failure report.
  private static let tick: TimeAmount = .milliseconds(250)

  /// How often a watch that follows a cut-off or unready node seeks a better one. Looking more often would not help,
  /// because nodes need that long to notice a fault.
  private static let probeInterval: TimeAmount = .seconds(2)

  /// Yields whenever there may be an event.
  let wakeups: AsyncStream<Void>
  private let wake: AsyncStream<Void>.Continuation
  private let client: ClusterClient
  private let name: String?
  private let failureReport: @Sendable () -> String?
  private let isReaderWorking: @Sendable () -> Bool
  private let tracksSeenStamp: Bool
  private let state: NIOLockedValueBox<State>

  init(of watch: ValueWatch) {
    client = watch.client
    name = watch.name
    failureReport = watch.failureReport
    isReaderWorking = watch.isReaderWorking
    tracksSeenStamp = watch.tracksSeenStamp
    (wakeups, wake) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    let machine = WatchStateMachine(
      cluster: client.cluster, last: client.seen.withLockedValue { $0.requiredStamp },
      retriesAtStart: watch.retriesAtStart,
      at: .now)
    state = NIOLockedValueBox(State(machine: machine))
  }

  func open() {
    let interval = Self.probeInterval
    let timers = [
      client.loop.scheduleRepeatedTask(initialDelay: Self.tick, delay: Self.tick) { _ in
        self.reopenOutdatedStreams()
        self.wake.yield()
      },
      client.loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { _ in self.seekBetterNodes() },
    ]
    state.withLockedValue { $0.timers = timers }
    client.resolver.addObserver(self) { self.followNewNodes() }
    client.resolver.refresh(afterTrouble: false)
    followNewNodes()
  }

  func close() {
    let (timers, cancels) = state.withLockedValue { state in
      let timers = state.timers
      let cancels = state.cancels
      state.timers = []
      state.cancels = [:]
      state.isClosed = true
      return (timers, cancels)
    }
    client.resolver.removeObserver(self)
    for timer in timers { timer.cancel() }
    for cancel in cancels.values { cancel() }
  }

  func nextEvent() throws(StoreError) -> ValueWatch.Event? {
    if tracksSeenStamp, let seen = client.seen.withLockedValue({ $0.stamp }) {
      state.withLockedValue { $0.machine.resume(from: seen) }
    }
    let clientCluster = client.cluster
    let (previousStamp, result, cluster) = state.withLockedValue { state in
      if let clientCluster { state.machine.keep(to: clientCluster) }
      let previousStamp = state.machine.lastStamp
      let result = Result { () throws(StoreError) in try state.machine.nextEvent(at: .now) }
      return (previousStamp, result, state.machine.cluster)
    }
    guard let event = try result.get() else { return nil }
    if case .value(let stamp) = event, let cluster {
      client.recordStamp(stamp, fromCluster: cluster, after: previousStamp)
    }
    // Another event may be due already.
    wake.yield()
    return event
  }

  /// Tells the first address that the reader of a named watch is running.
  func sendDueHeartbeats() {
    guard let name, isReaderWorking() else { return }
    let interval = client.tuning.heartbeatInterval
    let dueNodes = state.withLockedValue { $0.heartbeats.takeDueNodes(at: .now, interval: interval) }
    for node in dueNodes { sendHeartbeat(to: node, as: name) }
  }

  private func sendHeartbeat(to node: Endpoint, as name: String) {
    var request = ClientRequest("watch", query: ["alive": name], cluster: client.cluster)
    request.timeout = client.tuning.watchTimeout
    // An idle connection would count against the node's limit, and might be dead when the next stream takes it.
    request.closesConnection = true
    if node.isSecure { request.handshakeTime = state.withLockedValue { $0.machine.backoff(of: node).handshakeTime } }
    _ = client.transport.start(request, to: node) { _ in
      // The response is empty.
    } onEnd: { failure in
      guard failure != nil else { return }
      self.state.withLockedValue { $0.heartbeats.heartbeatFailed(to: node, at: .now) }
    }
  }

  /// Follows the nodes that the addresses stand for now.
  private func followNewNodes() {
    client.loop.execute { [self] in
      guard isOpen else { return }
      let newNodes = state.withLockedValue { $0.machine.update(client.resolver.nodes, at: .now) }
      for node in newNodes { follow(node) }
      wake.yield()
    }
  }

  /// Looks for better nodes: a name may have new addresses, and a load balancer may have other nodes behind it.
  private func seekBetterNodes() {
    let (lacksNodes, lastResorts) = state.withLockedValue { ($0.machine.lacksNodes, $0.machine.lastResorts) }
    if lacksNodes { client.resolver.refresh(afterTrouble: true) }
    for node in lastResorts { seekConnectedNode(at: node) }
  }

  /// Asks the address once more. The connection is closed, so that a load balancer chooses anew each time.
  private func seekConnectedNode(at node: Endpoint) {
    var request = ClientRequest("get", cluster: client.cluster)
    request.closesConnection = true
    _ = client.transport.start(request, to: node) { part in
      if case .head(let head) = part, head.state == .ready { self.switchToBetterNode(at: node) }
    } onEnd: { failure in
      if failure?.state == .ready { self.switchToBetterNode(at: node) }
    }
  }

  /// Ends the stream from a cut-off or unready node, now that a connected node has responded at the same address.
  private func switchToBetterNode(at node: Endpoint) {
    let cancel = state.withLockedValue { state in
      let shouldEndStream = state.machine.betterNodeFound(at: node)
      return shouldEndStream ? state.cancels[node.id] : nil
    }
    cancel?()
  }

  /// Reopens the streams that were opened with another `failureReport` than the current one. A stream begins with the
  /// present value, so we cannot miss a write.
  private func reopenOutdatedStreams() {
    let currentReport = failureReport()
    let streams = state.withLockedValue { $0.reports.values }
    for (node, report) in streams where report != currentReport {
      let cancel = state.withLockedValue { state in
        state.reports[node.id] = nil
        state.machine.willReopen(node)
        return state.cancels[node.id]
      }
      cancel?()
    }
  }

  /// Opens a stream to the node, unless there is one. If we already follow enough nodes behind the same DNS name, this
  /// node is spare, and we only check it again later.
  private func follow(_ node: Endpoint) {
    let (needsStream, isSpare) = state.withLockedValue { state in
      (state.needsStream(to: node), state.machine.isSpare(node))
    }
    guard needsStream else { return }
    if isSpare { return scheduleReconnect(to: node, after: nil) }
    guard node.isSecure else { return openStream(to: node, handshakeTime: nil) }
    let backoff = state.withLockedValue { $0.machine.backoff(of: node) }
    // Register the stream now, so that no second attempt starts during the TCP probe. The probe cannot be cancelled.
    state.withLockedValue { $0.addStream(to: node, cancel: {}) }
    // Try TCP alone first, with a short timeout. The HTTP client would apply the long TLS timeout to TCP too. The
    // kernel would then resend its SYN ever more rarely, and we would be slow to notice that a host is back.
    client.transport.probeTCP(of: node).whenSuccess { [self] failure in
      guard failure == nil, isOpen else { return scheduleReconnect(to: node, after: failure) }
      openStream(to: node, handshakeTime: backoff.handshakeTime)
    }
  }

  private func openStream(to node: Endpoint, handshakeTime: Duration?) {
    var request = ClientRequest("watch", query: ["state": ""], cluster: client.cluster)
    request.timeout = client.tuning.watchTimeout
    request.accept = "text/event-stream, application/json"
    request.isStream = true
    request.handshakeTime = handshakeTime
    let isNamed = name != nil && node.given == client.resolver.given.first?.given
    if isNamed {
      request.query["name"] = name
      request.query["heartbeats"] = ""
    }
    let report = failureReport()
    request.query["failing"] = report
    let cancel = client.transport.start(request, to: node) { part in
      try self.state.withLockedValue { try $0.machine.partReceived(part, from: node) }
      if case .head = part {
        self.state.withLockedValue { $0.streamOpened(to: node, report: report, isNamed: isNamed) }
      }
      // Only an empty line completes an event. Waking the reader for every line would be most of the cost.
      if case .line(let line) = part, !line.isEmpty { return }
      self.wake.yield()
    } onEnd: { failure in
      // An exchange may end before `start` has returned. Defer the clean-up, so that it follows `addStream` below.
      self.client.loop.execute { self.streamEnded(from: node, with: failure) }
    }
    state.withLockedValue { $0.addStream(to: node, cancel: cancel) }
    if !isOpen { cancel() }
  }

  private func streamEnded(from node: Endpoint, with failure: NodeError?) {
    guard let failure else { return scheduleReconnect(to: node, after: nil) }
    client.table.withLockedValue { $0.recordOtherClusters(among: [failure]) }
    failure.diagnosed(on: client.loop).whenSuccess { self.scheduleReconnect(to: node, after: $0) }
  }

  /// Forgets the node's stream, and tries the node again unless the watch is closed.
  private func scheduleReconnect(to node: Endpoint, after failure: NodeError?) {
    let reconnectsAtOnce = state.withLockedValue { state in
      state.cancels[node.id] = nil
      state.reports[node.id] = nil
      state.heartbeats.streamEnded(from: node)
      return state.machine.streamEnded(from: node, with: failure)
    }
    wake.yield()
    guard isOpen else { return }
    let pause = reconnectsAtOnce ? .zero : WatchBackoff.pause()
    client.loop.scheduleTask(in: TimeAmount(pause)) { self.follow(node) }
  }

  private var isOpen: Bool { state.withLockedValue { !$0.isClosed } }
}
