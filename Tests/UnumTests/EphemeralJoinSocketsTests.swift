// The short-lived sockets from which joins leave.

import NIOCore
import NIOPosix
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct EphemeralJoinSocketsTests {
  private typealias Received = Collected<(bytes: [UInt8], from: Address)>

  private func open() async throws -> (UDPTransport, Received) {
    let datagrams = try await UDPTransport.bind(to: Loopback.randomAddress(), loop: Loopback.group.next())
    let received = Received()
    datagrams.open { bytes, sender, _ in received.add((bytes, sender)) }
    return (datagrams, received)
  }

  @Test func `the first join to a seed and every third leave from the node's port, the others from new ones`()
    async throws
  {
    let (seed, received) = try await open()
    let one = try await TestNode.start { $0.seeds = ["\(seed.localAddress)"] }
    try await eventually("four joins arrive") { received.all.count >= 4 }
    try await one.stop()
    #expect(received.all.prefix(4).map { $0.from == one.address } == [true, false, false, true])
    for join in received.all { try await Loopback.expectFree(join.from) }
    await seed.close()
  }

  @Test func `a batch shares a port, responses come back, and beyond the limit the usual socket sends`() async throws {
    let (usual, responses) = try await open()
    let (seed, received) = try await open()
    let ports = EphemeralJoinSockets(beside: usual, lifetime: .unreached)
    let batches = UInt8(EphemeralJoinSockets.maximumOpen + 1)
    for number in 0..<batches {
      usual.loop.execute { ports.send([([number], seed.localAddress), ([number], seed.localAddress)]) }
      try await eventually("both arrive") { received.all.count == 2 * Int(number + 1) }
    }
    #expect(Set(received.all.map(\.from)).count == Int(batches))
    #expect(received.all.filter { $0.from == usual.localAddress }.map(\.bytes) == [[batches - 1], [batches - 1]])
    seed.send(received.all.map { ($0.bytes, $0.from) })
    try await eventually("all get a response") { responses.all.count == 2 * Int(batches) }
    await ports.close()
    await usual.close()
    await seed.close()
  }

  @Test func `a port closes by itself`() async throws {
    let (usual, _) = try await open()
    let (seed, received) = try await open()
    let ports = EphemeralJoinSockets(beside: usual, lifetime: .milliseconds(1))
    try await usual.loop.submit { ports.send([([1], seed.localAddress)]) }.get()
    try await eventually("it arrives") { !received.all.isEmpty }
    try await Loopback.expectFree(received.all[0].from)
    await usual.close()
    await seed.close()
  }
}
