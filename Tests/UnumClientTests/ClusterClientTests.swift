// Which responses the client accepts, and where it sends a write, among nodes that fail in every way.
//
// A node is connected in the state "ready", and cut off from the majority in the state "cut_off". With several addresses,
// the client probes a node's `/readyz` before it sends a write there. A `FakeNode` gives a fixed reply: `.value(5)` is
// the value 5 of generation 1, and `.hold("")` never responds.

import AsyncHTTPClient
import NIOConcurrencyHelpers
import NIOCore
import SocketFixtures
import TestHelpers
import Testing
import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ClusterClientTests {
  private static let truncated = FakeNode.Reply.close(
    FakeNode.Reply.head(200, "Content-Length: 99\r\n") + #"{"generation":9,"value":9}"#)

  @Test(arguments: [
    (truncated, "ended before the answer was complete"),
    (.notANode(502), "status 502 from a proxy or another server"),
    (.notANode(200), "status 200 from a proxy"),
    (.value(42, state: "unready"), "not ready"),
    (.node(200, "123"), "not the JSON"),
    (.problem(503, "behind"), "Because of behind."),
    (.close("SSH-2.0-OpenSSH\r\n"), "not HTTP"),
    (.close(""), "ended before"),
  ])
  func `a read accepts only a complete response of a ready node`(reply: FakeNode.Reply, reason: String) async throws {
    let bad = try await FakeNode(reply)
    let good = try await FakeNode(.value(5))

    #expect(try await client(bad.address, good.address).read().value == 5)

    let error = await #expect(throws: StoreError.self) { try await client(FakeNode.unusedAddress, bad.address).read() }
    let text = try #require(error).description
    #expect(text.contains("nobody listens at \(FakeNode.unusedAddress). \(bad.address)"), "\(text)")
    #expect(text.contains(reason), "\(text)")
    #expect(bad.requests.count == 2, "one request from each client")
    #expect(good.requests.count == 1)
  }

  @Test(arguments: [
    truncated, .close(""), .notANode(502), .notANode(503), .notANode(200), .problem(504, "unknown"),
  ])
  func `a write that may have been applied goes to no other node`(reply: FakeNode.Reply) async throws {
    let first = try await FakeNode(reply)
    let second = try await FakeNode(.value(5))

    let error = await #expect(throws: StoreError.self) { try await client(first.address, second.address).set(5) }

    #expect(error?.code == .unknown)
    #expect(first.requests.last?.hasPrefix("POST /set/5?cluster=") == true)
    #expect(first.writeCount == 1)
    #expect(second.writeCount == 0)
  }

  /// The silent address accepts no connection, as a host that has vanished.
  @Test func `a client with a timeout of an hour passes a silent address and a hung node`() async throws {
    let silent = try await SilentPort()
    let hung = try await FakeNode(always: .hold(""))
    let good = try await FakeNode(.value(5))
    func makeClient() throws -> ClusterClient {
      try client(silent.address, hung.address, good.address, timeout: .seconds(3600)) {
        $0.cluster = FakeNode.cluster
        $0.tuning.probeDelay = .milliseconds(100)
      }
    }
    let (reader, writer) = (try makeClient(), try makeClient())

    #expect(try await reader.read().value == 5)
    try await writer.set(5)

    #expect(good.writeCount == 1)
    #expect(hung.writeCount == 0)
    // The clients are alive, so it is the calls that have ended their probes.
    await hung.waitForClosedConnections(hung.requests.count)
    withExtendedLifetime((silent, reader, writer)) {}
  }

  @Test func `a request opens one connection`() async throws {
    let node = try await FakeNode(.value(5))

    // A spare connection of the first client would arrive before that of the second.
    for _ in 1...2 { _ = try await client(node.address).read() }

    #expect(node.connectionCount == 2)
  }

  @Test func `a request for text passes a node of another cluster`() async throws {
    let stranger = try await FakeNode(always: .problem(409, "other_cluster").fromOtherCluster)
    let good = try await FakeNode(.node(200, "table"))
    let client = try client(stranger.address, good.address) { $0.cluster = FakeNode.cluster }

    #expect(try await client.members(as: .text) == "table")
    #expect(stranger.requests.first?.contains("Accept: text/plain, application/problem+json") == true)
  }

  @Test func `a write is sent again to a node that refuses its old connections after a stall`() async throws {
    let replies = NIOLockedValueBox<[FakeNode.Reply]>([.problem(503, "stalled"), .problem(503, "stalled"), .value(5)])
    let node = try await FakeNode { _ in replies.withLockedValue { $0.removeFirst() } }

    let written = try await client(node.address).set(5)

    #expect(written.stamp.value == 5)
    #expect(node.writeCount == 3)
  }

  @Test func `a write goes to the next node if one says again and again that it has stalled`() async throws {
    let stalled = try await FakeNode(.problem(503, "stalled"))
    let good = try await FakeNode(.value(5))

    try await client(stalled.address, good.address).set(5)

    #expect(good.writeCount == 1)
  }

  @Test func `a write that certainly was not applied goes to the next node`() async throws {
    // The proxy already fails the probe, so it never gets the write.
    let proxy = try await FakeNode(always: .notANode(502))
    let overloaded = try await FakeNode(.problem(503, "overloaded"))
    let good = try await FakeNode(.value(5))

    let written = try await client(FakeNode.unusedAddress, proxy.address, overloaded.address, good.address).set(5)
    #expect(written.stamp.value == 5)
    #expect(proxy.writeCount == 0)
    #expect(overloaded.writeCount == 1)
    #expect(good.writeCount == 1)

    let error = await #expect(throws: StoreError.self) { try await client(FakeNode.unusedAddress).set(5) }
    #expect(error?.code == .unavailable)
  }

  @Test(arguments: [(408, "too_slow"), (503, "overloaded")])
  func `a refusal that is about one node goes to the next`(status: Int, reason: String) async throws {
    let first = try await FakeNode(.problem(status, reason))
    let second = try await FakeNode(.value(5))

    #expect(try await client(first.address, second.address).read().value == 5)
    let written = try await client(first.address, second.address).set(5)
    #expect(written.stamp.value == 5)
  }

  @Test func `the address that responded last is asked first`() async throws {
    let bad = try await FakeNode(.notANode(502))
    let good = try await FakeNode(.value(5))
    let client = try client(bad.address, good.address)

    for _ in 1...3 { _ = try await client.read() }

    #expect(bad.requests.count == 1)
    #expect(good.requests.count == 3)
  }

  @Test func `a node that is not ready gets a write only if no other takes it`() async throws {
    let starting = try await FakeNode(.value(5), readyz: .node(503, "", state: "unready"))
    let good = try await FakeNode(.value(5))

    try await client(starting.address, good.address).set(5)
    #expect(starting.writeCount == 0)
    #expect(good.writeCount == 1)

    try await client(starting.address, FakeNode.unusedAddress).set(5)
    #expect(starting.writeCount == 1)
  }

  @Test func `a node that is cut off is not used while a connected one responds`() async throws {
    let cutOff = try await FakeNode(always: .value(9, generation: 9, state: "cut_off"))
    let good = try await FakeNode(.value(5))
    let log = Log()
    let reader = try client(cutOff.address, good.address, log: log)

    #expect(try await reader.read().value == 5)
    #expect(reader.lastSeen?.value == 5)
    let written = try await client(cutOff.address, good.address, log: log).set(5)
    #expect(written.stamp.value == 5)
    #expect(try await client(cutOff.address, good.address, log: log).members(as: .text).contains("5"))
    #expect(cutOff.writeCount == 0)
    #expect(log.all == [])
  }

  @Test func `a node that is cut off is used with a warning if no connected one responds`() async throws {
    let cutOff = try await FakeNode(always: .value(9, generation: 9, state: "cut_off"))
    let log = Log()
    let unready = try await FakeNode(always: .value(42, state: "unready"))
    let client = try client(unready.address, cutOff.address, FakeNode.unusedAddress, log: log)

    #expect(try await client.read().value == 9)
    #expect(try await client.read().value == 9)
    let written = try await client.set(9)
    #expect(written.stamp.value == 9)
    #expect(unready.writeCount == 0)
    let risks = [
      "so its value may be stale", "which may lack this write until they meet again",
    ]
    #expect(log.all == risks.map { "warning \(cutOff.address) is cut off from the majority, \($0)" })
  }

  @Test func `an unready node's value is the last resort, and only for a caller that allows it`() async throws {
    let unready = try await FakeNode(.value(7, state: "unready"))
    let log = Log()
    let cutOff = try await FakeNode(.value(9, state: "cut_off"))
    #expect(try await client(unready.address, cutOff.address).readAllowingUnready().stamp.value == 9)

    let reader = try client(FakeNode.unusedAddress, unready.address, log: log) { $0.tuning.readinessTimeout = .zero }
    await #expect(throws: StoreError.self) { try await reader.read() }
    #expect(try await reader.readAllowingUnready().stamp.value == 7)
    #expect(log.all.count == 1)
    #expect(log.all.allSatisfy { $0.contains("\(unready.address) is not ready") })
  }

  @Test func `a node that is starting is asked again until it is ready`() async throws {
    let requests = Collected<String>()
    let log = Log()
    let starting = try await FakeNode { request in
      requests.add(request)
      return requests.all.count < 3 ? .value(7, state: "unready") : .value(8)
    }
    let reader = try client(starting.address, log: log) { $0.tuning.readinessTimeout = .longerThanAnyTest }

    #expect(try await reader.readAllowingUnready().stamp.value == 8)
    #expect(log.all == [])
  }

  @Test func `each period with only a cut-off node is logged once, by a read or by a write`() async throws {
    let state = NIOLockedValueBox("cut_off")
    let log = Log()
    let node = try await FakeNode { _ in .value(9, state: state.withLockedValue { $0 }) }
    let client = try client(node.address, log: log)

    for _ in 1...3 { _ = try await client.read() }
    #expect(log.all.count == 1)

    state.withLockedValue { $0 = "ready" }
    _ = try await client.read()
    state.withLockedValue { $0 = "cut_off" }
    try await client.set(9)
    #expect(log.all.count == 2)
  }

  @Test func `a node that is cut off gets no write while a connected one is only overloaded`() async throws {
    let cutOff = try await FakeNode(always: .value(9, state: "cut_off"))
    let overloaded = try await FakeNode(.problem(503, "overloaded"))

    await #expect(throws: StoreError.self) { try await client(cutOff.address, overloaded.address).set(5) }
    #expect(cutOff.writeCount == 0)
    #expect(overloaded.writeCount == 1)
  }

  @Test func `a node that is cut off cannot refuse a read that a good one serves`() async throws {
    let cutOff = try await FakeNode(.node(401, #"{"detail":"Who?","reason":"unauthorized"}"#, state: "cut_off"))
    let good = try await FakeNode(.value(5))

    #expect(try await client(cutOff.address, good.address).read().value == 5)

    let error = await #expect(throws: StoreError.self) {
      try await client(cutOff.address, FakeNode.unusedAddress).read()
    }
    #expect(error?.code == .refused)
  }

  @Test(arguments: ["degraded", "slow"])
  func `a node with a bad disk gets a write only if no other connected node takes it`(fault: String) async throws {
    let degraded = try await FakeNode(.value(5), readyz: .node(200, "{}", fields: "Unum-Disk: \(fault)\r\n"))
    let good = try await FakeNode(.value(5))
    let writer = try client(degraded.address, good.address)
    // The read makes the degraded node the preferred one.
    _ = try await writer.read()
    try await writer.set(5)
    #expect(degraded.writeCount == 0)
    #expect(good.writeCount == 1)

    let cutOff = try await FakeNode(always: .value(9, state: "cut_off"))
    let overloaded = try await FakeNode(.problem(503, "overloaded"))
    try await client(cutOff.address, degraded.address, overloaded.address).set(5)
    #expect(cutOff.writeCount == 0)
    #expect(degraded.writeCount == 1)
    #expect(overloaded.writeCount == 1)
  }

  @Test func `a node that drains gets a write like any other`() async throws {
    // A draining node fails `/readyz`, but its state is still "ready".
    let draining = try await FakeNode(.value(5), readyz: .problem(503, "not_ready"))
    let other = try await FakeNode(.value(5))

    try await client(draining.address, other.address) { $0.cluster = FakeNode.cluster }.set(5)

    #expect(draining.writeCount == 1)
    #expect(other.requests.isEmpty)
  }

  /// `stateLifetime` is how long the client trusts the state that a node has reported.
  @Test(arguments: [(Duration.longerThanAnyTest, 1), (.zero, 3)])
  func `a write needs a probe only if its node has not just been probed`(stateLifetime: Duration, probes: Int)
    async throws
  {
    let good = try await FakeNode(.value(5))
    let client = try client(good.address, FakeNode.unusedAddress) { $0.tuning.stateLifetime = stateLifetime }

    for _ in 1...3 { try await client.set(5) }

    #expect(good.writeCount == 3)
    #expect(good.requests.count == 3 + probes)
  }

  @Test func `a watch gives a silent node its own timeout`() async throws {
    let hung = try await FakeNode(.hold(""))
    let client = try client(hung.address) { $0.tuning.watchTimeout = .milliseconds(1) }

    let watchError = await #expect(throws: StoreError.self) { try await client.firstWatched() }
    #expect(watchError?.failures.first?.cause == .silence(.milliseconds(1)))
    withExtendedLifetime(hung) {}
  }

  @Test func `a write probes each node that it fails over to`() async throws {
    let overloaded = try await FakeNode(.problem(503, "overloaded"))
    let cutOff = try await FakeNode(always: .value(9, state: "cut_off"))
    let good = try await FakeNode(.value(5))

    try await client(overloaded.address, cutOff.address, good.address).set(5)

    #expect(overloaded.writeCount == 1)
    #expect(cutOff.writeCount == 0)
    #expect(good.writeCount == 1)
  }

  @Test func `the first call after an outage succeeds, however many have failed`() async throws {
    let host = TestNetwork.randomHost()
    let port = try TestNetwork.unusedPort(at: host)
    let client = try client("\(host):\(port)")
    for _ in 1...30 {
      let error = await #expect(throws: StoreError.self) { try await client.read() }
      // If the HTTP client retried the connection, the error would be a timeout instead.
      try #require(error?.description.contains("nobody listens") == true)
    }

    let node = try await FakeNode(host: host, port: port) { _ in .value(5) }
    #expect(try await client.read().value == 5)
    #expect(node.requests.count == 1)
  }

  @Test func `a cancelled read closes its connection`() async throws {
    let hung = try await FakeNode(always: .hold(""))
    let client = try client(hung.address)
    let reading = Task { try await client.read() }
    try await eventually("the request arrives") { !hung.requests.isEmpty }

    reading.cancel()

    await #expect(throws: (any Error).self) { try await reading.value }
    await hung.waitForClosedConnections(1)
    withExtendedLifetime(client) {}
  }

  @Test func `a hung node gets no write if there is another address`() async throws {
    let hung = try await FakeNode(always: .hold(""))

    let error = await #expect(throws: StoreError.self) {
      try await client(hung.address, FakeNode.unusedAddress, timeout: .milliseconds(300)).set(5)
    }

    #expect(error?.code == .unavailable)
    #expect(error?.failures.first?.cause == .silence(.milliseconds(300)))
    #expect(hung.writeCount == 0)
  }

  @Test(arguments: [302, 307]) func `no redirect is followed`(status: Int) async throws {
    let target = try await FakeNode(.value(5))
    let proxy = try await FakeNode(.notANode(status, fields: "Location: http://\(target.address)/set/5\r\n"))

    await #expect(throws: StoreError.self) { try await client(proxy.address).set(5) }
    await #expect(throws: StoreError.self) { try await client(proxy.address).read() }

    // A redirected request would have reached the target before this one.
    _ = try await client(target.address).read()
    #expect(target.requests.count == 1)
    #expect(proxy.requests.count == 2)
  }

  @Test(arguments: [(504, "too_few_copies"), (409, "overwritten")])
  func `an unconfirmed write has its receipt, and counts as seen`(status: Int, reason: String) async throws {
    let receipt = #","generation":3,"value":5,"copies":1,"wanted":2,"of":2,"on_disk":0,"waited_ms":1,"behind":[]"#
    let node = try await FakeNode(.problem(status, reason, extraJSON: receipt, fields: "ETag: W/\"3.5\"\r\n"))
    let client = try client(node.address)

    let error = await #expect(throws: StoreError.self) { try await client.set(5, waitFor: .count(2)) }

    #expect(error?.code.rawValue == reason)
    #expect(error?.code.wasWritten == true)
    #expect(error?.receipt?.copies == 1)
    #expect(client.lastSeen == Stamp(generation: 3, value: 5))
    // A wait for copies has a timeout of 2 s by default.
    #expect(node.requests.first?.hasPrefix("POST /set/5?timeout=2000ms&wait=2 ") == true)
  }

  @Test func `an addition is sent without force, which a node would refuse`() async throws {
    let node = try await FakeNode(.value(5))
    _ = try await client(node.address).write(Write(.add(1), isForced: true))
    #expect(node.requests.last?.hasPrefix("POST /add/1 ") == true, "\(node.requests)")
  }

  @Test func `a request has the path prefix, the token, the cluster and the last seen stamp`() async throws {
    let node = try await FakeNode(.value(5))
    let client = try client("http://\(node.address)/unum/", token: "secret")
    _ = try await client.read()
    #expect(client.cluster == FakeNode.cluster)

    try await client.set(-6)
    let request = try #require(node.requests.last)
    #expect(request.hasPrefix("POST /unum/set/-6?cluster=\(FakeNode.encodedCluster)&seen=1.5 "))
    #expect(node.requests.allSatisfy { $0.contains("Authorization: Bearer secret\r\n") })
  }

  @Test(arguments: [401, 403], ["ready", "cut_off"])
  func `a request whose token is refused goes to the next node, with one warning`(status: Int, state: String)
    async throws
  {
    let first = try await FakeNode(.problem(status, "token_needed"))
    let second = try await FakeNode(always: .value(5, state: state))
    let readLog = Log()
    let writeLog = Log()
    let reader = try client(first.address, second.address, log: readLog)
    let writer = try client(first.address, second.address, log: writeLog)

    for _ in 1...2 {
      #expect(try await reader.read().value == 5)
      let written = try await writer.set(5)
      #expect(written.stamp.value == 5)
    }

    for log in [readLog, writeLog] {
      let warnings = log.all.filter { $0.contains("\(first.address) refused") }
      #expect(warnings.count == 1)
    }
  }

  @Test func `a token counts as refused only if every node that responds refuses it`() async throws {
    let first = try await FakeNode(.problem(401, "token_needed"))
    let second = try await FakeNode(.problem(401, "token_needed"))
    let refused = try client(first.address, FakeNode.unusedAddress, second.address)

    let readError = await #expect(throws: StoreError.self) { try await refused.read() }
    let writeError = await #expect(throws: StoreError.self) { try await refused.set(5) }

    for error in [readError, writeError] {
      #expect(error?.code == .refused)
      #expect(error?.failures.map(\.address) == [FakeNode.unusedAddress, first.address, second.address])
      #expect(error?.description.contains("nobody listens at \(FakeNode.unusedAddress)") == true)
    }

    let overloaded = try await FakeNode(.problem(503, "overloaded"))
    let error = await #expect(throws: StoreError.self) { try await client(overloaded.address, first.address).set(5) }
    #expect(error?.code == .unavailable)
  }

  @Test func `a forbidden write states its outcome once`() async throws {
    let body =
      #"{"cause":"no TLS","detail":"Nothing was done: no TLS. Use it.","reason":"tls_needed","remedy":"Use it"}"#
    let node = try await FakeNode(.node(403, body))
    let error = await #expect(throws: StoreError.self) { try await client(node.address).set(5) }
    #expect(error?.description == "Not written: \(node.address) refused access: no TLS. Use it.")
  }

  @Test func `addresses are hosts, ports and URLs`() throws {
    let client = try client("a", "a:1", "::1", "[::1]:2", "https://a/b")

    #expect(client.addresses == ["a:8080", "a:1", "[::1]:8080", "[::1]:2", "https://a/b"])
  }

  @Test func `a token in place of an address is shortened`() async throws {
    let secret = "0123456789abcdef0123456789abcdef"

    #expect(try client("unum_\(secret)", secret).addresses == ["unum_…:8080", "0123…:8080"])
  }

  @Test func `a malformed address or token is refused`() {
    for text in ["", "a b", "a:0", "a:70000", "a:b", "ftp://a", "http://me:secret@a", "http://a?b", "--flag"] {
      #expect(throws: StoreError.self, "\(text)") { try client(text) }
    }
    #expect(throws: StoreError.self) { try client("a", token: "a\r\nb") }
  }

  @Test func `a hung node gets no linearizable read if there is another address`() async throws {
    let hung = try await FakeNode(always: .hold(""))
    await #expect(throws: StoreError.self) {
      _ = try await client(hung.address, FakeNode.unusedAddress, timeout: .milliseconds(300)).readLinearizable()
    }
    #expect(!hung.requests.contains { $0.contains("linearizable") })
  }

  @Test func `a watch reconnects, sends no stamp, and closes its connection when the loop ends`() async throws {
    let requests = Collected<String>()
    // Each stream has the next value. The first two streams end at once.
    let node = try await FakeNode { request in
      requests.add(request)
      let number = requests.all.count
      let text = FakeNode.Reply.head() + ":\nevent: value\ndata: {\"generation\":\(number),\"value\":\(number)}\n\n"
      return number < 3 ? .close(text) : .hold(text)
    }
    let client = try client(FakeNode.unusedAddress, node.address)

    for try await stamp in client.watch() where stamp.value == 3 { break }

    #expect(client.lastSeen?.value == 3)
    #expect(!node.requests.contains { $0.contains("seen=") })
    await node.waitForClosedConnections(3)
  }

  @Test func `a node that is cut off gets a write if the connected one has no working disk`() async throws {
    let cutOff = try await FakeNode(always: .value(9, state: "cut_off"))
    // A node with a failed disk refuses writes, but its state is still "ready".
    let broken = try await FakeNode(.problem(503, "not_ready"))

    try await client(cutOff.address, broken.address).set(5)

    #expect(cutOff.writeCount == 1)
    #expect(broken.writeCount == 1)
  }

  @Test func `a write prefers a connected node even if the nodes have no readyz route`() async throws {
    let cutOff = try await FakeNode(.value(9, state: "cut_off"), readyz: .notANode(404))
    let good = try await FakeNode(.value(5), readyz: .notANode(404))

    try await client(cutOff.address, good.address).set(5)

    #expect(cutOff.writeCount == 0)
    #expect(good.writeCount == 1)
  }
}
