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
    #expect(try change("-1 --for 30d --then -15") == .setTimed(-1, for: .seconds(2_592_000), then: -15))
    #expect(try change("--for 1 --then 0b11 7") == .setTimed(7, for: .seconds(1), then: 3))
    #expect(try change("--bit 63 on") == .setBit(63, to: true))
    #expect(try change("off --bit 0") == .setBit(0, to: false))
  }

  @Test(arguments: [
    ("1 --then 0", "--then 0"), ("1 --for 999ms", "--for 999ms"), ("1 --for 31d", "--for 31d"),
    ("1 --for soon", "--for soon"), ("1 --for 5s --then x", "--then x"), ("--bit 64 on", "--bit 64"),
    ("--bit 3 1", "1"), ("--bit 3 on --for 5s", "--for 5s"), ("on", "on"),
  ])
  func `an error names the word that is wrong`(line: String, given: String) {
    let error = #expect(throws: ConfigurationError.self) { try change(line) }
    #expect(error?.given == given)
  }

  @Test(arguments: [0, 42, -1, Int64.min, Int64.max])
  func `what get prints in hexadecimal or binary is the same value for set`(value: Int64) throws {
    #expect(try change(BitNotation.hex.text(of: value)) == .set(value))
    #expect(try change(BitNotation.binary.text(of: value)) == .set(value))
  }

  @Test func `the bits that are on are listed from the lowest`() {
    #expect([42, 0, Int64.min].map(BitNotation.bits.text) == ["1 3 5", "", "63"])
  }
}
