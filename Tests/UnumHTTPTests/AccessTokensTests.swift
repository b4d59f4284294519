// The text of a token file. What tokens allow is tested from outside, in `Tests/System`.

import Testing
import Unum
import UnumHTTP
import UnumText

struct AccessTokensTests {
  private static let token = "abcdefghijklmnopqrstuv"

  @Test func `a file has a scope and a token on each line`() throws {
    let byteOrderMark = "\u{FEFF}"
    let writeToken = Self.token + "+/="
    let text = "\(byteOrderMark)# ours\r\n\nread \(Self.token)\r\n\twrite   \(writeToken)\n"

    let tokens = try AccessTokens.tokens(in: text)

    #expect(tokens.map(\.scope) == [.read, .write])
    #expect(tokens.map(\.bytes.count) == [Self.token.count, writeToken.count])
  }

  /// A line has a scope, a token, and optionally a name. A token has 22 to 256 characters, but at least 32 if all are
  /// hexadecimal digits.
  @Test(arguments: [
    ("", "has no token"),
    ("# read \(token)", "has no token"),
    (token, "line 1 is not a scope and a token"),
    ("\nwrites \(token)", "line 2 is not"),
    ("read \(token) x y", "line 1 is not"),
    ("read \(token) \(token)", "is not a name"),
    ("read \(token) #ours", "is not a name"),
    ("write \(token) a\n\nread \(token) b", "line 3 repeats the token of line 1"),
    ("read short", "has 5 characters"),
    ("read \(token)\"", "no request may carry"),
    ("read " + String(repeating: "x", count: 257), "has 257 characters"),
    ("read " + String(repeating: "aF0", count: 10), "has 30 hexadecimal digits"),
  ])
  func `an error names the line, and never the token`(text: String, problem: String) {
    let error = #expect(throws: SecretError.self) { try AccessTokens.tokens(in: text) }
    #expect(error?.problem.contains(problem) == true)
    #expect(!String(describing: error).contains(Self.token))
  }

  /// Both secrets consist of the letter w, which a printed array of bytes shows as 119.
  @Test func `a configuration that somebody prints shows no secret`() throws {
    var node = UnumNode.Configuration(dataDirectory: nil)
    node.keys = try ClusterKeys(text: Base64.text([UInt8](repeating: 119, count: 32)))
    let routes = UnumRoutes.Configuration(tokens: try AccessTokens(text: "write " + String(repeating: "w", count: 24)))

    var text = ""
    print(node, routes, to: &text)
    debugPrint(node, routes, to: &text)
    dump(node, to: &text)
    dump(routes, to: &text)

    #expect(text.contains("AccessToken"))
    #expect(text.contains("ClusterKey"))
    #expect(!text.contains("119, 119"))
    // `dump` lists each element of an array behind a dash.
    #expect(!text.contains("- 119"))
    #expect(!text.contains("wwww"))
  }
}
