// The options of `unum simulate`, as tables.

import Foundation
import TestHelpers
import Testing
import UnumCore

@testable import UnumCLI

@Suite(.ownThreads) struct SimulateOptionsTests {
  @Test(arguments: [
    ("0", 0), ("400ms", 400_000), ("1.5s", 1_500_000), ("300us", 300), ("300µs", 300), ("0.3ms", 300),
    ("1m", 60_000_000),
    ("1h", 3_600_000_000), ("0s", 0), ("0.000001s", 1),
  ])
  func `a time with its unit is parsed exactly, and printed so that it parses again`(text: String, wanted: Int64) {
    #expect(Quantity.time(text)?.microseconds == wanted)
    #expect(Quantity.time(Quantity.text(.microseconds(wanted)))?.microseconds == wanted)
  }

  @Test(arguments: [
    "", "400", "ms", "-1s", "+1s", "1,5s", "1.s", ".5s", "1 s", "1.2.3s", "1e3ms", "0.5us", "2h", "99999999999h", "1S",
    "٣s", "1.1234567s", "1s ",
  ])
  func `a malformed time is refused`(text: String) {
    #expect(Quantity.time(text) == nil)
  }

  @Test(arguments: [("5%", 0.05), ("0.05", 0.05), ("0", 0), ("100%", 1), ("1", 1), ("0.5%", 0.005)])
  func `a share is a percentage or a fraction`(text: String, wanted: Double) {
    #expect(Quantity.share(text) == wanted)
  }

  @Test(arguments: ["", "%", "101%", "1.1", "-5%", "5 %", "five"])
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
    ["--nodes", "1"], ["--nodes", "1001"], ["--nodes", "many"], ["--loss", "5"], ["--loss", "95%"],
    ["--delay", "20ms..1ms"], ["--delay", "5"], ["--delay", "3s"], ["--delay", "1ms..20"], ["--kill", "100"],
    ["--kill", "x"], ["--seconds", "0"], ["--seconds", "3601"], ["--writes", "1.5"], ["--seed", "seven"],
    ["--delay", ""], ["--delay", "1ms\n2"], ["--nope"], ["--delay"], ["extra"],
  ])
  func `a wrong option is one line and status 64`(arguments: [String]) async throws {
    let outcome = try await Running.run(["simulate"] + arguments)
    #expect(outcome.status == 64)
    #expect(outcome.complaints.count == 1, "\(outcome.standardError)")
    #expect(outcome.standardError.hasPrefix("unum: "))
    #expect(outcome.standardError.contains(arguments[0]))
    #expect(outcome.standardOutput == "")
  }

  @Test func `the help fits eighty columns`() async throws {
    let outcome = try await Running.run(["simulate", "--help"], environment: ["COLUMNS": "80"])
    #expect(outcome.status == 0)
    // ArgumentParser itself prints the line of usage, and does not break it.
    let lines = outcome.standardOutput.split(separator: "\n").filter { !$0.hasPrefix("USAGE:") }
    #expect(lines.allSatisfy { $0.count <= 80 })
  }
}
