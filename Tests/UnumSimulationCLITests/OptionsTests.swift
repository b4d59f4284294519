// How `unum-sim` validates its options and formats numbers.

import ArgumentParser
import Testing

@testable import UnumSimulationCLI

struct OptionsTests {
  @Test(arguments: [(0.12345, "0.123"), (1.2345, "1.23"), (12.345, "12.3"), (123.45, "123"), (12_345.6, "12346")])
  func `numbers are written with at least three significant digits`(number: Double, text: String) {
    #expect(number.inThreeDigits == text)
  }

  @Test(arguments: [
    "--count 0", "--count 10000001", "--nodes 51", "--nodes 1", "--seconds 0", "--seed 18446744073709551615",
    "--trace --json",
  ])
  func `the trials command names an invalid option`(line: String) throws {
    try expectRefusal(of: line, by: TrialsCommand.self)
  }

  @Test(arguments: ["--nodes 9", "--nodes 10001", "--loss 21", "--loss=-1"])
  func `the fleet command names an invalid option`(line: String) throws {
    try expectRefusal(of: line, by: FleetCommand.self)
  }

  private func expectRefusal<Command: ParsableCommand>(of line: String, by command: Command.Type) throws {
    let words = line.split(separator: " ").map(String.init)
    let optionName = words[0].prefix { $0 != "=" }

    let error = try #require(throws: (any Error).self) { try Command.parse(words) }

    #expect(Command.exitCode(for: error) == .validationFailure)
    #expect(Command.message(for: error).contains(optionName))
  }
}
