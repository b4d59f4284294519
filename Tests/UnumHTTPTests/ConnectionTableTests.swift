// How a stop treats the connections of clients and of members, without sockets.

import NIOCore
import NIOEmbedded
import TestHelpers
import Testing
import Unum

@testable import UnumHTTP

struct ConnectionTableTests {
  @Test(arguments: [
    (isMember: true, nextRequest: "", isClosed: true),
    (isMember: true, nextRequest: "POST /set", isClosed: false),
    (isMember: false, nextRequest: "", isClosed: false),
  ])
  func `a stop closes only the idle connection of a member at once`(isMember: Bool, nextRequest: String, isClosed: Bool)
    throws
  {
    let loop = EmbeddedEventLoop()
    let routes = UnumRoutes(node: UnumNode(logger: Log().logger))
    let limits = HTTPLimits(openFiles: 1024, watchers: 8, share: nil)
    let jobs = AsyncThrowingStream.makeStream(of: ConnectionTable.Job.self).continuation
    let table = ConnectionTable(routes: routes, limits: limits, loop: loop, jobs: jobs)
    let connection = HTTPConnection(client: Client(address: nil), table: table)
    let channel = EmbeddedChannel(handlers: connection.handlers, loop: loop)
    defer { _ = try? channel.finish() }
    try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    try channel.writeInbound(ByteBuffer(string: "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n" + nextRequest))
    loop.run()
    if isMember { table.countAsMember(connection) }

    table.enter(.finishing)

    #expect(channel.isActive == !isClosed)
  }
}
