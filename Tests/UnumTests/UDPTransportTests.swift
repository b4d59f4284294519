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
  private func open(_ address: Address = Loopback.randomAddress()) async throws -> (
    UDPTransport, Collected<(bytes: [UInt8], from: Address)>
  ) {
    let datagrams = try await UDPTransport.bind(to: address, loop: Loopback.group.next())
    let received = Collected<(bytes: [UInt8], from: Address)>()
    datagrams.open { bytes, sender, _ in received.add((bytes, sender)) }
    return (datagrams, received)
  }

  /// Datagrams wait until somebody reads, and the loop reads them together.
  private func readTogether(_ sent: [[UInt8]]) async throws -> [(bytes: [UInt8], moreFollow: Bool)] {
    let (one, _) = try await open()
    let two = try await UDPTransport.bind(to: Loopback.randomAddress(), loop: one.loop)
    let read = Collected<(bytes: [UInt8], moreFollow: Bool)>()
    one.send(sent.map { ($0, to: two.localAddress) })
    two.open { bytes, _, moreFollow in read.add((bytes, moreFollow)) }
    try await eventually("all are read") { read.all.count == sent.count }
    await one.close()
    await two.close()
    return read.all
  }

  @Test func `each datagram of one read but the last says that more follow`() async throws {
    let sent = (0..<20).map { [UInt8($0)] }
    let read = try await readTogether(sent)
    #expect(read.map(\.bytes) == sent)
    #expect(read.map(\.moreFollow) == Array(repeating: true, count: 19) + [false])
  }

  /// Only the kernel knows how long a datagram has waited, so this test has to let the time pass.
  @Test func `full reads of datagrams that have waited for over a second are dropped, and the newest are not`()
    async throws
  {
    let datagrams = try await UDPTransport.bind(to: Loopback.address, loop: Loopback.group.next())
    let received = Collected<UInt8>()
    let dropped = Collected<Address>()
    datagrams.open { bytes, _, _ in
      received.add(bytes[0])
    } dropped: {
      dropped.add($0)
    }
    let channel = try #require(try await datagrams.currentChannel())
    try await channel.setOption(.autoRead, value: false).get()
    try await Loopback.send([99], to: datagrams.localAddress)
    for number in 0..<32 { try await Loopback.send([UInt8(number)], to: datagrams.localAddress) }
    try await Task.sleep(for: .milliseconds(1100))
    try await Loopback.send([100], to: datagrams.localAddress)
    try await channel.setOption(.autoRead, value: true).get()
    try await eventually("the newest arrives") { received.all.last == 100 }
    #expect(dropped.all.count >= 16)
    #expect(dropped.all.count + received.all.count == 34)
    await datagrams.close()
  }

  /// A handler that hears that more datagrams follow leaves its work to the next call.
  @Test func `the datagram that a node sends to itself does not count as one that follows`() async throws {
    let datagrams = try await UDPTransport.bind(to: Loopback.address, loop: Loopback.group.next())
    try await Loopback.send([7], to: datagrams.localAddress)
    #expect(await datagrams.sendToItself() == nil)
    let received = Collected<Bool>()
    datagrams.open { received.add($2) }
    try await eventually("it arrives") { !received.all.isEmpty }
    #expect(received.all == [false])
    await datagrams.close()
  }

  @Test func aNodeKeepsReceivingAfterAnySendError() async throws {
    let (datagrams, received) = try await open()
    let impossible: [Address] = [
      Loopback.address, Address(ipv4: 0xFFFF_FFFF, port: 9), Address(high: 0xFD00 << 48, low: 1, port: 9),
    ]
    datagrams.send(impossible.map { ([0], to: $0) })
    try await eventually("each error is counted") {
      datagrams.currentCounts.sendErrors.values.reduce(0, +) == 3
    }
    let counts = datagrams.currentCounts.sendErrors.map { ($0.symbol, $1) }
    let errors = Dictionary(uniqueKeysWithValues: counts)
    #expect(errors["EINVAL"] == 1, "port 0")
    #expect(errors["EACCES"] == 1, "broadcast")
    #expect(errors["EAFNOSUPPORT"] == 1, "IPv6 from an IPv4 socket")
    try await Loopback.send([7], to: datagrams.localAddress)
    try await eventually("it still hears") { received.all.map(\.bytes) == [[7]] }
    #expect(datagrams.currentCounts.rebinds == 0, "the socket never closed")
    await datagrams.close()
  }

  @Test(arguments: [Loopback.address, Address(ipv4: 0, port: 0)])
  func `a socket that can send to itself says so, and nobody sees that datagram`(bound: Address) async throws {
    let datagrams = try await UDPTransport.bind(to: bound, loop: Loopback.group.next())
    #expect(await datagrams.sendToItself() == nil)
    let received = Collected<(bytes: [UInt8], from: Address)>()
    datagrams.open { bytes, sender, _ in received.add((bytes, sender)) }
    try await Loopback.send([7], to: Loopback.address.with(port: datagrams.localAddress.port))
    try await eventually("the other one arrives") { received.all.count == 1 }
    #expect(received.all.map(\.bytes) == [[7]])
    #expect(datagrams.currentCounts.sendErrors.isEmpty)
    await datagrams.close()
  }

  @Test func `a socket that cannot send to itself says why`() async throws {
    let (datagrams, _) = try await open()
    await datagrams.close()
    #expect(await datagrams.sendToItself() == .socketNotConnected)
  }

  @Test func aDatagramThatIsTooLongArrivesTooLong() async throws {
    let (datagrams, received) = try await open()
    try await Loopback.send([UInt8](repeating: 1, count: Wire.maximumSize + 1), to: datagrams.localAddress)
    try await Loopback.send([UInt8](repeating: 1, count: 9000), to: datagrams.localAddress)
    try await eventually("both arrive") { received.all.count == 2 }
    #expect(received.all[0].bytes.count == Wire.maximumSize + 1)
    #expect(received.all[1].bytes.count > Wire.maximumSize)
    await datagrams.close()
  }

  @Test func manyDatagramsInOneReadAreAllWhole() async throws {
    let sent = (0..<64).map { [UInt8](repeating: UInt8($0), count: Wire.maximumSize) }
    #expect(try await readTogether(sent).map(\.bytes) == sent)
  }

  @Test(.needsRandomHost)
  func aSocketThatIsLostIsBoundAgainOnTheSamePort() async throws {
    let (datagrams, received) = try await open()
    for round in 1...2 {
      try await datagrams.currentChannel()?.close()
      try await eventually("it is bound again") { datagrams.currentCounts.rebinds == UInt64(round) }
      try await Loopback.send([UInt8(round)], to: datagrams.localAddress)
      try await eventually("it hears again") { received.all.last?.bytes == [UInt8(round)] }
    }
    await datagrams.close()
  }

  @Test(.needsRandomHost)
  func `a socket that is lost is bound again even if somebody else had its port for a while`() async throws {
    // The transport binds again only once it is open, so it cannot win the port back before the other socket has it.
    let datagrams = try await UDPTransport.bind(to: Loopback.randomAddress(), loop: Loopback.group.next())
    try await datagrams.currentChannel()?.close()
    let other = try await DatagramBootstrap(group: datagrams.loop).bind(to: SocketAddress(datagrams.localAddress)).get()
    let received = Collected<[UInt8]>()
    datagrams.open { bytes, _, _ in received.add(bytes) }
    try await eventually("it notices") { try await datagrams.currentChannel() == nil }
    // A loop keeps the order of its timers, so the first try is over when this one fires.
    try await datagrams.loop.scheduleTask(in: UDPTransport.rebindDelays.first) {}.futureResult.get()
    #expect(datagrams.currentCounts.rebinds == 0)
    try await other.close()
    try await eventually("it is bound again") { datagrams.currentCounts.rebinds == 1 }
    try await Loopback.send([7], to: datagrams.localAddress)
    try await eventually("it hears again") { received.all == [[7]] }
    await datagrams.close()
  }

  @Test(.needsRandomHost)
  func aClosedSocketStaysClosedAndFreesItsPort() async throws {
    let (datagrams, _) = try await open()
    await datagrams.close()
    #expect(try await datagrams.currentChannel()?.isActive != true)
    let again = try await UDPTransport.bind(to: datagrams.localAddress, loop: Loopback.group.next())
    #expect(again.localAddress == datagrams.localAddress)
    await again.close()
  }

  @Test func `a descriptor is not lent from the moment that its channel closes`() async throws {
    let channel = try await DatagramBootstrap(group: Loopback.group).bind(to: SocketAddress(Loopback.address)).get()
    let (open, closed) = try await channel.eventLoop.submit {
      let socket = ChannelSocket(channel)
      let open = socket.withDescriptor { $0 == channel.withSocket { $0 } }
      channel.close(promise: nil)
      return (open, socket.withDescriptor { $0 })
    }.get()
    #expect(open == true)
    #expect(closed == nil)
  }

  @Test func twoSocketsCannotShareAPort() async throws {
    let (datagrams, _) = try await open()
    await #expect(throws: IOError.self) {
      try await UDPTransport.bind(to: datagrams.localAddress, loop: Loopback.group.next())
    }
    await datagrams.close()
  }

  @Test(.needsIPv6) func aSocketForAllAddressesTakesBothFamiliesAndKnowsIPv4AsIPv4() async throws {
    let (dual, received) = try await open(Address(high: 0, low: 0, port: 0))
    #expect(await dual.sendToItself() == nil)
    let (four, responses) = try await open(Loopback.address)
    let port = dual.localAddress.port
    four.send([([4], to: Loopback.address.with(port: port))])
    try await eventually("IPv4 arrives") { received.all.map(\.bytes) == [[4]] }
    #expect(received.all[0].from == four.localAddress)
    dual.send([([5], to: four.localAddress)])
    try await eventually("and gets a response") { responses.all.map(\.bytes) == [[5]] }
    #expect(responses.all[0].from == Loopback.address.with(port: port))
    dual.send([([6], to: Address(high: 0, low: 1, port: port))])
    try await eventually("IPv6 arrives") { received.all.map(\.bytes) == [[4], [6]] }
    await dual.close()
    await four.close()
  }
}
