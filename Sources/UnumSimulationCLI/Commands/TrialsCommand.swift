// `unum-sim trials`: checks that clusters keep their invariants under every kind of fault, and recover. It has few
// options on purpose: to replay a failure, you need every option that the trial ran with.

import ArgumentParser
import UnumCore
import UnumSimulation

struct TrialsCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "trials",
    abstract: "Check that clusters recover from every kind of fault.",
    discussion: """
      Each trial injects faults into a simulated cluster for --seconds. Trial 1 uses --seed, trial 2 the next seed, \
      and so on. Invariants are checked after every step, and in the end the cluster must agree again.

      The exit status is 1 if a trial broke a rule, or if the clusters settled too slowly after the faults.
      """)

  /// What to print instead of the plain summary.
  enum Format: EnumerableFlag {
    case json, trace

    static func help(for value: Format) -> ArgumentHelp? {
      switch value {
      case .json: "Print JSON instead of text."
      case .trace: "First print what happens in each trial."
      }
    }
  }

  @Option(help: "Number of trials.") var count = 100
  @Option(help: "Number of nodes, 2 to \(Self.maximumNodes); otherwise the seed decides.") var nodes: Int?
  @Option(help: "Seconds of faults.") var seconds = Int(TrialPlan.defaultFaultDuration.inSeconds)
  @Option(help: "The first trial's seed.") var seed: UInt64 = 1
  @Flag(help: "Give each cluster 1, 3 or 5 voters, and check that it is linearizable.") var voters = false
  @Flag var format: Format?

  /// The limit of `--count`. Two cores run a few million trials in a day.
  private static let maximumTrials = 10_000_000
  /// The limit of `--nodes`. The time of a trial grows with the square of its nodes.
  private static let maximumNodes = 50
  /// The limit of `--seconds`. Simulating an hour of faults takes a few minutes.
  private static let maximumSeconds = 3600

  var plan: TrialPlan {
    TrialPlan(count: count, firstSeed: seed, nodes: nodes, faults: .seconds(seconds), hasVoters: voters)
  }

  func validate() throws {
    try check("--count", count, in: 1...Self.maximumTrials)
    try check("--nodes", nodes, in: 2...Self.maximumNodes)
    try check("--seconds", seconds, in: 1...Self.maximumSeconds)
    // The seed of the last trial must not overflow.
    let maximumSeed = UInt64.max - UInt64(Self.maximumTrials)
    try check("--seed", seed, in: 0...maximumSeed)
  }

  func run() async throws {
    if format == .trace {
      for number in 0..<count {
        let lines = plan.trace(of: number)
        try Output.write(lines.joined(separator: "\n") + "\n")
      }
    }
    let report = await runTrials()
    let output = format == .json ? report.json : report.text
    try Output.write(output + "\n")
    if report.hasViolations || report.settledTooSlowly { throw ExitCode.failure }
  }

  func runTrials() async -> TrialReport {
    let start = ContinuousClock.now
    var bar = ProgressBar(isEnabled: Output.showsProgress, startedAt: start)
    let totals = await plan.run { shareDone in Output.showProgress(bar.update(to: shareDone, at: .now)) }
    Output.showProgress(bar.end())
    return TrialReport(plan: plan, totals: totals, elapsed: ContinuousClock.now - start)
  }
}
