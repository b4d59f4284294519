// `unum simulate --trials N`: does it hold? It runs seeded trials with every kind of fault, checks each cluster after
// every step, and adds up the results. It can also show one trial event by event.
//
// The other half of `unum simulate` says how fast a cluster is on a network that somebody chose. This half chooses the
// worst network that it can, and says whether the rules hold. It has few options on purpose: what a seed means must not
// depend on how it was asked for, or nobody could replay it.

import ArgumentParser
import Unum
import UnumCore
import UnumSimulation

/// The options of trials as they were typed; nil for those that were not given.
package struct TrialFlags: Sendable {
  package var trials: String?
  package var nodes: String?
  package var seconds: String?
  package var seed: String?
  package var json = false
  package var trace = false
  /// Flags that were given, but that only a forecast can use.
  package var others: [String] = []

  package init() {}

  /// Two cores run a few million trials in a day.
  private static let mostTrials = 10_000_000
  /// The time of a trial grows with the square of its nodes.
  private static let mostNodes = 50
  private static let mostSeconds = 3600

  /// What to run; nil if no trials were asked for.
  package func plan() throws(ConfigurationError) -> TrialPlan? {
    guard let trials else {
      guard !trace else {
        throw ConfigurationError(given: "--trace", problem: "there is no trial to trace", remedy: "give --trials 1")
      }
      return nil
    }
    if let other = others.first {
      throw ConfigurationError(
        given: other, problem: "trials choose their own network and load",
        remedy: "leave out this option or --trials \(trials)")
    }
    var plan = TrialPlan()
    plan.count = try Quantity.count("--trials", trials, 1...TrialFlags.mostTrials)
    if let nodes { plan.nodes = try Quantity.count("--nodes", nodes, 2...TrialFlags.mostNodes) }
    if let seconds { plan.faults = .seconds(try Quantity.count("--seconds", seconds, 1...TrialFlags.mostSeconds)) }
    if let seed {
      guard let first = UInt64(seed), first <= UInt64.max - UInt64(TrialFlags.mostTrials) else {
        throw ConfigurationError(
          given: "--seed \(seed)", problem: "not a first seed",
          remedy: "give 0 to \(UInt64.max - UInt64(TrialFlags.mostTrials))")
      }
      plan.first = first
    }
    guard !trace || plan.count == 1 else {
      throw ConfigurationError(given: "--trace", problem: "\(trials) traces would be mixed", remedy: "give --trials 1")
    }
    guard !trace || !json else {
      throw ConfigurationError(given: "--trace", problem: "a trace is text for people", remedy: "leave out --json")
    }
    return plan
  }
}

/// The trials to run. Their seeds count up from the first.
package struct TrialPlan: Equatable, Sendable {
  package var count = 1
  package var first: UInt64 = 1
  /// If nil, the seed decides (`Sweep.hosts`).
  package var nodes: Int?
  package var faults: Duration = TrialPlan.usualFaults

  /// This is long enough for most kinds of fault to overlap.
  package static let usualFaults: Duration = .seconds(60)

  func trial(_ number: Int) -> Trial { Sweep.trial(first + UInt64(number), hosts: nodes, faults: faults) }

  /// The command that runs one of them again, with everything that its outcome depends on.
  func replay(of seed: UInt64) -> String {
    var line = "unum simulate --trials 1 --seed \(seed)"
    if let nodes { line += " --nodes \(nodes)" }
    if faults != TrialPlan.usualFaults { line += " --seconds \(Int(faults.inSeconds))" }
    return line + " --trace"
  }

  /// Runs all trials, on as many threads as there are cores.
  ///
  /// - Parameter progress: called after every few trials with the share that is done.
  func run(progress: (Double) -> Void) async -> Sweep {
    var sweep = Sweep()
    let size = max(1, min(TrialPlan.batch, count / (4 * CurrentProcess.cores)))
    await withTaskGroup(of: Sweep.self) { group in
      var next = 0
      func addBatch() {
        guard next < count else { return }
        let batch = next..<min(next + size, count)
        next = batch.upperBound
        group.addTask {
          var part = Sweep()
          for number in batch { part.run(trial(number)) }
          return part
        }
      }
      for _ in 0..<CurrentProcess.cores { addBatch() }
      for await part in group {
        sweep.add(part)
        progress(Double(sweep.trials) / Double(count))
        addBatch()
      }
    }
    return sweep
  }

  /// The most trials in one task. They take a quarter of a second, so the bar moves and the cores finish together.
  private static let batch = 8
}
