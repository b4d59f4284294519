// Tokens: who may ask what.

import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads) struct AccessRulesTests {
  private static let reader = String(repeating: "r", count: 24)
  private static let writer = String(repeating: "w", count: 24)
  private static let admin = String(repeating: "a", count: 24)

  private static func token(_ scope: AccessScope, _ text: String) -> AccessToken {
    AccessToken(scope, Array(text.utf8))
  }

  private static let all = [token(.read, reader), token(.write, writer), token(.admin, admin)]

  private static let reads = [
    "GET /get", "GET /members", "GET /metrics", "GET /", "GET /get?after=0.7", "HEAD /watch", "GET /get?seen=0.42",
  ]
  private static let writes = ["GET /set/5", "POST /set/5", "PUT /set/5", "POST /set"]
  private static let notifies = ["GET /notify/5/1", "POST /notify/5/1?notifier=a"]
  private static let traces = ["GET /trace"]
  private static let free = ["GET /livez", "GET /readyz", "GET /openapi.json", "OPTIONS /set/5"]

  /// The status of each request, each over a new connection.
  private func statuses(_ lines: [String], _ rules: AccessRules, _ token: String?) throws -> Set<Int> {
    Set(
      try lines.map { line in
        let backend = FakeBackend()
        let connection = try TestConnection(
          backend, table: ConnectionTable(access: rules, wall: { 0 }), from: "127.0.0.1")
        let answer = try connection.exchange(request(line, token))
        let status = try #require(Int(answer.dropFirst("HTTP/1.1 ".count).prefix(3)), "\(line): \(answer)")
        // What is refused changes nothing.
        if status == 401 || status == 403 { #expect(backend.published == .initial, "\(line)") }
        return status
      })
  }

  private func request(_ line: String, _ token: String?) -> String {
    let field = token.map { "Authorization: Bearer \($0)\r\n" } ?? ""
    let body = line == "POST /set" ? "Content-Length: 1\r\n\r\n5" : "\r\n"
    return "\(line) HTTP/1.1\r\nHost: a\r\n\(field)\(body)"
  }

  @Test func `a token grants its own scope and all lower ones`() throws {
    let rules = AccessRules(tokens: Self.all)
    let kinds = [Self.reads, Self.notifies, Self.writes, Self.traces]
    let cases: [(token: String?, allowed: Int, errorStatus: Int)] = [
      (nil, 0, 401), ("unknown-unknown-unknown-", 0, 401), (Self.reader, 1, 403), (Self.writer, 3, 403),
      (Self.admin, 4, 403),
    ]
    for (token, allowed, errorStatus) in cases {
      for (index, lines) in kinds.enumerated() {
        let statuses = try statuses(lines, rules, token)
        if index >= allowed {
          #expect(statuses == [errorStatus], "\(token ?? "no token"): \(lines)")
        } else {
          #expect(statuses.isDisjoint(with: [401, 403]), "\(token ?? "no token"): \(lines)")
        }
      }
      #expect(try statuses(Self.free, rules, token) == [200])
    }
  }

  @Test func `reads need a token only if there is one for reading`() throws {
    let rules = AccessRules(tokens: [Self.token(.write, Self.writer)])
    #expect(try statuses(Self.reads, rules, nil).isDisjoint(with: [401, 403]))
    #expect(try statuses(Self.writes + Self.notifies + Self.traces, rules, nil) == [401])
    #expect(!rules.isOpen)
    let open = AccessRules(tokens: [Self.token(.write, Self.writer)], opensNotify: true)
    #expect(try statuses(Self.notifies, open, nil) == [200])
    #expect(try statuses(Self.writes, open, nil) == [401])
  }

  @Test func `without tokens everybody may do everything`() throws {
    let lines = Self.reads + Self.writes + Self.notifies + Self.traces
    #expect(try statuses(lines, AccessRules(), nil).isDisjoint(with: [401, 403]))
    #expect(try statuses(lines, AccessRules(), "any").isDisjoint(with: [401, 403]))
    #expect(AccessRules().isOpen)
  }

  /// A node that merges what a client says it has seen lets that client write.
  @Test func `only a client that may write can bring a stamp`() throws {
    let table = ConnectionTable(access: AccessRules(tokens: Self.all), wall: { 0 })
    let backend = FakeBackend()
    let connection = try TestConnection(backend, table: table)
    #expect(
      try connection.exchange(request("GET /get?seen=9.9", Self.reader)).contains("does not hold generation 9 yet"))
    #expect(backend.published == .initial)
    #expect(try connection.exchange(request("GET /get?seen=9.9", Self.writer)).hasSuffix("\r\n\r\n9"))
    #expect(try connection.exchange(request("GET /get?seen=9.9", Self.reader)).hasSuffix("\r\n\r\n9"))
  }

  /// The connection remembers what the fields of a plain request meant. That must not let a reader write.
  @Test func `the fast path knows what a token allows`() throws {
    let backend = FakeBackend()
    let table = ConnectionTable(access: AccessRules(tokens: Self.all), wall: { 0 })
    let connection = try TestConnection(backend, table: table)
    for _ in 0..<3 { #expect(try connection.exchange(request("GET /get", Self.reader)).hasSuffix("\r\n\r\n42")) }
    #expect(try connection.exchange(request("GET /set/5", Self.reader)).hasPrefix("HTTP/1.1 403"))
    #expect(backend.published == .initial)
    for value in 6...8 {
      #expect(try connection.exchange(request("GET /set/\(value)", Self.writer)).hasSuffix("\r\n\r\n\(value)"))
    }
    #expect(try connection.exchange(request("GET /get", nil)).hasPrefix("HTTP/1.1 401"))
  }

  @Test func `new tokens take effect at once, even on open connections`() throws {
    let backend = FakeBackend()
    let table = ConnectionTable(access: AccessRules(tokens: Self.all), wall: { 0 })
    let connection = try TestConnection(backend, table: table)
    let watcher = try TestConnection(backend, table: table)
    for _ in 0..<2 { #expect(try connection.exchange(request("GET /set/5", Self.writer)).hasPrefix("HTTP/1.1 200")) }
    #expect(try watcher.exchange(request("GET /watch", Self.reader)).contains("id: 2.5"))
    table.change(AccessRules(tokens: [Self.token(.write, Self.admin)]))
    let refused = try connection.exchange(request("GET /set/6", Self.writer))
    #expect(refused.hasPrefix("HTTP/1.1 401"), "\(refused)")
    #expect(try connection.exchange(request("GET /set/7", Self.admin)).hasPrefix("HTTP/1.1 200"))
    #expect(try watcher.answers().hasSuffix("0\r\n\r\n"))
  }

  @Test func `a write that arrives while its token is revoked is refused`() throws {
    let backend = FakeBackend()
    let table = ConnectionTable(access: AccessRules(tokens: Self.all), wall: { 0 })
    let connection = try TestConnection(backend, table: table)
    try connection.send(
      "POST /set HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer \(Self.writer)\r\nContent-Length: 1\r\n\r\n")
    table.change(AccessRules(tokens: [Self.token(.write, Self.admin)]))
    #expect(try connection.exchange("7").hasPrefix("HTTP/1.1 503"))
    #expect(backend.published == .initial)
  }

  /// A client that may send a node a stamp can replace its value.
  @Test func `a node whose notifies need no token is open`() {
    #expect(AccessRules(tokens: Self.all, opensNotify: true).isOpen)
    #expect(!AccessRules(tokens: Self.all).isOpen)
  }

  @Test func `an answer says how to send a token`() throws {
    let table = ConnectionTable(access: AccessRules(tokens: Self.all), wall: { 0 })
    let connection = try TestConnection(FakeBackend(), table: table)
    let missing = try connection.exchange(request("GET /set/5", nil))
    #expect(missing.contains("\r\nWWW-Authenticate: Bearer realm=\"unum\"\r\n"))
    #expect(
      missing.hasSuffix("This needs a token with the scope write, as in curl -H 'Authorization: Bearer <token>'.\n"))
    #expect(try connection.exchange(request("GET /set/5", "no")).contains("error=\"invalid_token\""))
    #expect(try connection.exchange(request("GET /set/5", Self.reader)).contains("scope=\"write\""))
    // The name of the scheme is not case-sensitive; two tokens count as none.
    let right = "Authorization: bearer \(Self.admin)\r\n"
    let wrong = [
      "Basic \(Self.admin)", "Bearer \(Self.admin.dropLast())", "Bearer \(Self.admin)a", "Bearer a", "Bearer",
    ]
    let refused = [right + right] + wrong.map { "Authorization: \($0)\r\n" }
    for (fields, status) in [(right, "200")] + refused.map({ ($0, "401") }) {
      let answer = try connection.exchange("GET /set/5 HTTP/1.1\r\nHost: a\r\n\(fields)\r\n")
      #expect(answer.hasPrefix("HTTP/1.1 \(status)"), "\(fields)")
    }
  }

  @Test func `a browser gets the page, but none of its data`() throws {
    let backend = FakeBackend()
    let table = ConnectionTable(access: AccessRules(tokens: Self.all), wall: { 0 })
    let page = try TestConnection(backend, table: table).exchange(
      "GET / HTTP/1.1\r\nHost: localhost\r\nAccept: text/html\r\n\r\n")
    #expect(page.hasPrefix("HTTP/1.1 200"))
    #expect(page.contains("only to clients with a token"))
    #expect(!page.contains(">42<"))
  }

  /// Numbers stand for themselves there, so that a secret of equal bytes shows.
  @Test func `a configuration that somebody prints shows no secret`() throws {
    let key = try #require(ClusterKey([UInt8](repeating: 119, count: ClusterKey.size)))
    let keys = try #require(KeyRing([key]))
    let any = Address(ipv4: 0, port: 0)
    var configuration = AgentConfiguration(bind: any, http: any, name: "n")
    configuration.keys = keys
    configuration.access = AccessRules(tokens: Self.all)
    var text = "\(configuration)\n\(String(reflecting: configuration))\n"
    dump(configuration, to: &text)
    #expect(text.contains("AccessToken") && text.contains("ClusterKey"))
    #expect(!text.contains("119, 119") && !text.contains("- 119"))
  }
}

@Suite struct TokenFileTests {
  private static let good = "abcdefghijklmnopqrstuv"

  @Test func `a file has a scope and a token on each line`() throws {
    let text = "\u{FEFF}# ours\r\n\nread \(Self.good)\r\n\twrite   \(Self.good)+/=\n"
    let tokens = try TokenFile.tokens(in: Array(text.utf8))
    #expect(tokens.map(\.scope) == [.read, .write])
    #expect(tokens.map { $0.bytes.count } == [22, 25])
  }

  @Test(arguments: [
    ("", "has no token"), ("# read \(good)", "has no token"), (good, "line 1 is not a scope and a token"),
    ("\nwrites \(good)", "line 2 is not"), ("read \(good) x", "line 1 is not"), ("read short", "has 5 characters"),
    ("read \(good)\"", "no request may carry"), ("read " + String(repeating: "x", count: 257), "has 257 characters"),
    ("read " + String(repeating: "aF0", count: 10), "has 30 hexadecimal digits"),
  ])
  func `an error names the line, and never the token`(text: String, problem: String) {
    let found = #expect(throws: SecretProblem.self) { try TokenFile.tokens(in: Array(text.utf8)) }
    #expect(found?.problem.contains(problem) == true)
    #expect(found.map { "\($0)".contains(Self.good) } == false)
  }
}
