// How servers with voters respond.
//
// An ETag is a stamp: `generation.value`, or `generation.value.milliseconds.then` for a timed write.
//
// A new node holds 0.42. The path of a notify has the other order: `/notify/value/generation`. With `seen=`, a client
// names the highest stamp that it has seen.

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

  func send(_ line: String, _ fields: String...) async throws -> RawResponse {
    let address = try #require(server.address)
    return try await RawResponse(to: line, fields, atPort: Int(address.port), of: address.host)
  }

  /// Sends a request, and checks its response as `RawResponse.expect` does.
  func expect(
    _ line: String, _ fields: String..., status: Int, containing text: String, etag: Substring? = nil,
    sourceLocation: SourceLocation = #_sourceLocation
  ) async throws {
    let address = try #require(server.address)
    let response = try await RawResponse(to: line, fields, atPort: Int(address.port), of: address.host)
    response.expect(status: status, containing: text, etag: etag, sourceLocation: sourceLocation)
  }

  func waitForQuorum() async throws {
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
  private let acceptJSON = "Accept: application/json"

  deinit { try? FileManager.default.removeItem(atPath: directory) }

  private func start(
    _ name: String = "a", voters: [String] = ["a"], joining seed: TestServer? = nil,
    tokens: AccessTokens? = nil, _ change: (inout UnumNode.Configuration) -> Void = { _ in }
  ) async throws -> TestServer {
    var settings = UnumNode.Configuration.test(name: name, joining: seed?.server.node)
    settings.voters = voters
    settings.dataDirectory = voters.contains(name) ? directory : nil
    change(&settings)
    var configuration = UnumServer.Configuration(address: settings.bind)
    configuration.routes.tokens = tokens
    let server = UnumServer(node: UnumNode(configuration: settings, logger: Log().logger), configuration: configuration)
    let running = Task { try await server.run() }
    try await server.node.waitUntilReady()
    return TestServer(server: server, running: running)
  }

  @Test func `a refused request changes nothing`() async throws {
    let one = try await start()
    try await one.waitForQuorum()

    // Invalid requests.
    try await one.expect("GET /add/1", status: 405, containing: "it takes POST")
    try await one.expect("POST /add/x", status: 400, containing: "as in /add/5")
    try await one.expect("POST /add/1", "Origin: http://other.example", status: 403, containing: "a browser")
    try await one.expect(
      "POST /add/1", "Idempotency-Key: k", acceptJSON, status: 400, containing: #""idempotency_key""#)
    try await one.expect("POST /set/1", #"If-Match: "0.42", "1.5""#, status: 400, containing: "one ETag")
    try await one.expect("POST /set/1", #"If-Match: "0.42""#, #"If-Match: "1.5""#, status: 400, containing: "one ETag")
    try await one.expect("GET /get?linearizable=maybe", status: 400, containing: "true, false or empty")
    try await one.expect("POST /add/1?timeout=121s", status: 400, containing: "from 1ms to 2m")
    try await one.expect("POST /set/1?wait=all&timeout=0", status: 400, containing: "from 1ms to 2m")
    try await one.expect("GET /get?linearizable&timeout=soon", status: 400, containing: "from 1ms to 2m")
    try await one.expect("GET /get?timeout=1s", status: 400, containing: "only with linearizable")

    // Requests that conflict with the agreed stamp.
    let failed = try await one.send("POST /set/1", #"If-Match: "0.1""#, acceptJSON)
    failed.expect(status: 412, containing: #""condition_failed""#, etag: "0.42")
    #expect(failed.body.contains(#""value":42"#))
    try await one.expect("POST /notify/9/9", acceptJSON, status: 409, containing: #""not_agreed""#, etag: "0.42")

    // The stamp is still the initial one, even for a client that claims to have seen a higher one.
    #expect(try await one.send("POST /notify/42/0").status == 200)
    try await one.expect("GET /get?seen=9.9", status: 200, containing: "42", etag: "0.42")
    try await one.expect("POST /set/5?seen=9.9", status: 200, containing: "5", etag: "1.5")
    try await one.stop()
  }

  @Test(arguments: [
    (target: "notify/42/0", status: 200, statesAddress: true),
    (target: "notify/9/9", status: 409, statesAddress: true),
    (target: "notify/42/0?cluster=other", status: 409, statesAddress: false),
  ])
  func `a voter states its address to a notify of its cluster that asks, even if that notify is ahead`(
    target: String, status: Int, statesAddress: Bool
  ) async throws {
    let one = try await start()
    let address = try #require(one.server.node.address)

    let response = try await one.send("POST /\(target)", "Unum-Want-Address: true")

    #expect(response.status == status)
    #expect(response.head.contains("\r\nUnum-Address: \(address)") == statesAddress)
    try await one.stop()
  }

  @Test func `single bits can be changed, unless a timer runs`() async throws {
    let one = try await start()
    try await one.waitForQuorum()

    try await one.expect("POST /set/0b1000", status: 200, containing: "8", etag: "1.8")
    try await one.expect("POST /set/bit-0/on", status: 200, containing: "9", etag: "2.9")
    try await one.expect("POST /set/bit-3/off", status: 200, containing: "1", etag: "3.1")

    let etag: Substring = "4.5.3600000.-1"
    try await one.expect("POST /set/5?for=1h&then=-1", status: 200, containing: "5", etag: etag)
    let refused = try await one.send("POST /set/bit-1/on", acceptJSON)
    refused.expect(status: 409, containing: #""timer_running""#, etag: etag)
    try expectHourLeft(in: refused, etag: etag)
    try await one.stop()
  }

  /// Expects the time left of a timer of one hour, and the next value -1.
  private func expectHourLeft(in response: RawResponse, etag: Substring) throws {
    #expect(response.etag == etag, "\(response)")
    #expect(response.head.contains(/Unum-Then: -1\b/.ignoresCase()), "\(response)")
    // Any time over 2,000 s is accepted, because the test may be paused.
    let timeLeftField = /Unum-Time-Left: (?<seconds>[23]\d{3})\.(?<milliseconds>\d{3})/.ignoresCase()
    let left = try #require(response.head.firstMatch(of: timeLeftField))
    #expect(response.body.contains("\"left_ms\":\(left.seconds)\(left.milliseconds),"))
  }

  @Test(arguments: [[], ["a"]])
  func `a running timer shows in all responses`(voters: [String]) async throws {
    let one = try await start(voters: voters)
    if !voters.isEmpty { try await one.waitForQuorum() }

    // The hexadecimal number is the bit pattern of -1.
    let written = try await one.send("POST /set/5?for=1h&then=0xffffffffffffffff&wait=1&timeout=2m", acceptJSON)
    let read = try await one.send("GET /get", acceptJSON)
    let generation = one.server.node.heldStamp.generation
    for response in [written, read] { try expectHourLeft(in: response, etag: "\(generation).5.3600000.-1") }
    try await eventually("a later read has less time left") {
      try await one.send("GET /get", acceptJSON).body != read.body
    }

    // The members and the metrics show the timer too.
    let membersJSON = try await one.send("GET /members", acceptJSON).body
    let shown = membersJSON.firstMatch(of: /"left_ms":[23]\d{6},.*"stamp":\{"generation":(?<generation>\d+),/)
    #expect(shown?.generation == "\(generation)")
    let membersText = try await one.send("GET /members").body
    #expect(membersText.contains(/Timer: .*s left, then -1\./))
    try await one.expect("GET /metrics", status: 200, containing: "\nunum_timer_then -1\n")

    // A plain write removes the timer.
    let plain = try await one.send("POST /set/6", acceptJSON)
    #expect(plain.status == 200)
    #expect(!(plain.head + plain.body).contains(/left|then/.ignoresCase()))
    try await one.stop()
  }

  /// A timer lasts from 1 s to 30 days (2,592,000,000 ms), and bits are numbered from 0 to 63.
  @Test(arguments: [
    "set/1?for=999ms", "set/1?for=2592000001ms", "set/1?for=", "set/1?for=1,5h", "set/1?then=0", "set/1?for=1h&then=x",
    "set/bit-3/on?for=1h", "set/bit-64/on", "set/bit-03/on", "set/bit-3/1", "add/1?for=1h", "notify/1/9?for=1h",
    "notify/1/9?then=0", "notify/1/9?for=0&then=0",
  ])
  func `a request with an invalid timer or bit changes nothing`(target: String) async throws {
    // Without voters, even a valid bit would be refused.
    let one = try await start(voters: target.contains("bit") ? ["a"] : [])
    // The node must not adopt the stamp in `seen=` either.
    let separator = target.contains("?") ? "&" : "?"

    let response = try await one.send("POST /\(target)\(separator)seen=7.7")

    #expect(response.status == 400)
    #expect(one.server.node.current == .initial)
    try await one.stop()
  }

  @Test func `a notify and a seen stamp carry their timers`() async throws {
    let one = try await start(voters: [])

    #expect(try await one.send("POST /notify/1/9?for=2592000000ms&then=-3").status == 200)
    try await one.expect("GET /get", status: 200, containing: "1", etag: "9.1.2592000000.-3")
    #expect(try await one.send("GET /get?seen=9.1.2592000000.-3").status == 200)
    // This stamp differs only in its timer, and is higher than the node's.
    #expect(try await one.send("GET /get?seen=9.1.2592000000.-2").status == 503)
    try await one.stop()
  }

  @Test func `adding needs the token for writing`() async throws {
    let token = String(repeating: "w", count: 24)
    let one = try await start(tokens: AccessTokens(text: "write \(token)"))
    try await one.waitForQuorum()

    #expect(try await one.send("POST /add/1").status == 401)
    try await one.expect("GET /get?linearizable", status: 200, containing: "42", etag: "0.42")
    try await one.expect("POST /add/1", "Authorization: Bearer \(token)", status: 200, containing: "43", etag: "1.43")
    try await one.stop()
  }

  @Test func `without voters, consensus requests are refused with advice, and no page mentions consensus`() async throws
  {
    let one = try await start(voters: [])

    try await one.expect("POST /add/1", status: 400, containing: "See the setting voters.")
    try await one.expect("POST /set/1", #"If-Match: "0.42""#, status: 400, containing: "See the setting voters.")
    try await one.expect("POST /set/bit-3/on", status: 400, containing: "See the setting voters.")
    try await one.expect("POST /set/bit-3/on?force", acceptJSON, status: 400, containing: #""reason":"no_voters""#)
    try await one.expect("GET /get?linearizable", status: 400, containing: "See the setting voters.")
    try await one.expect("GET /get?linearizable&timeout=1s", status: 400, containing: "See the setting voters.")
    try await one.expect("GET /get?linearizable=false", status: 200, containing: "42", etag: "0.42")

    for path in ["/metrics", "/members", "/members?format=json", "/"] {
      let page = try await one.send("GET \(path)").body
      #expect(!page.contains(/agree|voters[ _]|role|\/add/.ignoresCase()), "\(path)")
    }
    try await one.stop()
  }

  @Test func `without voters, a condition that every value meets is accepted`() async throws {
    let one = try await start(voters: [])

    #expect(try await one.send("POST /set/1", "If-Match: *").status == 200)
    #expect(one.server.node.current?.value == 1)
    try await one.stop()
  }

  @Test func `a 503 names the missing voters`() async throws {
    let one = try await start(voters: ["a", "b", "c"]) { $0.tuning.consensusTimeout = .milliseconds(200) }
    try await eventually("the node misses the other voters") {
      try await one.send("GET /members", acceptJSON).body.contains("all voters to meet")
    }

    for line in ["POST /add/1", "POST /set/1", "GET /get?linearizable", "GET /get?seen=1.1"] {
      let response = try await one.send(line)
      response.expect(status: 503, containing: "(b is away, c is away)")
      #expect(response.head.contains(/Retry-After: 1/.ignoresCase()), "\(response)")
    }
    try await one.expect("POST /add/1", acceptJSON, status: 503, containing: #""reason":"not_bootstrapped""#)
    try await one.expect("GET /get", status: 200, containing: "42", etag: "0.42")
    try await one.expect("GET /status", status: 200, containing: "is NOT healthy")
    try await one.stop()
  }

  @Test func `a write that the disk's failure interrupts is a 504`() async throws {
    // The write must be the first to find the failure, so the node checks its file only once, at its start.
    let one = try await start { $0.diskCheckInterval = .longerThanAnyTest }
    try await one.server.node.checkLiveness()
    try await one.waitForQuorum()
    // This failing condition takes a round of consensus, which waits for that check.
    #expect(try await one.send("POST /add/1", #"If-Match: "9.9""#).status == 412)

    try FileManager.default.removeItem(atPath: directory + "/value")

    // The response comes only at the timeout, because nobody can tell what became of the write.
    try await one.expect("POST /add/1?timeout=1s", status: 504, containing: "may have taken effect")
    try await eventually("the node knows of the failure") { try await one.send("GET /readyz").status == 503 }
    try await one.expect("POST /add/1", status: 503, containing: "its disk failed")
    try await one.stop()
  }

  @Test func `members and metrics show the roles and the outcomes of consensus`() async throws {
    let voter = try await start()
    let other = try await start("d", joining: voter)
    try await other.waitForQuorum()
    // This condition fails, which the metrics must count below.
    _ = try await voter.send("POST /add/1", #"If-Match: "9.9""#)

    let members = try await voter.send("GET /members", acceptJSON).body
    #expect(members.contains(/"name":"a","role":"proposer"/))
    #expect(members.contains(/"name":"d","role":"follower"/))
    #expect(members.contains(#""problems":[],"proposer":"a""#))

    // Both nodes know the state of the voter.
    for one in [voter, other] {
      try await eventually("it knows who votes and proposes") {
        let response = try await one.send("GET /members")
        guard response.status == 200, response.etag == nil else { return false }
        return response.body.contains("\nThe voters are a; all can vote; a proposes.\n")
      }
      try await one.expect(
        "GET /members", acceptJSON, status: 200, containing: #""voters":[{"name":"a","state":"voting"}]"#)
      let page = try MetricsPage(await one.send("GET /metrics").body)
      #expect(page.value("unum_voter_state", ["voter": "a", "state": "voting"]) == 1)
      #expect(page.value("unum_voter_state", ["voter": "a", "state": "away"]) == 0)
    }

    // The voter also reports its own role and work.
    try await voter.expect("GET /", "Accept: text/html", status: 200, containing: "a (proposer)")
    let page = try MetricsPage(await voter.send("GET /metrics").body)
    #expect(["unum_voters", "unum_voters_active", "unum_is_proposer"].allSatisfy { page.value($0) == 1 })
    #expect(page.value("unum_consensus_operations_total", ["outcome": "condition_failed"]) == 1)
    let received = try #require(page.value("unum_datagrams_total", ["kind": "consensus", "direction": "received"]))
    #expect(received > 0)
    try await other.stop()
    try await voter.stop()
  }
}
