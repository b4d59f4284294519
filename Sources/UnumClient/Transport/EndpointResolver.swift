// Resolves a client's addresses to the nodes behind them. One name, such as that of a headless service in Kubernetes,
// may stand for many nodes.
//
// Look-ups run in the background, and requests go to known IP addresses. The HTTP client would look a name up for each
// new connection, within the connect timeout, so a dead name server would make every node look dead.

import Dispatch
import NIOConcurrencyHelpers
import NIOCore
import UnumSystem

final class EndpointResolver: Sendable {
  private typealias Instant = ContinuousClock.Instant

  /// A host name that we look up, and the index of its address.
  private struct Name: Hashable {
    let index: Int
    let host: String
  }

  private struct Outcome {
    let name: Name
    let result: Result<[String], LookupError>
    let startedAt: Instant
  }

  private struct State {
    /// The nodes behind each address. Until a name is resolved, that is one placeholder, whose `lookup` is pending or
    /// has failed.
    var nodes: [[Endpoint]]
    /// Counts the changes of `nodes`.
    var version: Int = 0
    /// The names without a running look-up, in the order in which their last one has ended.
    var idleNames: [(name: Name, since: Instant?)] = []
    /// The other names, by the start of their look-ups.
    var openLookups: [Instant: Set<Name>] = [:]
    var timers: [Instant: [Scheduled<Void>]] = [:]
    var unpublished: [Outcome] = []
  }

  /// How long we wait for an address before we use a later one. This way the order of the addresses decides which
  /// cluster the client uses, and not their speed.
  static let precedenceTimeout: Duration = .seconds(2)
  /// The timeout of a name's first look-up. The resolver gives a dead name server 5 s for each search domain.
  static let firstLookupTimeout: Duration = .seconds(30)
  /// How long a look-up's result is used while requests succeed. Kubernetes' name server has the same TTL.
  private static let resultLifetime: Duration = .seconds(5)
  /// The least time between two look-ups of a name. A working name server responds well within it.
  private static let minimumLookupInterval: Duration = .seconds(1)

  let given: [Endpoint]
  private let connections: ConnectionPool
  private let loop: any EventLoop
  private let state: NIOLockedValueBox<State>
  private let publications: Coalescer
  private let observers = NIOLockedValueBox<[ObjectIdentifier: @Sendable () -> Void]>([:])

  init(_ given: [Endpoint], connections: ConnectionPool, on loop: any EventLoop) {
    self.given = given
    self.connections = connections
    self.loop = loop
    publications = Coalescer(on: loop)
    var state = State(nodes: given.map { [$0] })
    for (index, address) in given.enumerated() where !address.isPlaceholder {
      guard let host = address.hostToResolve, connections.needsLookup(of: host) else { continue }
      state.nodes[index][0].lookup = .pending
      state.idleNames.append((Name(index: index, host: host), nil))
    }
    self.state = NIOLockedValueBox(state)
  }

  /// Every node that is known now, in the order of the addresses.
  var nodes: [Endpoint] { state.withLockedValue { $0.nodes.flatMap(\.self) } }
  /// Whether a look-up has just begun, and is worth waiting for if no known node responds.
  var expectsLookupResult: Bool { hasLookup(youngerThan: Self.minimumLookupInterval) }
  /// Whether a call should still wait for an unresolved name before it uses a later address.
  var pendingNamesHavePrecedence: Bool { hasLookup(youngerThan: Self.precedenceTimeout) }

  /// The nodes, unless no look-up has ended since this version. Updates the version.
  func nodes(ifChangedSince knownVersion: inout Int?) -> [Endpoint]? {
    let current = state.withLockedValue { $0.version }
    return exchange(&knownVersion, with: current) == current ? nil : nodes
  }

  private func hasLookup(youngerThan age: Duration) -> Bool {
    guard let latestStart = state.withLockedValue({ $0.openLookups.keys.max() }) else { return false }
    return .now - latestStart < age
  }

  /// Starts the look-ups that are due, without waiting. After a slow or failed request they are due sooner.
  func refresh(afterTrouble: Bool) {
    let maximumAge = afterTrouble ? Self.minimumLookupInterval : Self.resultLifetime
    let now = Instant.now
    func isDue(idleSince lastEnd: Instant?) -> Bool {
      guard let lastEnd else { return true }
      return now - lastEnd >= maximumAge
    }
    let dueNames = state.withLockedValue { state in
      let due = state.idleNames.prefix { isDue(idleSince: $0.since) }.map(\.name)
      guard !due.isEmpty else { return due }
      state.idleNames.removeFirst(due.count)
      state.openLookups[now, default: []].formUnion(due)
      return due
    }
    if !dueNames.isEmpty { lookUp(dueNames, at: now) }
  }

  private func lookUp(_ names: [Name], at start: Instant) {
    // The first two timers fire when `expectsLookupResult` and `pendingNamesHavePrecedence` expire.
    let timers = [
      loop.scheduleTask(in: TimeAmount(Self.minimumLookupInterval)) { self.notifyObservers() },
      loop.scheduleTask(in: TimeAmount(Self.precedenceTimeout)) { self.notifyObservers() },
      loop.scheduleTask(in: TimeAmount(Self.firstLookupTimeout)) { self.timeOutLookups(startedAt: start) },
    ]
    state.withLockedValue { $0.timers[start, default: []] += timers }
    for name in names {
      // A private queue gets its own thread. The look-up blocks, so on the global queue it would take a thread away
      // from Swift's tasks.
      DispatchQueue(label: "lookup").async { [self] in
        let result = Result { () throws(LookupError) in try NameLookup.addresses(of: name.host) }
        state.withLockedValue { $0.unpublished.append(Outcome(name: name, result: result, startedAt: start)) }
        publications.request(forNodes: given.count) { self.publishOutcomes() }
      }
    }
  }

  /// The system's look-ups go on, and may still bring a result.
  private func timeOutLookups(startedAt start: Instant) {
    let error = LookupError.timeout(after: Self.firstLookupTimeout)
    state.withLockedValue { state in
      for name in state.openLookups[start] ?? [] { record(.failure(error), of: name, in: &state) }
    }
    notifyObservers()
  }

  private func publishOutcomes() {
    let unneededTimers = state.withLockedValue { state in
      var timers: [Scheduled<Void>] = []
      for outcome in exchange(&state.unpublished, with: []) {
        record(outcome.result, of: outcome.name, in: &state)
        state.idleNames.append((outcome.name, .now))
        state.openLookups[outcome.startedAt]?.remove(outcome.name)
        guard state.openLookups[outcome.startedAt]?.isEmpty == true else { continue }
        state.openLookups[outcome.startedAt] = nil
        timers += state.timers.removeValue(forKey: outcome.startedAt) ?? []
      }
      return timers
    }
    for timer in unneededTimers { timer.cancel() }
    notifyObservers()
  }

  /// After a failure, a name keeps the addresses of its last successful look-up.
  private func record(_ result: Result<[String], LookupError>, of name: Name, in state: inout State) {
    state.version += 1
    switch result {
    case .success(let addresses):
      let pinned = state.nodes[name.index].compactMap { node in node.pin.map { (ip: $0.ip, node: node) } }
      let known = Dictionary(grouping: pinned, by: \.ip)
      state.nodes[name.index] = Self.ordered(addresses, known: pinned.map(\.ip)).map { ip in
        known[ip]?.first?.node ?? given[name.index].pinned(to: ip, with: connections.pinning(name.host, to: ip))
      }
    case .failure(let failure):
      let isUnresolved = state.nodes[name.index].first?.isPlaceholder == true
      if isUnresolved { state.nodes[name.index][0].lookup = .failed(failure) }
    }
  }

  /// A random order spreads clients over the nodes. Known addresses keep their order, so that a client stays with its
  /// node. IPv4 goes first, because nodes listen on it by default.
  static func ordered(_ addresses: [String], known: [String]) -> [String] {
    let newAddresses = Set(addresses).subtracting(known).shuffled()
    let all = known.filter(Set(addresses).contains) + newAddresses
    return all.filter { !$0.contains(":") } + all.filter { $0.contains(":") }
  }

  /// Calls back, on any thread, whenever the nodes, ``expectsLookupResult`` or ``pendingNamesHavePrecedence`` may have
  /// changed.
  func addObserver(_ owner: AnyObject, _ callback: @escaping @Sendable () -> Void) {
    observers.withLockedValue { $0[ObjectIdentifier(owner)] = callback }
  }

  func removeObserver(_ owner: AnyObject) { observers.withLockedValue { $0[ObjectIdentifier(owner)] = nil } }

  private func notifyObservers() {
    for callback in observers.withLockedValue({ $0.values }) { callback() }
  }

  /// Returns once a node is known, or all first look-ups have failed.
  func waitForFirstNode() async {
    await wait { nodes in
      if nodes.contains(where: { !$0.isPlaceholder }) { return true }
      return nodes.allSatisfy { $0.lookup != .pending }
    }
  }

  /// Waits for first look-ups, and returns the nodes. Once a node is known, it waits for the other names only until
  /// ``precedenceTimeout``.
  func settledNodes() async -> [Endpoint] {
    await waitForFirstNode()
    await wait(until: { nodes in
      guard pendingNamesHavePrecedence else { return true }
      return nodes.allSatisfy { $0.lookup != .pending }
    })
    return nodes.filter { $0.lookup != .pending }
  }

  /// Waits for first look-ups, and returns at least one node for each address. Once a node is known, the other names get
  /// this much time, and then count as failed.
  func allNodes(within time: Duration) async -> [Endpoint] {
    await waitForFirstNode()
    return await nodesAfterLookups(within: time)
  }

  /// Waits for first look-ups, and returns the nodes. A look-up that takes longer counts as failed.
  func nodesAfterLookups(within time: Duration) async -> [Endpoint] {
    let deadline = NIODeadline.now() + TimeAmount(time)
    let timer = loop.scheduleTask(deadline: deadline) { self.notifyObservers() }
    defer { timer.cancel() }
    await wait(until: { nodes in
      guard .now() < deadline else { return true }
      return nodes.allSatisfy { $0.lookup != .pending }
    })
    return nodes.map { node in
      var node = node
      if node.lookup == .pending { node.lookup = .failed(.timeout(after: time)) }
      return node
    }
  }

  /// Begins the look-ups that are due, and returns once the nodes meet the condition, or the task is cancelled.
  func wait(until condition: ([Endpoint]) -> Bool) async {
    // An observer needs an object as its key.
    final class Waiter {}
    refresh(afterTrouble: false)
    if condition(nodes) { return }
    let (changes, changed) = AsyncStream.makeStream(of: Void.self)
    let waiter = Waiter()
    addObserver(waiter) { changed.yield() }
    defer { removeObserver(waiter) }
    // Check once more, in case the nodes changed before the observer was added.
    changed.yield()
    for await _ in changes {
      if condition(nodes) { return }
    }
  }
}

extension LookupError {
  fileprivate static func timeout(after time: Duration) -> LookupError {
    LookupError("no answer from the name servers within \(time.formatted)")
  }
}
