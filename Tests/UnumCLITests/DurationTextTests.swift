// Times as people type them.

import Testing
import UnumCore

@testable import UnumCLI

struct DurationTextTests {
  @Test(arguments: [
    ("0", 0), ("400ms", 400_000), ("1.5s", 1_500_000), ("300us", 300), ("300µs", 300), ("0.3ms", 300),
    ("1m", 60_000_000),
    ("1h", 3_600_000_000), ("0s", 0), ("0.000001s", 1),
  ])
  func `a time with its unit is parsed exactly`(text: String, wanted: Int64) {
    #expect(DurationText.time(text)?.microseconds == wanted)
  }

  @Test(arguments: [
    "", "400", "ms", "-1s", "+1s", "1,5s", "1.s", ".5s", "1 s", "1.2.3s", "1e3ms", "0.5us", "2h", "99999999999h", "1S",
    "٣s", "1.1234567s", "1s ",
  ])
  func `a malformed time is refused`(text: String) {
    #expect(DurationText.time(text) == nil)
  }
}
