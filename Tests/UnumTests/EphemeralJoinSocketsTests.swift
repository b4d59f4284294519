// The short-lived sockets from which joins are sent.

import NIOCore
import NIOPosix
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct EphemeralJoinSocketsTests {
  @Test func `every third join is sent from the node's port, starting with the first`() async throws {
    let (seed, received) = try await Loopback.openTransport()

    let one = try await TestNode.start { $0.seeds = ["\(seed.localAddress)"] }
    try await eventually("four joins arrive") { received.all.count >= 4 }
    try await one.stop()

    let isFromNodePort = received.all.prefix(4).map { $0.from == one.address }
    #expect(isFromNodePort == [true, false, false, true])
    for join in received.all { try await Loopback.expectFree(join.from) }
    await seed.close()
  }

  @Test func `each batch gets its own port, and beyond the limit it uses the main socket`() async throws {
    let (main, responses) = try await Loopback.openTransport()
    let (seed, received) = try await Loopback.openTransport()
    let sockets = EphemeralJoinSockets(beside: main, lifetime: .longerThanAnyTest)
    let batchCount = EphemeralJoinSockets.maximumOpen + 1

    // Each batch has two datagrams, whose only byte is the batch's number.
    for number in 1...batchCount {
      let datagram = ([UInt8(number)], seed.localAddress)
      main.loop.execute { sockets.send([datagram, datagram]) }
      try await eventually("the batch arrives") { received.all.count == 2 * number }
    }

    let sourceAddresses = Set(received.all.map(\.from))
    let fromMainSocket = received.all.filter { $0.from == main.localAddress }
    let lastPayload = [UInt8(batchCount)]
    #expect(sourceAddresses.count == batchCount)
    #expect(fromMainSocket.map(\.bytes) == [lastPayload, lastPayload])

    // Responses to any of the sockets reach the main socket's handler.
    seed.send(received.all.map { ($0.bytes, $0.from) })
    try await eventually("all responses arrive") { responses.all.count == 2 * batchCount }
    await sockets.close()
    await main.close()
    await seed.close()
  }

  @Test func `a socket closes after its lifetime`() async throws {
    let (main, _) = try await Loopback.openTransport()
    let (seed, received) = try await Loopback.openTransport()
    let sockets = EphemeralJoinSockets(beside: main, lifetime: .milliseconds(1))

    try await main.loop.submit { sockets.send([([1], seed.localAddress)]) }.get()
    try await eventually("it arrives") { !received.all.isEmpty }

    try await Loopback.expectFree(received.all[0].from)
    await main.close()
    await seed.close()
  }
}
