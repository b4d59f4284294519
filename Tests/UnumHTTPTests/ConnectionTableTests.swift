// How a stop, a stall and a full server treat the connections of clients and of members, without sockets.

import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import TestHelpers
import Testing
import Unum
import UnumCore

@testable import UnumHTTP

struct ConnectionTableTests {
  private static let notify = "POST /notify/42/0?cluster=other HTTP/1.1\r\nHost: localhost\r\n\r\n"
  private static let probe = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n"
  private static let unfinishedRequest = "POST /set"
  /// The routes answer this write at once, with 400, so it needs no running node.
  private static let write = "POST /set/x HTTP/1.1\r\nHost: localhost\r\n\r\n"
  private static let longStall = Duration.milliseconds(5001)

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

  // MARK: Stalls

  @Test(arguments: [
    (stall: Duration.seconds(5), sent: write, statuses: [400]),
    (stall: longStall, sent: write, statuses: [503]),
    (stall: longStall, sent: probe + write + write, statuses: [200, 503]),
    (stall: longStall, sent: notify + probe, statuses: [409, 200]),
  ])
  func `a long stall ends an older connection at its next write, even before a sweep`(
    stall: Duration, sent: String, statuses: [Int]
  ) throws {
    let server = EmbeddedServer()
    defer { server.close() }
    let channel = try server.connect(sending: "")

    server.stall(for: stall)

    #expect(try server.statuses(after: sent, on: channel) == statuses)
  }

  @Test func `long after a long stall, a write is refused only on an older connection`() throws {
    let server = EmbeddedServer()
    defer { server.close() }
    let older = try server.connect(sending: "")
    server.stall(for: Self.longStall)
    server.table.sweep()
    let newer = try server.connect(sending: "")

    server.idle(seconds: 60)

    #expect(try server.statuses(after: Self.write, on: older) == [503])
    #expect(try server.statuses(after: Self.write, on: newer) == [400])
  }

  @Test func `a write is refused if a long stall comes while it is held after a short one`() throws {
    let server = EmbeddedServer()
    defer { server.close() }
    server.stall(for: .seconds(3))
    let channel = try server.connect(sending: Self.write)

    server.stall(for: Self.longStall)

    #expect(try server.statuses(after: "", on: channel) == [503])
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
  private let clock = NIOLockedValueBox(Instant(microseconds: 0))

  init() {
    let routes = UnumRoutes(node: UnumNode(configuration: .init(size: 1, dataDirectory: nil), logger: Log().logger))
    let jobs = AsyncThrowingStream.makeStream(of: ConnectionTable.Job.self).continuation
    table = ConnectionTable(routes: routes, limits: limits, loop: loop, jobs: jobs) { [clock] in
      clock.withLockedValue { $0 }
    }
  }

  /// Lets time pass without a sweep.
  func stall(for time: Duration) { clock.withLockedValue { $0 = $0 + time } }

  func idle(seconds: Int) {
    for _ in 0..<seconds {
      stall(for: .seconds(1))
      table.sweep()
    }
  }

  /// Sends the text, lets any hold end, and returns the status of each response.
  func statuses(after text: String, on channel: EmbeddedChannel) throws -> [Int] {
    try channel.writeInbound(ByteBuffer(string: text))
    loop.advanceTime(by: .seconds(1))
    var output = ""
    while let bytes = try channel.readOutbound(as: ByteBuffer.self) { output += String(buffer: bytes) }
    return output.split(separator: "HTTP/1.1 ").compactMap { Int($0.prefix(3)) }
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
