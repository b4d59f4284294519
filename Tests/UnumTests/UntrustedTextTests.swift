// Untrusted text, in a log and in a URL.

import Testing
import Unum
import UnumText

struct UntrustedTextTests {
  @Test(arguments: [
    ("node-1", "node-1"),
    ("Zürich 東京", "Zürich 東京"),
    ("a\nState: Val: 7", "a\\u{A}State: Val: 7"),
    ("\u{1B}[31m", "\\u{1B}[31m"),
    ("\u{202E}evil", "\\u{202E}evil"),
    ("a\\u{A}", "a\\\\u{A}"),
    ("", ""),
    ("\u{85}\u{2028}\u{7F}", "\\u{85}\\u{2028}\\u{7F}"),
  ])
  func `untrusted text is made harmless before it is shown`(text: String, shown: String) {
    #expect(UntrustedText.visible(text) == shown)
  }

  @Test func `a list is abbreviated only beyond five names`() {
    let names = ["a", "b", "c", "d", "e"]
    #expect(UntrustedText.abbreviatedList(names) == "a, b, c, d, e")
    #expect(UntrustedText.abbreviatedList(names + ["f"]) == "a, b, c, d, e and 1 more")
  }

  @Test func `untrusted text is cut between two characters`() {
    // The limits are in bytes. An é takes two, and 日 takes three.
    #expect(UntrustedText.visible("éé", limit: 3) == "é…")
    #expect(UntrustedText.visible("éé", limit: 4) == "éé")
    #expect(UntrustedText.prefix("日本", bytes: 5) == "日")
    #expect(UntrustedText.prefix("日本", bytes: 0) == "")
  }

  @Test(arguments: [("n1", "n1"), ("a b&c=d+e;f#", "a%20b%26c%3Dd%2Be%3Bf%23"), ("é%", "%C3%A9%25"), ("", "")])
  func `a name in a URL cannot end its parameter`(name: String, encoded: String) {
    #expect(name.queryEncoded == encoded)
  }

  @Test(arguments: [
    ("a%20b%26c%3Dd+%23", "a b&c=d+#"), ("%2525", "%25"), ("a[1]|%C3%A9", "a[1]|é"), ("a|50%", "a|50%"), ("%ff", "%ff"),
  ])
  func `a parameter is decoded once, or stays as it is`(encoded: String, text: String) {
    #expect(encoded.percentDecoded == text)
  }

  @Test func `a line does not escape its names again`() {
    let name = UntrustedText.name("a\\b\u{202E}")
    #expect(UntrustedText.line("\(name) says \u{9B}") == #""a\\b\u{202E}" says \u{9B}"#)
  }

  @Test func `JSON escapes every invisible character, and decodes to the same text`() {
    let text = "é\u{7F}\u{9B}\u{202E}\u{E0041}\\"
    let json = JSON.text(text)
    #expect(json == #""é\u007f\u009b\u202e\udb40\udc41\\""#)
    #expect(JSON.value(String.self, from: json) == text)
  }
}
