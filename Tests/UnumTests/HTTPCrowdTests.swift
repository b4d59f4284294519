// More connections than there is room for: which of them must go, and what the others notice.

import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads) struct HTTPCrowdTests {
  private let backend = FakeBackend()
  private let counts = RequestCounts()
  private let table = ConnectionTable(wall: { 0 })

  private func connect(_ limits: HTTPLimits, from client: String = "10.0.0.1") throws -> TestConnection {
    try TestConnection(backend, limits: limits, counts: counts, table: table, from: client)
  }

  private func limits(_ connections: Int, perClient: Int = 100, guests: Int = 1) -> HTTPLimits {
    var limits = HTTPLimits()
    limits.connections = connections
    limits.connectionsPerClient = perClient
    limits.guests = guests
    return limits
  }

  private var refused: Double? { counts.metrics.first { $0.name == "unum_http_connections_refused_total" }?.value }

  @Test func `the connection that has been idle longest is closed silently to make room`() throws {
    let limits = limits(3)
    let early = try connect(limits)
    table.sweep()
    let late = try connect(limits)
    let partial = try connect(limits)
    try partial.send("GET /get HT")
    // For a moment, the first request of a new connection is on its way.
    table.sweep()
    table.sweep()
    // It was the first, and has just been used.
    #expect(statuses(try early.exchange(request("GET /get"))) == [200])
    let newcomer = try connect(limits)
    #expect(!late.isOpen && early.isOpen && partial.isOpen)
    #expect(try late.answers() == "")
    #expect(statuses(try newcomer.exchange(request("GET /get"))) == [200])
    #expect(counts.open == 3 && refused == 1)
  }

  @Test func `then the slowest request makes way, and is told why`() throws {
    let limits = limits(2)
    let slowest = try connect(limits)
    try slowest.send("GET /get HT")
    table.sweep()
    let slow = try connect(limits)
    try slow.send("GET /get HT")
    let newcomer = try connect(limits)
    #expect(!slowest.isOpen && slow.isOpen && newcomer.isOpen)
    let text = try slowest.answers()
    #expect(statuses(text) == [503])
    #expect(text.contains("2 connections") && text.contains("\r\nRetry-After: 1\r\n"))
  }

  @Test func `a client that read its last answer makes way before any other`() throws {
    let limits = limits(2)
    let idle = try connect(limits)
    table.sweep()
    let answered = try connect(limits)
    // The test's channel closes at once, a socket when the client does.
    answered.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.outputClosed)
    #expect(ConnectionStanding.answered(since: 9) < .idle(since: 0))
    #expect(ConnectionStanding.idle(since: 9) < .unfinished(since: 0))
    #expect(ConnectionStanding.unfinished(since: 9) < .blocked(since: 0))
    #expect(ConnectionStanding.blocked(since: 9) < .busy)
    #expect(idle.isOpen)
  }

  @Test func `a machine with more than its share loses its own connections, not those of others`() throws {
    let limits = limits(10, perClient: 4)
    let quiet = try (0..<4).map { _ in try connect(limits, from: "10.0.0.2") }
    table.sweep()
    var greedy = try (0..<6).map { _ in try connect(limits, from: "10.0.0.3") }
    for connection in greedy { try connection.send("GET /get HT") }
    greedy += try (0..<100).map { _ in try connect(limits, from: "10.0.0.3") }
    #expect(quiet.allSatisfy { $0.isOpen })
    #expect(greedy.count { $0.isOpen } == 6)
    let newcomer = try connect(limits, from: "10.0.0.4")
    #expect(newcomer.isOpen && quiet.allSatisfy { $0.isOpen })
  }

  /// What the listener lets in, of this many connections from a machine.
  private func letIn(_ number: Int, from client: String, _ listener: EmbeddedChannel) throws -> Int {
    let closed = NIOLockedValueBox(0)
    for _ in 0..<number {
      let newcomer = EmbeddedChannel(loop: listener.embeddedEventLoop)
      newcomer.remoteAddress = try SocketAddress(ipAddress: client, port: 1)
      newcomer.closeFuture.whenComplete { _ in closed.withLockedValue { $0 += 1 } }
      try listener.writeInbound(newcomer as any Channel)
    }
    listener.embeddedEventLoop.run()
    var passed = 0
    while try listener.readInbound(as: (any Channel).self) != nil { passed += 1 }
    #expect(closed.withLockedValue { $0 } == number - passed)
    return passed
  }

  @Test func `a machine with more than its share is rate limited while there is no room`() throws {
    var limits = limits(6, perClient: 4)
    limits.replacementsPerSecond = 20
    let time = NIOLockedValueBox(Instant(microseconds: 1))
    let listener = EmbeddedChannel()
    try listener.pipeline.syncOperations.addHandler(
      AcceptLimiter(
        table: table, counts: counts, limits: limits,
        clocks: Clocks { Now(monotonic: time.withLockedValue { $0 }, wall: 0) }))
    let greedy = try (0..<5).map { _ in try connect(limits, from: "10.0.0.3") }
    #expect(try letIn(50, from: "10.0.0.3", listener) == 50, "there is room")
    let last = try connect(limits, from: "10.0.0.2")
    #expect(try letIn(50, from: "10.0.0.3", listener) == 2)
    #expect(refused == 48)
    #expect(try letIn(50, from: "10.0.0.2", listener) == 50)
    time.withLockedValue { $0 = $0 + .milliseconds(50) }
    #expect(try letIn(50, from: "10.0.0.3", listener) == 1)
    #expect(last.isOpen && greedy.allSatisfy(\.isOpen))
  }

  /// Connections are ranked for many newcomers at once, and what they do after that counts.
  @Test func `a client that begins a request after others were ranked keeps its place`() throws {
    let limits = limits(6)
    let clients = try (0..<6).map { _ in try connect(limits) }
    for client in clients { #expect(statuses(try client.exchange(request("GET /get"))) == [200]) }
    table.sweep()
    let first = try connect(limits)
    #expect(clients.map(\.isOpen) == [false, true, true, true, true, true])
    for client in clients[1...2] { try client.send("GET /get HTTP/1.1\r\n") }
    let newcomers = try (0..<3).map { _ in try connect(limits) }
    #expect(clients.map(\.isOpen) == [false, true, true, false, false, false])
    for client in clients[1...2] { #expect(statuses(try client.exchange("Host: a\r\n\r\n")) == [200]) }
    #expect(first.isOpen && newcomers.allSatisfy(\.isOpen))
  }

  @Test func `a network of IPv6 addresses is one machine`() throws {
    let limits = limits(4, perClient: 2)
    let other = try connect(limits, from: "fd00::1:0:0:0:1")
    table.sweep()
    for last in 1...9 { _ = try connect(limits, from: "fd00:0:0:2::\(last)") }
    #expect(other.isOpen)
  }

  @Test func `when all are busy, newcomers may ask only how the node is`() throws {
    backend.state.withLockedValue { $0.isHolding = true }
    let limits = limits(2)
    let writers = try (0..<2).map { try (connect(limits), $0) }
    for (writer, value) in writers { try writer.send(request("POST /set/\(value)")) }
    for (target, status) in [("/livez", 200), ("/readyz", 200), ("/get", 503), ("/set/5", 503), ("/nowhere", 503)] {
      let text = try connect(limits).exchange(request("GET \(target)"))
      #expect(statuses(text) == [status], "\(target)")
      #expect(text.contains("\r\nConnection: close\r\n"))
    }
    // A guest that says nothing makes way as well.
    let silent = try connect(limits)
    #expect(statuses(try connect(limits).exchange(request("GET /readyz"))) == [200])
    #expect(!silent.isOpen)
    backend.release()
    for (writer, _) in writers { #expect(statuses(try writer.answers()) == [200]) }
    #expect(backend.published.generation == 2)
  }

  @Test func `slots are freed however connections end`() throws {
    let limits = limits(4, perClient: 2)
    for client in 1...50 {
      let connection = try connect(limits, from: "10.0.1.\(client)")
      if client % 3 == 0 { connection.channel.close(promise: nil) }
      if client % 3 == 1 { _ = try connection.exchange(request("GET /get", "Connection: close")) }
    }
    table.closeAll()
    #expect(counts.open == 0)
    #expect((0..<4).map { _ in counts.enter(.admitted, limits) } == [true, true, true, true])
    #expect(!counts.enter(.admitted, limits) && counts.enter(.guest, limits) && !counts.enter(.guest, limits))
  }
}
