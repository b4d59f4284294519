// Streams and long polls on a connection without a socket, in virtual time. No task runs here.
//
// A stamp is written `generation.value`, and a new node holds 0.42. `/get?after=STAMP` is a long poll, which gets 204
// if no newer stamp comes in time. An event's id is its stamp.

import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import TestHelpers
import Testing
import UnumCore

@testable import Unum
@testable import UnumHTTP

/// The HTTP chunks of a heartbeat, and of the end of a stream.
private let heartbeatChunk = "2\r\n:\n\r\n"
private let lastChunk = "0\r\n\r\n"

/// One HTTP connection on an embedded channel.
private final class Fixture {
  let loop = EmbeddedEventLoop()
  let routes: UnumRoutes
  let table: ConnectionTable
  let channel: EmbeddedChannel

  init(
    routes: UnumRoutes = UnumRoutes(
      node: UnumNode(configuration: .init(size: 1, dataDirectory: nil), logger: Log().logger))
  ) {
    self.routes = routes
    let jobs = AsyncThrowingStream.makeStream(of: ConnectionTable.Job.self).continuation
    table = ConnectionTable(
      routes: routes, limits: HTTPLimits(openFiles: 1024, watchers: 8, share: nil), loop: loop, jobs: jobs)
    let connection = HTTPConnection(client: Client(address: Address(ipv4: 0x7F00_0001, port: 50_000)), table: table)
    channel = EmbeddedChannel(handlers: connection.handlers, loop: loop)
    // The node is still unready, but has asked the others, so it shows what it holds.
    var state = NodeState()
    state.isAsking = false
    routes.node.published.change(.readiness) { $0.show(state) }
  }

  deinit {
    _ = try? channel.finish()
    // Let the pending timers run.
    loop.advanceTime(by: .seconds(10))
  }

  func get(_ target: String) throws {
    try channel.writeInbound(ByteBuffer(string: "GET \(target) HTTP/1.1\r\nHost: localhost\r\n\r\n"))
  }

  func resume(_ target: String, lastEventID: String) throws {
    let request = "GET \(target) HTTP/1.1\r\nHost: localhost\r\nLast-Event-ID: \(lastEventID)\r\n\r\n"
    try channel.writeInbound(ByteBuffer(string: request))
  }

  /// Makes the node `ready`, `cutOff` or `unready`.
  func publish(_ valueState: Readiness) {
    var state = NodeState()
    state.isAsking = false
    if valueState != .unready { state.waitReason = nil }
    state.connectivity = valueState == .cutOff ? .cutOff : .first
    routes.node.published.change(.readiness) { $0.show(state) }
  }

  /// Makes the node unready, with evidence against its stamp.
  func publishDoubt() {
    var state = NodeState()
    state.isAsking = false
    state.doubtsValue = true
    routes.node.published.change(.readiness) { $0.show(state) }
  }

  func publish(generation: UInt64) {
    routes.node.published.change(.value) { $0.stamp = Stamp(generation: generation, value: 5) }
  }

  func setWritable(_ isWritable: Bool) {
    channel.isWritable = isWritable
    channel.pipeline.fireChannelWritabilityChanged()
  }

  /// Advances the time, with a sweep after each whole second, and returns what the server has written.
  func output(afterMilliseconds milliseconds: Int64 = 1) -> String {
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
  @Test func `a long poll does not show a stamp that the node withholds`() throws {
    let fixture = Fixture()
    try fixture.get("/get?after=0.42&wait=2s")
    #expect(fixture.output() == "")

    fixture.publishDoubt()
    fixture.publish(generation: 1)

    let output = fixture.output(afterMilliseconds: 4000)
    #expect(output.hasPrefix("HTTP/1.1 204 "))
    #expect(!output.contains(#""1.5""#))
  }

  @Test(arguments: [30, 1500, 4700])
  func `a poll ends at its own deadline, not at that of the previous poll`(milliseconds: Int64) throws {
    let fixture = Fixture()
    try fixture.get("/get?after=0.42&wait=1s")
    fixture.publish(generation: 1)
    #expect(fixture.output().hasPrefix("HTTP/1.1 200"))

    try fixture.get("/get?after=1.5&wait=\(milliseconds)ms")
    #expect(fixture.output(afterMilliseconds: milliseconds - 1) == "")
    #expect(fixture.output(afterMilliseconds: 2).hasPrefix("HTTP/1.1 204"))
    #expect(fixture.routes.watchers.count == 0)
  }

  @Test func `an unwritable stream gets only the newest value, as soon as it is writable again`() throws {
    let fixture = Fixture()
    try fixture.get("/watch")
    #expect(fixture.output().contains("retry: 1000\nid: 0.42\n"))

    fixture.setWritable(false)
    for generation: UInt64 in 1...3 {
      fixture.publish(generation: generation)
      #expect(fixture.output(afterMilliseconds: 2000) == "")
    }

    fixture.setWritable(true)
    let lines = fixture.output().split(whereSeparator: \.isNewline)
    #expect(lines.filter { $0.hasPrefix("id") } == ["id: 3.5"])
  }

  @Test func `a stream ends with the newest value, and its connection stays usable`() throws {
    let fixture = Fixture()
    try fixture.get("/watch")
    // A heartbeat is due after 3 s.
    #expect(fixture.output(afterMilliseconds: 3001).hasSuffix(heartbeatChunk))

    fixture.routes.watchers.cancelAll()
    fixture.publish(generation: 1)
    let end = fixture.output()
    #expect(end.contains("id: 1.5"))
    #expect(end.hasSuffix("\r\n" + lastChunk))

    // The connection serves another request, and closes after the idle timeout of 75 s.
    try fixture.get("/get")
    #expect(fixture.output(afterMilliseconds: 76_000).hasSuffix("\r\n\r\n5"))
    #expect(fixture.routes.counts.connections.withLockedValue { $0?.open } == 0)
  }

  @Test(arguments: ["/watch", "/get?after=0.42&wait=1s", "/get?after=0.42&wait=300s"])
  func `a watcher's connection is freed when its channel closes`(target: String) throws {
    let fixture = Fixture()
    try fixture.get(target)
    let pipeline = fixture.channel.pipeline.syncOperations
    weak var connection: HTTPConnection?
    connection = try pipeline.handler(type: HTTPConnection.self)

    fixture.channel.close(promise: nil)
    _ = fixture.output()

    #expect(connection == nil)
    #expect(fixture.routes.watchers.count == 0)
  }

  @Test func `a stream whose token is revoked ends without another value`() throws {
    let fixture = Fixture()
    try fixture.get("/watch")
    _ = fixture.output()

    // From now on reading needs a token, and the stream has none.
    fixture.routes.replaceTokens(with: try AccessTokens(text: "read 0123456789abcdefghijklmnopqrstuv\n"))
    fixture.publish(generation: 1)

    #expect(fixture.output() == lastChunk)
  }

  @Test func `an expected watch counts as running from its first heartbeat, which needs no slot`() throws {
    var configuration = UnumRoutes.Configuration()
    configuration.expectedWatches = ["site"]
    // The stream takes the only slot.
    configuration.watchers = 1
    let node = UnumNode(configuration: .init(size: 1, dataDirectory: nil), logger: Log().logger)
    let routes = UnumRoutes(node: node, configuration: configuration)
    let stream = Fixture(routes: routes)

    try stream.get("/watch?name=site&heartbeats")
    #expect(stream.output().contains("id: 0.42"))
    #expect(routes.watchers.missingAlarm(of: "n1") != nil)

    let heartbeat = Fixture(routes: routes)
    try heartbeat.get("/watch?alive=site")
    #expect(heartbeat.output().hasPrefix("HTTP/1.1 200"))
    withExtendedLifetime(stream) { #expect(routes.watchers.missingAlarm(of: "n1") == nil) }
  }

  @Test func `a stream of the log gets a new line without waiting for a sweep`() throws {
    let fixture = Fixture()
    try fixture.get("/watch?log")
    #expect(fixture.output().contains("id: 0.42"))

    fixture.routes.node.published.change(.log) { $0.add(LogLine(.info, "Hello"), at: 0) }
    #expect(fixture.output().contains("Hello"))
  }

  @Test(arguments: [
    (state: Readiness.ready, target: "/watch", lastEventID: "9.5", isSent: true),
    (state: .ready, target: "/watch", lastEventID: "2.5", isSent: false),
    (state: .ready, target: "/watch?after=1.5", lastEventID: "9.5", isSent: true),
    (state: .ready, target: "/watch?after=8.5", lastEventID: "9.5", isSent: false),
    (state: .cutOff, target: "/watch?after=1.5", lastEventID: "9.5", isSent: false),
    (state: .cutOff, target: "/watch", lastEventID: "1.5", isSent: true),
    (state: .cutOff, target: "/watch?flags", lastEventID: "9.5", isSent: true),
  ])
  func `whether a resumed stream gets the stamp of generation 2`(
    state: Readiness, target: String, lastEventID: String, isSent: Bool
  ) throws {
    let fixture = Fixture()
    fixture.publish(generation: 2)
    fixture.publish(state)

    try fixture.resume(target, lastEventID: lastEventID)

    #expect(fixture.output().contains("id: 2.5") == isSent)
  }

  @Test(arguments: [Readiness.unready, .cutOff])
  func `a stream holds back a stamp below Last-Event-ID only until the node is first ready`(state: Readiness) throws {
    let fixture = Fixture()
    fixture.publish(generation: 2)
    fixture.publish(state)
    try fixture.resume("/watch", lastEventID: "9.5")
    #expect(!fixture.output().contains("id: 2.5"))

    fixture.publish(.ready)
    #expect(fixture.output().contains("id: 2.5"))

    fixture.publish(state)
    fixture.publish(generation: 3)
    #expect(fixture.output().contains("id: 3.5"))
  }

  @Test func `streams at one position share an encoded piece, until the state changes or the cache expires`() {
    let fixture = Fixture()
    func piece(_ topics: ChangeKinds = .value, after time: Duration = .zero) -> StreamPiece? {
      var position = StreamPosition(topics: topics)
      return fixture.routes.events.advance(&position, at: Instant(microseconds: 1) + time)
    }

    let first = piece()
    // A stream with other topics gets its own piece, which does not evict the first.
    #expect(piece([.value, .readiness])?.text.contains("event: state") == true)
    #expect(piece() === first)
    #expect(piece(after: EventEncoder.cacheTime) !== first)

    fixture.publish(generation: 1)
    #expect(piece(after: EventEncoder.cacheTime)?.text.contains("id: 1.5") == true)
  }

  @Test func `many changes of members come in several pieces`() {
    let encoder = Fixture().routes.events
    var position = StreamPosition(topics: .members)
    let events = (1...70).map { MemberEvent.forgotten(Address(high: 1, low: $0, port: 1)) }
    position.unsent = ArraySlice(events)

    let pieces = (0..<4).map { _ in encoder.advance(&position) }

    let counts = pieces.map { $0?.text.ranges(of: "event: member").count }
    // A piece has at most 32 of the 70 events.
    #expect(counts == [32, 32, 6, nil])
  }
}
