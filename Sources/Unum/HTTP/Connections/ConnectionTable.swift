// The connections of one event loop, and what they share there.
//
// Each part is its own type: how connections age (`SweepClock`), whose turn is next (`TurnQueue`), and the answer that
// nearly all clients want (`PreparedAnswer`). This file knows who is connected, who is evicted when there is no room,
// and how all connections end.

import NIOCore
import UnumCore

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
  /// The peak number of connections since we last released memory, and their number a second ago.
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

  /// This many connections take some megabytes, which are worth releasing once they are gone.
  private static let crowd = 256

  /// Adds a connection from this address.
  /// - Returns: its serial number, and the machine that it belongs to.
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

  /// The machine behind an address. As in the core's rate limits, an IPv6 /64 counts as one machine.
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

  /// Finds a place for a new connection, evicting another one if need be.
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

  /// Finds a place for this client among the watchers. We evict a watcher only if its machine has more than its share
  /// and this client's machine does not: an evicted client comes back at once, and a crowd would take turns for ever.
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

  /// Applies these rules from now on, also to clients that are already connected.
  func change(_ rules: AccessRules) {
    guard rules != access.rules else { return }
    access.rules = rules
    for connection in Array(connections.values) { connection.accessChanged() }
  }

  /// From now on each connection ends after its next answer.
  func beginDraining() { isDraining = true }

  /// Begins draining, and ends connections without a request at once.
  /// - Returns: for each connection, a future that completes when it is closed.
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
