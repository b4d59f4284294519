package import NIOCore
import SystemPackage
import UnumCore
import UnumSystem

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

/// Non-blocking socket calls that NIO lacks, or whose NIO version is too slow or closes the channel on an error.
package enum SocketCalls {
  /// Up to `count` unread bytes of a connected socket, which stay in the socket; nil if none have arrived yet.
  package static func peek(_ count: Int, on socket: CInt) -> [UInt8]? {
    var hasFailed = false
    let bytes = unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, used in
      let received = unsafe recv(socket, buffer.baseAddress, count, Int32(MSG_PEEK) | Int32(MSG_DONTWAIT))
      hasFailed = received < 0
      used = max(0, received)
    }
    return hasFailed ? nil : bytes
  }

  /// Whether connections wait in a listening socket's accept queue.
  package static func hasQueuedConnections(on socket: CInt) -> Bool {
    var request = pollfd(fd: socket, events: Int16(POLLIN), revents: 0)
    return unsafe poll(&request, 1, 0) > 0
  }

  /// How many connections wait in a listening socket's accept queue. Only Linux counts them; elsewhere the result is
  /// `Int.max` unless the queue is empty.
  package static func queuedConnectionCount(on socket: CInt) -> Int {
    #if os(Linux)
      var info = tcp_info()
      var size = socklen_t(MemoryLayout<tcp_info>.size)
      let status = unsafe getsockopt(socket, CInt(IPPROTO_TCP), TCP_INFO, &info, &size)
      // For a listener, this field is the length of the accept queue.
      if status == 0 { return Int(info.tcpi_unacked) }
    #endif
    return hasQueuedConnections(on: socket) ? .max : 0
  }

  /// Makes a listening socket drop new SYNs. Connections whose handshake has begun can still be accepted.
  ///
  /// Call it before closing a listener. Closing resets the connections in the accept queue, whose clients may have sent
  /// a write already. A client whose SYN was dropped retries after a second, finds the port closed, and so knows that
  /// it has sent nothing. Only Linux can do this.
  package static func ignoreNewConnections(on socket: CInt) {
    #if os(Linux)
      // A classic BPF program, as an array of `struct sock_filter`.
      let filter: [(code: UInt16, ifTrue: UInt8, ifFalse: UInt8, operand: UInt32)] = [
        (0x30, 0, 0, 13),  // Load byte 13 of the TCP header, which has the flags.
        (0x45, 0, 1, 0x02),  // Unless SYN is set, skip the next instruction.
        (0x06, 0, 0, 0),  // Drop the packet.
        (0x06, 0, 0, .max),  // Keep the packet.
      ]
      unsafe filter.withUnsafeBytes { instructions in
        // The tuple has the layout of `struct sock_fprog`.
        unsafe withUnsafeBytes(of: (UInt16(filter.count), instructions.baseAddress)) { program in
          _ = unsafe setsockopt(socket, SOL_SOCKET, SO_ATTACH_FILTER, program.baseAddress, socklen_t(program.count))
        }
      }
    #endif
  }

  /// Makes the kernel close a connection whose peer has acknowledged nothing for this long. The default is about 15
  /// minutes. Accepted sockets inherit this from their listener. Only Linux supports this.
  package static func setUserTimeout(_ time: Duration, on socket: CInt) {
    #if os(Linux)
      var milliseconds = CInt(clamping: time.microseconds / 1000)
      let size = socklen_t(MemoryLayout<CInt>.size)
      _ = unsafe setsockopt(socket, CInt(IPPROTO_TCP), TCP_USER_TIMEOUT, &milliseconds, size)
    #endif
  }

  /// Sends one datagram; returns the error, if any. An IPv6 socket takes IPv4 addresses only in their mapped form.
  static func transmit(_ bytes: [UInt8], to target: Address, on socket: CInt, isV6: Bool) -> Errno? {
    unsafe target.withSocketAddress(isV6: isV6 || !target.isIPv4) { address, size in
      unsafe bytes.withUnsafeBytes { buffer in
        let sent = unsafe sendto(socket, buffer.baseAddress, buffer.count, sendFlags, address, size)
        return sent < 0 ? Errno.last : nil
      }
    }
  }

  /// The time since the kernel received the datagram that we read last; zero if unknown. NIO does not expose it.
  static func ageOfLastDatagram(on socket: CInt) -> Duration {
    #if os(Linux)
      // SIOCGSTAMP, which Swift does not import.
      let request: UInt = 0x8906
      var arrival = timeval()
      guard unsafe ioctl(socket, request, &arrival) == 0 else { return .zero }
      return .microseconds(Now.timeOfDay) - Duration(arrival)
    #else
      return .zero
    #endif
  }

  /// The address from which a datagram to `target` would be sent, with port 0; nil if there is no route. Connecting a
  /// UDP socket asks the routing table, and sends nothing.
  static func source(towards target: Address) -> Address? {
    #if canImport(Glibc)
      let kind = Int32(SOCK_DGRAM.rawValue)
    #else
      let kind = Int32(SOCK_DGRAM)
    #endif
    let probe = socket(target.isIPv4 ? AF_INET : AF_INET6, kind, 0)
    guard probe >= 0 else { return nil }
    defer { _ = close(probe) }
    let status = unsafe target.withSocketAddress(isV6: !target.isIPv4) { unsafe connect(probe, $0, $1) }
    guard status == 0 else { return nil }
    var storage = sockaddr_storage()
    var size = socklen_t(MemoryLayout<sockaddr_storage>.size)
    return unsafe withUnsafeMutablePointer(to: &storage) { pointer in
      unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { name in
        guard unsafe getsockname(probe, name, &size) == 0 else { return nil }
        return unsafe Address(socketAddress: name, size: Int(size))?.with(port: 0)
      }
    }
  }

  /// The flags for sending without blocking or SIGPIPE. On Darwin, NIO turns the signal off with a socket option.
  private static let sendFlags: Int32 = {
    #if canImport(Darwin)
      Int32(MSG_DONTWAIT)
    #else
      Int32(MSG_DONTWAIT) | Int32(MSG_NOSIGNAL)
    #endif
  }()
}

extension Channel {
  /// Lends the channel's descriptor, which is valid only within `body`; nil once the channel is closed. Call it on the
  /// channel's loop. Do not keep the descriptor: after the close, its number may belong to another file. The look-up
  /// takes 13,000 instructions, so frequent callers use a `ChannelSocket`.
  package func withSocket<Result>(_ body: (NIOBSDSocket.Handle) -> Result) -> Result? {
    try? pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self, body)
  }
}

/// A channel with its descriptor, which is looked up once. Make it and use it on the channel's loop.
struct ChannelSocket: Sendable {
  let channel: any Channel
  private let descriptor: NIOBSDSocket.Handle?

  init(_ channel: any Channel) {
    self.channel = channel
    descriptor = channel.withSocket { $0 }
  }

  /// Lends the descriptor to `body`, which must not close the channel; nil unless the channel is active.
  ///
  /// NIO closes the descriptor and makes the channel inactive in one step on the loop, and never activates it again. So
  /// `body` never gets a number that belongs to another file.
  func withDescriptor<Result>(_ body: (NIOBSDSocket.Handle) -> Result) -> Result? {
    channel.eventLoop.preconditionInEventLoop()
    guard channel.isActive, let descriptor else { return nil }
    return body(descriptor)
  }
}
