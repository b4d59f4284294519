import UnumCore
import UnumSimulation

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// The trials to run. Their seeds count up from the first.
struct TrialPlan: Equatable, Sendable {
  var count = 1
  var firstSeed: UInt64 = 1
  /// The size of each cluster; if nil, the seed decides (`TrialTotals.hosts`).
  var nodes: Int?
  var faults: Duration = TrialPlan.defaultFaultDuration
  var hasVoters = false

  /// The default duration of faults, long enough for most kinds to overlap.
  static let defaultFaultDuration: Duration = .seconds(60)

  func trial(_ number: Int) -> Trial {
    let seed = firstSeed + UInt64(number)
    if hasVoters { return TrialTotals.trialWithVoters(seed, hosts: nodes, faults: faults) }
    return TrialTotals.trial(seed, hosts: nodes, faults: faults)
  }

  /// A line for each fault, each report of a node and each response to a client in this trial.
  func trace(of number: Int) -> [String] {
    // Shorten the lines: remove the module and type names that Swift puts before each enum case.
    let tracing = Trace.Options { report, _ in
      let typePrefix = /UnumCore\.(?:[A-Z]\w*\.)*/
      return ["\(report)".replacing(typePrefix, with: "")]
    }
    return trial(number).run(tracing: tracing).trace.lines
  }

  /// The command that replays the trial of this seed, with every option that its outcome depends on.
  func replayCommand(for seed: UInt64) -> String {
    var line = "unum-sim trials --count 1 --seed \(seed)"
    if hasVoters { line += " --voters" }
    if let nodes { line += " --nodes \(nodes)" }
    if faults != TrialPlan.defaultFaultDuration { line += " --seconds \(Int(faults.inSeconds))" }
    return line + " --trace"
  }

  /// Runs all trials, on as many threads as there are cores. Every few trials, `progress` gets the share that is done.
  func run(progress: (Double) -> Void) async -> TrialTotals {
    let cores = ProcessInfo.processInfo.activeProcessorCount
    var totals = TrialTotals()
    let batchesWanted = TrialPlan.minimumBatchesPerCore * cores
    let batchSize = max(1, min(TrialPlan.maximumBatchSize, count / batchesWanted))
    await withTaskGroup(of: TrialTotals.self) { group in
      var next = 0
      func addBatch() {
        guard next < count else { return }
        let batch = next..<min(next + batchSize, count)
        next = batch.upperBound
        group.addTask {
          var batchTotals = TrialTotals()
          for number in batch { batchTotals.run(trial(number)) }
          return batchTotals
        }
      }
      for _ in 0..<cores { addBatch() }
      for await batchTotals in group {
        totals.add(batchTotals)
        progress(Double(totals.trials) / Double(count))
        addBatch()
      }
    }
    return totals
  }

  /// The maximum number of trials in one task. Such a batch takes only a quarter of a second, so the progress bar moves
  /// steadily and the cores finish together.
  private static let maximumBatchSize = 8
  /// A short run uses smaller batches, so that each core still gets this many.
  private static let minimumBatchesPerCore = 4
}
