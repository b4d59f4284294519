// What `unum-sim trials` accepts, runs and prints.
//
// A trial runs one simulated cluster under random faults. It has "held" if it broke no rule.

import ArgumentParser
import Foundation
import TestHelpers
import Testing
import UnumCore
import UnumSimulation

@testable import UnumSimulationCLI

@Suite(.simulationThreads, .timeLimit(.minutes(20))) struct TrialsCommandTests {
  /// These take a second in a debug build.
  private static let fourShortTrials = ["--count", "4", "--seconds", "5", "--seed", "7"]

  private func parse(_ json: String) throws -> [String: Any] {
    let object = try JSONSerialization.jsonObject(with: Data(json.utf8))
    return try #require(object as? [String: Any])
  }

  private func runTrials(_ arguments: [String]) async throws -> [String: Any] {
    let report = try await TrialsCommand.parse(arguments).runTrials()
    return try parse(report.json)
  }

  /// Runs the plan's first trial with a planted bug: after each stamp, host 2 publishes the initial stamp again.
  private func totalsWithBrokenRule(_ plan: TrialPlan) -> TrialTotals {
    var mutation = Mutation()
    mutation.effects = { host, _, effects in
      let publishes = effects.contains { if case .publish = $0 { true } else { false } }
      guard host == 2, publishes else { return effects }
      return effects + [.publish(.initial)]
    }
    let trial = plan.trial(0)
    var totals = TrialTotals()
    totals.count(trial, trial.run(mutation: mutation))
    return totals
  }

  // MARK: Running

  @Test func `trials are counted with their faults, and the same seeds give the same result`() async throws {
    let report = try await runTrials(Self.fourShortTrials)

    try expectCounts(in: report)
    try await expectSecondRunMatches(report)
    try await expectSingleRunsAddUp(to: report)
  }

  private func expectCounts(in report: [String: Any]) throws {
    #expect(report["trials"] as? Int == 4)
    #expect(report["held"] as? Int == 4)
    #expect(report["first_seed"] as? Int == 7)
    #expect((report["broken"] as? [Any])?.count == 0)
    let faults = try #require(report["faults"] as? [String: Int])
    #expect(Set(faults.keys) == Set(FaultKind.plain.map(\.rawValue)))
    // Writes count as a kind of fault. They come about every three seconds, so expect one for each trial.
    #expect(try #require(faults["writes"]) >= 4)
    // Seeds 7 to 10 have 21 nodes in all. Each runs for at least 8 s: 3 s to start, and 5 s of faults.
    let nodeHours = try #require(report["node_hours"] as? Double)
    #expect(nodeHours > 21.0 * 8 / 3600)
  }

  private func expectSecondRunMatches(_ first: [String: Any]) async throws {
    let second = try await runTrials(Self.fourShortTrials)
    for key in ["steps", "node_hours", "settling_worst_ms", "simulated_seconds"] {
      #expect(first[key] as? Double == second[key] as? Double, "\(key)")
    }
    #expect(first["hash"] as? String == second["hash"] as? String)
  }

  /// Running the trials on several threads gives the same totals as running them one by one.
  private func expectSingleRunsAddUp(to report: [String: Any]) async throws {
    var steps = 0
    var hash: UInt64 = 0
    for seed in 7...10 {
      let single = try await runTrials(["--count", "1", "--seconds", "5", "--seed", "\(seed)"])
      steps += try #require(single["steps"] as? Int)
      let hexadecimalHash = try #require(single["hash"] as? String)
      hash &+= try #require(UInt64(hexadecimalHash, radix: 16))
    }
    #expect(report["steps"] as? Int == steps)
    #expect(report["hash"] as? String == String(hash, radix: 16))
  }

  @Test func `the text says what held, in eighty columns`() async throws {
    let report = try await TrialsCommand.parse(Self.fourShortTrials + ["--nodes", "4"]).runTrials()

    let lines = report.text.split(separator: "\n")
    #expect(lines.first == "4 trials of 4 nodes, 5s of faults, seeds 7 to 10")
    #expect(lines.contains("Held           4 of 4"))
    for name in ["Settled", "Simulated", "Hash", "Speed", "Faults"] {
      #expect(lines.contains { $0.hasPrefix(name + " ") }, "\(name)")
    }
    #expect(lines.allSatisfy { $0.count <= 80 })
  }

  @Test func `a trace lists what happened, in order`() throws {
    let lines = try TrialsCommand.parse(["--seconds", "5"]).plan.trace(of: 0)

    #expect(lines.first == "0.000001 -- n0 starts")
    #expect(lines.contains { $0.contains("memberChanged") })
    let firstWords = lines.compactMap { $0.split(separator: " ").first }
    let times = firstWords.compactMap { Double($0) }
    #expect(times.count > 20)
    #expect(times.count == lines.count)
    #expect(times == times.sorted())
  }

  @Test(arguments: [2, 3, 50])
  func `trials run at the smallest and the largest sizes`(nodes: Int) async throws {
    let report = try await runTrials(["--count", "1", "--nodes", "\(nodes)", "--seconds", "1"])
    #expect(report["held"] as? Int == 1)
  }

  // MARK: A broken rule

  @Test func `a broken rule is reported with its seed and the command that replays it`() throws {
    var plan = TrialPlan()
    plan.firstSeed = 9
    plan.nodes = 5
    plan.faults = .seconds(10)
    let totals = totalsWithBrokenRule(plan)
    #expect(totals.broken.map(\.seed) == [9])

    let report = TrialReport(plan: plan, totals: totals, elapsed: .seconds(1))

    let replay = "unum-sim trials --count 1 --seed 9 --nodes 5 --seconds 10 --trace"
    #expect(report.text.contains("\nHeld           0 of 1\n"))
    #expect(report.text.contains("\nBROKEN seed 9: stampsGrow broken by n2 at "))
    #expect(report.text.hasSuffix("\n  \(replay)"))

    let object = try parse(report.json)
    let violations = try #require(object["broken"] as? [[String: Any]])
    let reported = try #require(violations.first)
    #expect(reported["seed"] as? Int == 9)
    #expect(reported["rule"] as? String == "stampsGrow")
    #expect(reported["replay"] as? String == replay)
    #expect(object["held"] as? Int == 0)
  }

  @Test func `the command that replays a trial names only what differs from the defaults`() {
    #expect(TrialPlan().replayCommand(for: 3) == "unum-sim trials --count 1 --seed 3 --trace")
  }
}
