// Streams and long polls on a connection without a socket, in virtual time. No task runs here.

import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import TestHelpers
import Testing
import UnumCore

@testable import Unum
@testable import UnumHTTP

private final class Fixture {
  let loop = EmbeddedEventLoop()
  let routes: UnumRoutes
  let table: ConnectionTable
  let channel: EmbeddedChannel

  init(routes: UnumRoutes = UnumRoutes(node: UnumNode(logger: Log().logger))) {
    self.routes = routes
    let jobs = AsyncThrowingStream.makeStream(of: ConnectionTable.Job.self).continuation
    table = ConnectionTable(
      routes: routes, limits: HTTPLimits(openFiles: 1024, watchers: 8, share: nil), loop: loop, jobs: jobs)
    channel = EmbeddedChannel(handlers: HTTPConnection(client: Client(address: nil), table: table).handlers, loop: loop)
  }

  deinit {
    _ = try? channel.finish()
    loop.advanceTime(by: .seconds(10))
  }

  func get(_ target: String) throws {
    try channel.writeInbound(ByteBuffer(string: "GET \(target) HTTP/1.1\r\nHost: localhost\r\n\r\n"))
  }

  func publish(_ generation: UInt64) {
    routes.node.published.change(.value) { $0.stamp = Stamp(generation: generation, value: 5) }
  }

  func setWritable(_ isWritable: Bool) {
    channel.isWritable = isWritable
    channel.pipeline.fireChannelWritabilityChanged()
  }

  /// What the client has got after this time. Each whole second has a sweep.
  func output(after milliseconds: Int64 = 1) -> String {
    for _ in 0..<milliseconds / 1000 {
      loop.advanceTime(by: .seconds(1))
      table.sweep()
    }
    loop.advanceTime(by: .milliseconds(milliseconds % 1000))
    var text = ""
    while let bytes = try? channel.readOutbound(as: ByteBuffer.self) { text += String(buffer: bytes) }
    return text
  }
}

struct WatcherTests {
  @Test(arguments: [30, 1500, 4700])
  func `a poll ends at its deadline, whatever timer the poll before it has left`(milliseconds: Int64) throws {
    let fixture = Fixture()
    try fixture.get("/get?after=0.42&wait=1s")
    fixture.publish(1)
    #expect(fixture.output().hasPrefix("HTTP/1.1 200"))
    try fixture.get("/get?after=1.5&wait=\(milliseconds)ms")
    #expect(fixture.output(after: milliseconds - 1) == "")
    #expect(fixture.output(after: 2).hasPrefix("HTTP/1.1 204"))
    #expect(fixture.routes.watchers.count == 0)
  }

  @Test func `a stream without room gets only the newest value, as soon as it has room`() throws {
    let fixture = Fixture()
    try fixture.get("/watch")
    #expect(fixture.output().contains("retry: 1000\nid: 0.42\n"))
    fixture.setWritable(false)
    for generation: UInt64 in 1...3 {
      fixture.publish(generation)
      #expect(fixture.output(after: 2000) == "")
    }
    fixture.setWritable(true)
    #expect(fixture.output().split(whereSeparator: \.isNewline).filter { $0.hasPrefix("id") } == ["id: 3.5"])
  }

  @Test func `a stream ends with the newest value, and its connection goes on as any other`() throws {
    let fixture = Fixture()
    try fixture.get("/watch")
    #expect(fixture.output(after: 3001).hasSuffix("2\r\n:\n\r\n"))
    fixture.routes.watchers.cancelAll()
    fixture.publish(1)
    let end = fixture.output()
    #expect(end.contains("id: 1.5"))
    #expect(end.hasSuffix("\r\n0\r\n\r\n"))
    try fixture.get("/get")
    #expect(fixture.output(after: 76_000).hasSuffix("\r\n\r\n5"))
    #expect(fixture.routes.counts.connections.withLockedValue { $0?.open } == 0)
  }

  @Test(arguments: ["/watch", "/get?after=0.42&wait=1s", "/get?after=0.42&wait=300s"])
  func `nothing keeps the connection of a watcher that has gone`(target: String) throws {
    let fixture = Fixture()
    try fixture.get(target)
    let isFreed = {
      [weak connection = try fixture.channel.pipeline.syncOperations.handler(type: HTTPConnection.self)] in
      connection == nil
    }
    fixture.channel.close(promise: nil)
    _ = fixture.output()
    #expect(isFreed())
    #expect(fixture.routes.watchers.count == 0)
  }

  @Test func `a stream whose token is revoked ends without another value`() throws {
    let fixture = Fixture()
    try fixture.get("/watch")
    _ = fixture.output()
    fixture.routes.replaceTokens(with: try AccessTokens(text: "read 0123456789abcdefghijklmnopqrstuv\n"))
    fixture.publish(1)
    #expect(fixture.output() == "0\r\n\r\n")
  }

  @Test func `a stream that promises heartbeats counts from the first one, which needs no slot`() throws {
    var configuration = UnumRoutes.Configuration()
    configuration.expectedWatches = ["site"]
    configuration.watchers = 1
    let routes = UnumRoutes(node: UnumNode(logger: Log().logger), configuration: configuration)
    let stream = Fixture(routes: routes)
    try stream.get("/watch?name=site&heartbeats")
    #expect(stream.output().contains("id: 0.42"))
    #expect(routes.watchers.missingAlarm(of: "n1") != nil)
    let heartbeat = Fixture(routes: routes)
    try heartbeat.get("/watch?alive=site")
    #expect(heartbeat.output().hasPrefix("HTTP/1.1 200"))
    withExtendedLifetime(stream) { #expect(routes.watchers.missingAlarm(of: "n1") == nil) }
  }

  @Test func `a stream hears of its other topics without a sweep`() throws {
    let fixture = Fixture()
    try fixture.get("/watch?log")
    #expect(fixture.output().contains("id: 0.42"))
    fixture.routes.node.published.change(.log) { $0.add(LogLine(.info, "Hello"), at: 0) }
    #expect(fixture.output().contains("Hello"))
  }

  @Test func `streams at one position share a piece, until the state changes or the piece is old`() {
    let fixture = Fixture()
    func piece(_ topics: ChangeKinds = .value, after time: Duration = .zero) -> StreamPiece? {
      var position = StreamPosition(topics: topics)
      return fixture.routes.events.advance(&position, at: Instant(microseconds: 1) + time)
    }
    let first = piece()
    #expect(piece([.value, .readiness])?.text.contains("event: state") == true)
    #expect(piece() === first)
    #expect(piece(after: EventEncoder.cacheTime) !== first)
    fixture.publish(1)
    #expect(piece(after: EventEncoder.cacheTime)?.text.contains("id: 1.5") == true)
  }

  @Test func `many changes of members come in several pieces`() {
    let encoder = Fixture().routes.events
    var position = StreamPosition(topics: .members)
    position.unsent = (1...70).map { MemberEvent.forgotten(Address(high: 1, low: $0, port: 1)) }[...]
    let counts = (0..<4).map { _ in encoder.advance(&position)?.text.ranges(of: "event: member").count }
    #expect(counts == [32, 32, 6, nil])
  }
}
