// Addresses that resemble the numbers and durations which commands refuse.

import Testing

@testable import UnumCLI

struct StrayWordsTests {
  @Test func `a container's hexadecimal name is not taken for a number of days`() {
    #expect(throws: Never.self) { try StrayWords.refuse(among: ["40718253967d"], of: "get") }
  }
}
