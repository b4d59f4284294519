// The options of `unum-sim`, as tables.

import ArgumentParser
import Testing

@testable import UnumSimulationCLI

struct OptionsTests {
  @Test func `numbers are written with the digits that matter`() {
    #expect(
      [0.12345, 1.2345, 12.345, 123.45, 12_345.6].map(\.inThreeDigits) == ["0.123", "1.23", "12.3", "123", "12346"])
  }

  @Test(arguments: [
    "--count 0", "--count 10000001", "--nodes 51", "--nodes 1", "--seconds 0", "--seed 18446744073709551615",
    "--trace --json",
  ])
  func `trials name a wrong option`(line: String) { expectRefusal(of: line, by: TrialsCommand.self) }

  @Test(arguments: ["--nodes 9", "--nodes 10001", "--loss 21", "--loss=-1"])
  func `fleet names a wrong option`(line: String) { expectRefusal(of: line, by: FleetCommand.self) }

  private func expectRefusal<Command: ParsableCommand>(of line: String, by command: Command.Type) {
    let words = line.split(separator: " ").map(String.init)
    guard let error = #expect(throws: (any Error).self, performing: { try Command.parse(words) }) else { return }
    #expect(Command.exitCode(for: error) == .validationFailure)
    #expect(Command.message(for: error).contains(words[0].prefix { $0 != "=" }))
  }
}
