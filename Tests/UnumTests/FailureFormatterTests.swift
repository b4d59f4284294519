// What a refused request advises.

import Testing

@testable import Unum
@testable import UnumCore

struct FailureFormatterTests {
  /// The refusal of a write by a node that waits for a majority.
  private func refusal(of write: Write, clock: HealthSnapshot.ClockFault? = nil, voters: [String] = []) -> StoreError {
    var health = HealthSnapshot(state: NodeState(), activeCount: 1, latest: .initial)
    health.clockFault = clock
    var configuration = NodeConfiguration.test()
    configuration.voters = voters
    let formatter = FailureFormatter(name: "n1", health: health, configuration: configuration)
    return formatter.notReady(
      .withoutMajority(met: 1, needed: 2), .notWritten, request: .write(write, by: .application))
  }

  @Test(arguments: [(HealthSnapshot.ClockFault?.none, ["force"]), (.behindCluster, ["force"]), (.unset, [])])
  func `a node advises forcing a write only if its clock is set`(clock: HealthSnapshot.ClockFault?, advised: [String]) {
    #expect(refusal(of: Write(.set(1)), clock: clock).explanation?.missingOptions == advised)
  }

  @Test func `a node that waits for a silent seed tells readers and writers all three ways to begin without it`() {
    let formatter = FailureFormatter(name: "n1", health: nil, configuration: .test())
    let write = AgentState.Request.write(Write(.set(1)), by: .application)

    let readError = formatter.notReady(.silentSeed(.own("seed-1")), .notRead)
    let writeError = formatter.notReady(.silentSeed(.own("seed-1")), .notWritten, request: write)

    let advice =
      "n1 has no value, and its seed seed-1 does not answer. Start that seed, or let UDP through to it. Only if nobody "
      + "has written yet, begin without it: force a write (?force or --force), or restart with the setting size or "
      + "the setting startsAlone."
    #expect(readError.description == "Not read: \(advice)")
    #expect(writeError.description == "Not written: \(advice)")
  }

  @Test func `with voters nobody is advised to force a write`() {
    #expect(refusal(of: Write(.set(1)), voters: ["a"]).explanation?.missingOptions == [])
  }

  @Test func `a node that refuses a forced write says that its clock is not set`() {
    let error = refusal(of: Write(.set(1), isForced: true), clock: .unset)

    #expect(error.code == .notReady)
    #expect(
      error.description
        == "Not written: n1 has just started, and its clock is not set. Set that clock, or use another node.")
  }
}
