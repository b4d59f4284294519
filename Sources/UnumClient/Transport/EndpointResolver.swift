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
  private struct Entry {
    /// The nodes behind the address. Until a name is resolved, this is one placeholder, whose `lookup` is pending or
    /// has failed.
    var nodes: [Endpoint]
    var isLookingUp = false
    /// When the present look-up began, or the last one ended.
    var changedAt: ContinuousClock.Instant?

    func isYounger(than age: Duration) -> Bool {
      guard let changedAt else { return false }
      return .now - changedAt < age
    }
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
  private let entries: NIOLockedValueBox<[Entry]>
  private let observers = NIOLockedValueBox<[ObjectIdentifier: @Sendable () -> Void]>([:])

  init(_ given: [Endpoint], connections: ConnectionPool, on loop: any EventLoop) {
    self.given = given
    self.connections = connections
    self.loop = loop
    entries = NIOLockedValueBox(
      given.map { address in
        var node = address
        if let host = node.hostToResolve, connections.needsLookup(of: host) {
          if node.lookup == nil { node.lookup = .pending }
        }
        return Entry(nodes: [node])
      })
  }

  /// Every node that is known now, in the order of the addresses.
  var nodes: [Endpoint] { entries.withLockedValue { $0.flatMap(\.nodes) } }
  /// Whether a look-up has just begun, and is worth waiting for if no known node responds.
  var expectsLookupResult: Bool { hasLookup(youngerThan: Self.minimumLookupInterval) }
  /// Whether a call should still wait for an unresolved name before it uses a later address.
  var pendingNamesHavePrecedence: Bool { hasLookup(youngerThan: Self.precedenceTimeout) }

  private func hasLookup(youngerThan age: Duration) -> Bool {
    entries.withLockedValue { entries in
      entries.contains { $0.isLookingUp && $0.isYounger(than: age) }
    }
  }

  /// Starts the look-ups that are due, without waiting. After a slow or failed request they are due sooner.
  func refresh(afterTrouble: Bool) {
    for (index, address) in given.enumerated() {
      guard let host = address.hostToResolve, !address.isPlaceholder, connections.needsLookup(of: host) else {
        continue
      }
      let maximumAge = afterTrouble ? Self.minimumLookupInterval : Self.resultLifetime
      let isDue = entries.withLockedValue { entries in
        if entries[index].isLookingUp || entries[index].isYounger(than: maximumAge) { return false }
        entries[index].isLookingUp = true
        entries[index].changedAt = .now
        return true
      }
      if isDue { lookUp(host, at: index) }
    }
  }

  private func lookUp(_ host: String, at index: Int) {
    let timeoutError = LookupError.timeout(after: Self.firstLookupTimeout)
    // The first two timers fire when `expectsLookupResult` and `pendingNamesHavePrecedence` expire.
    let timers = [
      loop.scheduleTask(in: TimeAmount(Self.minimumLookupInterval)) { self.notifyObservers() },
      loop.scheduleTask(in: TimeAmount(Self.precedenceTimeout)) { self.notifyObservers() },
      loop.scheduleTask(in: TimeAmount(Self.firstLookupTimeout)) {
        self.record(.failure(timeoutError), of: host, at: index)
      },
    ]
    // A private queue gets its own thread. The look-up blocks, so on the global queue it would take a thread away from
    // Swift's tasks.
    DispatchQueue(label: "lookup").async { [self] in
      let result = Result { () throws(LookupError) in try NameLookup.addresses(of: host) }
      for timer in timers { timer.cancel() }
      record(result, of: host, at: index, endsLookup: true)
    }
  }

  /// Records a look-up's result. After a failure, a name keeps the addresses of its last successful look-up.
  /// `endsLookup` is false for our own timeout, because the system's look-up is then still running.
  private func record(_ result: Result<[String], LookupError>, of host: String, at index: Int, endsLookup: Bool = false)
  {
    entries.withLockedValue { entries in
      let previousNodes = entries[index].nodes
      switch result {
      case .success(let addresses):
        let knownAddresses = previousNodes.compactMap(\.pin?.ip)
        entries[index].nodes = Self.ordered(addresses, known: knownAddresses).map { ip in
          if let node = previousNodes.first(where: { $0.pin?.ip == ip }) { return node }
          return given[index].pinned(to: ip, with: connections.pinning(host, to: ip))
        }
      case .failure(let failure):
        let isUnresolved = previousNodes.first?.isPlaceholder == true
        if isUnresolved { entries[index].nodes[0].lookup = .failed(failure) }
      }
      if endsLookup {
        entries[index].isLookingUp = false
        entries[index].changedAt = .now
      }
    }
    notifyObservers()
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
