// How a stop treats the connections of clients and of members, without sockets.

import NIOCore
import NIOEmbedded
import TestHelpers
import Testing
import Unum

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
    let loop = EmbeddedEventLoop()
    let routes = UnumRoutes(node: UnumNode(logger: Log().logger))
    let limits = HTTPLimits(openFiles: 1024, watchers: 8, share: nil)
    let jobs = AsyncThrowingStream.makeStream(of: ConnectionTable.Job.self).continuation
    let table = ConnectionTable(routes: routes, limits: limits, loop: loop, jobs: jobs)
    let connection = HTTPConnection(client: Client(address: nil), table: table)
    let channel = EmbeddedChannel(handlers: connection.handlers, loop: loop)
    defer { _ = try? channel.finish() }
    try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    try channel.writeInbound(ByteBuffer(string: sent))
    loop.run()

    table.enter(.finishing)

    #expect(channel.isActive == !isClosed)
  }
}
