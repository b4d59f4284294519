// Resolves a client's addresses to the nodes behind them. A name, as of a headless service, may stand for many.
//
// Look-ups run in the background, and requests go to known IP addresses. The HTTP client would look a name up for each
// new connection, within the connect timeout, so a dead name server would make every node look dead.

import Dispatch
import NIOConcurrencyHelpers
import NIOCore
import UnumSystem

final class EndpointResolver: Sendable {
  private struct Entry {
    /// The nodes behind the address. Until a name is resolved, this is one placeholder that says why.
    var nodes: [Endpoint]
    var isLookingUp = false
    /// When the present look-up began, or the last one ended.
    var since: ContinuousClock.Instant?
  }

  /// How long a silent address keeps its precedence over later ones, so that speed does not decide the cluster.
  static let precedence: Duration = .seconds(2)
  /// How long a look-up's result is used while requests succeed. Kubernetes' name server has the same TTL.
  private static let lifetime: Duration = .seconds(5)
  /// The least time between two look-ups of a name. A working name server answers well within it.
  private static let spacing: Duration = .seconds(1)

  let given: [Endpoint]
  private let connections: ConnectionPool
  private let tuning: ClientTuning
  private let loop: any EventLoop
  private let entries: NIOLockedValueBox<[Entry]>
  private let observers = NIOLockedValueBox<[ObjectIdentifier: @Sendable () -> Void]>([:])

  init(_ given: [Endpoint], connections: ConnectionPool, tuning: ClientTuning, on loop: any EventLoop) {
    self.given = given
    self.connections = connections
    self.tuning = tuning
    self.loop = loop
    entries = NIOLockedValueBox(
      given.map { address in
        var node = address
        if node.hostToResolve.map(connections.resolves) == true { node.lookup = node.lookup ?? .pending }
        return Entry(nodes: [node])
      })
  }

  /// Every node that is known now, in the order of the addresses.
  var nodes: [Endpoint] { entries.withLockedValue { $0.flatMap(\.nodes) } }
  /// Whether a look-up has just begun, and is worth waiting for if no known node answers.
  var expectsNews: Bool { hasLookup(youngerThan: Self.spacing) }
  /// Whether unresolved names still have their precedence.
  var keepsOrder: Bool { hasLookup(youngerThan: Self.precedence) }

  private func hasLookup(youngerThan age: Duration) -> Bool {
    entries.withLockedValue { $0.contains { $0.isLookingUp && $0.since.map { .now - $0 < age } == true } }
  }

  /// Starts the look-ups that are due, without waiting. After a slow or failed request they are due sooner.
  func refresh(afterTrouble: Bool) {
    for (index, address) in given.enumerated() {
      guard let host = address.hostToResolve, address.lookup == nil, connections.resolves(host) else { continue }
      let age = afterTrouble ? Self.spacing : Self.lifetime
      let isDue = entries.withLockedValue { entries in
        guard !entries[index].isLookingUp, entries[index].since.map({ .now - $0 >= age }) ?? true else { return false }
        entries[index].isLookingUp = true
        entries[index].since = .now
        return true
      }
      if isDue { lookUp(host, at: index) }
    }
  }

  private func lookUp(_ host: String, at index: Int) {
    let timeout = LookupError("no answer from the name servers within \(tuning.firstLookupTimeout)")
    let timers = [
      loop.scheduleTask(in: TimeAmount(Self.spacing)) { self.notifyObservers() },
      loop.scheduleTask(in: TimeAmount(Self.precedence)) { self.notifyObservers() },
      loop.scheduleTask(in: TimeAmount(tuning.firstLookupTimeout)) {
        self.take(.failure(timeout), of: host, at: index)
      },
    ]
    // A private queue gets its own thread. The global queue shares its threads with Swift's tasks.
    DispatchQueue(label: "lookup").async { [self] in
      let result = Result { () throws(LookupError) in try NameLookup.addresses(of: host) }
      for timer in timers { timer.cancel() }
      take(result, of: host, at: index, isLast: true)
    }
  }

  /// Records a look-up's result. A failure changes nothing if the name has addresses.
  private func take(_ result: Result<[String], LookupError>, of host: String, at index: Int, isLast: Bool = false) {
    entries.withLockedValue { entries in
      let known = entries[index].nodes
      switch result {
      case .success(let addresses):
        // The random order spreads clients over the nodes. Nodes listen on IPv4 by default.
        let inOrder = addresses.shuffled().sorted { !$0.contains(":") && $1.contains(":") }
        entries[index].nodes = inOrder.map { ip in
          known.first { $0.pin?.ip == ip } ?? given[index].pinned(to: ip, with: connections.pinning(host, to: ip))
        }
      case .failure(let failure):
        if known.first?.lookup != nil { entries[index].nodes[0].lookup = .failed(failure.reason) }
      }
      if isLast { entries[index] = Entry(nodes: entries[index].nodes, since: .now) }
    }
    notifyObservers()
  }

  /// Calls back, on any thread, whenever the nodes, ``expectsNews`` or ``keepsOrder`` may have changed.
  func addObserver(_ owner: AnyObject, _ callback: @escaping @Sendable () -> Void) {
    observers.withLockedValue { $0[ObjectIdentifier(owner)] = callback }
  }

  func removeObserver(_ owner: AnyObject) { observers.withLockedValue { $0[ObjectIdentifier(owner)] = nil } }

  private func notifyObservers() {
    for callback in observers.withLockedValue({ $0.values }) { callback() }
  }

  /// Returns once a node is known, or all first look-ups have failed.
  func waitForFirstNode() async {
    await wait { nodes in nodes.contains { $0.lookup == nil } || !nodes.contains { $0.lookup == .pending } }
  }

  /// Waits for first look-ups, and returns the nodes. Once a node is known, other names get only ``precedence``.
  func settledNodes() async -> [Endpoint] {
    await waitForFirstNode()
    await wait { nodes in !keepsOrder || !nodes.contains { $0.lookup == .pending } }
    return nodes.filter { $0.lookup != .pending }
  }

  /// Begins the look-ups that are due, and returns once the nodes meet the condition, or the task is cancelled.
  func wait(until condition: ([Endpoint]) -> Bool) async {
    final class Waiter {}
    refresh(afterTrouble: false)
    guard !condition(nodes) else { return }
    let (changes, changed) = AsyncStream.makeStream(of: Void.self)
    let waiter = Waiter()
    addObserver(waiter) { changed.yield() }
    defer { removeObserver(waiter) }
    changed.yield()
    for await _ in changes where condition(nodes) { return }
  }
}
