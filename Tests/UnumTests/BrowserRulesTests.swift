// What a browser may ask of a node, as a table: method, what the browser says, and the name that it used.

import NIOConcurrencyHelpers
import NIOEmbedded
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads) struct BrowserRulesTests {
  private let backend = FakeBackend()

  private func ask(_ line: String, host: String, _ fields: [String]) throws -> Int? {
    let connection = try TestConnection(backend, browsers: BrowserRules(names: ["Node1", "unum.example"]))
    let text = "\(line) HTTP/1.1\r\nHost: \(host)\r\n" + fields.map { $0 + "\r\n" }.joined() + "\r\n"
    return statuses(try connection.exchange(text)).first
  }

  private static let writes = ["GET /set/5", "POST /set/5", "PUT /set/5", "POST /notify/5/9", "GET /notify/5/9"]
  private static let reads = ["GET /get", "HEAD /get", "GET /members", "GET /readyz", "GET /metrics"]

  /// What a browser says, and whether a write that comes with it is the user's own.
  private static let cases: [(fields: [String], mayWrite: Bool)] = [
    (["Sec-Fetch-Site: same-origin"], true), (["Sec-Fetch-Site: none"], true),
    (["Sec-Fetch-Site: same-site"], false), (["Sec-Fetch-Site: cross-site"], false), (["Sec-Fetch-Site: x"], false),
    (["Origin: http://HOST"], true), (["Origin: https://HOST"], true), (["Origin: http://evil.example"], false),
    (["Origin: null"], false), (["Origin: http://HOST.evil.example"], false), (["Origin: http://user@HOST"], false),
    (["Sec-Fetch-Site: same-origin", "Origin: http://HOST"], true),
    (["Sec-Fetch-Site: same-origin", "Origin: http://evil.example"], false),
    (["Sec-Fetch-Site: none", "Sec-Purpose: prefetch"], false),
    (["Sec-Fetch-Site: none", "Sec-Purpose: prefetch;prerender"], false),
    (["Purpose: prefetch"], false), (["X-Purpose: preview"], false), (["X-Moz: prefetch"], false),
    (["sec-fetch-site:  cross-site  "], false),
  ]

  @Test func `a write counts only from the node's own page or the user's hand`() throws {
    for (fields, mayWrite) in BrowserRulesTests.cases {
      for line in BrowserRulesTests.writes {
        backend.state.withLockedValue { $0.stamp = .initial }
        let fields = fields.map { $0.replacing("HOST", with: "10.0.0.1") }
        #expect(try ask(line, host: "10.0.0.1", fields) == (mayWrite ? 200 : 403), "\(line) \(fields)")
        #expect((backend.published == .initial) == !mayWrite, "\(line) \(fields)")
      }
      for line in BrowserRulesTests.reads {
        let fields = fields.map { $0.replacing("HOST", with: "10.0.0.1") }
        #expect(try ask(line, host: "10.0.0.1", fields) == 200, "\(line) \(fields)")
      }
    }
  }

  @Test func `a name that others could point at this node is not accepted`() throws {
    let ours = [
      "127.0.0.1:8080", "10.0.0.1", "[::1]:8080", "localhost", "LOCALHOST:8080", "a.localhost", "node1", "NODE1:8080",
      "unum.example",
    ]
    let foreign = ["evil.example", "node1.evil.example", "localhost.evil.example", "node2", "", "unum.example."]
    for line in BrowserRulesTests.writes + BrowserRulesTests.reads {
      for host in ours { #expect(try ask(line, host: host, ["Sec-Fetch-Site: same-origin"]) == 200, "\(line) \(host)") }
      for host in foreign {
        #expect(try ask(line, host: host, ["Sec-Fetch-Site: same-origin"]) == 421, "\(line) \(host)")
      }
    }
  }

  @Test func `a monitor that passes for a browser may ask under any name whether a node is ready`() throws {
    for (line, status) in [("GET /readyz", 200), ("GET /livez", 200), ("GET /get", 421)] {
      let agent = "User-Agent: Mozilla/5.0 (compatible; Monitor)"
      #expect(try ask(line, host: "evil.example", [agent]) == status, "\(line)")
    }
  }

  /// To an address that it does not trust, which is any but HTTPS and loopback, a browser sends a GET without a word on
  /// where it comes from.
  @Test func `a browser that does not say which site is asking may read, but needs an origin to write`() throws {
    let agent = "User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"
    for line in BrowserRulesTests.writes {
      #expect(try ask(line, host: "10.0.0.1", [agent]) == 403)
      #expect(try ask(line, host: "10.0.0.1", [agent, "Origin: http://10.0.0.1"]) == 200)
      #expect(try ask(line, host: "evil.example", [agent, "Origin: http://evil.example"]) == 421)
    }
    for line in BrowserRulesTests.reads { #expect(try ask(line, host: "10.0.0.1", [agent]) == 200) }
    #expect(try ask("GET /members", host: "evil.example", [agent]) == 421)
    #expect(try ask("GET /set/5", host: "node7", ["User-Agent: Mozilla/5.0 (Windows NT) WindowsPowerShell/5.1"]) == 200)
  }

  /// Firefox and Safari let a page choose its User-Agent and the value of Accept-Language, but not leave out the
  /// latter.
  @Test func `a page that hides its browser's name cannot ask under a name of its own`() throws {
    for language in ["Accept-Language: en-US", "Accept-Language: *", "Accept-Language:"] {
      let fields = ["User-Agent: curl/8", language]
      for line in BrowserRulesTests.writes + ["GET /get", "GET /members"] {
        #expect(try ask(line, host: "evil.example", fields) == 421, "\(line) \(language)")
        #expect(try ask(line, host: "10.0.0.1", fields) == 200, "\(line) \(language)")
        #expect(try ask(line, host: "node1", fields) == 200, "\(line) \(language)")
        // Node.js sends this.
        #expect(try ask(line, host: "node7", fields + ["Sec-Fetch-Mode: cors"]) == 200, "\(line) \(language)")
      }
    }
  }

  @Test func `clients other than browsers are not affected`() throws {
    for host in ["evil.example", "node7", "10.0.0.1:8080", ""] {
      for line in BrowserRulesTests.writes + BrowserRulesTests.reads {
        #expect(try ask(line, host: host, ["User-Agent: curl/8", "Accept: */*"]) == 200)
      }
    }
  }

  @Test func `ports are part of an origin`() throws {
    #expect(try ask("POST /set/5", host: "10.0.0.1:8080", ["Origin: http://10.0.0.1:8080"]) == 200)
    #expect(try ask("POST /set/5", host: "10.0.0.1:8080", ["Origin: http://10.0.0.1:8081"]) == 403)
    #expect(try ask("POST /set/5", host: "10.0.0.1:8080", ["Origin: http://10.0.0.1"]) == 403)
    #expect(try ask("POST /set/5", host: "10.0.0.1:80", ["Origin: http://10.0.0.1"]) == 200)
    #expect(try ask("POST /set/5", host: "10.0.0.1", ["Origin: https://10.0.0.1:443"]) == 200)
  }

  /// The fields of a read that was allowed are remembered, and the next line may be a write.
  @Test func `a write on a kept connection is judged like the first request`() throws {
    let connection = try TestConnection(backend)
    let fields = "Sec-Fetch-Site: cross-site"
    let text = try (0..<3).map { _ in try connection.exchange(request("GET /get", fields)) }.joined()
    let write = try connection.exchange(request("GET /set/5", fields))
    #expect(statuses(text + write) == [421, 421, 421, 421])
    let near = "GET /get HTTP/1.1\r\nHost: 10.0.0.1\r\n\(fields)\r\n\r\n"
    let answers = try connection.exchange(near + near + near.replacing("/get", with: "/set/5"))
    #expect(statuses(answers) == [200, 200, 403])
    #expect(backend.published == .initial)
  }

  @Test func `an error says what to do`() throws {
    let connection = try TestConnection(backend)
    let other = try connection.exchange(request("GET /get", "Sec-Fetch-Site: none"))
    #expect(body(other).contains("\"a\"") && body(other).contains("--allowed-host (ALLOWED_HOSTS)"))
    for (field, reason) in [
      ("Sec-Fetch-Site: cross-site", "a browser sent this for a page of another site"),
      ("Origin: http://evil.example", "a browser sent this for a page of http://evil.example"),
      ("Purpose: prefetch", "a browser asked in advance, before anybody clicked"),
    ] {
      let write = try connection.exchange("GET /set/5 HTTP/1.1\r\nHost: 10.0.0.1\r\n\(field)\r\n\r\n")
      #expect(body(write) == "Nothing was written: \(reason). Write with a program such as curl.\n")
    }
  }
}
