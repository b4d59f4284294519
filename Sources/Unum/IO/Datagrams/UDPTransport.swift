// The UDP socket of a node, which binds itself again if it ever closes. All its work is on one loop.
//
// It reads through NIO, many datagrams per wake-up, and writes by `sendto`. We do not write through NIO, because it
// closes the channel on most send errors. Such errors are routine: a member may gossip an impossible address, or a
// route may be gone for a second. Here a send error is only counted, and sending never waits: if the socket buffer is
// full, the datagram is dropped.

import NIOConcurrencyHelpers
package import NIOCore
import NIOPosix
package import SystemPackage
import UnumCore

package final class UDPTransport: Sendable {
  /// Receives each datagram on the loop: its bytes, its source, and whether another from the same read follows at once.
  package typealias Receiver = @Sendable (_ bytes: [UInt8], _ source: Address, _ moreFollow: Bool) -> Void

  package let loop: any EventLoop
  /// The bound address, with the real port; an unspecified address stays unspecified.
  package let localAddress: Address
  private let state: NIOLoopBoundBox<State>
  private let counts = NIOLockedValueBox(Counts())

  private struct State {
    var socket: ChannelSocket?
    var receiver: Receiver?
    var dropped: (@Sendable (Address) -> Void)?
    var isClosed = false
    /// The datagram that we sent to ourselves and have not received yet.
    var selfTest: [UInt8]?
  }

  /// A datagram that the system refused to send, as it does for a firewall's rule or a missing route.
  package struct Refusal: Equatable, Sendable {
    let error: Errno
    let target: Address
    let time = ContinuousClock.now
  }

  package struct Counts: Equatable, Sendable {
    package var sendErrors: [Errno: UInt64] = [:]
    /// The last datagram to each address that the system refused for a reason other than a full buffer.
    var refusals: [Address: Refusal] = [:]
    /// How many read errors the socket survived.
    package var receiveErrors: UInt64 = 0
    /// How often a closed socket was bound again.
    package var rebinds: UInt64 = 0
  }

  /// The buffer size for reading one datagram. It exceeds our largest valid datagram, so a datagram that is truncated
  /// to this size is still rejected as too long.
  private static let readSizePerDatagram = 2048
  /// The receive buffer. We ask for 1 MiB, which the kernel doubles. At 768 bytes for each small datagram, that holds
  /// about 2,700 while the process is paused. The kernel grants what `net.core.rmem_max` allows, and allocates on
  /// demand.
  private static let receiveBuffer = 1 << 20
  /// The send buffer. A datagram to an unused address in the local network occupies this buffer for three seconds,
  /// while the kernel looks for the host. Pings to such addresses could fill a smaller buffer, leaving no room to
  /// gossip a write.
  private static let sendBuffer = 1 << 20
  /// The bounds of the backoff before binding again. The first few tries come within the 0.85 s after which others
  /// would declare this node dead.
  static let rebindDelays: (first: TimeAmount, last: TimeAmount) = (.milliseconds(50), .seconds(5))

  private init(socket: ChannelSocket, localAddress: Address) {
    loop = socket.channel.eventLoop
    self.localAddress = localAddress
    state = .makeBoxSendingValue(State(socket: socket), eventLoop: loop)
  }

  /// Binds the socket. Nothing is read before `open`.
  package static func bind(to address: Address, loop: any EventLoop) async throws -> UDPTransport {
    let binding = try bootstrap(for: address, loop: loop).bind(to: SocketAddress(address))
    let socket = try await binding.map { ChannelSocket($0) }.get()
    guard let local = socket.channel.localAddress.flatMap({ Address($0) }) else {
      try await socket.channel.close()
      throw ChannelError.unknownLocalAddress
    }
    return UDPTransport(socket: socket, localAddress: local)
  }

  /// Sends a test datagram to this socket, and returns the error, if any. The receiver never sees it. Without
  /// this test, a firewall or an update of NIO that blocks sending would show only in a counter.
  package func sendToItself() async -> Errno? {
    let selfTest = (0..<8).map { _ in UInt8.random(in: 0...255) }
    // A wildcard socket also listens on loopback; an IPv6 socket takes that address in its mapped form.
    let target = localAddress.isUnspecified ? Address.ipv4Loopback(port: localAddress.port) : localAddress
    let sending = loop.submit { [self] () -> Errno? in
      // This error stands if there is no descriptor to send on.
      var failure: Errno? = .socketNotConnected
      state.value.socket?.withDescriptor { descriptor in
        failure = SocketCalls.transmit(selfTest, to: target, on: descriptor, isV6: !localAddress.isIPv4)
      }
      if failure == nil { state.value.selfTest = selfTest }
      return failure
    }
    // This fails only if the loop is gone.
    return try? await sending.get()
  }

  /// Returns whether this is the test datagram, and if so stops expecting it. Runs on the loop.
  private func consumeSelfTest(_ bytes: [UInt8]) -> Bool {
    guard let selfTest = state.value.selfTest, selfTest == bytes else { return false }
    state.value.selfTest = nil
    return true
  }

  /// Starts reading.
  /// - Parameter dropped: gets the source of each datagram that has waited for too long. Without it, none is dropped.
  package func open(_ receiver: @escaping Receiver, dropped: (@Sendable (Address) -> Void)? = nil) {
    onLoop { [self] in
      state.value.receiver = receiver
      state.value.dropped = dropped
      if let socket = state.value.socket { adopt(socket) }
    }
  }

  package func close() async {
    let closing = loop.flatSubmit { [self] in
      state.value.isClosed = true
      state.value.receiver = nil
      state.value.dropped = nil
      return state.value.socket?.channel.close() ?? loop.makeSucceededVoidFuture()
    }
    // Closing fails only if the channel is closed already.
    _ = try? await closing.get()
  }

  /// Sends datagrams in order, and counts those that it cannot send. Call it from any thread, preferably the loop.
  package func send(_ datagrams: [(bytes: [UInt8], to: Address)]) {
    onLoop { [self] in
      guard !state.value.isClosed else { return }
      transmit(datagrams, on: state.value.socket)
    }
  }

  /// Sends datagrams on any socket of our address family, and counts the failures. Runs on the loop.
  func transmit(_ datagrams: [(bytes: [UInt8], to: Address)], on socket: ChannelSocket?) {
    let isV6 = !localAddress.isIPv4
    var wasOpen = false
    socket?.withDescriptor { descriptor in
      wasOpen = true
      for (bytes, target) in datagrams {
        if let failure = SocketCalls.transmit(bytes, to: target, on: descriptor, isV6: isV6) {
          recordFailure(failure, sendingTo: target)
        }
      }
    }
    if !wasOpen { count(.socketNotConnected, times: datagrams.count) }
  }

  private func recordFailure(_ failure: Errno, sendingTo target: Address) {
    count(failure, times: 1)
    let isBufferFull = failure == .wouldBlock || failure == .noBufferSpace
    if isBufferFull { return }
    counts.withLockedValue { $0.refusals[target] = Refusal(error: failure, target: target) }
  }

  /// Returns the recent refusals in address order, and forgets the older ones.
  func refusals(within time: Duration) -> [Refusal] {
    counts.withLockedValue { counts in
      guard !counts.refusals.isEmpty else { return [] }
      counts.refusals = counts.refusals.filter { ContinuousClock.now - $0.value.time < time }
      return counts.refusals.values.sorted { $0.target < $1.target }
    }
  }

  package var currentCounts: Counts { counts.withLockedValue { $0 } }

  /// The channel while there is one, for tests that close it.
  package func currentChannel() async throws -> (any Channel)? {
    try await loop.submit { [self] in state.value.socket?.channel }.get()
  }

  private func onLoop(_ work: @escaping @Sendable () -> Void) {
    if loop.inEventLoop { work() } else { loop.execute(work) }
  }

  private func count(_ error: Errno, times: Int) {
    counts.withLockedValue { $0.sendErrors[error, default: 0] += UInt64(times) }
  }
}

// MARK: Binding and binding again

extension UDPTransport {
  static func bootstrap(for address: Address, loop: any EventLoop) -> DatagramBootstrap {
    // Neither SO_REUSEADDR nor SO_REUSEPORT: two processes on one port would each get some of the datagrams.
    let bootstrap = DatagramBootstrap(group: loop)
      .channelOption(.autoRead, value: false)
      .channelOption(.datagramVectorReadMessageCount, value: LoadShedder.batchSize)
      .channelOption(
        .recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: LoadShedder.batchSize * readSizePerDatagram)
      )
      .channelOption(.socketOption(.so_rcvbuf), value: receiveBuffer)
      .channelOption(.socketOption(.so_sndbuf), value: sendBuffer)
    guard !address.isIPv4 else { return bootstrap }
    // `::` also takes IPv4, whatever the machine's default.
    return bootstrap.channelOption(ChannelOptions.Types.SocketOption(level: .ipv6, name: .ipv6_v6only), value: 0)
  }

  /// Starts using a bound socket. Runs on the loop.
  private func adopt(_ socket: ChannelSocket) {
    state.value.socket = socket
    guard state.value.receiver != nil else { return }
    readDatagrams(from: socket.channel) { [weak self] in self?.channelClosed() }
  }

  /// Hands every datagram that arrives on a channel to the receiver. Runs on the loop.
  func readDatagrams(from channel: any Channel, closed: @escaping () -> Void) {
    let handler = DatagramHandler(
      receiver: { [weak self] bytes, source, moreFollow in self?.state.value.receiver?(bytes, source, moreFollow) },
      dropped: state.value.dropped,
      isSelfTest: { [weak self] in self?.consumeSelfTest($0) ?? false },
      countError: { [weak self] in self?.counts.withLockedValue { $0.receiveErrors += 1 } }, closed: closed)
    do {
      try channel.pipeline.syncOperations.addHandler(handler)
      try channel.syncOptions?.setOption(.autoRead, value: true)
    } catch {
      // The channel closed just now, before there was a handler to notice.
      closed()
    }
  }

  /// Binds again after the channel has closed, unless `close` closed it. Runs on the loop.
  private func channelClosed() {
    state.value.socket = nil
    guard !state.value.isClosed else { return }
    rebind(after: UDPTransport.rebindDelays.first)
  }

  private func rebind(after delay: TimeAmount) {
    loop.assumeIsolated().scheduleTask(in: delay) { [weak self] in
      guard let self, !state.value.isClosed else { return }
      guard let address = try? SocketAddress(localAddress) else { return }
      UDPTransport.bootstrap(for: localAddress, loop: loop).bind(to: address).assumeIsolated().whenComplete { result in
        switch result {
        case .success(let channel) where self.state.value.isClosed:
          channel.close(promise: nil)
        case .success(let channel):
          self.counts.withLockedValue { $0.rebinds += 1 }
          self.adopt(ChannelSocket(channel))
        case .failure:
          self.rebind(after: min(delay * 2, UDPTransport.rebindDelays.last))
        }
      }
    }
  }
}
