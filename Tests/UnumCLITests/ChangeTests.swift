// What the words of `unum set` ask for, and how `unum get` prints bits.

import ArgumentParser
import Testing
import UnumCore

@testable import UnumCLI

struct ChangeTests {
  private func change(_ line: String) throws -> Write.Change {
    let command = try SetCommand.parse(line.split(separator: " ").map(String.init))
    return try command.options.change(command.words[0])
  }

  @Test func `values, timers and bits are read as they are typed`() throws {
    #expect(try change("0x2a") == .set(42))
    #expect(try change("1 --for 30m") == .setTimed(1, for: .seconds(1800), then: nil))
    #expect(try change("-1 --for 30d --then -15") == .setTimed(-1, for: .seconds(30 * 86_400), then: -15))
    #expect(try change("--for 1 --then 0b11 7") == .setTimed(7, for: .seconds(1), then: 3))
    #expect(try change("--bit 63 on") == .setBit(63, to: true))
    #expect(try change("off --bit 0") == .setBit(0, to: false))
  }

  /// A timer lasts from 1 s to 30 days, and `--then` needs one. A bit (0 to 63) takes `on` or `off`, and no timer.
  @Test(arguments: [
    (line: "1 --then 0", wrongWords: "--then 0"),
    (line: "1 --for 999ms", wrongWords: "--for 999ms"),
    (line: "1 --for 31d", wrongWords: "--for 31d"),
    (line: "1 --for soon", wrongWords: "--for soon"),
    (line: "1 --for 5s --then x", wrongWords: "--then x"),
    (line: "--bit 64 on", wrongWords: "--bit 64"),
    (line: "--bit 3 1", wrongWords: "1"),
    (line: "--bit 3 on --for 5s", wrongWords: "--for 5s"),
    (line: "on", wrongWords: "on"),
  ])
  func `an error names the word that is wrong`(line: String, wrongWords: String) {
    let error = #expect(throws: ConfigurationError.self) { try change(line) }
    #expect(error?.given == wrongWords)
  }

  @Test(arguments: [0, 42, -1, Int64.min, Int64.max])
  func `set reads back what get prints in hexadecimal or binary`(value: Int64) throws {
    #expect(try change(BitNotation.hex.text(of: value)) == .set(value))
    #expect(try change(BitNotation.binary.text(of: value)) == .set(value))
  }

  @Test func `the bits that are on are listed from the lowest`() {
    #expect(BitNotation.bits.text(of: 0b101010) == "1 3 5")
    #expect(BitNotation.bits.text(of: 0) == "")
    #expect(BitNotation.bits.text(of: .min) == "63")
  }
}
