// Durations, counts and switches as people type them.
//
// A time without a unit is in seconds. The tests allow times of up to one day.

import Testing
import UnumCore

struct ParameterTextTests {
  private let range = Duration.zero...Duration.seconds(86_400)

  @Test(arguments: [
    ("0", 0), ("0s", 0), ("400", 400_000), ("0.5", 500), ("400ms", 400), ("1.1s", 1100), ("1m", 60_000),
    ("1.5h", 5_400_000), ("1h30m", 5_400_000), ("1d", 86_400_000), ("0.3ms", 1), ("1.0000001s", 1001),
  ])
  func `a time is exact, or else rounded up to a millisecond`(text: String, milliseconds: Int) {
    #expect(Duration(text: text, in: range) == .milliseconds(milliseconds))
  }

  @Test(arguments: [
    "", "ms", "-3", "-0", "-1s", "+1s", "1,5s", "1.s", ".5s", "1.-5s", "1 s", "1.2.3s", "1e3ms", "1S", "٣s", "1s ",
    "1h30", "1h-30m", "25h", "1d1ms", "2dx1", "\(Int.max)d", "\(Int.max)ms", "\(UInt.max)",
  ])
  func `a malformed or too long time is refused`(text: String) { #expect(Duration(text: text, in: range) == nil) }

  @Test(arguments: ["", "0", "-3", "+3", " 3", "3.0", "٣", "most", "\(UInt.max)"])
  func `a wait for an impossible number of copies is refused`(text: String) { #expect(CopyGoal(text: text) == nil) }

  @Test(arguments: [CopyGoal.majority, .all, .count(1), .count(300)])
  func `a goal is parsed from its own text`(goal: CopyGoal) { #expect(CopyGoal(text: goal.text) == goal) }

  @Test func `a switch is on, off or refused`() {
    for text in ["true", "True", "YES", "on", "1"] { #expect(Bool(switchText: text) == true) }
    for text in ["false", "False", "NO", "off", "0"] { #expect(Bool(switchText: text) == false) }
    for text in ["", "maybe", "2", "no "] { #expect(Bool(switchText: text) == nil) }
  }
}
