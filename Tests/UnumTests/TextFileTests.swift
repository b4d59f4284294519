// Files and names as people save and type them.

import Testing
import UnumText

struct TextFileTests {
  private static let block = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"

  @Test(
    arguments: [
      [0xFF, 0xFE, 0x61, 0x00],  // UTF-16 with its mark
      [0x61, 0x00, 0x62, 0x00],  // UTF-16 without
      [0x66, 0xFC, 0x72],  // Latin-1
    ] as [[UInt8]])
  func `what is not UTF-8 text is refused`(bytes: [UInt8]) {
    #expect(TextFile.text(from: bytes) == nil)
  }

  @Test func `lines lose their ends, marks and indentation, and keep their numbers`() throws {
    let text = try #require(TextFile.text(from: "\u{FEFF}für\r\n\r\n\t b c \r\u{FEFF}d\n".utf8))
    #expect(TextFile.lines(in: text) == ["für", "", "b c", "d", ""])
  }

  @Test(arguments: [
    (block + "\u{FEFF}" + block, 2), (block + "> " + block, 2),
    (block.replacing("-----", with: "# ", maxReplacements: 3), 0),
    (block + block.drop { !$0.isNewline }, 2), (block.replacing("CERTIFICATE", with: "PKCS7"), 1),
    (block.replacing(" ", with: "\u{A0}"), 1), ("=== END OF ROOT CERTIFICATE ===\n" + block, 1),
    (block.replacing("CERT", with: "TRUSTED CERT"), 1), (block.replacing("ATE", with: "ATE REQUEST"), 0),
    (block.replacing("CERTIFICATE", with: "PRIVATE KEY"), 0),
  ])
  func `a PEM text counts the certificates that a person would see`(text: String, count: Int) {
    #expect(PEMText(text).certificateCount == count)
  }

  @Test(arguments: [
    ("\"shop", "quote"), ("shop'", "quote"), ("“shop”", "quote"), (" shop", "space"), ("shop\r", "space"),
    ("shop\u{A0}", "space"), ("shop # ours", "comment"), ("${NAME}", "variable"),
  ])
  func `a name looks mistyped`(name: String, mistake: String) {
    #expect(name.typingMistake?.contains(mistake) == true)
  }

  @Test(arguments: ["", "shop", "my shop", "shop#2", "#2", "ann's shop"])
  func `an odd name may be meant`(name: String) {
    #expect(name.typingMistake == nil)
  }
}
