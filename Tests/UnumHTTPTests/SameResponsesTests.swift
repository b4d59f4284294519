// A request has one way through the routes. So its response depends neither on the server that has read it, nor on
// fields that no route reads.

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
  private typealias Row = (status: Int, line: String, fields: [String], body: String)

  private static let token = String(repeating: "w", count: 24)
  private static let writer = "Authorization: Bearer \(token)"
  private static let json = "Accept: application/json"
  private static let flags = "POST /ofrep/v1/evaluate/flags"
  private static let user = #"{"context":{"targetingKey":"user-1234"}}"#

  /// In this order, because the writes count.
  private static let rows: [Row] = [
    (200, "GET /get", [], ""), (200, "GET //get/?_=1", [json], ""), (200, "HEAD /get?format=json", [], ""),
    (401, "GET /set/5", [], ""), (401, "GET /set/5", ["Authorization: Bearer wrong", json], ""),
    (200, "GET /set/5", [writer], ""), (200, "PUT /set/%2B6", [writer, json], ""),
    (200, "POST /set", [writer], " 50\n"),
    (400, "POST /set", [writer], ""), (400, "POST /set/1/2", [writer, json], ""), (405, "GET /set", [writer], ""),
    (405, "HEAD /set/5", [writer], ""), (405, "DELETE /get", [json], ""), (200, "OPTIONS /set/5", [], ""),
    (400, "POST /add/1", [writer], ""), (400, "POST /set/1", [writer, #"If-Match: "3.50""#], ""),
    (304, "GET /get", [#"If-None-Match: "1.5""#, #"If-None-Match: "3.50""#], ""),
    (204, "GET /get?after=3.50&wait=1ms", [], ""), (200, "GET /get?after=1.5&wait=1s", [], ""),
    (503, "GET /get?seen=9.7", [], ""), (503, "POST /set/1?seen=9.7", [writer], ""), (400, "GET /get?seen=x", [], ""),
    (400, "GET /get?sen=1.5", [], ""), (400, "GET /get?seen=1.5&seen=1.5", [], ""),
    (409, "GET /get?cluster=an+other", [json], ""), (200, "GET /get?cluster=%75num", [], ""),
    (200, "POST /notify/50/20?notifier=a%20b", [writer], ""), (400, "POST /notify/1", [writer], ""),
    (200, "POST /set/50?wait=1", [writer], ""), (403, "GET /set/1", [writer, "Sec-Fetch-Site: cross-site"], ""),
    (200, "GET /get", ["Origin: https://shop.example"], ""),
    (200, "OPTIONS /get", ["Origin: https://shop.example", "Access-Control-Request-Headers: a, b"], ""),
    (200, "\(flags)/rollout", [], user), (400, "\(flags)/rollout", [], ""), (400, "\(flags)/rollout", [], "{"),
    (200, "\(flags)/bit-1", [], "{"), (404, "\(flags)/bit-64", [], ""), (200, flags, [], user), (200, flags, [], "{}"),
    (200, "GET /livez", [json], ""), (200, "GET /readyz", [], ""), (200, "GET /", [], ""),
    (401, "GET /history", [], ""),
  ]

  private static let form = [writer, "Content-Type: application/x-www-form-urlencoded"]
  private static let multipart = [writer, "Content-Type: multipart/form-data; boundary=b"]
  private static let text = [writer, "Content-Type: text/plain"]

  /// Forms with a field that belongs in the query, and bodies that only resemble them.
  private static let bodies: [Row] = [
    (400, "POST /set/5", form, "force&for=30m"), (400, "POST /set/5", form, "why=a b&force"),
    (400, "POST /set/5", form, "%66orce\r\n"), (400, "POST /set/bit-3/on", form, "cluster=other"),
    (400, "POST /set/5", form, #"{"a":1}&for=30m"#), (400, "POST /set/5", text, "a=1&wait=all"),
    (400, "POST /notify/1/99", form, "for=1h&then=0"), (400, "GET /get", form, "linearizable"),
    (400, flags, form, "cluster=other"), (400, "POST /set/5", multipart, parts(#"name="a""#, #"name="force""#)),
    (400, "POST /set/5", multipart, parts("NAME=for")), (400, "POST /set/5", text, "for=30m&why=shop closed"),
    (400, "POST /set/5", form, #"{"a":1}&for="30m""#), (200, "POST /set/5", text, "for the night"),
    (200, "POST /set/5", multipart, parts(#"filename="force"; name="a""#)),
    (200, "POST /set/5", form, "forced=1&text=force&a=%26for%3D1"),
    (200, "POST /set/5", form, #" {"cluster":"a","link":"http://a/?b&cluster=c&for=1"}"# + "\n"),
    (200, "POST /set/5", text, "See http://a/?b&cluster=c"),
  ]

  private static func parts(_ names: String...) -> String {
    names.map { "--b\r\nContent-Disposition: form-data; \($0)\r\n\r\na&for=1\r\n" }.joined() + "--b--\r\n"
  }

  private let node: UnumNode
  private let otherNode: UnumNode
  private var access: UnumRoutes.Configuration

  init() throws {
    node = UnumNode(configuration: .test(), logger: Log().logger)
    otherNode = UnumNode(configuration: .test(), logger: Log().logger)
    access = UnumRoutes.Configuration(tokens: try AccessTokens(text: "write \(Self.token)"))
    access.allowedOrigins = ["https://shop.example"]
    access.disconnectDetectionDelay = .unreached
  }

  /// All responses, without their dates and with their fields in order.
  private func responses(atPort port: Int, adding unknown: [String] = []) async throws -> [String] {
    var responses: [String] = []
    for row in Self.rows + Self.bodies {
      let response = try await RawResponse(to: row.line, unknown + row.fields + unknown, body: row.body, atPort: port)
      #expect(response.status == row.status, "\(row): \(response)")
      let lines = response.head.components(separatedBy: "\r\n").filter { !$0.hasPrefix("Date: ") }
      responses.append("\(row.line): \(lines.sorted()) \(response.body)")
    }
    let tooLong = try await RawResponse(
      to: "POST /set/1", unknown, body: String(repeating: " ", count: 4097), atPort: port)
    #expect(tooLong.has(413, "the limit is 4096 bytes"))
    return responses
  }

  private func responsesOfServer(of node: UnumNode, adding unknown: [String] = []) async throws -> [String] {
    let server = UnumServer(node: node, configuration: .init(address: "127.0.0.1:0", routes: access))
    let running = Task { try await server.run() }
    defer { running.cancel() }
    try await node.waitUntilReady()
    return try await responses(atPort: Int(try #require(server.address).port), adding: unknown)
  }

  @Test func `the server and the mounted routes give the same responses`() async throws {
    let router = Router()
    UnumRoutes(node: otherNode, configuration: access).add(to: router)
    let port = NIOLockedValueBox<Int?>(nil)
    let application = Application(
      router: router, configuration: .init(address: .hostname("127.0.0.1", port: 0)), services: [otherNode],
      onServerRunning: { channel in port.withLockedValue { $0 = channel.localAddress?.port } }, logger: Log().logger)
    let running = Task { try await application.run() }
    defer { running.cancel() }
    try await otherNode.waitUntilReady()
    let mounted = try await responses(atPort: waitFor("the server listens") { port.withLockedValue { $0 } })
    let stream = try await RawResponse(to: "HEAD /watch", [], body: "", atPort: #require(port.withLockedValue { $0 }))
    #expect(stream.status == 204)
    #expect(stream.body.isEmpty)
    #expect(!stream.head.contains("Content-Length"))
    for (own, other) in zip(try await responsesOfServer(of: node), mounted) { #expect(own == other) }
  }

  @Test func `fields that no route reads change no response`() async throws {
    let unknown = [
      "traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "X-Request-Id: 5f0c7f0e", "Cookie: a=b",
      "Accept-Encoding: gzip", "Acceptance: application/json", "X-Origin: http://a", "Hosts: b", "If-Matches: *",
    ]
    let changed = try await responsesOfServer(of: otherNode, adding: unknown)
    for (plain, other) in zip(try await responsesOfServer(of: node), changed) { #expect(plain == other) }
  }

  @Test(arguments: [Stamp.initial, Stamp(generation: .max, value: .min)])
  func `the JSON of a stamp is what Codable makes`(stamp: Stamp) {
    #expect(RouteResponse(stamp, .json).body == JSON.text(stamp) + "\n")
  }

  @Test func `a prepared response is made again for another stamp, state or kind, and only then`() {
    let prepared = PreparedResponses()
    var made = 0
    func ask(_ format: ResponseFormat, _ generation: UInt64, _ state: Readiness) -> String {
      prepared.response(.value(isJSON: format == .json), at: Stamp(generation: generation, value: 5), in: state) {
        made += 1
        return RouteResponse("\(made)")
      }.body
    }
    let bodies = [
      ask(.text, 1, .ready), ask(.json, 1, .ready), ask(.text, 1, .ready), ask(.text, 2, .ready),
      ask(.json, 2, .ready), ask(.json, 2, .alone), ask(.text, 2, .alone),
    ]
    #expect(bodies == ["1", "2", "1", "3", "4", "5", "6"])
  }
}
