// The node's connection to the world: sockets, clocks, log and HTTP around the one `Node`, which decides everything.
//
// Everything that happens is an event. The node handles it under one short lock, and the agent carries out its effects
// after releasing the lock. So no system call, log line or client ever holds up the protocol, and a client's write
// needs no hop to another thread. Rejected: an actor (a hop and an allocation for each datagram, and `/set` would wait
// behind them) and confining the node to its loop (each write would cross threads twice).

import Logging
import NIOConcurrencyHelpers
package import NIOCore
import ServiceLifecycle
package import UnumCore

/// One running node. `start` creates it, `run` waits for its end, and `stop` ends it.
package final class Agent: Backend, Service {
  package let configuration: AgentConfiguration
  /// The address at which datagrams arrive.
  package let datagramAddress: Address
  let loop: any EventLoop
  let clocks: Clocks
  let logger: Logger
  let nodeLog: NodeLog
  let lines: LogLines
  let eventLog: EventLog
  let replayer: Replayer
  let datagrams: Datagrams
  let joinPorts: JoinPorts
  let seal: DatagramSeal
  /// The disk that stores the value, if there is one.
  let disk: Disk?
  /// Metrics of the program that runs this agent, such as lost log lines.
  let extraMetrics: @Sendable () -> [ShellMetric]
  let core: NIOLockedValueBox<AgentCore>
  /// What clients see, under its own lock.
  let shown: NIOLockedValueBox<PublishedState>
  let bindings: NIOLockedValueBox<Bindings>
  package let stopRequested = Latch()
  /// Opens once the node has found out whether it knows the cluster's value, or is asked to stop before that.
  package let settled = Latch()
  let left = Latch()
  let stopped = Latch()
  let timer: NIOLoopBoundBox<NIOScheduledCallback?>

  init(
    configuration: AgentConfiguration, datagrams: Datagrams, disk: Disk?, clocks: Clocks, logger: Logger,
    extraMetrics: @escaping @Sendable () -> [ShellMetric]
  ) {
    (self.configuration, self.datagrams, self.disk) = (configuration, datagrams, disk)
    (self.clocks, self.logger, self.extraMetrics) = (clocks, logger, extraMetrics)
    seal = DatagramSeal(configuration.keys, cluster: configuration.cluster)
    core = NIOLockedValueBox(AgentCore(recorder: Recorder(limit: configuration.traceMemory)))
    loop = datagrams.loop
    joinPorts = JoinPorts(beside: datagrams)
    datagramAddress = datagrams.localAddress
    lines = LogLines(seeds: configuration.seeds)
    let shown = NIOLockedValueBox(PublishedState())
    self.shown = shown
    nodeLog = NodeLog(logger: logger, shown: shown, clocks: clocks)
    eventLog = EventLog(lines: lines, log: nodeLog, loop: datagrams.loop, clocks: clocks)
    replayer = Replayer(lines: lines, log: nodeLog, clocks: clocks)
    let identity = Identity(address: configuration.bind, name: configuration.name, httpPort: configuration.http.port)
    bindings = NIOLockedValueBox(Bindings(identity: identity, httpAddress: configuration.http))
    timer = .makeEmptyBox(eventLoop: datagrams.loop)
    // Publish the restored stamp before any client can ask for it.
    if let disk { shown.withLockedValue { _ = $0.publish(disk.restored.stamp, retractions: 0) } }
  }

  /// Who this node is.
  package var identity: Identity { bindings.withLockedValue { $0.identity } }

  /// The address at which HTTP listens.
  package var httpAddress: Address { bindings.withLockedValue { $0.httpAddress } }

  // MARK: Backend

  package var cluster: String { configuration.cluster }

  package var published: Stamp { shown.withLockedValue { $0.stamp } }

  package var readiness: ReadinessState { shown.withLockedValue { $0.readiness } }

  package var size: Int? { configuration.settings.size }

  package func recentLines() -> [LoggedLine] { shown.withLockedValue { $0.lines } }

  package func set(_ value: Int64, completion: @escaping @Sendable (Answer) -> Void) {
    request(completion, isWrite: true) { .setRequested(value, $0) }
  }

  package func notify(
    _ stamp: Stamp, _ lineage: Lineage, by notifier: String, completion: @escaping @Sendable (Answer) -> Void
  ) {
    request(completion) { .notified(stamp, lineage, by: notifier, $0) }
  }

  package func atNextChange(_ wake: @escaping @Sendable () -> Void) { shown.withLockedValue { $0.atNextChange(wake) } }

  package func waitForCopies(
    of stamp: Stamp, _ goal: CopyGoal, within time: Duration, until withdrawal: Withdrawal,
    completion: @escaping @Sendable (Answer) -> Void
  ) {
    let identity = request(completion) { .copiesWanted(stamp, goal, within: time, $0) }
    withdrawal.whenWithdrawn { [weak self] in self?.handle(.copiesUnwanted(identity)) }
  }

  package func replay(_ wanted: ReplayWanted, completion: @escaping @Sendable (ReplayAnswer) -> Void) {
    let copy = { [self] in core.withLockedValue { $0.copy(at: clocks.now().monotonic) } }
    replayer.replay(wanted, of: copy, completion: completion)
  }

  package func status() -> StatusSnapshot {
    let now = clocks.now()
    if var status = core.withLockedValue({ $0.node?.status(at: now) }) {
      seal.addKeys(to: &status.members)
      return status
    }
    // HTTP listens for a moment before the node exists, because the node must know the port. Until then, a placeholder
    // node answers.
    let unused = SecretKey(low: 0, high: 0)
    let restored = disk?.restored ?? .initial
    return Node(
      identity: identity, settings: configuration.settings, seed: 0, key: unused, now: now, restored: restored
    ).status(at: now)
  }
}

// MARK: Events in

extension Agent {
  /// Lets the node handle an event, and carries out its effects.
  func handle(_ event: Event, moreFollow: Bool = false) { _ = take(event, moreFollow: moreFollow) }

  /// The same, and returns the outcome.
  private func take(_ event: Event, moreFollow: Bool) -> AgentCore.Outcome? {
    let outcome = core.withLockedValue { $0.handle(event, clocks, moreFollow: moreFollow) }
    if let outcome { perform(outcome) }
    return outcome
  }

  /// Lets the node handle a datagram, or only count it if its seal is invalid. Runs on the loop.
  func received(_ bytes: [UInt8], from source: Address, moreFollow: Bool) {
    switch seal.opened(bytes, from: source) {
    case .failure(let error):
      joinPorts.keepUsualPort(for: source)
      handle(.dropped(error.reason, from: source), moreFollow: moreFollow)
    case .success(let plain):
      let outcome = take(.received(plain, from: source), moreFollow: moreFollow)
      if outcome?.heardAnswer == true { seal.prove(bytes) }
    }
  }

  /// The same for a client's request. The agent remembers the request until it is answered, which is nearly always at
  /// once.
  @discardableResult
  private func request(
    _ completion: @escaping @Sendable (Answer) -> Void, isWrite: Bool = false, _ event: (RequestID) -> Event
  ) -> RequestID {
    let client = AgentCore.Client(answer: completion, isWrite: isWrite)
    let (identity, outcome, answer) = core.withLockedValue { core -> (RequestID, AgentCore.Outcome, Answer?) in
      core.lastRequest += 1
      let identity = RequestID(core.lastRequest)
      guard var outcome = core.handle(event(identity), clocks) else { return (identity, .init(), .overloaded) }
      if let answer = outcome.takeAnswer(to: identity) { return (identity, outcome, answer) }
      core.waiting[identity] = client
      return (identity, outcome, nil)
    }
    perform(outcome)
    if let answer { give(answer, to: client, outcome.retractions) }
    return identity
  }

  /// Answers a client, which must see the stamp from then on. An effect has usually published it. But another thread
  /// that merged the same stamp a moment ago may be late.
  private func give(_ answer: Answer, to client: AgentCore.Client?, _ retractions: UInt64) {
    if case .accepted(let stamp) = answer {
      publish(stamp, retractions)
      if client?.isWrite == true { eventLog.record(.written(stamp), .valueWritten) }
    }
    client?.answer(answer)
  }
}

// MARK: Effects out

extension Agent {
  /// Carries out the effects in order. Datagrams are collected and go to the loop in one hop.
  func perform(_ outcome: AgentCore.Outcome) {
    var outgoing: [(bytes: [UInt8], to: Address)] = []
    for effect in outcome.effects {
      switch effect {
      case .send(let bytes, let target): outgoing.append((bytes, target))
      case .publish(let stamp): publish(stamp, outcome.retractions)
      case .retract:
        showPresent { $0.retract(to: $1.stamp, retractions: $1.retractions) }
        wakeListeners()
      case .answer(let request, let answer):
        let client = core.withLockedValue { $0.waiting.removeValue(forKey: request) }
        give(answer, to: client, outcome.retractions)
      case .notify(let target, let stamp, let lineage): workers?.notifier.post(stamp, lineage, to: target)
      case .watch(let members): workers?.notifier.keepConnections(to: members)
      case .dial(let member, let http):
        guard let clients = workers?.clients else { continue }
        PortDialer.dial(http, on: clients).whenSuccess { [weak self] isOpen in
          self?.handle(.portAnswered(member, isOpen: isOpen))
        }
      case .store(let stamp, let lineage):
        let clients = workers?.clients ?? loop
        let tell = { @Sendable [weak self] (event: Event) in self?.handle(event) }
        disk?.store(stamp, lineage) { failure in
          clients.execute { tell(failure.map { .storeFailed($0) } ?? .stored) }
        }
      case .resolve(let seed): workers?.resolver.resolve(seed: seed)
      case .readiness:
        showPresent { $0.show($1.readinessState) }
        if readiness != .starting { settled.open() }
      case .report(let report): writeToLog(report)
      case .left: left.open()
      }
    }
    if outcome.changedMembers { wakeListeners() }
    dispatch(outgoing, mustArm: outcome.mustArm)
  }

  private var workers: Workers? { bindings.withLockedValue { $0.workers } }

  private func dispatch(_ outgoing: [(bytes: [UInt8], to: Address)], mustArm: Bool) {
    guard !outgoing.isEmpty || mustArm else { return }
    guard loop.inEventLoop else {
      return loop.execute { [self] in dispatch(outgoing, mustArm: mustArm) }
    }
    let (usual, joins) = joinPorts.divide(outgoing, seeds: unmetSeeds)
    if !usual.isEmpty { datagrams.send(seal.sealed(usual)) }
    if !joins.isEmpty { joinPorts.send(seal.sealed(joins)) }
    if mustArm { arm() }
  }

  /// The seeds' addresses that may be balanced. An active member's is not, and a join to it checks our own address:
  /// the member tells only one of our ports that it cannot reach us.
  private func unmetSeeds() -> Set<Address> {
    let active = (core.withLockedValue { $0.node?.lastSeen } ?? []).filter { $0.lost == nil }
    return Set((workers?.resolver.addresses ?? []).joined()).subtracting(active.map(\.address))
  }

  private func publish(_ stamp: Stamp, _ retractions: UInt64) {
    let listeners = shown.withLockedValue { $0.publish(stamp, retractions: retractions) ? $0.takeListeners() : [] }
    for wake in listeners { wake() }
  }

  /// Wakes the listeners: the members changed, or the stamp changed other than by growing.
  func wakeListeners() {
    for wake in shown.withLockedValue({ $0.takeListeners() }) { wake() }
  }

  /// Publishes what the node says now, not what it said when the effect was made, because two threads may arrive here
  /// in the wrong order. It holds both locks, so that neither thread publishes an older state after a newer one.
  private func showPresent(_ show: (inout PublishedState, Node) -> Void) {
    core.withLockedValue { core in
      guard let node = core.node else { return }
      shown.withLockedValue { show(&$0, node) }
    }
  }

  private func writeToLog(_ report: Report) {
    if let kind = LineKind(report) { return eventLog.record(.report(report), kind) }
    let isNews = if case .summary = report { false } else { true }
    for line in lines.lines(for: report, unresolved: workers?.resolver.unresolved ?? [:]) {
      nodeLog.write(line, isNews: isNews)
    }
  }

  func log(_ line: LogLine) { nodeLog.write(line) }
}

// MARK: Time

extension Agent: NIOScheduledCallbackHandler {
  /// Sets the timer to the deadline in `AgentCore.armed`. Runs on the loop.
  private func arm() {
    let wait = core.withLockedValue { $0.armed } - clocks.now().monotonic
    timer.value?.cancel()
    // A microsecond later than asked, because whole microseconds are rounded down, and a timer that fires too early
    // must fire twice. A deadline in the far future is checked once an hour.
    let delay = min(max(wait.microseconds + 1, 0), 3_600_000_000)
    timer.value = try? loop.scheduleCallback(in: .microseconds(delay), handler: self)
  }

  package func handleScheduledCallback(eventLoop: some EventLoop) {
    timer.value = nil
    let outcome = core.withLockedValue { core in
      core.armed = .distantFuture
      return core.handle(.timePassed, clocks)
    }
    if let outcome { perform(outcome) }
  }
}
