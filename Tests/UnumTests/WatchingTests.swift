// Clients that carry the database with them, wait for a value, or watch it.

import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads) struct WatchingTests {
  private let backend = FakeBackend()
  private let counts = RequestCounts()
  private let loop = EmbeddedEventLoop()
  private let table = ConnectionTable(wall: { 1_800_000_000_000_000 })

  private func connect(_ limits: HTTPLimits = HTTPLimits(), from client: String = "10.0.0.1") throws -> TestConnection {
    try TestConnection(backend, limits: limits, counts: counts, table: table, loop: loop, from: client)
  }

  private func change(to generation: UInt64, _ value: Int64) {
    backend.change { $0.stamp = Stamp(generation: generation, value: value) }
    loop.advanceTime(by: TurnQueue.pause)
  }

  // MARK: Never back

  @Test func `a client that has seen more than this node brings it along`() throws {
    let connection = try connect()
    let get = try connection.exchange(request("GET /get?seen=7.5"))
    #expect(body(get) == "5" && get.contains("ETag: \"7.5\"\r\n"))
    let set = try connection.exchange(request("POST /set/9?seen=12.-3"))
    #expect(body(set) == "9" && set.contains("ETag: \"13.9\"\r\n"))
    #expect(backend.state.withLockedValue { $0.notified }.map(\.1) == ["client", "client"])
    // It knows this already.
    #expect(body(try connection.exchange(request("GET /get?seen=%2212.-3%22"))) == "9")
    #expect(backend.state.withLockedValue { $0.notified }.count == 2)
  }

  @Test func `what the client cannot have seen is refused, and nothing is written`() throws {
    backend.state.withLockedValue { $0.answer = .aboveCeiling(99) }
    let connection = try connect()
    for line in ["GET /get?seen=100.1", "POST /set/5?seen=100.1"] {
      let text = try connection.exchange(request(line))
      #expect(statuses(text) == [503] && text.contains("100") && text.contains("99"))
    }
    #expect(backend.published == .initial)
  }

  @Test(arguments: ["", "7", "7.", ".5", "7.5.3", "-7.5", "7,5", "x", "7.99999999999999999999"])
  func `the error for a malformed stamp names it`(text: String) throws {
    for (line, name) in [("GET /get?seen=", "seen"), ("POST /set/5?seen=", "seen"), ("GET /get?after=", "after")] {
      let answer = try connect().exchange(request(line + text))
      #expect(statuses(answer) == [400] && body(answer).hasPrefix("\(name)= is <generation>.<value>"), "\(line)\(text)")
    }
    #expect(backend.published == .initial)
  }

  @Test func `HEAD merges nothing, and neither does a page of another site`() throws {
    #expect(statuses(try connect().exchange(request("HEAD /get?seen=7.5"))) == [200])
    let foreign = try connect().exchange(request("GET /get?seen=7.5", "Sec-Fetch-Site: cross-site"))
    #expect(statuses(foreign) == [421])
    let image = try connect().exchange(
      "GET /get?seen=7.5 HTTP/1.1\r\nHost: 10.0.0.1\r\nSec-Fetch-Site: cross-site\r\n\r\n")
    #expect(statuses(image) == [403])
    #expect(backend.published == .initial)
  }

  @Test func `a body that is longer than a value is refused, whatever it begins with`() throws {
    for text in [String(repeating: "0", count: 65) + "5", "7" + String(repeating: " ", count: 64) + "8"] {
      let answer = try connect().exchange(request("POST /set", "Content-Length: \(text.utf8.count)", body: text))
      #expect(statuses(answer) == [400] && body(answer).contains("longer than that"))
    }
    #expect(backend.published == .initial)
    let plain = try connect().exchange(request("POST /set", "Content-Length: 3", body: "-7\n"))
    #expect(statuses(plain) == [200] && backend.published == Stamp(generation: 1, value: -7))
  }

  /// The decoder reads on after the last chunk: 1 and 2 were once written as 12.
  @Test func `the next request's body does not become part of a value`() throws {
    let writes = ["1", "2"].map { request("POST /set", "Transfer-Encoding: chunked", body: "1\r\n\($0)\r\n0\r\n\r\n") }
    let answer = try connect().exchange(writes.joined())
    #expect(statuses(answer) == [200] && backend.published == Stamp(generation: 1, value: 1))
  }

  // MARK: Long polls

  @Test func `a poll is answered at the change, and the connection goes on`() throws {
    let connection = try connect()
    #expect(try connection.exchange(request("GET /get?after=0.42&wait=30s") + request("GET /livez")) == "")
    #expect(counts.open == 0, "it counts among the watchers")
    change(to: 1, 5)
    let text = try connection.answers()
    #expect(statuses(text) == [200, 200])
    #expect(text.contains("ETag: \"1.5\"\r\n") && text.hasSuffix("alive\n"))
    #expect(counts.open == 1 && connection.isOpen)
  }

  @Test func `a poll for what is known already is answered at once`() throws {
    change(to: 3, 5)
    let connection = try connect()
    #expect(body(try connection.exchange(request("GET /get?after=2.9&wait=30s"))) == "5")
    #expect(statuses(try connection.exchange(request("GET /get?after=3.5"))) == [304])
    #expect(statuses(try connection.exchange(request("GET /get?after=3.5&wait=0"))) == [304])
  }

  @Test func `a poll that times out is told that nothing is new`() throws {
    let connection = try connect()
    #expect(try connection.exchange(request("GET /get?after=0.42&wait=500ms")) == "")
    loop.advanceTime(by: .milliseconds(499))
    #expect(try connection.answers() == "")
    loop.advanceTime(by: .milliseconds(1))
    let text = try connection.answers()
    #expect(statuses(text) == [304] && text.contains("ETag: \"0.42\"\r\n"))
  }

  @Test func `a node that is behind does not send its client back`() throws {
    change(to: 3, 5)
    let connection = try connect()
    let nothingNew = try connection.exchange(request("GET /get?after=7.1"))
    #expect(statuses(nothingNew) == [304] && nothingNew.contains("ETag: \"7.1\"\r\n"))
    #expect(try connection.exchange(request("GET /get?after=7.1&wait=30s")) == "")
    change(to: 4, 6)
    #expect(try connection.answers() == "")
    change(to: 8, 2)
    #expect(body(try connection.answers()) == "2")
  }

  @Test func `the header fields of RFC 7240 ask for the same`() throws {
    let connection = try connect()
    let fields = ["If-None-Match: \"0.42\"", "Prefer: respond-async, wait=30"]
    #expect(try connection.exchange(request("GET /get", fields[0], fields[1])) == "")
    change(to: 1, 5)
    #expect(body(try connection.answers()) == "5")
    #expect(statuses(try connection.exchange(request("GET /get", "If-None-Match: \"1.5\""))) == [304])
  }

  @Test(arguments: ["30x", "-1", "301s", "6m", "", "s", "1.5s", "99999999999999999999"])
  func `a malformed or overlong time is refused`(text: String) throws {
    let answer = try connect().exchange(request("GET /get?after=0.42&wait=\(text)"))
    #expect(statuses(answer) == [400] && body(answer).hasPrefix("wait= is a time of at most 300 s"))
  }

  @Test func `nobody waits for more than a stamp that no node can have given`() throws {
    #expect(statuses(try connect().exchange(request("GET /get?after=9000000000000000.1&wait=30s"))) == [200])
  }

  @Test func `many streams get a change in batches, and all of them get the last one`() throws {
    let connections = try (0..<600).map { _ in try connect() }
    for connection in connections { _ = try connection.exchange(request("GET /watch")) }
    change(to: 1, 5)
    #expect(try connections.count { try $0.answers() != "" } == 256)
    backend.change { $0.stamp = Stamp(generation: 2, value: 6) }
    for _ in 0..<9 { loop.advanceTime(by: TurnQueue.pause) }
    for connection in connections { #expect(unchunked(try connection.answers()).hasSuffix(value(2, 6))) }
  }

  @Test func `a request that waits must say what it waits for`() throws {
    let answer = try connect().exchange(request("GET /get?wait=30s"))
    #expect(statuses(answer) == [400] && body(answer).contains("after=7.5"))
    let write = try connect().exchange(request("POST /set/5?timeout=2s"))
    #expect(statuses(write) == [400] && body(write).contains("wait=majority") && backend.published == .initial)
  }

  /// More clients may wait than the limit on ordinary connections allows.
  @Test func `a change does not close the connections that waited for it`() throws {
    var limits = HTTPLimits()
    limits.connections = 2
    let clients = try (0..<300).map { _ in
      let client = try connect(limits)
      _ = try client.exchange(request("GET /get?after=0.42&wait=30s"))
      return client
    }
    change(to: 1, 5)
    #expect(try clients.count { try $0.answers() != "" } == 256, "the others get a turn between")
    for _ in 0..<3 { loop.advanceTime(by: TurnQueue.pause) }
    #expect(clients.count { $0.isOpen } == 300)
    #expect(statuses(try clients[299].exchange(request("GET /get?after=0.42"))).last == 200)
  }

  @Test func `a client that closes its side is not waited for`() throws {
    let connection = try connect()
    try connection.send(request("GET /get?after=0.42&wait=30s"))
    connection.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
    #expect(statuses(try connection.answers()) == [304])
    #expect(!connection.isOpen)
  }

  // MARK: Streams

  private let head =
    "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nCache-Control: no-store\r\nX-Accel-Buffering: no\r\n"

  /// The text of chunks, without their frames.
  private func unchunked(_ text: String) -> String {
    var result = ""
    var rest = text.utf8[...]
    while let end = rest.firstIndex(of: 13), let size = Int(String(rest[..<end]) ?? "", radix: 16), size > 0 {
      rest = rest[end...].dropFirst(2)
      result += String(rest.prefix(size)) ?? ""
      rest = rest.dropFirst(size + 2)
    }
    return result
  }

  private func value(_ generation: Int, _ value: Int) -> String {
    "id: \(generation).\(value)\nevent: value\n"
      + "data: {\"value\":\(value),\"generation\":\(generation),\"text\":\"\(value)\"}\n\n"
  }

  @Test func `a stream begins with the present value and has every change`() throws {
    let connection = try connect()
    let text = try connection.exchange(request("GET /watch"))
    #expect(text.hasPrefix(head) && text.contains("\r\nTransfer-Encoding: chunked\r\n\r\n"))
    #expect(unchunked(body(text)) == "retry: 1000\n\n" + value(0, 42))
    change(to: 1, 5)
    #expect(unchunked(try connection.answers()) == value(1, 5))
    change(to: 2, -5)
    #expect(unchunked(try connection.answers()) == value(2, -5))
    #expect(counts.answers(.watch, .ok) == 1)
  }

  @Test func `a client that comes back gets only what is new to it, also from a node that is behind`() throws {
    change(to: 3, 5)
    let same = try connect().exchange(request("GET /watch", "Last-Event-ID: 3.5"))
    #expect(unchunked(body(same)) == "retry: 1000\n\n")
    let behind = try connect()
    let first = try behind.exchange(request("GET /watch?after=2.1", "Last-Event-ID: 5.1"))
    #expect(unchunked(body(first)) == "retry: 1000\n\n")
    change(to: 4, 6)
    #expect(try behind.answers() == "")
    change(to: 6, 7)
    #expect(unchunked(try behind.answers()) == value(6, 7))
  }

  @Test func `an id that no node can have given does not silence the stream`() throws {
    let text = try connect().exchange(request("GET /watch?after=9000000000000000.1"))
    #expect(unchunked(body(text)) == "retry: 1000\n\n" + value(0, 42))
  }

  @Test func `a client that does not read gets the newest value when it does`() throws {
    let connection = try connect()
    _ = try connection.exchange(request("GET /watch"))
    connection.channel.isWritable = false
    connection.channel.pipeline.fireChannelWritabilityChanged()
    for generation in 1...100 { change(to: UInt64(generation), 7) }
    #expect(try connection.answers() == "")
    connection.channel.isWritable = true
    connection.channel.pipeline.fireChannelWritabilityChanged()
    #expect(unchunked(try connection.answers()) == value(100, 7))
  }

  @Test func `a client that never reads is closed after a minute`() throws {
    let connection = try connect()
    _ = try connection.exchange(request("GET /watch"))
    connection.wait(seconds: 300)
    #expect(connection.isOpen)
    connection.channel.isWritable = false
    connection.channel.pipeline.fireChannelWritabilityChanged()
    connection.wait(seconds: 59)
    #expect(connection.isOpen)
    connection.wait(seconds: 1)
    #expect(!connection.isOpen)
  }

  @Test func `a quiet stream sends a heartbeat every fifteen seconds`() throws {
    let connection = try connect()
    _ = try connection.exchange(request("GET /watch"))
    connection.wait(seconds: 14)
    #expect(try connection.answers() == "")
    connection.wait(seconds: 1)
    #expect(unchunked(try connection.answers()) == ":\n\n")
  }

  @Test func `when the node stops, streams end and polls are answered`() throws {
    let stream = try connect()
    let poll = try connect()
    _ = try stream.exchange(request("GET /watch"))
    _ = try poll.exchange(request("GET /get?after=0.42&wait=30s"))
    _ = table.drainAll()
    #expect(try stream.answers() == "0\r\n\r\n")
    let text = try poll.answers()
    #expect(statuses(text) == [304] && text.contains("\r\nConnection: close\r\n"))
  }

  @Test func `an HTTP-1_0 client gets a stream that ends with the connection`() throws {
    let text = try connect().exchange("GET /watch HTTP/1.0\r\n\r\n")
    #expect(text.contains("\r\nConnection: close\r\n") && !text.contains("chunked"))
    #expect(body(text) == "retry: 1000\n\n" + value(0, 42))
  }

  @Test func `members are sent once, and again when they change`() throws {
    backend.state.withLockedValue { $0.members = [FakeBackend.member("a", 1), FakeBackend.member("b", 2)] }
    let connection = try connect()
    let first = unchunked(body(try connection.exchange(request("GET /watch?members"))))
    #expect(first.ranges(of: "event: member\n").count == 2 && first.contains("\"name\":\"a\""))
    backend.change { $0.members[1].status = .dead }
    loop.advanceTime(by: TurnQueue.pause)
    let news = unchunked(try connection.answers())
    #expect(news.ranges(of: "event: member\n").count == 1)
    #expect(news.contains("\"name\":\"b\"") && news.contains("\"status\":\"dead\""))
    // Somebody who comes now gets all of them.
    let second = unchunked(body(try connect().exchange(request("GET /watch?members"))))
    #expect(second.ranges(of: "event: member\n").count == 2)
    backend.change { $0.members.removeLast() }
    loop.advanceTime(by: TurnQueue.pause)
    #expect(unchunked(try connection.answers()).contains("{\"address\":\"10.0.0.2:7946\",\"status\":\"forgotten\"}"))
  }

  @Test func `a client that fell behind hears of all that changed meanwhile`() throws {
    backend.state.withLockedValue { $0.members = (1...3).map { FakeBackend.member("n\($0)", UInt32($0)) } }
    let connection = try connect()
    _ = try connection.exchange(request("GET /watch?members"))
    connection.channel.isWritable = false
    connection.channel.pipeline.fireChannelWritabilityChanged()
    for change in [{ $0.members[0].status = .dead }, { $0.members[1].status = .left }, { $0.members.removeLast() }]
      as [(inout FakeBackend.State) -> Void]
    {
      backend.change(change)
      loop.advanceTime(by: TurnQueue.pause)
    }
    connection.channel.isWritable = true
    connection.channel.pipeline.fireChannelWritabilityChanged()
    let news = unchunked(try connection.answers())
    #expect(news.contains("\"status\":\"dead\"") && news.contains("\"status\":\"left\""))
    #expect(news.contains("{\"address\":\"10.0.0.3:7946\",\"status\":\"forgotten\"}"))
  }

  // MARK: Copies

  @Test func `a write that waited for copies gets its receipt`() throws {
    var receipt = Receipt(
      stamp: Stamp(generation: 1, value: 5), copies: 3, onDisk: 1, needed: 3, members: 5, behind: ["d"],
      waited: .microseconds(1204),
      isSuperseded: false)
    backend.state.withLockedValue { $0.receipt = receipt }
    let connection = try connect()
    let text = try connection.exchange(request("POST /set/5?wait=majority"))
    #expect(statuses(text) == [200] && body(text) == "5" && text.contains("ETag: \"1.5\"\r\n"))
    let members =
      "\"value\":5,\"generation\":1,\"text\":\"5\",\"copies\":3,\"wanted\":3,\"of\":5,\"on_disk\":1,\"waited_ms\":1.204,\"behind\":[\"d\"],"
      + "\"superseded\":false}\n"
    #expect(
      body(try connection.exchange(request("POST /set?wait=majority&format=json", "Content-Length: 1", body: "5")))
        == "{" + members)
    #expect(backend.state.withLockedValue { $0.copies }.map(\.goal) == [.majority, .majority])
    receipt.needed = 4
    backend.state.withLockedValue { $0.receipt = receipt }
    let late = try connection.exchange(request("POST /set/5?wait=4"))
    #expect(statuses(late) == [504] && body(late).hasPrefix("The value is written here, as generation 1, but after "))
    let problem = try connection.exchange(request("POST /set/5?wait=4&format=json"))
    #expect(statuses(problem) == [504] && problem.contains("application/problem+json"))
    #expect(
      problem.contains("\"status\":504,") && problem.hasSuffix(members.replacing("\"wanted\":3", with: "\"wanted\":4")))
  }

  @Test(
    arguments: [(false, 504, "too_few_copies"), (true, 409, "overwritten"), (nil, 504, "unknown")]
      as [(Bool?, Int, String)])
  func `a write that cannot be confirmed is an error with a reason`(isSuperseded: Bool?, status: Int, reason: String)
    throws
  {
    backend.state.withLockedValue { state in
      state.receipt = Receipt(
        stamp: Stamp(generation: 1, value: 5), copies: isSuperseded == false ? 2 : 3, onDisk: 0, needed: 3, members: 5,
        behind: [], waited: .zero, isSuperseded: isSuperseded)
    }
    let connection = try connect()
    let text = try connection.exchange(request("POST /set/5?wait=majority"))
    #expect(statuses(text) == [status] && body(text).hasPrefix("The value "))
    let json = try connection.exchange(request("POST /set/5?wait=majority&format=json"))
    #expect(statuses(json) == [status] && json.contains("\"reason\":\"\(reason)\""))
  }

  @Test func `without a size a write that wants a majority is refused before anything changes`() throws {
    backend.state.withLockedValue { $0.size = nil }
    let answer = try connect().exchange(request("POST /set/5?wait=majority&seen=3.3&format=json"))
    #expect(statuses(answer) == [400] && answer.contains("--size") && answer.contains("\"reason\":\"no_size\""))
    #expect(backend.published == .initial)
  }

  @Test func `a client that waits for copies and goes away is forgotten`() throws {
    let connection = try connect()
    #expect(try connection.exchange(request("POST /set/5?wait=all")) == "")
    #expect(counts.open == 0 && backend.state.withLockedValue { $0.withdrawn } == 0)
    connection.channel.close(promise: nil)
    loop.run()
    #expect(backend.state.withLockedValue { $0.withdrawn } == 1)
  }

  // MARK: Their limit

  @Test func `watchers have a limit of their own, and the greedy make way`() throws {
    var limits = HTTPLimits()
    (limits.connections, limits.watchers, limits.connectionsPerClient) = (2, 3, 2)
    let greedy = try (0..<3).map { _ in try connect(limits, from: "10.0.0.3") }
    for connection in greedy { _ = try connection.exchange(request("GET /watch")) }
    let other = try connect(limits, from: "10.0.0.4")
    #expect(statuses(try other.exchange(request("GET /watch"))) == [200])
    #expect(greedy.count { $0.isOpen } == 2)
    // A machine that has more than its share does not take the place of others.
    let fourth = try connect(limits, from: "10.0.0.3")
    #expect(statuses(try fourth.exchange(request("GET /watch"))) == [503] && other.isOpen)
    fourth.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
    // Now no machine has more than its share.
    let last = try connect(limits, from: "10.0.0.5")
    let answer = try last.exchange(request("GET /watch"))
    #expect(statuses(answer) == [503] && body(answer).hasPrefix("3 clients wait for changes"))
    #expect(statuses(try last.exchange(request("GET /get"))) == [200])
  }

  @Test func `a client that is gone holds no slot`() throws {
    var limits = HTTPLimits()
    limits.watchers = 1
    for _ in 0..<3 {
      let connection = try connect(limits)
      #expect(statuses(try connection.exchange(request("GET /watch"))) == [200])
      connection.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
      #expect(!connection.isOpen)
    }
  }
}
