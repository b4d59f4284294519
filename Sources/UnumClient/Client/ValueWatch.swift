// The cluster's value as it changes.
//
// A watch follows all addresses at once, and shows the greatest stamp among the nodes that are not cut off. So a
// node that hangs or is cut off costs no time at all. Rejected: following one node and moving on when it seems stale.
// That needs a rule for each way of being stale, and each rule takes seconds.
//
// A watch never goes back to an older stamp. Rejected: following the cluster downwards. Behind a load balancer, a watch
// cannot tell a lost write from one that a cut-off node still holds, and would lift that node's switch.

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
  /// reconnects until the loop ends. The watch uses a cut-off or unready node only while no connected node responds,
  /// and meanwhile tries a second connection every two seconds, in case the address is a load balancer's.
  ///
  /// A watch never goes back from a written stamp, and begins with the greatest one that the client has seen. If a
  /// write is lost or the cluster starts over, the watch keeps its value until a later write, and warns after five
  /// seconds. It then also takes later stamps from cut-off nodes, and ends a timed write by itself. Only voters can
  /// take it back, once they have started over and agreed on a new write.
  ///
  /// The watch throws `unavailable` or `refused` if no node accepts it at the start. After that it never gives up.
  public func watchWithWarnings() -> ValueWatch { ValueWatch(client: self) }
}

/// The sequence of ``ClusterClient/watchWithWarnings()``. It ends at a graceful shutdown or cancellation.
public struct ValueWatch: AsyncSequence, Sendable {
  /// What a watch reports.
  @nonexhaustive public enum Event: Equatable, Sendable {
    /// The first stamp, or a new one. A lower stamp follows a written one only if the voters have started over.
    case value(Stamp)
    /// A problem that has lasted two seconds, or five for ``Warning/behind(_:)``. The watch reports it again only if it
    /// ends and then recurs.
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
      case .behind(let stamp):
        "keeping the last value: every connected node is behind this watch, with \(stamp.description) at most. "
          + "Write the value again, or restart the watch to take theirs"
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
  /// Whether the watch also moves on to the stamps of the client's reads and writes, as ``ClusterClient/current`` does.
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
  /// What a named watch's heartbeats report. If nil, a stamp counts as applied once the reader asks for the next event.
  package var appliedStamp: AppliedStamp?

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
        streams.restartDeniedStreams()
        if let event = try streams.nextEvent() { return event }
      }
      return nil
    }
  }
}

/// The connections of one loop over a watch. They run on the client's event loop, and need no tasks.
private final class WatchConnections: Sendable {
  private typealias Stream = StreamTable.Stream

  private struct State {
    var machine: WatchStateMachine
    var streams = StreamTable()
    var isClosed = false
    var timers: [RepeatedTask] = []
    var heartbeats = HeartbeatSchedule()
    var isAskingVoters = false

    func needsStream(to node: Endpoint, as role: StreamTable.Role) -> Bool {
      guard !isClosed, machine.has(node) else { return false }
      return !streams.hasStream(to: node, as: role)
    }

    /// Takes a part of a stream, and returns the stream that it replaces. Throws if the stream should end.
    mutating func partReceived(_ part: Exchange.Part, on id: Stream.ID, isNamed: Bool) throws -> Stream? {
      guard let stream = streams[id] else { throw CancellationError() }
      guard case .head(let head) = part else {
        try machine.partReceived(part, from: stream.node)
        return nil
      }
      if stream.role == .candidate, !machine.isBetter(head, at: stream.node) { throw CancellationError() }
      try machine.partReceived(part, from: stream.node)
      if isNamed { heartbeats.streamOpened(to: stream.node, at: .now) }
      return streams.establish(stream)
    }
  }

  /// How often to check for warnings, which depend on time alone, and for a new failure report.
  private static let tick: TimeAmount = .milliseconds(250)

  /// How often a watch that follows a cut-off or unready node seeks a better one. Looking more often would not help,
  /// because nodes need that long to notice a fault. Each try opens a second stream, which needs a free slot among the
  /// node's `--watchers`.
  private static let candidateInterval: TimeAmount = .seconds(2)

  /// Yields whenever there may be an event.
  let wakeups: AsyncStream<Void>
  private let wake: AsyncStream<Void>.Continuation
  private let client: ClusterClient
  private let name: String?
  private let failureReport: @Sendable () -> String?
  private let isReaderWorking: @Sendable () -> Bool
  private let appliedStamp: AppliedStamp?
  private let tracksSeenStamp: Bool
  private let state: NIOLockedValueBox<State>
  private let lateWakeups: Coalescer

  init(of watch: ValueWatch) {
    client = watch.client
    lateWakeups = Coalescer(on: client.loop)
    name = watch.name
    failureReport = watch.failureReport
    isReaderWorking = watch.isReaderWorking
    appliedStamp = watch.appliedStamp
    tracksSeenStamp = watch.tracksSeenStamp
    (wakeups, wake) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    let machine = WatchStateMachine(
      cluster: client.cluster, last: client.seen.withLockedValue { $0.greatest }, retriesAtStart: watch.retriesAtStart,
      at: .now)
    state = NIOLockedValueBox(State(machine: machine))
  }

  func open() {
    let interval = Self.candidateInterval
    let timers = [
      client.loop.scheduleRepeatedTask(initialDelay: Self.tick, delay: Self.tick) { _ in
        self.reopenOutdatedStreams()
        self.wake.yield()
      },
      client.loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { _ in
        self.seekBetterNodes()
        self.askVotersIfAhead()
      },
    ]
    state.withLockedValue { $0.timers = timers }
    appliedStamp?.observe { [wake] in wake.yield() }
    client.resolver.addObserver(self) { self.followNewNodes() }
    client.resolver.refresh(afterTrouble: false)
    followNewNodes()
  }

  func close() {
    let (timers, streams) = state.withLockedValue { state in
      let timers = state.timers
      state.timers = []
      state.isClosed = true
      return (timers, state.streams.remove { _ in true })
    }
    client.resolver.removeObserver(self)
    for timer in timers { timer.cancel() }
    for stream in streams { stream.cancel() }
  }

  func nextEvent() throws(StoreError) -> ValueWatch.Event? {
    let clientCluster = client.cluster
    let result = state.withLockedValue { state in
      // The client's stamp is read and recorded under our lock. Otherwise a lost stamp could return just after
      // `votersAnswered` has replaced it.
      if tracksSeenStamp, let seen = client.seen.withLockedValue({ $0.greatest }) { state.machine.resume(from: seen) }
      if let clientCluster { state.machine.keep(to: clientCluster) }
      let result = Result { () throws(StoreError) in try state.machine.nextEvent(at: .now) }
      if case .success(.value(let stamp)) = result { record(stamp, of: state.machine) }
      return result
    }
    guard let event = try result.get() else { return nil }
    // Another event may be due already.
    wake.yield()
    return event
  }

  /// Tells the client of a reported stamp. Its requests must not wait for one that no node has sent.
  private func record(_ stamp: Stamp, of machine: WatchStateMachine) {
    guard let cluster = machine.cluster else { return }
    guard machine.isOnStream(stamp) else { return client.seen.withLockedValue { $0.recordForWatches(stamp, at: .now) } }
    client.recordStamp(stamp, fromCluster: cluster)
  }

  /// Tells the first address that the reader of a named watch is running, and which stamp it has applied.
  func sendDueHeartbeats() {
    guard let name, isReaderWorking() else { return }
    let applied = if let appliedStamp { appliedStamp.stamp } else { state.withLockedValue { $0.machine.reportedStamp } }
    let interval = client.tuning.heartbeatInterval
    let dueNodes = state.withLockedValue { $0.heartbeats.takeDueNodes(applied: applied, at: .now, interval: interval) }
    for node in dueNodes { sendHeartbeat(to: node, as: name, applied: applied) }
  }

  private func sendHeartbeat(to node: Endpoint, as name: String, applied: Stamp?) {
    var request = request("watch", query: ["alive": name], to: node)
    request.applied = applied?.text ?? "none"
    // The next heartbeat may be waiting for the spacing, or for the end of this one.
    client.loop.scheduleTask(in: TimeAmount(HeartbeatSchedule.spacing)) { [wake] in _ = wake.yield() }
    _ = client.transport.start(request, to: node) { _ in
      // The response is empty.
    } onEnd: { failure in
      self.state.withLockedValue { $0.heartbeats.heartbeatEnded(to: node, hasFailed: failure != nil, at: .now) }
      self.wake.yield()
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
    for node in lastResorts { connect(to: node, as: .candidate) }
  }

  /// Asks the voters for their stamp while the connected nodes are behind. Without voters, the node refuses the read.
  private func askVotersIfAhead() {
    let question: (node: Endpoint, doubted: Stamp)? = state.withLockedValue { state in
      guard !state.isAskingVoters, let doubted = state.machine.lastStamp else { return nil }
      // The choice is random, so that a node which cannot reach the voters does not get every question.
      guard let node = state.machine.nodesToAskVoters(at: .now).randomElement() else { return nil }
      state.isAskingVoters = true
      return (node, doubted)
    }
    guard let (node, doubted) = question else { return }
    let request = request("get", query: ["linearizable": ""], to: node)
    _ = client.transport.start(request, to: node) { part in
      guard case .line(let line) = part, let agreed = Stamp(json: line) else { return }
      self.votersAnswered(agreed, about: doubted)
    } onEnd: { _ in
      self.state.withLockedValue { $0.isAskingVoters = false }
    }
  }

  private func votersAnswered(_ agreed: Stamp, about doubted: Stamp) {
    state.withLockedValue { state in
      guard state.machine.votersAnswered(agreed, about: doubted, at: .now) else { return }
      client.seen.withLockedValue { $0.replace(doubted, with: agreed, at: .now) }
    }
    wake.yield()
  }

  /// Reopens the streams that were opened with another `failureReport` than the current one. A stream begins with the
  /// present value, so we cannot miss a write.
  ///
  /// The machine keeps the node's state and stamp in between. Otherwise the watch might briefly report a cut-off node's
  /// value, or another node's initial value.
  private func reopenOutdatedStreams() {
    let currentReport = failureReport()
    let outdatedStreams = state.withLockedValue { state in
      state.streams.remove { $0.isEstablished && $0.failureReport != currentReport }
    }
    for stream in outdatedStreams {
      stream.cancel()
      follow(stream.node)
    }
  }

  /// Opens a stream to the node, unless there is one. If we already follow enough nodes behind the same DNS name, this
  /// node is spare, and we only check it again later.
  private func follow(_ node: Endpoint) {
    let (needsStream, isSpare) = state.withLockedValue { state in
      (state.needsStream(to: node, as: .followed), state.machine.isSpare(node))
    }
    guard needsStream else { return }
    if isSpare { return scheduleReconnect(to: node, after: nil) }
    connect(to: node, as: .followed)
  }

  /// Opens a stream, unless the address has one in this role.
  private func connect(to node: Endpoint, as role: StreamTable.Role) {
    let report = failureReport()
    let stream: Stream? = state.withLockedValue { state in
      guard state.needsStream(to: node, as: role) else { return nil }
      return state.streams.add(to: node, as: role, failureReport: report)
    }
    guard let stream else { return }
    // A candidate goes without the probe below, which would take its turn at a balancer that passes TLS through.
    guard node.isSecure, role == .followed else { return start(stream) }
    // Try TCP alone first, with a short timeout. The HTTP client would apply the long TLS timeout to TCP too. The
    // kernel would then resend its SYN ever more rarely, and we would be slow to notice that a host is back.
    client.transport.probeTCP(of: node).whenSuccess { [self] failure in
      guard failure == nil, isWanted(stream) else { return streamEnded(stream.id, with: failure) }
      start(stream)
    }
  }

  /// - Parameter cluster: the cluster that the watch has chosen, which the client adopts only with the first value.
  private func start(_ stream: Stream, in cluster: String? = nil) {
    var request = request(for: stream)
    if let cluster { request.cluster = cluster }
    let isNamed = request.query["name"] != nil
    let cancel = client.transport.start(request, to: stream.node) { part in
      let (replaced, hasNews) = try self.state.withLockedValue { state in
        (try state.partReceived(part, on: stream.id, isNamed: isNamed), state.machine.hasNewStamp(from: stream.node))
      }
      replaced?.cancel()
      // Only an empty line completes an event. Waking the reader for every line would be most of the cost.
      if case .line(let line) = part, !line.isEmpty { return }
      if hasNews { self.wake.yield() } else { self.wakeSoon() }
    } onEnd: { failure in
      guard let failure else { return self.streamEnded(stream.id, with: nil) }
      if failure.isTokenWithheld, let denial = failure.head { return self.hold(stream, after: denial) }
      failure.diagnosed(on: self.client.loop).whenSuccess { self.streamEnded(stream.id, with: $0) }
    }
    state.withLockedValue { $0.streams[stream.id]?.cancel = cancel }
    if !isWanted(stream) { cancel() }
  }

  /// Lets a stream wait whose node has asked for the token before the watch has chosen its cluster.
  private func hold(_ stream: Stream, after denial: NodeHeaders) {
    state.withLockedValue { state in
      guard state.streams[stream.id] != nil else { return }
      state.streams[stream.id]?.denial = denial
      state.machine.tokenWithheld(from: stream.node, after: denial)
    }
    wakeSoon()
  }

  /// Starts the waiting streams again, once the watch has chosen its cluster. Nodes of other clusters then refuse them.
  func restartDeniedStreams() {
    let released: (cluster: String, streams: [Stream])? = state.withLockedValue { state in
      guard state.streams.hasDeniedStreams, let cluster = state.machine.clusterForToken(at: .now) else { return nil }
      return (cluster, state.streams.releaseDeniedStreams(in: cluster))
    }
    guard let (cluster, streams) = released else { return }
    for stream in streams { start(stream, in: cluster) }
  }

  private func request(for stream: Stream) -> ClientRequest {
    let node = stream.node
    var request = request("watch", query: ["state": ""], to: node)
    request.query["failing"] = stream.failureReport
    if let name, node.given == client.resolver.given.first?.given {
      request.query["name"] = name
      request.query["heartbeats"] = ""
    }
    request.accept = "text/event-stream, application/json"
    request.isStream = true
    // After a refusal, a kept connection would lead the next candidate to the same node.
    request.closesConnection = stream.role == .candidate
    request.sendsTokenAtOnce = stream.needsToken
    request.onTokenNeeded = { [state] in state.withLockedValue { $0.streams[stream.id]?.needsToken = true } }
    return request
  }

  /// A request with the timeouts of a watch.
  private func request(_ path: String, query: [String: String], to node: Endpoint) -> ClientRequest {
    var request = ClientRequest(path, query: query, cluster: client.cluster)
    request.timeout = client.tuning.watchTimeout
    // An idle connection would count against the node's limit, and might be dead when the next stream takes it.
    request.closesConnection = true
    if node.isSecure { request.handshakeTime = state.withLockedValue { $0.machine.backoff(of: node).handshakeTime } }
    return request
  }

  /// Reconnects after a followed stream has ended. The end of a candidate or of a replaced stream changes nothing.
  private func streamEnded(_ id: Stream.ID, with failure: NodeError?) {
    let stream = state.withLockedValue { $0.streams[id].take() }
    guard let stream, stream.role == .followed else { return }
    if let failure { client.table.withLockedValue { $0.recordOtherClusters(among: [failure]) } }
    scheduleReconnect(to: stream.node, after: failure)
  }

  /// Records that the node has no stream, and tries the node again unless the watch is closed.
  private func scheduleReconnect(to node: Endpoint, after failure: NodeError?) {
    let reconnectsAtOnce = state.withLockedValue { state in
      state.heartbeats.streamEnded(from: node)
      return state.machine.streamEnded(from: node, with: failure)
    }
    wakeSoon()
    guard isOpen else { return }
    let pause = reconnectsAtOnce ? .zero : WatchBackoff.pause()
    client.loop.scheduleTask(in: TimeAmount(pause)) { self.follow(node) }
  }

  /// Wakes the reader for something that brings no new stamp. The reader looks at all nodes each time.
  private func wakeSoon() {
    lateWakeups.request(forNodes: state.withLockedValue { $0.machine.nodeCount }) { [wake] in wake.yield() }
  }

  /// False once the stream has ended or been replaced, or the watch is closed.
  private func isWanted(_ stream: Stream) -> Bool { state.withLockedValue { $0.streams[stream.id] != nil } }

  private var isOpen: Bool { state.withLockedValue { !$0.isClosed } }
}
