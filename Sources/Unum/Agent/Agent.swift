// The I/O layer around the core's `Node`, a state machine that makes all decisions: sockets, timers, disk and log.
//
// The node handles each event under one short lock, and the agent carries out the effects after releasing the lock. So
// no system call, log line or client ever holds up the protocol, and a client's write needs no hop to another thread.
// Rejected: an actor (a hop and an allocation for each datagram, and `/set` would wait behind them) and confining the
// node to its loop (each write would cross threads twice).

import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import UnumCore

/// The running part of a `UnumNode`. `open` creates it, `begin` lets it join, and `stop` ends it.
final class Agent: Sendable {
  let configuration: AgentConfiguration
  /// The bound address of the UDP socket.
  let datagramAddress: Address
  let loop: any EventLoop
  /// The thread pool for blocking calls.
  let threads: NIOThreadPool
  let log: NodeLog
  let tracer: Tracer
  let datagrams: UDPTransport
  let joinPorts: EphemeralJoinSockets
  let encryption: DatagramEncryption
  let disk: Disk?
  let historyFile: HistoryFile?
  private let core: NIOLockedValueBox<AgentState>
  /// What clients see, under its own lock.
  let published: StatePublisher
  private let history: NIOLockedValueBox<History>
  /// How many timed writes this node accepted. Each counts twice among lost writes: the write and its end.
  private let timedWrites = NIOLockedValueBox<UInt64>(0)
  private let startup: NIOLockedValueBox<StartupState>
  let left = Latch()
  let stopped = Latch()
  private let timer: NIOLoopBoundBox<(callback: NIOScheduledCallback, due: NIODeadline)?>
  let alarmSources: @Sendable () -> [AlarmSource]
  let alarmCheck: NIOLoopBoundBox<(list: AlarmList, due: NIODeadline, hasNamedSeeds: Bool)>

  init(
    configuration: AgentConfiguration, datagrams: UDPTransport, disk: Disk?, historyFile: HistoryFile?,
    threads: NIOThreadPool, log: NodeLog, published: StatePublisher, advertised: AdvertisedAddress,
    alarmSources: @escaping @Sendable () -> [AlarmSource]
  ) {
    self.configuration = configuration
    self.datagrams = datagrams
    self.disk = disk
    self.historyFile = historyFile
    history = NIOLockedValueBox(History(restoring: historyFile?.restored ?? []))
    self.threads = threads
    self.log = log
    self.published = published
    self.alarmSources = alarmSources
    let keys = configuration.given.keys?.ring
    encryption = DatagramEncryption(keys, cluster: configuration.settings.clusterIdentity)
    core = NIOLockedValueBox(
      AgentState(published: published, recorder: EventRecorder(limit: configuration.given.traceMemory)))
    loop = datagrams.loop
    joinPorts = EphemeralJoinSockets(beside: datagrams)
    datagramAddress = datagrams.localAddress
    tracer = Tracer(log: log)
    let identity = Identity(
      address: advertised.address, name: configuration.name, httpPort: 0,
      version: SoftwareVersion(text: Release.version))
    let notifyKeys = keys.map { NotifyKeys($0, cluster: configuration.cluster) }
    startup = NIOLockedValueBox(
      StartupState(identity: identity, advertised: advertised, keys: keys, notifyKeys: notifyKeys))
    timer = .makeEmptyBox(eventLoop: datagrams.loop)
    alarmCheck = .makeBoxSendingValue((AlarmList(), .distantPast, false), eventLoop: datagrams.loop)
  }

  // MARK: Client requests; each completion is called exactly once, on any thread

  func write(_ write: Write, by writer: History.Source?, completion: @escaping WriteCompletion) {
    let client = AgentState.Client(request: .write, writer: writer, isForced: write.isForced, completion: completion)
    request(for: client) { .writeRequested(write.change, $0, isForced: write.isForced) }
  }

  /// Submits an operation to the voters. Call it only in a cluster that has voters.
  func propose(
    _ operation: ConsensusOperation, by writer: History.Source?, within timeout: Duration?,
    completion: @escaping WriteCompletion
  ) {
    let client = AgentState.Client(
      request: operation.change == .read ? .read : .agreedWrite, writer: writer, completion: completion)
    request(for: client) { .operationRequested(operation, $0, within: timeout) }
  }

  func notify(
    _ stamp: Stamp, _ lineage: Lineage, by notifier: String, via client: History.Client?,
    completion: @escaping WriteCompletion
  ) {
    request(for: .init(request: .write, completion: completion), via: client) {
      .notified(stamp, lineage, by: notifier, $0)
    }
  }

  /// Calls back once enough members hold this stamp, or after this time, or as soon as the request is cancelled.
  func waitForCopies(
    of stamp: Stamp, isForced: Bool, _ goal: CopyGoal, within time: Duration, until cancellation: RequestCancellation,
    completion: @escaping WriteCompletion
  ) {
    let client = AgentState.Client(request: .copies(of: stamp), completion: completion)
    let identity = request(for: client) { .copiesWanted(stamp, goal, within: time, $0, isForced: isForced) }
    cancellation.whenCancelled { [weak self] in self?.handle(.copiesUnwanted(identity)) }
  }
}

// MARK: Queries

extension Agent {
  var identity: Identity { startup.withLockedValue { $0.identity } }
  var advertised: AdvertisedAddress { startup.withLockedValue { $0.advertised } }
  var keys: KeyRing<ClusterKey>? { startup.withLockedValue { $0.keys } }
  var notifyKeys: NotifyKeys? { startup.withLockedValue { $0.notifyKeys } }
  /// Nil before `begin`.
  var workers: Workers? { startup.withLockedValue { $0.workers } }
  var currentHistory: History { history.withLockedValue { $0 } }
  var historyEntries: [HistoryEntry] { currentHistory.entries(of: identity.name) }
  var timedWriteCount: UInt64 { timedWrites.withLockedValue { $0 } }
  var isLeaving: Bool { published.readiness == .leaving }

  /// Reads the node's state. The protocol waits meanwhile, so the query must be short, and must not call the agent.
  func read<Value>(_ query: (AgentState) -> Value) -> Value { core.withLockedValue { query($0) } }

  /// Returns once the node's lock is free.
  func checkLiveness() { core.withLockedValue { _ in } }

  /// Whether the node has finished waiting for the cluster's value, and holds this stamp.
  func hasSettled(on stamp: Stamp) -> Bool { read { $0.node?.hasFinishedWaiting == true && $0.node?.stamp == stamp } }

  /// The time left on the timer of the node's stamp.
  var timeLeft: Duration? { read { $0.node?.timeLeft(at: .system) } }

  /// The voters' status; nil without voters, and before `begin`.
  var consensus: ConsensusStatus? { core.withLockedValue { $0.node?.consensusStatus } }

  /// The time left on this stamp's timer; nil unless the node holds that stamp.
  func timeLeft(of stamp: Stamp) -> Duration? {
    core.withLockedValue { $0.node?.stamp == stamp ? $0.node?.timeLeft(at: .system) : nil }
  }

  /// The node's whole state; nil before `begin`. It takes time in proportion to the members.
  func status() -> StatusSnapshot? {
    guard var status = core.withLockedValue({ $0.node?.status(at: .system) }) else { return nil }
    encryption.addKeys(to: &status.members)
    return status
  }

  /// Asks the members for their stamps and alarms; nil if the node stops first, or the task is cancelled.
  func pollMembers() async -> StatusSnapshot? {
    let (work, round, stamp) = core.withLockedValue {
      ($0.handle(.statusRequested), $0.node?.wantedStatusRound, $0.node?.stamp)
    }
    guard let work, let round, let stamp else { return nil }
    perform(work)
    let changes = published.changes(of: .status)
    while published.statusRound < round { guard await changes.next() else { return nil } }
    guard var status = core.withLockedValue({ $0.node?.polledStatus(of: stamp, at: .system) }) else { return nil }
    encryption.addKeys(to: &status.members)
    return status
  }

  /// Starts a replay of the events within `last`, about one member or all.
  func trace(last: Duration, about member: String?) throws(Trace.UnavailableError) -> Trace {
    try tracer.trace(last: last, about: member) { core.withLockedValue { $0.copy(at: .sinceBoot) } }
  }
}

// MARK: Changes outside the protocol

extension Agent {
  /// Takes the new node, which gets all events from now on.
  func install(_ node: Node, holding stamp: Stamp, http: Address?, _ workers: Workers) {
    startup.withLockedValue { startup in
      startup.identity = node.identity
      startup.http = http
      startup.workers = workers
    }
    let source: History.Source = disk?.written == nil ? .initial : .disk
    history.withLockedValue { $0.begin(with: stamp, from: source, at: Now.timeOfDay) }
    core.withLockedValue { $0.node = node }
  }

  /// Switches datagrams and notifies to these keys.
  func change(_ keys: KeyRing<ClusterKey>) {
    let notifyKeys = NotifyKeys(keys, cluster: configuration.cluster)
    let (old, workers) = startup.withLockedValue { startup in
      defer { (startup.keys, startup.notifyKeys) = (keys, notifyKeys) }
      return (startup.notifyKeys, startup.workers)
    }
    encryption.change(keys)
    workers?.notifier.use(notifyKeys)
    log.write(LogFormatter.encrypting(with: keys))
    if old?.areRequired == true, !notifyKeys.areRequired { log.write(LogFormatter.encryptionNoLongerRequired) }
  }

  /// Advertises another address, at which the node is a new member.
  func move(from old: Address, to new: AdvertisedAddress, because reason: MoveReason) {
    guard !isLeaving else { return }
    let identity = Identity(
      address: new.address, name: configuration.name, httpPort: new.httpPort(of: startup.withLockedValue { $0.http }))
    startup.withLockedValue { ($0.identity, $0.advertised) = (identity, new) }
    log.write(LogFormatter.moved(from: old, to: new, because: reason))
    handle(.moved(to: identity))
  }

  /// Gives the node no more events, and fails the requests that still wait.
  func endEvents() {
    let waiting = core.withLockedValue { core in
      core.isOver = true
      defer { core.waiting = [:] }
      return core.waiting.values
    }
    for client in waiting { give(.notStored("the node stopped"), to: client) }
  }
}

// MARK: Events in

extension Agent {
  /// Lets the node handle an event, and carries out its effects.
  func handle(_ event: Event, moreFollow: Bool = false) {
    if let work = core.withLockedValue({ $0.handle(event, moreFollow: moreFollow) }) { perform(work) }
  }

  /// Lets the node handle a datagram, or only count it if it cannot be decrypted. Runs on the loop.
  func received(_ bytes: [UInt8], from source: Address, moreFollow: Bool) {
    switch encryption.decrypted(bytes, from: source) {
    case .failure(let error):
      joinPorts.keepUsualPort(for: source)
      handle(.dropped(error.reason, from: source), moreFollow: moreFollow)
    case .success(let plain):
      let work = core.withLockedValue { $0.handle(.received(plain, from: source), moreFollow: moreFollow) }
      if let work { perform(work, received: bytes) }
    }
  }

  /// Runs the node's timers once, after all requests that `body` makes, and not after each. So those requests share a
  /// round of the voters, or a push. Requests from other threads join them meanwhile.
  func batchRequests(_ body: () -> Void) {
    core.withLockedValue { $0.openBatches += 1 }
    body()
    core.withLockedValue { $0.openBatches -= 1 }
    handle(.timePassed)
  }

  /// Lets the node handle a client's request. Unless the answer comes at once, the client is kept in `waiting`.
  @discardableResult
  func request(
    for client: AgentState.Client,
    via sender: History.Client? = nil, _ event: (RequestID) -> Event
  ) -> RequestID {
    let (identity, outcome, answer) = core.withLockedValue { core -> (RequestID, AgentState.PendingWork, Answer?) in
      core.lastRequest += 1
      let identity = RequestID(core.lastRequest)
      guard var outcome = core.handle(event(identity), moreFollow: core.openBatches > 0) else {
        return (identity, .init(), .notReady(core.isOver ? .leaving : .starting))
      }
      if let answer = outcome.takeAnswer(to: identity) { return (identity, outcome, answer) }
      core.waiting[identity] = client
      return (identity, outcome, nil)
    }
    perform(outcome, via: sender)
    if let answer { give(answer, to: client) }
    return identity
  }

  private func give(_ answer: Answer, to client: AgentState.Client?) {
    guard let client else { return }
    let result = answer.result(of: client.request, voters: consensus)
    if case .done(let stamp, let obstacle?) = answer { log.writeLimited(LogFormatter.notForced(stamp, obstacle)) }
    if let writer = client.writer, case .success(let written) = result {
      let isForced = client.isForced && !written.shortfalls.contains(.notForced)
      let isRepetition = history.withLockedValue {
        $0.add(written.stamp, from: writer, isForced: isForced, at: Now.timeOfDay)
      }
      log.write(accepted: written.stamp, from: writer, isRepetition: isRepetition)
      if written.stamp.timer != nil { timedWrites.withLockedValue { $0 += 1 } }
    } else if case .failure(let error) = result, error.code == .unknown, case .client(let sender)? = client.writer {
      log.writeLimited(LogFormatter.writeUndecided, by: sender)
    }
    client.completion(result)
  }
}

// MARK: Effects out

extension Agent {
  /// Carries out the effects in order, after the node's lock is released. Adjacent datagrams share a hop to the loop.
  /// `AgentState` has already published what readers see, under the lock, to keep its order.
  /// - Parameters:
  ///   - sender: the client whose notify caused these effects.
  ///   - datagram: the datagram that caused them, as it was before decryption.
  func perform(_ outcome: AgentState.PendingWork, via sender: History.Client? = nil, received datagram: [UInt8] = []) {
    for wakeup in outcome.wakeups { wakeup.yield() }
    var outgoing: [(bytes: [UInt8], to: Address)] = []
    for effect in outcome.effects {
      switch effect {
      case .send(let bytes, let target): outgoing.append((bytes, target))
      case .publish, .retract, .publishMembers, .publishStatus: break
      case .readiness: loop.execute { [self] in checkAlarms() }
      case .confirmFresh: encryption.prove(datagram)
      case .answer(let request, let answer):
        dispatch(outgoing, mustArm: false)
        outgoing.removeAll()
        let client = core.withLockedValue { $0.waiting.removeValue(forKey: request) }
        give(answer, to: client)
      case .notify(let target, let stamp, let lineage): workers?.notifier.post(stamp, lineage, to: target)
      case .keepConnections(let members): workers?.notifier.keepConnections(to: members)
      case .dial(let member, let http):
        PortProbe.dial(http, on: loop).whenSuccess { [weak self] isOpen in
          self?.handle(.portAnswered(member, isOpen: isOpen))
        }
      case .store(let stamp, let lineage, let timeLeft): store(stamp, lineage, timeLeft: timeLeft, votes: nil)
      case .storeVotes(let votes, let stamp, let timeLeft): store(stamp, .unknown, timeLeft: timeLeft, votes: votes)
      case .resolve(let seed): workers?.resolver.resolve(seed: seed)
      case .report(let report): addToHistoryAndLog(report, via: sender)
      case .left: left.open()
      }
    }
    dispatch(outgoing, mustArm: outcome.mustArm)
  }

  private func addToHistoryAndLog(_ report: Report, via sender: History.Client?) {
    let isRepetition = history.withLockedValue { $0.add(report, via: sender, at: Now.timeOfDay) }
    log.write(report, via: sender, isRepetition: isRepetition)
  }

  private func store(_ stamp: Stamp, _ lineage: Lineage, timeLeft: Duration?, votes: VoterRecord?) {
    disk?.store(stamp, lineage, timeLeft: timeLeft, votes: votes) { [weak self] failure in
      self?.handle(failure.map { .storeFailed($0) } ?? .stored)
    }
  }

  private func dispatch(_ outgoing: [(bytes: [UInt8], to: Address)], mustArm: Bool) {
    guard !outgoing.isEmpty || mustArm else { return }
    guard loop.inEventLoop else {
      return loop.execute { [self] in dispatch(outgoing, mustArm: mustArm) }
    }
    let (usual, joins) = joinPorts.divide(outgoing, seeds: unmetSeeds)
    if !usual.isEmpty { datagrams.send(encryption.encrypted(usual)) }
    if !joins.isEmpty { joinPorts.send(encryption.encrypted(joins)) }
    if mustArm { arm() }
  }

  /// The seeds' addresses that no active member has, and that may therefore belong to a load balancer. Joins to members
  /// must use our usual port: they also test our advertised address, and a member reports a failure to one port only.
  private func unmetSeeds() -> Set<Address> {
    let active = (core.withLockedValue { $0.node?.lastSeen } ?? []).filter { $0.lost == nil }
    return Set((workers?.resolver.addresses ?? []).joined()).subtracting(active.map(\.address))
  }
}

// MARK: Time

extension Agent: NIOScheduledCallbackHandler {
  /// Sets the timer to the deadline in `AgentState.armed`. Runs on the loop.
  private func arm() {
    let wait = core.withLockedValue { $0.armed } - Instant.sinceBoot
    timer.value?.callback.cancel()
    // Add a microsecond, because times are rounded down, and a timer that fires too early must fire twice. A deadline
    // in the far future is checked once an hour.
    let due = loop.now + .microseconds(min(max(wait.microseconds + 1, 0), 3_600_000_000))
    timer.value = try? (loop.scheduleCallback(at: due, handler: self), due)
  }

  /// Cancels the timer. Runs on the loop.
  func disarm() { timer.value.take()?.callback.cancel() }

  func handleScheduledCallback(eventLoop: some EventLoop) {
    // The loop also calls a timer that was cancelled after it came due. Keep the timer that replaced it, so that `arm`
    // cancels that one; otherwise both would go on for good. Forgetting a timer that has fired saves the loop a search.
    if let due = timer.value?.due, due <= loop.now { timer.value = nil }
    let outcome = core.withLockedValue { core in
      core.armed = .distantFuture
      return core.handle(.timePassed)
    }
    if let outcome { perform(outcome) }
    checkAlarmsIfDue()
  }
}
