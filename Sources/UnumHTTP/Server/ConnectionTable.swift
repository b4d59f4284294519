// Tracks open connections, batches their requests to change the value, flushes their responses together, and chooses
// which connection to evict at the limit.
//
// A new connection is always admitted, if need be in place of another. If we refused new connections, a thousand silent
// clients could keep out the health probes. The orchestrator would then kill the process, and the value would be lost
// with it.

import NIOConcurrencyHelpers
import NIOCore
import Unum
import UnumCore

/// The connections of one server, and what they share. Used only on their loop.
final class ConnectionTable {
  /// Work that suspends or takes long, and so runs in one of the server's tasks.
  typealias Job = @concurrent @Sendable () async -> Void

  /// What one machine uses, so that it cannot crowd out the others.
  private final class MachineUsage {
    var clientConnections = 0
    /// Members' connections have a share of their own, because a client may have the same address as many members: on
    /// one host, behind a NAT, or in one IPv6 /64.
    var memberConnections = 0
    /// The memory of the machine's large bodies.
    var bodyBytes = 0

    var hasConnections: Bool { clientConnections + memberConnections > 0 }
  }

  private struct Entry {
    let connection: HTTPConnection
    let usage: MachineUsage
    /// Older connections have lower numbers.
    let number: Int

    /// How many connections count towards the same share as this one.
    var usedShare: Int { connection.isMember ? usage.memberConnections : usage.clientConnections }
  }

  /// The front of a listener's accept queue, which was already waiting when a long stall ended.
  private struct StaleQueue {
    let listener: any Channel
    var count: Int
  }

  /// The order in which connections are evicted, lowest first.
  private struct EvictionRank: Comparable {
    let isOverShare: Bool
    let activity: ConnectionStateMachine.Activity
    let number: Int

    static func < (one: Self, other: Self) -> Bool {
      if one.isOverShare != other.isOverShare { return one.isOverShare }
      if one.activity != other.activity { return one.activity < other.activity }
      return one.number < other.number
    }
  }

  let routes: UnumRoutes
  let broadcaster: Broadcaster
  let loop: any EventLoop
  /// The queue of jobs. The server runs them, and returns when the queue is finished.
  let jobs: AsyncThrowingStream<Job, any Error>.Continuation
  private(set) var phase = ServerPhase.serving
  /// A shared buffer for encoding responses without an allocation.
  var scratch: [UInt8] = []
  /// The last Host field that was found valid. Most clients send the same one, also on a new connection.
  var knownHost = ""
  private var listeners: [any Channel] = []
  /// The connections with a request to change the value, such as `/set`. The node gets these requests at the end of the
  /// loop's turn: once the loop has read all sockets that were ready.
  private var writers = CircularBuffer<HTTPConnection>()
  /// The connections with output to flush at the end of the loop's turn.
  private var unflushed = CircularBuffer<HTTPConnection>()
  private var isEndOfTurnScheduled = false
  /// The number of calls of `sweep`, one a second. Connections measure their timeouts with it.
  private(set) var sweepCount = 0
  private let limits: HTTPLimits
  private var connections: [ObjectIdentifier: Entry] = [:]
  /// The connections that are not subscribed to the broadcaster. Sweeps and evictions search only these.
  private var unsubscribed: [ObjectIdentifier: Entry] = [:]
  private var machines: [Address: MachineUsage] = [:]
  /// The memory that each connection's large request or response body takes, in bytes.
  private var bodies: [ObjectIdentifier: Int] = [:]
  private var totalBodyBytes = 0
  private var lastNumber = 0
  /// The clock that detects stalls. Unlike the loop's, it also runs while the machine sleeps.
  private let clock: () -> Instant
  private var stalls: StallDetector
  private var staleQueues: [StaleQueue] = []

  /// How often a stop checks whether an accept queue is empty. The stop takes at most this much longer for it.
  private static let queueCheckInterval: TimeAmount = .milliseconds(10)

  init(
    routes: UnumRoutes, limits: HTTPLimits, loop: any EventLoop, jobs: AsyncThrowingStream<Job, any Error>.Continuation,
    clock: @escaping () -> Instant = { .sinceBoot }
  ) {
    self.routes = routes
    self.loop = loop
    self.jobs = jobs
    self.limits = limits
    self.clock = clock
    stalls = StallDetector(longStallThreshold: routes.node.configuration.longStallThreshold, at: clock())
    broadcaster = Broadcaster(node: routes.node, loop: loop) { loop.now }
    routes.counts.connections.withLockedValue { $0 = RequestCounts.Connections(limit: limits.connections) }
  }

  /// Flushes the connection at the end of the loop's turn, with all others that have output, as Redis does. Sending
  /// responses one by one wakes a client for each, which doubles the kernel's time for a request.
  func flushLater(_ connection: HTTPConnection) {
    unflushed.append(connection)
    scheduleEndOfTurn()
  }

  /// Starts the connection's write at the end of the loop's turn, with all others that have arrived by then. These
  /// writes then share one consensus round. If the first started at once, the others would have to wait for the next
  /// round.
  func startLater(_ connection: HTTPConnection) {
    writers.append(connection)
    scheduleEndOfTurn()
  }

  private func scheduleEndOfTurn() {
    if isEndOfTurnScheduled { return }
    isEndOfTurnScheduled = true
    loop.assumeIsolated().execute { [self] in
      // A response or a flush may make room for requests that a client has pipelined, which join the queues.
      repeat {
        while !writers.isEmpty { startWrites() }
        while let connection = unflushed.popFirst() { connection.flush() }
      } while !writers.isEmpty
      isEndOfTurnScheduled = false
    }
  }

  /// Starts one write of each waiting connection. A connection's next pipelined write goes into a later batch, so that
  /// the node's timers run in between. A single write skips `batchRequests`, which would cost the node an extra event.
  private func startWrites() {
    func startBatch() {
      for _ in 0..<writers.count {
        let connection = writers.removeFirst()
        checkForStall()
        connection.handle(.turnEnded(mayBeStale: stalls.isCatchingUp))
      }
    }
    if writers.count > 1 {
      routes.node.batchRequests(startBatch)
    } else {
      startBatch()
    }
  }

  /// Closes connections that have timed out, and sends the heartbeats that are due. Called once a second.
  func sweep() {
    sweepCount += 1
    checkForStall()
    trimStaleQueues()
    for entry in unsubscribed.values { entry.connection.handle(.swept) }
    broadcaster.visitAll()
  }

  /// The number of connections besides watchers, which have a limit of their own.
  private var nonWatcherCount: Int { connections.count - routes.watchers.count }

  /// Whether there is no room, and the machine at this address has more than its share.
  func isFullAndOverShare(for address: Address?) -> Bool {
    guard nonWatcherCount >= limits.connections else { return false }
    guard let usage = machines[Client.machine(at: address)] else { return false }
    // A new connection may turn out to be of either kind. Members do not keep a client out for long, because their idle
    // connections beyond the share are among the first to be evicted.
    return max(usage.clientConnections, usage.memberConnections) > limits.share
  }

  func countRefusal() { routes.counts.connections.withLockedValue { $0?.refused += 1 } }

  func add(_ connection: HTTPConnection) {
    if nonWatcherCount >= limits.connections { makeRoom() }
    let machine = Client.machine(at: connection.client.address)
    let usage = machines[machine] ?? MachineUsage()
    machines[machine] = usage
    usage.clientConnections += 1
    lastNumber += 1
    let entry = Entry(connection: connection, usage: usage, number: lastNumber)
    connections[ObjectIdentifier(connection)] = entry
    unsubscribed[ObjectIdentifier(connection)] = entry
    routes.counts.connections.withLockedValue { $0?.open = connections.count }
  }

  /// Moves a connection to its machine's other share, because its `isMember` has changed.
  func moveToOtherShare(_ connection: HTTPConnection) {
    guard let usage = connections[ObjectIdentifier(connection)]?.usage else { return }
    let change = connection.isMember ? 1 : -1
    usage.memberConnections += change
    usage.clientConnections -= change
  }

  func remove(_ connection: HTTPConnection) {
    releaseBody(of: connection)
    guard let removed = connections.removeValue(forKey: ObjectIdentifier(connection)) else { return }
    let usage = removed.usage
    unsubscribed[ObjectIdentifier(connection)] = nil
    if connection.isMember { usage.memberConnections -= 1 } else { usage.clientConnections -= 1 }
    if !usage.hasConnections { machines[Client.machine(at: connection.client.address)] = nil }
    finishJobsIfAllClosed()
    routes.counts.connections.withLockedValue { $0?.open = connections.count }
  }

  func subscribe(_ connection: HTTPConnection, to topics: ChangeKinds) {
    unsubscribed[ObjectIdentifier(connection)] = nil
    broadcaster.add(connection, of: topics)
  }

  func unsubscribe(_ connection: HTTPConnection) {
    unsubscribed[ObjectIdentifier(connection)] = connections[ObjectIdentifier(connection)]
    broadcaster.remove(connection)
  }

  /// Evicts the idlest connection, preferring those of machines that have more than their share. A connection that is
  /// busy, or whose machine is within its share, is evicted only once the `limits.spare` extra places are full too.
  private func makeRoom() {
    var lowest: (rank: EvictionRank, connection: HTTPConnection)?
    for entry in unsubscribed.values {
      let isOverShare = entry.usedShare > limits.share
      let rank = EvictionRank(isOverShare: isOverShare, activity: entry.connection.activity, number: entry.number)
      if let lowest, rank >= lowest.rank { continue }
      // A waiting client has a slot in a `WatcherRegistry`, which does its own eviction.
      if entry.connection.client.isWaiting { continue }
      lowest = (rank, entry.connection)
    }
    guard let (rank, connection) = lowest else { return }
    let isExpendable = rank.isOverShare && !rank.activity.isBusy
    let hardLimit = limits.connections + limits.spare
    guard isExpendable || nonWatcherCount >= hardLimit else { return }
    countRefusal()  // The metrics count an eviction as a refusal.
    remove(connection)
    connection.handle(.aborted(.evicted))
  }

  /// Accounts for the memory of a large request or response body. While the total exceeds the limit, it drops bodies
  /// that clients are slow to send or to read.
  func charge(_ connection: HTTPConnection, forBody bytes: Int) {
    releaseBody(of: connection)
    guard let usage = connections[ObjectIdentifier(connection)]?.usage else { return }
    bodies[ObjectIdentifier(connection)] = bytes
    usage.bodyBytes += bytes
    totalBodyBytes += bytes
    while totalBodyBytes > HTTPLimits.maximumLargeBodyMemory {
      guard let victim = nextBodyToEvict, let event = victim.bodyEvictionEvent else { return }
      releaseBody(of: victim)
      victim.handle(event)
    }
  }

  func releaseBody(of connection: HTTPConnection) {
    if bodies.isEmpty { return }
    guard let bytes = bodies.removeValue(forKey: ObjectIdentifier(connection)) else { return }
    connections[ObjectIdentifier(connection)]?.usage.bodyBytes -= bytes
    totalBodyBytes -= bytes
  }

  /// The connection whose body to drop first: by the memory of its machine, then the body's size, then its age.
  private var nextBodyToEvict: HTTPConnection? {
    typealias Rank = (machineBytes: Int, bodyBytes: Int, age: Int)
    var highest: (rank: Rank, connection: HTTPConnection)?
    for (key, bytes) in bodies {
      guard let entry = connections[key], entry.connection.bodyEvictionEvent != nil else { continue }
      let rank = (machineBytes: entry.usage.bodyBytes, bodyBytes: bytes, age: lastNumber - entry.number)
      if let highest, rank <= highest.rank { continue }
      highest = (rank, entry.connection)
    }
    return highest?.connection
  }
}

// MARK: Stalls

extension ConnectionTable {
  /// After a long stall, tells each connection that is open or queued. Call it before a write starts, because the write
  /// may be read before the overdue sweep. After a machine's sleep, the sweep is not even overdue on the loop's clock.
  func checkForStall() {
    let hasLongStallEnded = stalls.check(at: clock())
    guard hasLongStallEnded else { return }
    staleQueues = listeners.map { StaleQueue(listener: $0, count: .max) }
    trimStaleQueues()
    for entry in Array(connections.values) { entry.connection.handle(.longStallEnded) }
  }

  /// Tells a new connection of a long stall if it was in its listener's queue by then. A queue keeps its order.
  func connectionAccepted(_ connection: HTTPConnection, on channel: any Channel) {
    let index = staleQueues.firstIndex { $0.listener === channel.parent && $0.count > 0 }
    guard let index else { return }
    staleQueues[index].count -= 1
    connection.handle(.longStallEnded)
  }

  /// Limits each count to its queue's length. A connection that is shed leaves the queue without being counted.
  private func trimStaleQueues() {
    staleQueues = staleQueues.compactMap { queue in
      let length = queue.listener.withSocket(SocketCalls.queuedConnectionCount) ?? 0
      let count = min(queue.count, length)
      return count > 0 ? StaleQueue(listener: queue.listener, count: count) : nil
    }
  }
}

// MARK: Stopping

extension ConnectionTable {
  /// Keeps a listening socket until the server stops. If the system closes the socket, the server fails.
  func add(listener: any Channel) {
    guard phase == .serving else { return listener.close(promise: nil) }
    listeners.append(listener)
    listener.closeFuture.assumeIsolated().whenComplete { [self] _ in
      if phase == .finishing {
        finishJobsIfAllClosed()
      } else {
        jobs.finish(throwing: ChannelError.alreadyClosed)
      }
    }
  }

  /// Takes the next step of a stop.
  func enter(_ phase: ServerPhase) {
    self.phase = phase
    for listener in listeners {
      if phase == .stopping { listener.withSocket(SocketCalls.ignoreNewConnections) }
      if phase == .finishing { closeWhenEmpty(listener) }
    }
    if phase == .finishing { closeIdleMemberConnections() }
    for entry in Array(connections.values) { entry.connection.handle(.serverEntered(phase)) }
    finishJobsIfAllClosed()
  }

  /// Closes these connections without waiting for the other side, because a notify is safe to repeat. Otherwise one
  /// member that is paused or gone would delay the stop of every node that it has a connection to.
  private func closeIdleMemberConnections() {
    for entry in Array(connections.values) where entry.connection.isMember {
      if case .idle = entry.connection.activity { entry.connection.handle(.aborted(.stopped)) }
    }
  }

  /// Closes a listener once its accept queue is empty, because the close would reset the connections that a busy node
  /// has not yet accepted.
  private func closeWhenEmpty(_ listener: any Channel) {
    let hasQueuedConnections = listener.withSocket(SocketCalls.hasQueuedConnections) ?? false
    guard hasQueuedConnections else { return listener.close(promise: nil) }
    loop.assumeIsolated().scheduleTask(in: Self.queueCheckInterval) { self.closeWhenEmpty(listener) }
  }

  private func finishJobsIfAllClosed() {
    guard phase == .finishing, connections.isEmpty else { return }
    let isListening = listeners.contains(where: \.isActive)
    if !isListening { jobs.finish() }
  }

  /// Ends all connections. A write that waits for copies reports the copies that it has so far. Any other request gets
  /// an error.
  func closeAll() {
    enter(.finishing)
    for listener in listeners { listener.close(promise: nil) }
    for entry in Array(connections.values) {
      entry.connection.client.endAllWaits()
      entry.connection.handle(.aborted(.stopped))
    }
  }
}
