// The description of the HTTP interface for tools. `Tests/Page/run` has a real client follow it.

import Foundation
import NIOConcurrencyHelpers
import Testing

@testable import Unum
@testable import UnumCore

@Suite(.ownThreads) struct DescriptionTests {
  private let backend = FakeBackend()

  private func description() throws -> [String: Any] {
    try #require(try JSONSerialization.jsonObject(with: Data(PageText.openapi.utf8)) as? [String: Any])
  }

  @Test func `the description has every route with its methods`() throws {
    let paths = try #require(try description()["paths"] as? [String: [String: Any]])
    for route in Route.allCases where route != .other {
      let operations = paths.filter { path, _ in
        Route(path.dropFirst().split(separator: "/", omittingEmptySubsequences: false).map(String.init)) == route
      }.flatMap { $0.value.keys }
      // HEAD and OPTIONS are what HTTP says, and `parameters` is not a method.
      let expected = route.methods.filter { $0 != "HEAD" && $0 != "OPTIONS" }.map { $0.lowercased() }
      #expect(Set(operations).subtracting(["parameters"]) == Set(expected), "\(route)")
    }
  }

  @Test func `the description covers every key of our JSON`() throws {
    backend.state.withLockedValue { state in
      state.members = [FakeBackend.member("a", 1, isSelf: true)]
      state.losses = [LostWrite(write: .initial, winner: .initial, noticed: 1)]
    }
    let text = MembersText.json(backend.status())
    let keys = Set(text.matches(of: /"([a-z_]+)":/).map { String($0.output.1) })
    let described = PageText.openapi.matches(of: /"([a-z_]+)": \{/).map { String($0.output.1) }
    #expect(keys.subtracting(described) == [])
  }

  // MARK: Statuses and header fields

  /// What a client, or the state of a node, may be like.
  private struct Circumstance {
    var query = ""
    var fields = ""
    var host = "localhost"
    var hasTokens = false
    var limits = HTTPLimits()
    var change: @Sendable (inout FakeBackend.State) -> Void = { _ in }
  }

  private static let reader = AccessToken(.read, Array("rrrrrrrrrrrrrrrrrrrrrrrr".utf8))

  /// Together they get every status that a node gives to a request whose path and method are right.
  private static var circumstances: [Circumstance] {
    var crowded = HTTPLimits()
    crowded.watchers = 0
    let tooFew = Receipt(
      stamp: Stamp(generation: 1, value: 5), copies: 1, onDisk: 0, needed: 3, members: 5, behind: [],
      waited: .seconds(2),
      isSuperseded: false)
    return [
      Circumstance(), Circumstance { $0.replay = .done(Replay()) }, Circumstance { $0.replay = .busy },
      Circumstance(query: "?after=x&wait=x&last=x"), Circumstance(fields: "If-None-Match: \"0.42\"\r\n"),
      Circumstance(hasTokens: true),
      Circumstance(
        fields: "Authorization: Bearer \(String(decoding: reader.bytes, as: UTF8.self))\r\n", hasTokens: true),
      Circumstance(query: "?seen=0.42", fields: "Sec-Fetch-Site: cross-site\r\n"),
      Circumstance(fields: "Sec-Fetch-Site: cross-site\r\n", host: "evil"),
      Circumstance(query: "?seen=5.5") { $0.answer = .overloaded }, Circumstance(limits: crowded),
      Circumstance { $0.readiness = .starting }, Circumstance(query: "?wait=3") { $0.receipt = tooFew },
    ]
  }

  private func answer(_ method: String, _ path: String, _ circumstance: Circumstance) throws -> String {
    let backend = FakeBackend()
    backend.change(circumstance.change)
    let access = AccessRules(tokens: circumstance.hasTokens ? [Self.reader] : nil)
    let connection = try TestConnection(
      backend, limits: circumstance.limits, table: ConnectionTable(access: access, wall: { 0 }), from: "127.0.0.1")
    let body = path == "/set" ? "Content-Length: 1\r\n\r\n5" : "\r\n"
    return try connection.exchange(
      "\(method) \(path)\(circumstance.query) HTTP/1.1\r\nHost: \(circumstance.host)\r\n\(circumstance.fields)\(body)")
  }

  /// A response as the description has it, behind its reference if it is one.
  private func response(_ value: Any?, _ components: [String: [String: Any]]) throws -> [String: Any] {
    let response = try #require(value as? [String: Any])
    guard let name = (response["$ref"] as? String)?.split(separator: "/").last else { return response }
    return try #require(components["responses"]?[String(name)] as? [String: Any])
  }

  @Test func `the description has each status that a route answers with, and the fields that come with it`() throws {
    let description = try description()
    let components = try #require(description["components"] as? [String: [String: Any]])
    // These would be news to a client; all others are the same on every answer, or about the body.
    let telling = Set(try #require(components["headers"]).keys)
    var unseen = Set<String>()
    for (path, operations) in try #require(description["paths"] as? [String: [String: Any]]) {
      for (method, operation) in operations where method != "parameters" {
        let responses = try #require((operation as? [String: Any])?["responses"] as? [String: Any])
        let target = path.replacing("{value}", with: "5").replacing("{generation}", with: "1")
        let general = try #require(try response(responses["default"], components)["description"] as? String)
        var seen = Set<String>()
        for circumstance in Self.circumstances {
          let text = try answer(method.uppercased(), target, circumstance)
          let status = "\(try #require(statuses(text).first, "\(method) \(path): \(circumstance)"))"
          let isNamed = responses[status] != nil
          #expect(isNamed || general.contains(status), "\(method) \(path) answers \(status): \(circumstance)")
          if isNamed { seen.insert(status) }
          let described = try response(responses[isNamed ? status : "default"], components)["headers"] as? [String: Any]
          for field in telling where text.contains("\r\n\(field): ") {
            #expect(described?[field] != nil, "\(method) \(path) sends \(field) with \(status)")
          }
        }
        unseen.formUnion(Set(responses.keys).subtracting(seen + ["default"]).map { "\(method) \(path): \($0)" })
      }
    }
    #expect(unseen == [], "described, but no answer has it")
  }

  @Test func `the description has every status, and every field that only some answers have`() throws {
    let description = PageText.openapi
    for status in HTTPStatus.allCases {
      #expect(
        description.contains("\"\(status.rawValue)\"") || description.contains(" \(status.rawValue)"), "\(status)")
    }
    let httpError = HTTPError(.unauthorized, "", allow: "GET", retryAfter: 1)
    let fields = HTTPAnswer(httpError).fields.split(separator: "\r\n").map { $0.prefix { $0 != ":" } }
    for field in fields + ["WWW-Authenticate", "ETag", "Prefer", "If-None-Match", "Last-Event-ID"]
    where field != "Cache-Control" {
      #expect(description.contains("\"\(field)\""), "\(field)")
    }
  }
}
