// The text of a token file. What tokens allow is tested from outside, in `Tests/System`.

import Testing
import Unum
import UnumHTTP
import UnumText

struct AccessTokensTests {
  private static let good = "abcdefghijklmnopqrstuv"

  @Test func `a file has a scope and a token on each line`() throws {
    let text = "\u{FEFF}# ours\r\n\nread \(Self.good)\r\n\twrite   \(Self.good)+/=\n"
    let tokens = try AccessTokens.tokens(in: Array(text.utf8))
    #expect(tokens.map(\.scope) == [.read, .write])
    #expect(tokens.map { $0.bytes.count } == [22, 25])
  }

  @Test(arguments: [
    ("", "has no token"), ("# read \(good)", "has no token"), (good, "line 1 is not a scope and a token"),
    ("\nwrites \(good)", "line 2 is not"), ("read \(good) x y", "line 1 is not"),
    ("read \(good) \(good)", "is not a name"), ("read \(good) #ours", "is not a name"),
    ("read short", "has 5 characters"),
    ("read \(good)\"", "no request may carry"), ("read " + String(repeating: "x", count: 257), "has 257 characters"),
    ("read " + String(repeating: "aF0", count: 10), "has 30 hexadecimal digits"),
  ])
  func `an error names the line, and never the token`(text: String, problem: String) {
    let found = #expect(throws: SecretError.self) { try AccessTokens.tokens(in: Array(text.utf8)) }
    #expect(found?.problem.contains(problem) == true)
    #expect(found.map { "\($0)".contains(Self.good) } == false)
  }

  /// The letter w is the byte 119, which is how an array would show it.
  @Test func `a configuration that somebody prints shows no secret`() throws {
    var node = UnumNode.Configuration()
    node.keys = try ClusterKeys(text: Base64.text([UInt8](repeating: 119, count: 32)))
    let routes = UnumRoutes.Configuration(tokens: try AccessTokens(text: "write " + String(repeating: "w", count: 24)))
    var text = "\((node, routes))\n\(String(reflecting: (node, routes)))\n"
    dump((node, routes), to: &text)
    #expect(text.contains("AccessToken"))
    #expect(text.contains("ClusterKey"))
    #expect(!text.contains("119, 119"))
    #expect(!text.contains("- 119"))
    #expect(!text.contains("wwww"))
  }
}
