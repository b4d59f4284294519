// What `unum-sim trials` accepts, runs and prints.

import ArgumentParser
import Foundation
import TestHelpers
import Testing
import UnumCore
import UnumSimulation

@testable import UnumSimulationCLI

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct TrialsCommandTests {
  /// Short trials: a second in a debug build.
  private static let few = ["--count", "4", "--seconds", "5", "--seed", "7"]

  private func json(_ arguments: [String]) async throws -> [String: Any] {
    let text = Data(try await TrialsCommand.parse(arguments).runTrials().json.utf8)
    return try #require(try JSONSerialization.jsonObject(with: text) as? [String: Any])
  }

  /// A result with one cluster that broke a rule: one of its five nodes reports a change, and then an older one.
  private func broken(_ plan: TrialPlan) -> TrialTotals {
    var mutation = Mutation()
    mutation.effects = { host, _, effects in
      host == 2 && effects.contains { if case .publish = $0 { true } else { false } }
        ? effects + [.publish(.initial)] : effects
    }
    var sweep = TrialTotals()
    sweep.count(plan.trial(0), plan.trial(0).run(mutation: mutation))
    return sweep
  }

  // MARK: Running

  @Test func `trials are counted with their faults, and the same seeds give the same result`() async throws {
    let first = try await json(Self.few)
    #expect(first["trials"] as? Int == 4)
    #expect(first["held"] as? Int == 4)
    #expect(first["first_seed"] as? Int == 7)
    #expect((first["broken"] as? [Any])?.count == 0)
    let faults = try #require(first["faults"] as? [String: Int])
    #expect(Set(faults.keys) == Set(FaultKind.plain.map(\.rawValue)))
    // There is output about every three seconds.
    #expect(try #require(faults["writes"]) >= 4)
    // Seeds 7 to 10 have 5, 6, 7 and 3 nodes, each for 8 s and the quiet time after.
    #expect(try #require(first["node_hours"] as? Double) > 21.0 * 8 / 3600)
    let second = try await json(Self.few)
    for key in ["steps", "node_hours", "settling_worst_ms", "simulated_seconds"] {
      #expect(first[key] as? Double == second[key] as? Double, "\(key)")
    }
    // Running on several threads adds up to the same as running one by one.
    var (steps, hash) = (0, UInt64(0))
    for seed in 7...10 {
      let one = try await json(["--count", "1", "--seconds", "5", "--seed", "\(seed)"])
      steps += try #require(one["steps"] as? Int)
      hash &+= try #require((one["hash"] as? String).flatMap { UInt64($0, radix: 16) })
    }
    #expect(first["steps"] as? Int == steps)
    #expect(first["hash"] as? String == String(hash, radix: 16))
    #expect(second["hash"] as? String == String(hash, radix: 16))
  }

  @Test func `the text says what held, in eighty columns`() async throws {
    let lines = try await TrialsCommand.parse(Self.few + ["--nodes", "4"]).runTrials().text.split(separator: "\n")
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
    let times = lines.compactMap { line in line.split(separator: " ").first.flatMap { Double($0) } }
    #expect(times.count > 20)
    #expect(times.count == lines.count)
    #expect(times == times.sorted())
  }

  @Test(arguments: [2, 3, 50])
  func `clusters of every size that is offered run`(nodes: Int) async throws {
    #expect(try await json(["--count", "1", "--nodes", "\(nodes)", "--seconds", "1"])["held"] as? Int == 1)
  }

  // MARK: A broken rule

  @Test func `a broken rule is reported with its seed and the command that replays it`() throws {
    var plan = TrialPlan()
    plan.firstSeed = 9
    plan.nodes = 5
    plan.faults = .seconds(10)
    let sweep = broken(plan)
    #expect(sweep.broken.map(\.seed) == [9])
    let report = TrialReport(plan: plan, totals: sweep, elapsed: .seconds(1))
    let replay = "unum-sim trials --count 1 --seed 9 --nodes 5 --seconds 10 --trace"
    #expect(report.text.contains("\nHeld           0 of 1\n"))
    #expect(report.text.contains("\nBROKEN seed 9: stampsGrow broken by n2 at "))
    #expect(report.text.hasSuffix("\n  \(replay)"))
    let object = try JSONSerialization.jsonObject(with: Data(report.json.utf8)) as? [String: Any]
    let reported = try #require((object?["broken"] as? [[String: Any]])?.first)
    #expect(reported["seed"] as? Int == 9)
    #expect(reported["rule"] as? String == "stampsGrow")
    #expect(reported["replay"] as? String == replay)
    #expect(object?["held"] as? Int == 0)
  }

  @Test func `the command that replays a trial names only what differs from the defaults`() {
    #expect(TrialPlan().replayCommand(for: 3) == "unum-sim trials --count 1 --seed 3 --trace")
  }
}
