// How servers with voters respond.

import Foundation
import SocketFixtures
import TestHelpers
import Testing
import Unum

@testable import UnumHTTP

/// A server and the task that runs it.
private struct TestServer {
  let server: UnumServer
  let running: Task<Void, any Error>

  func ask(_ line: String, _ fields: String...) async throws -> RawResponse {
    let address = try #require(server.address)
    return try await RawResponse(to: line, fields, atPort: Int(address.port), of: address.host)
  }

  func waitUntilAgreeing() async throws {
    try await eventually("the voters respond") { (try? await server.node.readLinearizable()) != nil }
  }

  func stop() async throws {
    running.cancel()
    try await running.value
  }
}

@Suite(.ownThreads, .timeLimit(.minutes(20))) final class AgreedRoutesTests: Sendable {
  private let directory = FileManager.default.temporaryDirectory.appendingPathComponent("unum-\(UUID().uuidString)")
    .path
  private let json = "Accept: application/json"

  deinit { try? FileManager.default.removeItem(atPath: directory) }

  private func start(
    _ name: String = "a", of voters: [String] = ["a"], joining seed: TestServer? = nil,
    tokens: AccessTokens? = nil, _ change: (inout UnumNode.Configuration) -> Void = { _ in }
  ) async throws -> TestServer {
    var settings = UnumNode.Configuration.test(name: name, joining: seed?.server.node)
    settings.voters = voters
    settings.dataDirectory = voters.contains(name) ? directory : nil
    settings.traceMemory = 1 << 20
    change(&settings)
    var configuration = UnumServer.Configuration(address: settings.bind)
    configuration.routes.tokens = tokens
    let server = UnumServer(node: UnumNode(configuration: settings, logger: Log().logger), configuration: configuration)
    let running = Task { try await server.run() }
    try await server.node.waitUntilReady()
    return TestServer(server: server, running: running)
  }

  @Test func `what is refused changes nothing`() async throws {
    let one = try await start()
    try await one.waitUntilAgreeing()
    #expect(try await one.ask("GET /add/1").has(405, "it takes POST"))
    #expect(try await one.ask("POST /add/x").has(400, "as in /add/5"))
    #expect(try await one.ask("POST /add/1", "Origin: http://other.example").has(403, "a browser"))
    #expect(try await one.ask("POST /add/1", "Idempotency-Key: k", json).has(400, #""idempotency_key""#))
    #expect(try await one.ask("POST /set/1", #"If-Match: "0.42", "1.5""#).has(400, "one ETag"))
    #expect(try await one.ask("POST /set/1", #"If-Match: "0.42""#, #"If-Match: "1.5""#).has(400, "one ETag"))
    #expect(try await one.ask("GET /get?linearizable=maybe").has(400, "true, false or empty"))
    #expect(try await one.ask("POST /add/1?timeout=121s").has(400, "from 1ms to 2m"))
    #expect(try await one.ask("POST /set/1?wait=all&timeout=0").has(400, "from 1ms to 2m"))
    #expect(try await one.ask("GET /get?linearizable&timeout=soon").has(400, "from 1ms to 2m"))
    #expect(try await one.ask("GET /get?timeout=1s").has(400, "only with linearizable"))
    let failed = try await one.ask("POST /set/1", #"If-Match: "0.1""#, json)
    #expect(failed.has(412, #""condition_failed""#, tag: "0.42") && failed.body.contains(#""value":42"#))
    #expect(try await one.ask("POST /notify/9/9", json).has(409, #""not_agreed""#, tag: "0.42"))
    #expect(try await one.ask("POST /notify/42/0").status == 200)
    #expect(try await one.ask("GET /get?seen=9.9").has(200, "42", tag: "0.42"))
    #expect(try await one.ask("POST /set/5?seen=9.9").has(200, "5", tag: "1.5"))
    try await one.stop()
  }

  @Test(arguments: [[], ["a"]])
  func `a timed write shows what is left and what follows, and only a whole value replaces it`(voters: [String])
    async throws
  {
    let one = try await start(of: voters)
    if !voters.isEmpty { try await one.waitUntilAgreeing() }
    #expect(try await one.ask("POST /set/0b1000").has(200, "8", tag: "1.8"))
    #expect(try await one.ask("POST /set/bit-0/on").has(200, "9", tag: "2.9"))
    #expect(try await one.ask("POST /set/bit-3/off").has(200, "1", tag: "3.1"))
    let tag: Substring = "4.5.3600000.-1"
    let written = try await one.ask("POST /set/5?for=1h&then=0xffffffffffffffff&wait=1&timeout=2m", json)
    let read = try await one.ask("GET /get", json)
    let refused = try await one.ask("POST /set/bit-1/on", json)
    #expect(refused.has(409, #""timer_running""#, tag: tag))
    for response in [written, read, refused] {
      #expect(response.tag == tag && response.head.contains(/Unum-Then: -1\b/.ignoresCase()), "\(response)")
      let left = try #require(response.head.firstMatch(of: /Unum-Time-Left: ([23]\d{3})\.(\d{3})/.ignoresCase()))
      #expect(response.body.contains("\"left_ms\":\(left.1)\(left.2),"))
    }
    try await eventually("a later read has less time left") { try await one.ask("GET /get", json).body != read.body }
    #expect(try await one.ask("GET /members", json).body.contains(/"left_ms":[23]\d{6},.*"stamp":\{"generation":4,/))
    #expect(try await one.ask("GET /members").body.contains(/Timer: .*s left, then -1\./))
    #expect(try await one.ask("GET /metrics").has(200, "\nunum_timer_then -1\n"))
    let plain = try await one.ask("POST /set/6", json)
    #expect(plain.status == 200)
    #expect(!(plain.head + plain.body).contains(/left|then/.ignoresCase()))
    try await one.stop()
  }

  @Test(arguments: [
    "set/1?for=999ms", "set/1?for=2592000001ms", "set/1?for=", "set/1?for=1,5h", "set/1?then=0", "set/1?for=1h&then=x",
    "set/bit-3/on?for=1h", "set/bit-64/on", "set/bit-03/on", "set/bit-3/1", "add/1?for=1h", "notify/1/9?for=1h",
    "notify/1/9?then=0", "notify/1/9?for=0&then=0",
  ])
  func `a wrong timer or bit writes and merges nothing`(target: String) async throws {
    let one = try await start(of: [])
    #expect(try await one.ask("POST /\(target)\(target.contains("?") ? "&" : "?")seen=7.7").status == 400)
    #expect(one.server.node.current == .initial)
    try await one.stop()
  }

  @Test func `a notify and a seen stamp carry their timers`() async throws {
    let one = try await start(of: [])
    #expect(try await one.ask("POST /notify/1/9?for=2592000000ms&then=-3").status == 200)
    #expect(try await one.ask("GET /get").has(200, "1", tag: "9.1.2592000000.-3"))
    #expect(try await one.ask("GET /get?seen=9.1.2592000000.-3").status == 200)
    #expect(try await one.ask("GET /get?seen=9.1.2592000000.-2").status == 503)
    try await one.stop()
  }

  @Test func `adding needs the token for writing`() async throws {
    let token = String(repeating: "w", count: 24)
    let one = try await start(tokens: AccessTokens(text: "write \(token)"))
    try await one.waitUntilAgreeing()
    #expect(try await one.ask("POST /add/1").status == 401)
    #expect(try await one.ask("GET /get?linearizable").has(200, "42", tag: "0.42"))
    #expect(try await one.ask("POST /add/1", "Authorization: Bearer \(token)").has(200, "43", tag: "1.43"))
    try await one.stop()
  }

  @Test func `without voters, the response says to name some`() async throws {
    let one = try await start(of: [])
    #expect(try await one.ask("POST /add/1").has(400, "See the setting voters."))
    #expect(try await one.ask("POST /set/1", "If-Match: *").has(400, "See the setting voters."))
    #expect(try await one.ask("GET /get?linearizable").has(400, "See the setting voters."))
    #expect(try await one.ask("GET /get?linearizable&timeout=1s").has(400, "See the setting voters."))
    #expect(try await one.ask("GET /get?linearizable=false").has(200, "42", tag: "0.42"))
    for path in ["/metrics", "/members", "/members?format=json", "/"] {
      #expect(try await !one.ask("GET \(path)").body.contains(/agree|voters[ _]|role|\/add/.ignoresCase()), "\(path)")
    }
    try await one.stop()
  }

  @Test func `a 503 names the missing voters`() async throws {
    let one = try await start(of: ["a", "b", "c"]) { $0.tuning.consensusTimeout = .milliseconds(200) }
    try await eventually("it knows") { try await one.ask("GET /members", json).body.contains("have not all met") }
    for line in ["POST /add/1", "POST /set/1", "GET /get?linearizable", "GET /get?seen=1.1"] {
      let response = try await one.ask(line)
      #expect(
        response.has(503, "(b is away, c is away)") && response.head.contains(/Retry-After: 1/.ignoresCase()),
        "\(response)")
    }
    #expect(try await one.ask("POST /add/1", json).has(503, #""reason":"not_bootstrapped""#))
    #expect(try await one.ask("GET /get").has(200, "42", tag: "0.42"))
    #expect(try await one.ask("GET /status").has(200, "is NOT healthy"))
    try await one.stop()
  }

  @Test func `a write that the disk's failure interrupts is a 504`() async throws {
    // The write must be the first to find the failure. So the node checks its file only at its start, and a round
    // of the voters waits for that check.
    let one = try await start { $0.diskCheckInterval = .unreached }
    try await one.server.node.checkLiveness()
    try await one.waitUntilAgreeing()
    #expect(try await one.ask("POST /add/1", #"If-Match: "9.9""#).status == 412)
    try FileManager.default.removeItem(atPath: directory + "/value")
    // The response comes only at the timeout, because nobody can tell what became of the write.
    #expect(try await one.ask("POST /add/1?timeout=1s").has(504, "may have taken effect"))
    try await eventually("the node knows of the failure") { try await one.ask("GET /readyz").status == 503 }
    #expect(try await one.ask("POST /add/1").has(503, "its disk failed"))
    try await one.stop()
  }

  @Test func `members, metrics and traces say who votes and what came of it`() async throws {
    let voter = try await start()
    let other = try await start("d", joining: voter)
    try await other.waitUntilAgreeing()
    _ = try await voter.ask("POST /add/1", #"If-Match: "9.9""#)
    let members = try await voter.ask("GET /members", json).body
    #expect(members.contains(/"name":"a","role":"proposer"/))
    #expect(members.contains(/"name":"d","role":"follower"/))
    #expect(members.contains(#""problems":[],"proposer":"a""#))
    for one in [voter, other] {
      try await eventually("it knows who votes and proposes") {
        try await one.ask("GET /members").has(200, "\nThe voters are a; all can vote; a proposes.\n")
      }
      #expect(try await one.ask("GET /members", json).has(200, #""voters":[{"name":"a","state":"voting"}]"#))
      let page = try MetricsPage(await one.ask("GET /metrics").body)
      #expect(["voting", "away"].map { page.value("unum_voter_state", ["voter": "a", "state": $0]) } == [1, 0])
    }
    #expect(try await voter.ask("GET /", "Accept: text/html").has(200, "a (proposer)"))
    let page = try MetricsPage(await voter.ask("GET /metrics").body)
    #expect(["unum_voters", "unum_voters_active", "unum_is_proposer"].allSatisfy { page.value($0) == 1 })
    #expect(page.value("unum_consensus_operations_total", ["outcome": "condition_failed"]) == 1)
    #expect(page.value("unum_datagrams_total", ["kind": "consensus", "direction": "received"]) ?? 0 > 0)
    let trace = try voter.server.node.trace(last: .seconds(600), about: nil)
    let lines = Array(AnyIterator(trace.nextLines).joined())
    #expect(lines.contains { $0.text.contains(/^consensus of \d+ bytes from .*: ./) })
    #expect(trace.finish().isExact)
    try await other.stop()
    try await voter.stop()
  }
}
