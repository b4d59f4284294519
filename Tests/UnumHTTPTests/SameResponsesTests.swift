// All requests take the same code path through the routes. So a response depends neither on which server has read the
// request, nor on header fields that no route reads.

import Foundation
import Hummingbird
import Logging
import NIOConcurrencyHelpers
import NIOCore
import SocketFixtures
import TestHelpers
import Testing
import Unum
import UnumHummingbird
import UnumText

@testable import UnumHTTP

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct SameResponsesTests {
  /// A request, and the status that it must get.
  private struct Row {
    let line: String
    let fields: [String]
    let body: String
    let status: Int

    init(_ line: String, _ fields: [String] = [], body: String = "", status: Int) {
      self.line = line
      self.fields = fields
      self.body = body
      self.status = status
    }
  }

  private static let token = String(repeating: "w", count: 24)
  private static let authorization = "Authorization: Bearer \(token)"
  private static let json = "Accept: application/json"
  /// A generation in the year 2096, which no write of this test reaches.
  private static let future = 4_000_000_000_000_000
  private static let flags = "POST /ofrep/v1/evaluate/flags"
  private static let user = #"{"context":{"targetingKey":"user-1234"}}"#

  /// The order matters, because later rows depend on the stamps that earlier rows write.
  private static let rows: [Row] = [
    Row("GET /get", status: 200),
    Row("GET //get/?_=1", [json], status: 200),
    Row("HEAD /get?format=json", status: 200),

    // This notify wins, because nobody has written yet. The one further down loses.
    Row("POST /notify/7/777", [authorization], status: 200),

    // Writes, and their methods.
    Row("GET /set/5", status: 401),
    Row("GET /set/5", ["Authorization: Bearer wrong", json], status: 401),
    Row("GET /set/5", [authorization], status: 200),
    Row("PUT /set/%2B6", [authorization, json], status: 200),
    Row("POST /set", [authorization], body: " 50\n", status: 200),
    Row("POST /set", [authorization], status: 400),
    Row("POST /set/1/2", [authorization, json], status: 400),
    Row("GET /set", [authorization], status: 405),
    Row("HEAD /set/5", [authorization], status: 405),
    Row("DELETE /get", [json], status: 405),
    Row("OPTIONS /set/5", status: 200),
    // These three need voters, which this node lacks.
    Row("POST /set/bit-3/on", [authorization], status: 400),
    Row("POST /add/1", [authorization], status: 400),
    Row("POST /set/1", [authorization, #"If-Match: "0.42""#], status: 400),

    // Conditions and query parameters. `HELD` stands for the stamp that the node holds.
    Row("GET /get", [#"If-None-Match: "1.5""#, #"If-None-Match: "HELD""#], status: 304),
    Row("GET /get?after=HELD&wait=1ms", status: 204),
    Row("GET /get?after=1.5&wait=1s", status: 200),
    // The node is behind the stamp that these two clients have seen.
    Row("GET /get?seen=\(future).7", status: 503),
    Row("POST /set/1?seen=\(future).7", [authorization], status: 503),
    Row("GET /get?seen=x", status: 400),
    // A misspelt parameter, and a repeated one.
    Row("GET /get?sen=1.5", status: 400),
    Row("GET /get?seen=1.5&seen=1.5", status: 400),
    Row("GET /get?cluster=an+other", [json], status: 409),
    // This is "unum", the node's own cluster.
    Row("GET /get?cluster=%75num", status: 200),
    Row("POST /notify/50/20?notifier=a%20b", [authorization], status: 200),
    Row("POST /notify/1", [authorization], status: 400),
    Row("POST /set/50?wait=1", [authorization], status: 200),
    Row("GET /set/1", [authorization, "Sec-Fetch-Site: cross-site"], status: 403),

    // Cross-origin requests.
    Row("GET /get", ["Origin: https://shop.example"], status: 200),
    Row("OPTIONS /get", ["Origin: https://shop.example", "Access-Control-Request-Headers: a, b"], status: 200),

    // Feature flags. A rollout needs the user from the body; a bit ignores the body.
    Row("\(flags)/rollout", body: user, status: 200),
    Row("\(flags)/rollout", status: 400),
    Row("\(flags)/rollout", body: "{", status: 400),
    Row("\(flags)/bit-1", body: "{", status: 200),
    Row("\(flags)/bit-64", status: 404),
    Row(flags, body: user, status: 200),
    Row(flags, body: "{}", status: 200),

    Row("GET /livez", [json], status: 200),
    Row("GET /readyz", status: 200),
    Row("GET /", status: 200),
    Row("GET /history", status: 401),
  ]

  private static let form = [authorization, "Content-Type: application/x-www-form-urlencoded"]
  private static let multipart = [authorization, "Content-Type: multipart/form-data; boundary=b"]
  private static let text = [authorization, "Content-Type: text/plain"]

  /// A form is refused if it has a field that belongs in the query. Bodies that only resemble such a form are accepted.
  private static let formRows: [Row] = [
    Row("POST /set/5", form, body: "force&for=30m", status: 400),
    Row("POST /set/5", form, body: "why=a b&force", status: 400),
    Row("POST /set/5", form, body: "%66orce\r\n", status: 400),
    Row("POST /set/bit-3/on", form, body: "cluster=other", status: 400),
    Row("POST /set/5", form, body: #"{"a":1}&for=30m"#, status: 400),
    Row("POST /set/5", text, body: "a=1&wait=all", status: 400),
    Row("POST /notify/1/99", form, body: "for=1h&then=0", status: 400),
    Row("GET /get", form, body: "linearizable", status: 400),
    Row(flags, form, body: "cluster=other", status: 400),
    Row("POST /set/5", multipart, body: multipartBody(#"name="a""#, #"name="force""#), status: 400),
    Row("POST /set/5", multipart, body: multipartBody("NAME=for"), status: 400),
    Row("POST /set/5", text, body: "for=30m&why=shop closed", status: 400),
    Row("POST /set/5", form, body: #"{"a":1}&for="30m""#, status: 400),
    Row("POST /set/5", text, body: "for the night", status: 200),
    Row("POST /set/5", multipart, body: multipartBody(#"filename="force"; name="a""#), status: 200),
    Row("POST /set/5", form, body: "forced=1&text=force&a=%26for%3D1", status: 200),
    Row("POST /set/5", form, body: #" {"cluster":"a","link":"http://a/?b&cluster=c&for=1"}"# + "\n", status: 200),
    Row("POST /set/5", text, body: "See http://a/?b&cluster=c", status: 200),
  ]

  /// A body with one part for each of these `Content-Disposition` parameters.
  private static func multipartBody(_ parameters: String...) -> String {
    // Each part's content resembles a form with `for`, and must be ignored.
    let parts = parameters.map { "--b\r\nContent-Disposition: form-data; \($0)\r\n\r\na&for=1\r\n" }
    return parts.joined() + "--b--\r\n"
  }

  private let node: UnumNode
  private let otherNode: UnumNode
  private var access: UnumRoutes.Configuration

  init() throws {
    node = UnumNode(configuration: .test(), logger: Log().logger)
    otherNode = UnumNode(configuration: .test(), logger: Log().logger)
    access = UnumRoutes.Configuration(tokens: try AccessTokens(text: "write \(Self.token)"))
    access.allowedOrigins = ["https://shop.example"]
    access.disconnectDetectionDelay = .longerThanAnyTest
  }

  /// Sends all rows and checks their statuses. Returns the responses as text, with sorted fields and without times.
  private func responses(of node: UnumNode, atPort port: Int, adding extraFields: [String] = []) async throws
    -> [String]
  {
    var responses: [String] = []
    for row in Self.rows + Self.formRows {
      let held = node.heldStamp.text
      let fields = extraFields + row.fields.map { $0.replacing("HELD", with: held) } + extraFields
      let response = try await RawResponse(
        to: row.line.replacing("HELD", with: held), fields, body: row.body, atPort: port)
      #expect(response.status == row.status, "\(row): \(response)")
      let lines = response.head.components(separatedBy: "\r\n").filter { !$0.hasPrefix("Date: ") }
      responses.append(Self.withoutTimes("\(row.line): \(lines.sorted()) \(response.body)", of: node.heldStamp))
    }
    let tooLong = try await RawResponse(
      to: "POST /set/1", extraFields, body: String(repeating: " ", count: 65_537), atPort: port)
    tooLong.expect(status: 413, containing: "65536 for writes")
    return responses
  }

  /// Each node takes its generations from the clock, so they differ between two nodes that get the same writes.
  private static func withoutTimes(_ text: String, of held: Stamp) -> String {
    guard held != .initial else { return text }
    return text.replacing("\(held.generation)", with: "GENERATION")
      .replacing(Timestamp(microseconds: held.generation).text, with: "TIME")
  }

  private func responsesOfServer(of node: UnumNode, adding extraFields: [String] = []) async throws -> [String] {
    let server = UnumServer(node: node, configuration: .init(address: "127.0.0.1:0", routes: access))
    let running = Task { try await server.run() }
    defer { running.cancel() }
    try await node.waitUntilReady()
    let address = try #require(server.address)
    return try await responses(of: node, atPort: Int(address.port), adding: extraFields)
  }

  @Test func `the server and the mounted routes give the same responses`() async throws {
    let router = Router(context: UnumRequestContext.self)
    UnumRoutes(node: otherNode, configuration: access).add(to: router)
    let boundPort = NIOLockedValueBox<Int?>(nil)
    let application = Application(
      router: router, configuration: .init(address: .hostname("127.0.0.1", port: 0)), services: [otherNode],
      onServerRunning: { channel in boundPort.withLockedValue { $0 = channel.localAddress?.port } },
      logger: Log().logger)
    let running = Task { try await application.run() }
    defer { running.cancel() }
    try await otherNode.waitUntilReady()
    let port = try await waitFor("the server listens") { boundPort.withLockedValue { $0 } }

    let fromMountedRoutes = try await responses(of: otherNode, atPort: port)
    let fromServer = try await responsesOfServer(of: node)

    for (expected, actual) in zip(fromServer, fromMountedRoutes) { #expect(actual == expected) }

    // HEAD of a stream is checked for the mounted routes only.
    let stream = try await RawResponse(to: "HEAD /watch", [], atPort: port)
    #expect(stream.status == 204)
    #expect(stream.body.isEmpty)
    #expect(!stream.head.contains("Content-Length"))
  }

  @Test func `fields that no route reads change no response`() async throws {
    let extraFields = [
      "traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "X-Request-Id: 5f0c7f0e", "Cookie: a=b",
      "Accept-Encoding: gzip", "Acceptance: application/json", "X-Origin: http://a", "Hosts: b", "If-Matches: *",
    ]

    let withExtraFields = try await responsesOfServer(of: otherNode, adding: extraFields)
    let plain = try await responsesOfServer(of: node)

    for (expected, actual) in zip(plain, withExtraFields) { #expect(actual == expected) }
  }

  @Test(arguments: [Stamp.initial, Stamp(generation: .max, value: .min)])
  func `the JSON of a stamp is what Codable makes`(stamp: Stamp) {
    #expect(RouteResponse(stamp, .json).body == JSON.text(stamp) + "\n")
  }

  @Test func `a prepared response is rebuilt only for another stamp, state or format`() {
    let prepared = PreparedResponses(cluster: "unum")
    var buildCount = 0
    func body(_ format: ResponseFormat, generation: UInt64, state: Readiness = .ready) -> String {
      let stamp = Stamp(generation: generation, value: 5)
      let response = prepared.response(.value(isJSON: format == .json), at: stamp, in: state) {
        buildCount += 1
        return RouteResponse("build \(buildCount)")
      }
      return response.body
    }

    #expect(body(.text, generation: 1) == "build 1")
    #expect(body(.json, generation: 1) == "build 2")
    #expect(body(.text, generation: 1) == "build 1")
    #expect(body(.text, generation: 2) == "build 3")
    #expect(body(.json, generation: 2) == "build 4")
    #expect(body(.json, generation: 2, state: .cutOff) == "build 5")
    #expect(body(.text, generation: 2, state: .cutOff) == "build 6")
  }
}
