// The page. `Tests/Page/run` uses it in a real browser.

import Foundation
import NIOConcurrencyHelpers
import NIOEmbedded
import Testing

@testable import Unum
@testable import UnumCore

@Suite(.ownThreads) struct PageTests {
  private let backend = FakeBackend()

  private func get(_ path: String, accept: String) throws -> String {
    try TestConnection(backend).exchange("GET \(path) HTTP/1.1\r\nHost: localhost\r\nAccept: \(accept)\r\n\r\n")
  }

  private func page() throws -> String {
    try get("/", accept: "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8")
  }

  @Test func `a browser gets a page, curl a text, and a tool the description`() throws {
    #expect(try page().contains("Content-Type: text/html"))
    let text = try get("/", accept: "*/*")
    #expect(text.contains("Content-Type: text/plain") && body(text).contains("one integer: 42 now"))
    for route in Route.allCases where route != .other { #expect(text.contains(route.path), "\(route)") }
    #expect(try get("/", accept: "application/json").contains("\"openapi\": \"3.1.0\""))
    #expect(try get("/?format=text", accept: "text/html").contains("Content-Type: text/plain"))
  }

  @Test func `the page shows everything without a script, and is small`() throws {
    backend.state.withLockedValue { state in
      state.stamp = Stamp(generation: 7, value: -5)
      state.members = (1...5).map { FakeBackend.member("node\($0)", $0, isSelf: $0 == 1) }
      state.lines = [LoggedLine(number: 1, time: 0, level: "info", message: "Ready: this is the first node")]
    }
    let text = try page()
    for piece in [">-5<", "Generation 7", "node5", "10.0.0.3:7946", "Ready: this is the first node"] {
      #expect(text.contains(piece), "\(piece)")
    }
    #expect(text.utf8.count <= 40_000)
    #expect(!text.contains("{{") && !text.contains("}}"))
    #expect(!text.contains("http://") || text.ranges(of: "http://").count == text.ranges(of: "http://www.w3.org").count)
  }

  @Test func `a stranger's text never becomes markup in the page`() throws {
    backend.state.withLockedValue { state in
      state.members = [FakeBackend.member("<script>alert('1')</script>&\"", 1)]
      state.lines = [LoggedLine(number: 1, time: 0, level: "info", message: "</li><img src=x>")]
    }
    let text = try page()
    #expect(!text.contains("<script>") && !text.contains("<img"))
    #expect(text.contains("&lt;script&gt;alert(&#39;1&#39;)&lt;/script&gt;&amp;&quot;"))
  }

  @Test func `only the page's own script runs, thanks to a nonce that nobody can guess`() throws {
    let nonces = try (0..<2).map { _ in
      let text = try page()
      let policy = try #require(text.firstMatch(of: /Policy: default-src 'none'; script-src 'nonce-(\w+)'/))
      let nonce = String(policy.output.1)
      #expect(text.ranges(of: "nonce=\"\(nonce)\"").count == 2 && nonce.count > 20)
      return nonce
    }
    #expect(nonces[0] != nonces[1])
  }

  @Test func `the log comes over the stream, each line once`() throws {
    let line = { (number: UInt64) in LoggedLine(number: number, time: 0, level: "notice", message: "line \(number)") }
    backend.change { $0.lines = [line(1), line(2)] }
    let connection = try TestConnection(backend)
    let first = try connection.exchange(request("GET /watch?log"))
    #expect(first.contains(#"data: {"time":"1970-01-01T00:00:00.000Z","level":"notice","message":"line 2"}"#))
    #expect(first.ranges(of: "event: log").count == 2)
    backend.change { $0.lines = [line(2), line(3)] }
    connection.channel.embeddedEventLoop.advanceTime(by: TurnQueue.pause)
    let next = try connection.answers()
    #expect(next.ranges(of: "event: log").count == 1 && next.contains("line 3"))
    let silent = try TestConnection(backend).exchange(request("GET /watch"))
    #expect(!silent.contains("event: log"))
  }
}
