// The connections of one event loop, and what they share there.
//
// Each part is its own type: how connections age (`SweepClock`), whose turn is next (`TurnQueue`), and the answer that
// nearly all clients want (`PreparedAnswer`). This file knows who is connected, who makes way when there is no room,
// and how all connections end.

import Gossip
import NIOCore
import Platform

/// The connections of one loop. Used only on that loop.
final class ConnectionTable {
  let clock = SweepClock()
  let turns = TurnQueue()
  let prepared = PreparedAnswer()
  /// Who may do what.
  let access: CurrentAccess
  let watchers: Watchers
  /// The fields that every answer of this second has.
  private(set) var commonFields: String
  /// Whether connections end with their next answer.
  private(set) var isDraining = false
  private var connections: [ObjectIdentifier: HTTPConnection] = [:]
  private var clients: [Address: Client] = [:]
  private var lastNumber = 0
  /// The most connections since memory was given back, and how many there were a second ago.
  private var peak = 0
  private var before = 0
  private var admitted = EvictionOrder(of: .admitted)
  private var guests = EvictionOrder(of: .guest)
  private var watching = EvictionOrder(of: .watcher)
  private let wall: () -> UInt64

  /// A machine with connections. We count them, so that a machine with many cannot take the places of others.
  final class Client {
    fileprivate(set) var connections = 0
    fileprivate let machine: Address

    fileprivate init(_ machine: Address) { self.machine = machine }
  }

  /// - Parameter wall: microseconds since 1970.
  init(access: AccessRules = AccessRules(), wall: @escaping () -> UInt64 = { Clocks.system.now().wall }) {
    self.access = CurrentAccess(access)
    self.wall = wall
    watchers = Watchers(wall: wall)
    commonFields = HTTPAnswer.commonFields(at: wall())
  }

  /// Sweeps once a second from now on.
  func start(on loop: any EventLoop) {
    let bound = NIOLoopBound(self, eventLoop: loop)
    clock.start(on: loop) { bound.value.sweep() }
  }

  func stop() { clock.stop() }

  /// Another second has passed: ends connections that have lasted too long.
  func sweep() {
    clock.advance()
    commonFields = HTTPAnswer.commonFields(at: wall())
    prepared.forget()
    admitted.forget()
    guests.forget()
    watching.forget()
    watchers.sweep()
    // Iterate over a copy, because connections that end leave the table.
    for connection in Array(connections.values) { connection.sweep() }
    // While a crowd is still leaving, most of its memory is still in use.
    if peak - connections.count >= ConnectionTable.crowd, connections.count >= before {
      peak = connections.count
      Memory.giveBack()
    }
    before = connections.count
  }

  /// This many connections take some megabytes, which are worth giving back once they are gone.
  private static let crowd = 256

  /// Takes in a connection from this address.
  /// - Returns: its number, which rises, and whose it is.
  func add(_ connection: HTTPConnection, from address: Address?) -> (number: Int, client: Client) {
    connections[ObjectIdentifier(connection)] = connection
    peak = max(peak, connections.count)
    lastNumber += 1
    let machine = ConnectionTable.machine(at: address)
    let client = clients[machine] ?? Client(machine)
    clients[machine] = client
    client.connections += 1
    return (lastNumber, client)
  }

  /// Like the core's limits: a network of 2^64 addresses is one machine.
  private static func machine(at address: Address?) -> Address {
    Address(high: address?.high ?? 0, low: address.map { $0.isIPv4 ? $0.low : 0 } ?? 0, port: 0)
  }

  /// Whether the machine at this address has more connections than its share.
  func isGreedy(_ address: Address?, _ limits: HTTPLimits) -> Bool {
    clients[ConnectionTable.machine(at: address)].map { $0.connections > limits.connectionsPerClient } ?? false
  }

  func remove(_ connection: HTTPConnection, of client: Client) {
    connections[ObjectIdentifier(connection)] = nil
    client.connections -= 1
    if client.connections == 0 { clients[client.machine] = nil }
  }

  /// Finds a place for a new connection, if need be by ending another one.
  func admit(_ counts: RequestCounts, _ limits: HTTPLimits) -> RequestCounts.Admission {
    if counts.enter(.admitted, limits) { return .admitted }
    counts.noteFull()
    let isOverShare = { self.clients.values.contains { $0.connections > limits.connectionsPerClient } }
    if let other = admitted.next(among: connections.values, limits, at: clock.tick, isOverShare: isOverShare) {
      other.evict()
      if counts.enter(.admitted, limits) { return .admitted }
    }
    if counts.enter(.guest, limits) { return .guest }
    guests.next(among: connections.values, limits, at: clock.tick, isOverShare: isOverShare)?.evict()
    return counts.enter(.guest, limits) ? .guest : .dropped
  }

  /// Finds a place for this client among those that wait for a change. A watcher makes way only if its machine has more
  /// than its share and this client's machine does not: a client that is sent away comes back at once, and a crowd
  /// would take turns for ever.
  func admitWatcher(of client: Client, _ counts: RequestCounts, _ limits: HTTPLimits) -> Bool {
    if counts.enter(.watcher, limits) { return true }
    let isGreedy = { (client: Client) in client.connections > limits.connectionsPerClient }
    guard !isGreedy(client),
      let other = watching.next(among: connections.values, limits, at: clock.tick, isOverShare: { false }),
      let place = other.place, isGreedy(place.client)
    else { return false }
    other.evict()
    return counts.enter(.watcher, limits)
  }

  /// From now on these rules count, also for clients that are here already.
  func change(_ rules: AccessRules) {
    guard rules != access.rules else { return }
    access.rules = rules
    for connection in Array(connections.values) { connection.accessChanged() }
  }

  /// From now on each connection ends after its next answer.
  func beginDraining() { isDraining = true }

  /// The same, and connections without a request end at once.
  /// - Returns: a future that completes once all of them are closed.
  func drainAll() -> [EventLoopFuture<Void>] {
    beginDraining()
    let closed = connections.values.compactMap(\.closed)
    for connection in Array(connections.values) { connection.drain() }
    return closed
  }

  /// Ends all connections, answered or not.
  func closeAll() {
    for connection in Array(connections.values) { connection.abort() }
  }
}
