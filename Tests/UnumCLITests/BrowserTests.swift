// A running node and a browser, played by curl with the fields that browsers send.

import TestHelpers
import Foundation
import Testing

@Suite(.ownThreads) struct BrowserTests {
  @Test func `pages of other sites write nothing, and browsers ask only under the node's names`() async throws {
    let node = try await RunningNode("node1", options: ["--allowed-host", "unum.example"])
    let status = { (path: String, host: String, site: String) in
      let fields = ["-H", "Host: \(host)", "-H", "Sec-Fetch-Site: \(site)"]
      return try await Running.curl(
        ["-o", "/dev/null", "-w", "%{http_code}"] + fields, "http://\(node.http)\(path)"
      ).standardOutput
    }
    #expect(try await status("/set/666", "127.0.0.1", "cross-site") == "403")
    #expect(try await status("/set/666", "evil.example", "same-origin") == "421")
    #expect(try await node.get("/get") == "42")
    for name in ["127.0.0.1", "localhost", "node1", "unum.example"] {
      #expect(try await status("/get", name, "none") == "200", "\(name)")
    }
  }
}
