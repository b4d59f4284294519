// Addresses that resemble the numbers and durations which commands refuse.

import Testing

@testable import UnumCLI

struct StrayWordsTests {
  @Test func `a container's hexadecimal name is not taken for a number of days`() {
    #expect(throws: Never.self) { try StrayWords.refuse(among: ["40718253967d"], of: "get") }
  }

  @Test(arguments: ["1:30", "00:30:00", "100:00", "1:00:00:00"])
  func `a clock time is no address`(word: String) {
    #expect(throws: ConfigurationError.self) { try StrayWords.refuse(among: ["node1", word], of: "set") }
  }

  @Test(arguments: [":30", "::1", "1::30", "1:2:3:4:5:6:7:8", "10.0.0.1:80", "node1:30"])
  func `an address with colons is not taken for a clock time`(word: String) throws {
    try StrayWords.refuse(among: [word], of: "set")
  }

  @Test(arguments: ["ms", "s", "m", "h", "d", "min", "Min.", "minutes,", " hours", "DAYS", "weeks", "month", "yr"])
  func `a unit is no address`(word: String) {
    #expect(throws: ConfigurationError.self) { try StrayWords.refuseUnits(among: [word, "node1"]) }
  }

  @Test(arguments: ["a,b,c,d", "h:8080", "h1", "m.example", "us", "ds", "http://min"])
  func `a host that only resembles a unit is an address`(word: String) throws {
    try StrayWords.refuseUnits(among: [word])
  }
}
