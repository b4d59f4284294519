// `unum simulate --trials N`: does it hold? It runs seeded trials with every kind of fault, checks each cluster after
// every step, and adds up the results. It can also show one trial event by event.
//
// The other half of `unum simulate` says how fast a cluster is on a network that somebody chose. This half chooses the
// worst network that it can, and says whether the rules hold. It has few options on purpose: what a seed means must not
// depend on how it was asked for, or nobody could replay it.

import UnumCore
import UnumSimulation

/// The trials to run. Their seeds count up from the first.
struct TrialPlan: Equatable, Sendable {
  var count = 1
  var first: UInt64 = 1
  /// If nil, the seed decides (`Sweep.hosts`).
  var nodes: Int?
  var faults: Duration = TrialPlan.usualFaults
  var hasVoters = false

  /// This is long enough for most kinds of fault to overlap.
  static let usualFaults: Duration = .seconds(60)

  func trial(_ number: Int) -> Trial {
    let seed = first + UInt64(number)
    return hasVoters
      ? Sweep.trialWithVoters(seed, hosts: nodes, faults: faults) : Sweep.trial(seed, hosts: nodes, faults: faults)
  }

  /// The command that runs one of them again, with everything that its outcome depends on.
  func replay(of seed: UInt64) -> String {
    var line = "unum simulate --trials 1 --seed \(seed)"
    if hasVoters { line += " --voters" }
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
