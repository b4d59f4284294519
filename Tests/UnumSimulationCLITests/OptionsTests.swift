// The options of `unum-sim`, as tables.

import ArgumentParser
import Testing
import UnumCore

@testable import UnumSimulationCLI

struct OptionsTests {
  @Test(arguments: [
    ("0", 0), ("400ms", 400_000), ("1.5s", 1_500_000), ("300µs", 300), ("0.3ms", 300), ("0.000001s", 1),
  ])
  func `a time is parsed exactly, and printed so that it parses again`(text: String, wanted: Int64) {
    #expect(Quantity.time(text)?.microseconds == wanted)
    #expect(Quantity.time(Quantity.text(.microseconds(wanted)))?.microseconds == wanted)
  }

  @Test(arguments: [("5%", 0.05), ("0.05", 0.05), ("0", 0), ("100%", 1), ("1", 1), ("0.5%", 0.005)])
  func `a share is a percentage or a fraction`(text: String, wanted: Double) {
    #expect(Quantity.share(text) == wanted)
  }

  @Test(arguments: ["", "%", "-5%", "5 %", "five"])
  func `a malformed share is refused`(text: String) {
    #expect(Quantity.share(text) == nil)
  }

  @Test func `numbers are written with the digits that matter`() {
    #expect(
      [0, 0.0004, 0.12345, 1.2345, 12.345, 123.45, 12_345.6].map(Quantity.short)
        == ["0.000", "0.000", "0.123", "1.23", "12.3", "123", "12346"])
    #expect(Quantity.decimal(-0.0001, places: 2) == "0.00")
    #expect(Quantity.decimal(1.995, places: 6, isTrimmed: true) == "1.995")
    #expect(Quantity.decimal(20, places: 2, isTrimmed: true) == "20")
  }

  @Test(arguments: [
    "--nodes 1", "--nodes 1001", "--loss 5", "--loss 95%", "--delay 20ms..1ms", "--delay 5", "--delay 3s", "--delay ms",
    "--delay 1ms..20", "--delay 0.5us", "--delay 99999999999999999999s", "--kill 100", "--vanish 50 --kill 50",
    "--seconds 0", "--seconds 3601", "--writes 10001", "--write-rate 0",
  ])
  func `a forecast names a wrong option`(line: String) { expectRefusal(of: line, by: ForecastCommand.self) }

  @Test(arguments: [
    "--count 0", "--count 10000001", "--nodes 51", "--nodes 1", "--seconds 0", "--seed 18446744073709551615",
    "--trace --json",
  ])
  func `trials name a wrong option`(line: String) { expectRefusal(of: line, by: TrialsCommand.self) }

  private func expectRefusal<Command: ParsableCommand>(of line: String, by command: Command.Type) {
    let words = line.split(separator: " ").map(String.init)
    guard let error = #expect(throws: (any Error).self, performing: { try Command.parse(words) }) else { return }
    #expect(Command.exitCode(for: error) == .validationFailure)
    #expect(Command.message(for: error).contains(words[0]))
  }
}
