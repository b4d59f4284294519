// What a refused request advises.

import Testing

@testable import Unum
@testable import UnumCore

struct FailureFormatterTests {
  @Test(arguments: [(true, ["force"]), (false, [])])
  func `a node advises forcing a write only if it can force one`(canForce: Bool, advisedOptions: [String]) {
    var health = HealthSnapshot(state: NodeState(), activeCount: 1, latest: .initial)
    // A forced write takes its generation from the clock, so a clock before the release date prevents it.
    health.cannotForceReason = canForce ? nil : .beforeRelease
    let formatter = FailureFormatter(name: "n1", health: health, configuration: .test())

    let error = formatter.notReady(.withoutMajority(met: 1, needed: 2), .notWritten, write: Write(.set(1)))

    #expect(error.explanation?.missingOptions == advisedOptions)
  }
}
