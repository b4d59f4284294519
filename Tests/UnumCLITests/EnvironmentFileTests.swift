// The syntax of systemd's `EnvironmentFile`.

import Testing

@testable import UnumCLI

struct EnvironmentFileTests {
  @Test(arguments: [
    ("A=b", "b"), (" \tA \t= \tb c \t\n", "b c"), ("A=old\nA=b", "b"), ("A=b\r\nB=c\r\n", "b"), ("A=\nB=c", ""),
    // Without quotes, a backslash escapes anything, and quotes and `#` are ordinary.
    (#"A=b\ c\\d\ "#, #"b c\d "#), ("A=\\\nb,\\\n c", "b, c"), (#"A=b"c" # d"#, #"b"c" # d"#), ("A=b=c", "b=c"),
    // Single quotes keep everything.
    ("A=' b\\\nc '", " b\\\nc "), ("A='b", "b"),
    // In double quotes, a backslash escapes only what a shell would read.
    (#"A="b\"\\\$\`\n""#, #"b"\$`\n"#), ("A=\"b\\\nc\nd\"", "bc\nd"),
    // Parts are joined, without the blanks after a quoted one.
    (#"A="b":1"#, "b:1"), (#"A="b" 'c' d"#, "bcd"), (#"A="b" # c"#, "b# c"),
    // Other lines are skipped, whatever they hold.
    ("# it's\n; B=\"\nno assignment\nA=b", "b"), ("# comment \\\nA=b", "b"), ("\u{FEFF}# comment\nA=b", "b"),
  ])
  func `a value is read as systemd reads it`(text: String, value: String) {
    #expect(EnvironmentFile.variables(in: text)["A"] == value)
  }

  @Test(arguments: ["#A=b", " ;A=b", "export A=b", "\u{FEFF}A=b", "1A=b", "=b", "A"])
  func `a line that systemd ignores sets nothing`(text: String) {
    #expect(EnvironmentFile.variables(in: text).isEmpty)
  }

  @Test(arguments: [
    ("\u{FEFF}A=b", true), ("A=b\n\u{FEFF}C=d", true), ("\u{FEFF}#A=b\nC=d", false), ("\u{FEFF}\r\nA=b", false),
    ("A=b", false),
  ])
  func `a byte order mark spoils only an assignment`(text: String, isSpoiled: Bool) {
    #expect(EnvironmentFile.isSpoiledByByteOrderMark(text) == isSpoiled)
  }

  @Test func `a line within quotes is no assignment`() {
    #expect(EnvironmentFile.variables(in: "A=\"b\nC=d\"") == ["A": "b\nC=d"])
  }
}
