// A request that names a cluster is only for nodes of that cluster, and every notify of a node names its own.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads) struct OtherClusterTests {
  @Test func `a notify reaches a node of its own cluster, and no other`() async throws {
    let name = "prod & ü+1"
    let (own, other) = (try await RunningNode("own", cluster: name), try await RunningNode("other", cluster: "staging"))
    let node = try await RunningNode("writer", cluster: name, options: ["--notify", "\(own.http),\(other.http)"])
    #expect(try await node.get("/notify/777/1") == "")
    try await eventually("777 in the same cluster") { try await own.get("/get") == "777" }
    let counted = /unum_http_requests_total\{route="notify",\w+="409"\} (\d+)/
    let refused = { try await other.get("/metrics")?.firstMatch(of: counted).flatMap { Int($0.output.1) } ?? 0 }
    let before = try await refused()
    try await eventually("one more refusal") { try await refused() > before }
    #expect(try await other.get("/get") == "42")
  }

  @Test func `another name is refused before a token is asked for, and our name stays secret`() async throws {
    let file = FileManager.default.temporaryDirectory.appendingPathComponent("unum-\(UUID().uuidString)").path
    let token = String(repeating: "w", count: 24)
    let tokens = Data("write \(token)\nread \(String(repeating: "r", count: 24))\n".utf8)
    try #require(FileManager.default.createFile(atPath: file, contents: tokens, attributes: [.posixPermissions: 0o600]))
    defer { try? FileManager.default.removeItem(atPath: file) }
    let node = try await RunningNode("guarded", cluster: "staging", options: ["--token-file", file])
    let ask = { (target: String, options: [String]) in
      try await Running.curl(["-w", " %{http_code}"] + options, "http://\(node.http)\(target)").standardOutput
    }
    for target in ["/notify/7/7?", "/set/7?", "/get?", "/watch?", "/readyz?", "/get?cluster=staging&"] {
      let answer = try await ask(target + "cluster=production&format=json", [])
      #expect(answer.hasSuffix(" 409") && answer.contains(#""reason":"other_cluster""#), "\(target): \(answer)")
      #expect(!answer.contains("staging"))
    }
    #expect(try await ask("/notify/7/7?cluster=staging", []).hasSuffix(" 401"))
    let writer = ["-H", "Authorization: Bearer \(token)"]
    #expect(try await ask("/set/7?cluster=", writer).hasSuffix(" 409"))
    #expect(try await ask("/get?cluster=staging", writer) == "42 200")
    #expect(try await ask("/set/5?cluster=staging", writer) == "5 200")
  }
}
