// A node's UDP socket: batched reads, send errors, and binding again after the socket is lost.
//
// A bound transport reads nothing until it is opened. `sendToItself` is its self-test, and returns an error or nil.

import NIOCore
import NIOPosix
import SocketFixtures
import SystemPackage
import TestHelpers
import Testing
import UnumCore
import UnumSystem

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct UDPTransportTests {
  /// Sends all payloads before the receiver opens, so that its loop gets them in one read.
  private func readTogether(_ payloads: [[UInt8]]) async throws -> [ReceivedDatagram] {
    let (sender, _) = try await Loopback.openTransport()
    let receiver = try await UDPTransport.bind(to: Loopback.randomAddress(), loop: sender.loop)
    sender.send(payloads.map { ($0, to: receiver.localAddress) })
    let received = receiver.openAndCollect()
    try await eventually("all are read") { received.all.count == payloads.count }
    await sender.close()
    await receiver.close()
    return received.all
  }

  @Test func `each datagram of one read but the last says that more follow`() async throws {
    let sent = (0..<20).map { [UInt8($0)] }
    let read = try await readTogether(sent)

    #expect(read.map(\.bytes) == sent)
    #expect(read.map(\.moreFollow) == Array(repeating: true, count: 19) + [false])
  }

  /// Only the kernel knows how long a datagram has waited, so this test has to let the time pass.
  @Test func `a backlog that is over a second old is dropped, but the newest datagram is kept`() async throws {
    let transport = try await UDPTransport.bind(to: Loopback.address, loop: Loopback.group.next())
    let received = Collected<UInt8>()
    let dropped = Collected<Address>()
    transport.open { bytes, _, _ in
      received.add(bytes[0])
    } dropped: {
      dropped.add($0)
    }
    let channel = try #require(try await transport.currentChannel())
    try await channel.setOption(.autoRead, value: false).get()
    let backlog = 33
    let newest: UInt8 = 100

    for number in 0..<backlog { try await Loopback.send([UInt8(number)], to: transport.localAddress) }
    try await Task.sleep(for: .milliseconds(1100))
    try await Loopback.send([newest], to: transport.localAddress)
    try await channel.setOption(.autoRead, value: true).get()

    try await eventually("the newest arrives") { received.all.last == newest }
    // Only full reads are dropped, so the end of the backlog may be delivered with the newest datagram.
    #expect(dropped.all.count >= backlog / 2)
    #expect(dropped.all.count + received.all.count == backlog + 1)
    await transport.close()
  }

  /// If `moreFollow` were true, the handler would defer its work to a call that never comes.
  @Test func `the self-test datagram does not set moreFollow on the datagram before it`() async throws {
    let transport = try await UDPTransport.bind(to: Loopback.address, loop: Loopback.group.next())
    try await Loopback.send([7], to: transport.localAddress)
    #expect(await transport.sendToItself() == nil)

    let received = transport.openAndCollect()

    try await eventually("it arrives") { !received.all.isEmpty }
    #expect(received.all.map(\.moreFollow) == [false])
    await transport.close()
  }

  @Test func `a node keeps receiving after any send error`() async throws {
    let (transport, received) = try await Loopback.openTransport()
    let portZero = Loopback.address
    let broadcast = Address(ip: "255.255.255.255", port: 9)!
    let ipv6 = Address(ip: "fd00::1", port: 9)!

    transport.send([portZero, broadcast, ipv6].map { ([0], to: $0) })

    try await eventually("each error is counted") {
      transport.currentCounts.sendErrors.values.reduce(0, +) == 3
    }
    let counts = transport.currentCounts.sendErrors.map { error, count in (error.symbol, count) }
    let errors = Dictionary(uniqueKeysWithValues: counts)
    #expect(errors["EINVAL"] == 1, "port 0")
    #expect(errors["EACCES"] == 1, "broadcast")
    #expect(errors["EAFNOSUPPORT"] == 1, "IPv6 from an IPv4 socket")

    try await Loopback.send([7], to: transport.localAddress)
    try await eventually("the transport receives a datagram") { received.all.map(\.bytes) == [[7]] }
    #expect(transport.currentCounts.rebinds == 0, "the socket never closed")
    await transport.close()
  }

  @Test(arguments: [Loopback.address, Address(ipv4: 0, port: 0)])
  func `a socket can send to itself, and its handler does not get that datagram`(bound: Address) async throws {
    let transport = try await UDPTransport.bind(to: bound, loop: Loopback.group.next())
    #expect(await transport.sendToItself() == nil)
    let received = transport.openAndCollect()

    try await Loopback.send([7], to: Loopback.address.with(port: transport.localAddress.port))

    try await eventually("the other one arrives") { received.all.count == 1 }
    #expect(received.all.map(\.bytes) == [[7]])
    #expect(transport.currentCounts.sendErrors.isEmpty)
    await transport.close()
  }

  @Test func `a socket that cannot send to itself says why`() async throws {
    let (transport, _) = try await Loopback.openTransport()
    await transport.close()
    #expect(await transport.sendToItself() == .socketNotConnected)
  }

  @Test func `an oversized datagram is never truncated to a valid size`() async throws {
    let (transport, received) = try await Loopback.openTransport()

    try await Loopback.send([UInt8](repeating: 1, count: Wire.maximumSize + 1), to: transport.localAddress)
    try await Loopback.send([UInt8](repeating: 1, count: 9000), to: transport.localAddress)

    try await eventually("both arrive") { received.all.count == 2 }
    #expect(received.all[0].bytes.count == Wire.maximumSize + 1)
    #expect(received.all[1].bytes.count > Wire.maximumSize)
    await transport.close()
  }

  @Test func `many datagrams in one read are all whole`() async throws {
    let sent = (0..<64).map { [UInt8](repeating: UInt8($0), count: Wire.maximumSize) }
    #expect(try await readTogether(sent).map(\.bytes) == sent)
  }

  @Test(.needsRandomHost)
  func `a socket that is lost is bound again on the same port`() async throws {
    let (transport, received) = try await Loopback.openTransport()

    for round in 1...2 {
      try await transport.currentChannel()?.close()
      try await eventually("the socket is bound again") { transport.currentCounts.rebinds == UInt64(round) }
      try await Loopback.send([UInt8(round)], to: transport.localAddress)
      try await eventually("the transport receives a datagram") { received.all.last?.bytes == [UInt8(round)] }
    }
    await transport.close()
  }

  @Test(.needsRandomHost)
  func `a socket that is lost is bound again even if somebody else had its port for a while`() async throws {
    // The transport binds again only once it is open, so it cannot win the port back before the other socket has it.
    let transport = try await UDPTransport.bind(to: Loopback.randomAddress(), loop: Loopback.group.next())
    try await transport.currentChannel()?.close()
    let other = try await DatagramBootstrap(group: transport.loop).bind(to: SocketAddress(transport.localAddress)).get()

    let received = Collected<[UInt8]>()
    transport.open { bytes, _, _ in received.add(bytes) }
    try await eventually("the transport notices the loss") { try await transport.currentChannel() == nil }
    // A loop keeps the order of its timers, so the first try is over when this one fires.
    try await transport.loop.scheduleTask(in: UDPTransport.rebindDelays.first) {}.futureResult.get()
    #expect(transport.currentCounts.rebinds == 0)

    try await other.close()
    try await eventually("the socket is bound again") { transport.currentCounts.rebinds == 1 }
    try await Loopback.send([7], to: transport.localAddress)
    try await eventually("the transport receives a datagram") { received.all == [[7]] }
    await transport.close()
  }

  @Test(.needsRandomHost)
  func `a closed socket stays closed and frees its port`() async throws {
    let (transport, _) = try await Loopback.openTransport()

    await transport.close()

    #expect(try await transport.currentChannel()?.isActive != true)
    let again = try await UDPTransport.bind(to: transport.localAddress, loop: Loopback.group.next())
    #expect(again.localAddress == transport.localAddress)
    await again.close()
  }

  @Test func `a descriptor is unavailable as soon as its channel closes`() async throws {
    let channel = try await DatagramBootstrap(group: Loopback.group).bind(to: SocketAddress(Loopback.address)).get()

    let descriptors = try await channel.eventLoop.submit {
      let socket = ChannelSocket(channel)
      let ofChannel = channel.withSocket { $0 }
      let whileOpen = socket.withDescriptor { $0 }
      channel.close(promise: nil)
      let afterClose = socket.withDescriptor { $0 }
      return (ofChannel: ofChannel, whileOpen: whileOpen, afterClose: afterClose)
    }.get()

    #expect(descriptors.whileOpen != nil)
    #expect(descriptors.whileOpen == descriptors.ofChannel)
    #expect(descriptors.afterClose == nil)
  }

  @Test func `two sockets cannot share a port`() async throws {
    let (transport, _) = try await Loopback.openTransport()
    await #expect(throws: IOError.self) {
      try await UDPTransport.bind(to: transport.localAddress, loop: Loopback.group.next())
    }
    await transport.close()
  }

  @Test(.needsIPv6) func `a dual-stack socket serves both families, and reports IPv4 senders as IPv4`() async throws {
    let (dualStack, received) = try await Loopback.openTransport(at: Address(ip: "::", port: 0)!)
    #expect(await dualStack.sendToItself() == nil)
    let (ipv4Only, responses) = try await Loopback.openTransport(at: Loopback.address)
    let port = dualStack.localAddress.port

    ipv4Only.send([([4], to: Loopback.address.with(port: port))])
    try await eventually("IPv4 arrives") { received.all.map(\.bytes) == [[4]] }
    #expect(received.all[0].from == ipv4Only.localAddress)

    dualStack.send([([5], to: ipv4Only.localAddress)])
    try await eventually("the IPv4 response arrives") { responses.all.map(\.bytes) == [[5]] }
    #expect(responses.all[0].from == Loopback.address.with(port: port))

    dualStack.send([([6], to: Address(ip: "::1", port: port)!)])
    try await eventually("IPv6 arrives") { received.all.map(\.bytes) == [[4], [6]] }
    await dualStack.close()
    await ipv4Only.close()
  }
}
