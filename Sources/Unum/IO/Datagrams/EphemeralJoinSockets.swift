// Sends some of the joins to seeds from short-lived sockets. All work is on the loop of the node's main UDP socket,
// called the usual socket here.
//
// A seed's address may be load-balanced over many nodes, as a Kubernetes service is. Connection tracking picks a
// backend for the first datagram from a port, and keeps it while more follow. If every join left from the node's own
// port, all would reach one backend, often the node itself. So most joins leave from a new port. Some still leave from
// the node's own port, because a stateless firewall lets responses in only there.

import NIOCore
import NIOPosix
import UnumCore

final class EphemeralJoinSockets: Sendable {
  typealias Batch = [(bytes: [UInt8], to: Address)]

  /// The node's own socket.
  private let usualSocket: UDPTransport
  private let lifetime: TimeAmount
  private let state: NIOLoopBoundBox<State>

  private struct State {
    /// Each seed address's position in its cycle. At 0 or below, the next join leaves from the usual socket.
    var turns: [Address: Int] = [:]
    var open: [any Channel] = []
    /// How many sockets are still being bound.
    var opening = 0
    var isClosed = false
  }

  /// One in this many joins to an address leaves from the usual socket. With a longer cycle, a node behind a stateless
  /// firewall would wait longer after a lost join.
  private static let cycleLength = 3
  /// The limit of open sockets: enough for a few seeds contacted every second. Each costs a file descriptor.
  static let maximumOpen = 8
  /// The size at which `turns` is cleared. It is twice the resolver's limit for one name, so `turns` grows this large
  /// only if the seeds' addresses keep changing.
  private static let maximumTrackedSeeds = 8192

  /// `lifetime` is how long a socket waits for responses. The slowest response takes a second or two: it is a seed's
  /// notice that it cannot reach our advertised address.
  init(beside usualSocket: UDPTransport, lifetime: TimeAmount = .seconds(3)) {
    self.usualSocket = usualSocket
    self.lifetime = lifetime
    state = .makeBoxSendingValue(State(), eventLoop: usualSocket.loop)
  }

  /// Separates the joins whose turn it is to leave from a new port. The datagrams must not be encrypted yet.
  /// - Parameter seeds: the addresses that may belong to a load balancer.
  func divide(_ batch: Batch, seeds: () -> Set<Address>) -> (usual: Batch, joins: Batch) {
    guard batch.contains(where: { DatagramPreview($0.bytes)?.kind == .join }) else { return (batch, []) }
    if state.value.turns.count > EphemeralJoinSockets.maximumTrackedSeeds { state.value.turns = [:] }
    let seeds = seeds()
    var parts: (usual: Batch, joins: Batch) = ([], [])
    for datagram in batch {
      let isJoin = DatagramPreview(datagram.bytes)?.kind == .join
      guard isJoin, seeds.contains(datagram.to) else {
        parts.usual.append(datagram)
        continue
      }
      let turn = takeTurn(of: datagram.to)
      let usesNewPort = turn > 0
      if usesNewPort { parts.joins.append(datagram) } else { parts.usual.append(datagram) }
    }
    return parts
  }

  /// Sends the next joins to `source` from the usual socket. Call it when a datagram from `source` cannot be decrypted.
  ///
  /// That peer has another key, so it cannot read our joins either, and recognises us only by our source address and
  /// port. If we are its seed, it should stay unready, but it does so only while it keeps recognising us.
  func keepUsualPort(for source: Address) {
    guard state.value.turns[source] != nil else { return }
    // The next turns are -2, -1 and 0, so a whole cycle of joins leaves from the usual socket.
    state.value.turns[source] = 1 - EphemeralJoinSockets.cycleLength
  }

  /// Returns the seed's position in its cycle, and advances it.
  private func takeTurn(of seed: Address) -> Int {
    let turn = state.value.turns[seed] ?? 0
    state.value.turns[seed] = (turn + 1) % EphemeralJoinSockets.cycleLength
    return turn
  }

  /// Sends datagrams from one new port, or from the usual socket if no new one can be bound.
  func send(_ batch: Batch) {
    let socketCount = state.value.open.count + state.value.opening
    guard !state.value.isClosed, socketCount < EphemeralJoinSockets.maximumOpen else { return usualSocket.send(batch) }
    guard let anyPort = try? SocketAddress(usualSocket.localAddress.with(port: 0)) else {
      return usualSocket.send(batch)
    }
    state.value.opening += 1
    UDPTransport.bootstrap(for: usualSocket.localAddress, loop: usualSocket.loop).bind(to: anyPort).whenComplete {
      [self] result in
      state.value.opening -= 1
      guard case .success(let channel) = result else { return usualSocket.send(batch) }
      guard !state.value.isClosed else { return channel.close(promise: nil) }
      state.value.open.append(channel)
      let expiry = usualSocket.loop.scheduleTask(in: lifetime) { channel.close(promise: nil) }
      usualSocket.readDatagrams(from: channel) { [self] in
        expiry.cancel()
        state.value.open.removeAll { $0 === channel }
      }
      usualSocket.transmit(batch, on: ChannelSocket(channel))
    }
  }

  /// Closes all sockets, and opens no more.
  func close() async {
    let closing = usualSocket.loop.flatSubmit { [self] in
      state.value.isClosed = true
      let open = state.value.open
      return EventLoopFuture.andAllComplete(open.map { $0.close() }, on: usualSocket.loop)
    }
    // This fails only if the loop is gone.
    _ = try? await closing.get()
  }
}
