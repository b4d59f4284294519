// What the client believes, and where it sends a write, among servers that fail in every way.

import AsyncHTTPClient
import NIOConcurrencyHelpers
import NIOCore
import SocketFixtures
import TestHelpers
import Testing
import UnumClient
import UnumText

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ClusterClientTests {
  private static let cut = FakeNode.Reply.close(
    FakeNode.Reply.head(200, "Content-Length: 99\r\n") + #"{"generation":9,"value":9}"#)

  @Test(arguments: [
    (cut, "ended before the answer was complete"), (.notANode(502), "status 502 from a proxy or another server"),
    (.notANode(200), "status 200 from a proxy"), (.value(42, state: "unready"), "not ready"),
    (.node(200, "123"), "not the JSON"), (.problem(503, "behind"), "Because of behind."),
    (.close("SSH-2.0-OpenSSH\r\n"), "not HTTP"), (.close(""), "ended before"),
  ])
  func `a read believes only a complete response of a ready node`(reply: FakeNode.Reply, words: String) async throws {
    let bad = try await FakeNode(reply)
    let good = try await FakeNode(.value(5))
    #expect(try await client(bad.address, good.address).read().value == 5)
    let error = await #expect(throws: StoreError.self) { try await client(FakeNode.nobody, bad.address).read() }
    let text = try #require(error).description
    #expect(text.contains("nobody listens at \(FakeNode.nobody). \(bad.address)") && text.contains(words), "\(text)")
    #expect(bad.requests.count == 2)
    #expect(good.requests.count == 1)
  }

  @Test func `a ready node that the cluster lists as dead is a problem`() async throws {
    func node(listing member: Member) async throws -> FakeNode {
      let status = ClusterStatus(
        cluster: "unum", size: nil, stamp: .initial, timeLeft: nil, members: [member], own: [], voters: [],
        proposer: nil)
      return try await FakeNode(.node(200, JSON.text(status)))
    }
    let address = Address(ipv4: 0x0A00_0002, port: 7946)
    let first = try await node(listing: Member(name: "n2", address: address, status: .dead))
    let stray = try await node(listing: Member(name: "n2", address: address, isSelf: true))
    let status = try await client(first.address, stray.address).status()
    #expect(status.problems.contains { $0.contains("is not an active member") })
  }

  @Test(arguments: [
    cut, .close(""), .notANode(502), .notANode(503), .notANode(200), .problem(504, "unknown"),
  ])
  func `a write that may have been taken goes to no other node`(reply: FakeNode.Reply) async throws {
    let first = try await FakeNode(reply)
    let second = try await FakeNode(.value(5))
    let error = await #expect(throws: StoreError.self) { try await client(first.address, second.address).set(5) }
    #expect(error?.code == .unknown)
    #expect(first.requests.last?.hasPrefix("POST /set/5?cluster=") == true)
    #expect(first.writes == 1)
    #expect(second.writes == 0)
  }

  @Test func `a write that certainly was not taken goes to the next node`() async throws {
    let proxy = try await FakeNode { _ in .notANode(502) }
    let full = try await FakeNode(.problem(503, "overloaded"))
    let good = try await FakeNode(.value(5))
    #expect(try await client(FakeNode.nobody, proxy.address, full.address, good.address).set(5).stamp.value == 5)
    #expect([proxy, full, good].map(\.writes) == [0, 1, 1])
    let error = await #expect(throws: StoreError.self) { try await client(FakeNode.nobody).set(5) }
    #expect(error?.code == .unavailable)
  }

  @Test(arguments: [(408, "too_slow"), (429, "busy"), (409, "other_cluster")])
  func `a refusal that is about one node goes to the next`(status: Int, reason: String) async throws {
    let first = try await FakeNode(.problem(status, reason))
    let second = try await FakeNode(.value(5))
    #expect(try await client(first.address, second.address).read().value == 5)
    #expect(try await client(first.address, second.address).set(5).stamp.value == 5)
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
    let starting = try await FakeNode { $0.contains("/readyz") ? .node(503, "", state: "unready") : .value(5) }
    let good = try await FakeNode(.value(5))
    try await client(starting.address, good.address).set(5)
    #expect([starting, good].map(\.writes) == [0, 1])
    try await client(starting.address, FakeNode.nobody).set(5)
    #expect(starting.writes == 1)
  }

  @Test func `a node that is cut off is used only if there is no other, and then with a warning`() async throws {
    let alone = try await FakeNode { _ in .value(9, generation: 9, state: "alone") }
    let good = try await FakeNode(.value(5))
    let log = Log()
    let reader = try client(alone.address, good.address, log: log)
    #expect(try await reader.read().value == 5 && reader.lastSeen?.value == 5)
    #expect(try await client(alone.address, good.address, log: log).set(5).stamp.value == 5)
    #expect(try await client(alone.address, good.address, log: log).members(as: .text).contains("5"))
    #expect(alone.writes == 0)
    #expect(log.all == [])

    let unready = try await FakeNode { _ in .value(42, state: "unready") }
    let last = try client(unready.address, alone.address, FakeNode.nobody, log: log)
    #expect(try await last.read().value == 9)
    #expect(try await last.set(9).stamp.value == 9 && unready.writes == 0)
    #expect(log.all.map { $0.hasPrefix("warning \(alone.address) is cut off") } == [true])
  }

  @Test func `an unready node's value is the last resort, and only for a caller that allows it`() async throws {
    let (unready, log) = (try await FakeNode(.value(7, state: "unready")), Log())
    let alone = try await FakeNode(.value(9, state: "alone"))
    #expect(try await client(unready.address, alone.address).readAllowingUnready().stamp.value == 9)
    let reader = try client(FakeNode.nobody, unready.address, log: log) { $0.tuning.readinessTimeout = .zero }
    await #expect(throws: StoreError.self) { try await reader.read() }
    #expect(try await reader.readAllowingUnready().stamp.value == 7)
    #expect(log.all.map { $0.contains("\(unready.address) is not ready") } == [true])
  }

  @Test func `a node that is starting is asked again until it is ready`() async throws {
    let (requests, log) = (Collected<String>(), Log())
    let starting = try await FakeNode { request in
      requests.add(request)
      return requests.all.count < 3 ? .value(7, state: "unready") : .value(8)
    }
    let reader = try client(starting.address, log: log) { $0.tuning.readinessTimeout = .unreached }
    #expect(try await reader.readAllowingUnready().stamp.value == 8)
    #expect(log.all == [])
  }

  @Test func `each outage is logged once, whether a read or a write meets it`() async throws {
    let (state, log) = (NIOLockedValueBox("alone"), Log())
    let node = try await FakeNode { _ in .value(9, state: state.withLockedValue { $0 }) }
    let client = try client(node.address, log: log)
    for _ in 1...3 { _ = try await client.read() }
    #expect(log.all.count == 1)
    state.withLockedValue { $0 = "ready" }
    _ = try await client.read()
    state.withLockedValue { $0 = "alone" }
    try await client.set(9)
    #expect(log.all.count == 2)
  }

  @Test func `a node that is cut off gets no write that a good one has refused for now`() async throws {
    let alone = try await FakeNode { _ in .value(9, state: "alone") }
    let full = try await FakeNode(.problem(503, "overloaded"))
    await #expect(throws: StoreError.self) { try await client(alone.address, full.address).set(5) }
    #expect([alone, full].map(\.writes) == [0, 1])
  }

  @Test func `a node that is cut off cannot refuse a read that a good one serves`() async throws {
    let alone = try await FakeNode(.node(401, #"{"detail":"Who?","reason":"unauthorized"}"#, state: "alone"))
    let good = try await FakeNode(.value(5))
    #expect(try await client(alone.address, good.address).read().value == 5)
    let error = await #expect(throws: StoreError.self) { try await client(alone.address, FakeNode.nobody).read() }
    #expect(error?.code == .refused)
  }

  @Test func `a node with a degraded disk gets a write only if no other connected node takes it`() async throws {
    let degraded = try await FakeNode {
      $0.contains("/readyz") ? .node(200, "{}", fields: "Unum-Disk: degraded\r\n") : .value(5)
    }
    let good = try await FakeNode(.value(5))
    let writer = try client(degraded.address, good.address)
    // The read makes the degraded node the preferred one.
    _ = try await writer.read()
    try await writer.set(5)
    #expect([degraded, good].map(\.writes) == [0, 1])

    let alone = try await FakeNode { _ in .value(9, state: "alone") }
    let full = try await FakeNode(.problem(503, "overloaded"))
    try await client(alone.address, degraded.address, full.address).set(5)
    #expect([alone, degraded, full].map(\.writes) == [0, 1, 1])
  }

  @Test func `a node that drains gets a write like any other`() async throws {
    let draining = try await FakeNode { $0.contains("/readyz") ? .problem(503, "not_ready") : .value(5) }
    let other = try await FakeNode(.value(5))
    try await client(draining.address, other.address).set(5)
    #expect(draining.writes == 1)
    #expect(other.requests.isEmpty)
  }

  @Test(arguments: [(Duration.unreached, 1), (.zero, 3)])
  func `a write needs a probe only if its node has not just been probed`(stateLifetime: Duration, probes: Int)
    async throws
  {
    let good = try await FakeNode(.value(5))
    let client = try client(good.address, FakeNode.nobody) { $0.tuning.stateLifetime = stateLifetime }
    for _ in 1...3 { try await client.set(5) }
    #expect(good.writes == 3)
    #expect(good.requests.count == 3 + probes)
  }

  @Test func `a watch and a trace each give a silent node their own timeout`() async throws {
    let hung = try await FakeNode(.hold(""))
    let client = try client(hung.address) {
      $0.tuning.watchTimeout = .milliseconds(1)
      $0.tuning.traceTimeout = .milliseconds(2)
    }
    let watchError = await #expect(throws: StoreError.self) { try await client.firstWatched() }
    #expect(watchError?.failures.first?.cause == .silence(.milliseconds(1)))
    let traceError = await #expect(throws: StoreError.self) { _ = try await client.trace() }
    #expect(traceError?.failures.first?.cause == .silence(.milliseconds(2)))
    withExtendedLifetime(hung) {}
  }

  @Test func `one node's recent response spares no other node its probe`() async throws {
    let full = try await FakeNode(.problem(503, "overloaded"))
    let alone = try await FakeNode { _ in .value(9, state: "alone") }
    let good = try await FakeNode(.value(5))
    try await client(full.address, alone.address, good.address).set(5)
    #expect([full, alone, good].map(\.writes) == [1, 0, 1])
  }

  @Test func `the first call after an outage succeeds, however many have failed`() async throws {
    let host = TestNetwork.randomHost()
    let port = try TestNetwork.unusedPort(at: host)
    let client = try client("\(host):\(port)")
    for _ in 1...30 {
      let error = await #expect(throws: StoreError.self) { try await client.read() }
      // With retries, it would be silence.
      try #require(error?.description.contains("nobody listens") == true)
    }
    let node = try await FakeNode(host: host, port: port) { _ in .value(5) }
    #expect(try await client.read().value == 5 && node.requests.count == 1)
  }

  @Test func `a cancelled read closes its connection`() async throws {
    let (arrivals, arrived) = AsyncStream.makeStream(of: Void.self)
    let hung = try await FakeNode { _ in
      arrived.yield()
      return .hold("")
    }
    let client = try client(hung.address)
    let reading = Task { try await client.read() }
    for await _ in arrivals.prefix(1) {}
    reading.cancel()
    await #expect(throws: (any Error).self) { try await reading.value }
    for await _ in hung.closings.prefix(1) {}
    withExtendedLifetime(client) {}
  }

  @Test func `a hung node gets no write if there is another address`() async throws {
    let hung = try await FakeNode { _ in .hold("") }
    let error = await #expect(throws: StoreError.self) {
      try await client(hung.address, FakeNode.nobody, timeout: .milliseconds(300)).set(5)
    }
    #expect(error?.code == .unavailable)
    #expect(error?.failures.first?.cause == .silence(.milliseconds(300)))
    #expect(hung.writes == 0)
  }

  @Test(arguments: [302, 307]) func `no redirect is followed`(status: Int) async throws {
    let target = try await FakeNode(.value(5))
    let proxy = try await FakeNode(.notANode(status, fields: "Location: http://\(target.address)/set/5\r\n"))
    await #expect(throws: StoreError.self) { try await client(proxy.address).set(5) }
    await #expect(throws: StoreError.self) { try await client(proxy.address).read() }
    // A redirected request would be there before this one.
    _ = try await client(target.address).read()
    #expect(target.requests.count == 1)
    #expect(proxy.requests.count == 2)
  }

  @Test(arguments: [(504, "too_few_copies"), (409, "overwritten")])
  func `an unconfirmed write has its receipt, and counts as seen`(status: Int, reason: String) async throws {
    let receipt = #","generation":3,"value":5,"copies":1,"wanted":2,"of":2,"on_disk":0,"waited_ms":1,"behind":[]"#
    let node = try await FakeNode(.problem(status, reason, more: receipt, fields: "ETag: W/\"3.5\"\r\n"))
    let client = try client(node.address)
    let error = await #expect(throws: StoreError.self) { try await client.set(5, waitFor: .count(2)) }
    #expect(error?.code.rawValue == reason)
    #expect(error?.code.wasWritten == true)
    #expect(error?.receipt?.copies == 1)
    #expect(client.lastSeen == Stamp(generation: 3, value: 5))
    #expect(node.requests.first?.hasPrefix("POST /set/5?timeout=2000ms&wait=2 ") == true)
  }

  @Test func `a sum is sent without force, which a node would refuse`() async throws {
    let node = try await FakeNode(.value(5))
    _ = try await client(node.address).write(Write(.add(1), isForced: true))
    #expect(node.requests.last?.hasPrefix("POST /add/1 ") == true, "\(node.requests)")
  }

  @Test func `a request has the prefix, the token, and the cluster and the stamp seen`() async throws {
    let node = try await FakeNode(.value(5))
    let client = try client("http://\(node.address)/unum/", token: "secret")
    _ = try await client.read()
    #expect(client.cluster == FakeNode.cluster)
    try await client.set(-6)
    #expect(node.requests.last?.hasPrefix("POST /unum/set/-6?cluster=a%20%26%2B&seen=1.5 ") == true, "\(node.requests)")
    #expect(node.requests.allSatisfy { $0.contains("Authorization: Bearer secret\r\n") })
  }

  @Test(arguments: [401, 403], ["ready", "alone"])
  func `a refused token goes to the next node, with one warning`(status: Int, state: String) async throws {
    let first = try await FakeNode(.problem(status, "token_needed"))
    let second = try await FakeNode { _ in .value(5, state: state) }
    let (readLog, writeLog) = (Log(), Log())
    let reader = try client(first.address, second.address, log: readLog)
    let writer = try client(first.address, second.address, log: writeLog)
    for _ in 1...2 {
      #expect(try await reader.read().value == 5)
      #expect(try await writer.set(5).stamp.value == 5)
    }
    for log in [readLog, writeLog] {
      let warnings = log.all.filter { $0.contains("\(first.address) refused") }
      #expect(warnings.count == 1)
    }
  }

  @Test func `a token counts as refused only if every node that responds refuses it`() async throws {
    let first = try await FakeNode(.problem(401, "token_needed"))
    let second = try await FakeNode(.problem(401, "token_needed"))
    let refused = try client(first.address, FakeNode.nobody, second.address)
    for call in [{ try await refused.read() }, { try await refused.set(5).stamp }] as [() async throws -> Stamp] {
      let error = await #expect(throws: StoreError.self) { try await call() }
      #expect(error?.code == .refused)
      #expect(error?.failures.map(\.address) == [FakeNode.nobody, first.address, second.address])
      #expect(error?.description.contains("nobody listens at \(FakeNode.nobody)") == true)
    }
    let full = try await FakeNode(.problem(503, "overloaded"))
    let error = await #expect(throws: StoreError.self) { try await client(full.address, first.address).set(5) }
    #expect(error?.code == .unavailable)
  }

  @Test func `a forbidden write states its outcome once`() async throws {
    let node = try await FakeNode(.node(403, #"{"detail":"Nothing was done: use TLS.","reason":"tls_needed"}"#))
    let error = await #expect(throws: StoreError.self) { try await client(node.address).set(5) }
    #expect(error?.description == "Not written: \(node.address) refused access. Use TLS.")
  }

  @Test func `addresses are hosts, ports and URLs`() throws {
    #expect(
      try client("a", "a:1", "::1", "[::1]:2", "https://a/b").addresses
        == ["a:8080", "a:1", "[::1]:8080", "[::1]:2", "https://a/b"])
    for text in ["", "a b", "a:0", "a:70000", "a:b", "ftp://a", "http://me:secret@a", "http://a?b", "--flag"] {
      #expect(throws: StoreError.self, "\(text)") { try client(text) }
    }
    #expect(throws: StoreError.self) { try client("a", token: "a\r\nb") }
  }

  @Test func `a hung node is not asked for a trace if there is another address`() async throws {
    let hung = try await FakeNode { _ in .hold("") }
    await #expect(throws: StoreError.self) {
      _ = try await client(hung.address, FakeNode.nobody, timeout: .milliseconds(300)).trace()
    }
    #expect(!hung.requests.contains { $0.contains("/trace") })
  }

  @Test func `a cut trace is an error after its lines`() async throws {
    let head = FakeNode.Reply.head(state: "unready", "Transfer-Encoding: chunked\r\n")
    let node = try await FakeNode(.close(head + "4\r\na\nb\n\r\n"))
    var lines: [String] = []
    await #expect(throws: NodeError.self) {
      for try await line in try await client(node.address).trace(about: "n 1") { lines.append(line) }
    }
    #expect(lines == ["a", "b"])
    #expect(node.requests.first?.hasPrefix("GET /trace?about=n%201&last=60000ms ") == true)
  }

  @Test func `a watch reconnects, sends no stamp, and closes its connection when the loop ends`() async throws {
    let count = NIOLockedValueBox(0)
    let node = try await FakeNode { _ in
      let number = count.withLockedValue { count in
        count += 1
        return count
      }
      let text = FakeNode.Reply.head() + ":\nevent: value\ndata: {\"generation\":\(number),\"value\":\(number)}\n\n"
      return number < 3 ? .close(text) : .hold(text)
    }
    let client = try client(FakeNode.nobody, node.address)
    for try await stamp in client.watch() where stamp.value == 3 { break }
    #expect(client.lastSeen?.value == 3)
    #expect(!node.requests.contains { $0.contains("seen=") })
    for await _ in node.closings.prefix(3) {}
  }

  @Test func `a node that is cut off gets a write if the connected one has no working disk`() async throws {
    let alone = try await FakeNode { _ in .value(9, state: "alone") }
    let broken = try await FakeNode(.problem(503, "not_ready"))
    try await client(alone.address, broken.address).set(5)
    #expect([alone, broken].map(\.writes) == [1, 1])
  }

  @Test func `routes without readyz take a write, and are told apart by their state`() async throws {
    let alone = try await FakeNode { $0.contains("/readyz") ? .notANode(404) : .value(9, state: "alone") }
    let good = try await FakeNode { $0.contains("/readyz") ? .notANode(404) : .value(5) }
    try await client(alone.address, good.address).set(5)
    #expect([alone, good].map(\.writes) == [0, 1])
  }
}
