// How a stop and a full server treat the connections of clients and of members, without sockets.

import NIOCore
import NIOEmbedded
import TestHelpers
import Testing
import Unum
import UnumTypes

@testable import UnumHTTP

struct ConnectionTableTests {
  private static let notify = "POST /notify/42/0?cluster=other HTTP/1.1\r\nHost: localhost\r\n\r\n"
  private static let probe = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n"
  private static let unfinishedRequest = "POST /set"

  @Test(arguments: [
    (sent: notify, isClosed: true),
    (sent: notify + unfinishedRequest, isClosed: false),
    (sent: notify + probe, isClosed: false),
    (sent: probe, isClosed: false),
  ])
  func `a stop closes only the idle connection of a member at once`(sent: String, isClosed: Bool) throws {
    let server = EmbeddedServer()
    defer { server.close() }
    let channel = try server.connect(sending: sent)

    server.table.enter(.finishing)

    #expect(channel.isActive == !isClosed)
  }

  @Test(arguments: [
    (first: probe, second: probe, isOverShare: true),
    (first: notify, second: notify, isOverShare: true),
    (first: notify, second: probe, isOverShare: false),
    (first: notify, second: notify + probe, isOverShare: false),
    (first: probe, second: notify + probe, isOverShare: true),
  ])
  func `a connection counts towards the share of its last request`(
    first: String, second: String, isOverShare: Bool
  ) throws {
    let server = EmbeddedServer()
    defer { server.close() }
    try server.connect(sending: first)
    try server.connect(sending: second)

    try server.fill()

    #expect(server.table.isFullAndOverShare(for: EmbeddedServer.machine) == isOverShare)
  }

  @Test func `a member's closed connection frees its place in the members' share`() throws {
    let server = EmbeddedServer()
    defer { server.close() }
    try server.connect(sending: Self.notify)
    let second = try server.connect(sending: Self.notify)

    _ = try second.finish()
    try server.fill()

    #expect(!server.table.isFullAndOverShare(for: EmbeddedServer.machine))
  }

  @Test func `a full server evicts a member's connection beyond the share, and not an older client's`() throws {
    let server = EmbeddedServer()
    defer { server.close() }
    let channels = try [Self.probe, Self.notify, Self.notify].map { try server.connect(sending: $0) }
    try server.fill()

    try server.connect(from: nil, sending: Self.probe)

    #expect(channels.map(\.isActive) == [true, false, true])
  }
}

/// A small connection table in which each share is one connection.
private final class EmbeddedServer {
  /// Where connections come from by default.
  static let machine = Address(ipv4: 0x0A00_0001, port: 1)

  let table: ConnectionTable
  private let loop = EmbeddedEventLoop()
  private let limits = HTTPLimits(openFiles: 64, watchers: 8, share: 1)
  private var channels: [EmbeddedChannel] = []

  init() {
    let routes = UnumRoutes(node: UnumNode(logger: Log().logger))
    let jobs = AsyncThrowingStream.makeStream(of: ConnectionTable.Job.self).continuation
    table = ConnectionTable(routes: routes, limits: limits, loop: loop, jobs: jobs)
  }

  func close() {
    for channel in channels { _ = try? channel.finish() }
  }

  @discardableResult
  func connect(from address: Address? = machine, sending text: String) throws -> EmbeddedChannel {
    let connection = HTTPConnection(client: Client(address: address), table: table)
    let channel = EmbeddedChannel(handlers: connection.handlers, loop: loop)
    channels.append(channel)
    try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    try channel.writeInbound(ByteBuffer(string: text))
    loop.run()
    return channel
  }

  /// Gives each free place to another machine.
  func fill() throws {
    let openCount = channels.count { $0.isActive }
    for place in openCount..<limits.connections {
      try connect(from: Address(ipv4: 0x0A00_0100 + UInt32(place), port: 1), sending: "")
    }
  }
}
