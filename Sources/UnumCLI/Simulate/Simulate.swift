// `unum simulate`: predicts what a cluster of this size would do on such a network, before there is one.
//
// It runs the nodes' own code in virtual time, over a simulated network whose randomness comes from a seed. The same
// seed and options give the same output, byte for byte, so a figure can be quoted with the command that printed it.
// Rejected: the papers' formulas, because this protocol is not quite theirs.

import ArgumentParser
import SystemPackage
import Unum
import UnumCore
import UnumSimulation

/// Predicts how a cluster behaves.
struct Simulate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "simulate",
    abstract: "Predict how a cluster behaves: writes, failures, false alarms, traffic.",
    discussion: """
      All nodes start at once and find each other. They run for --seconds, and
      some are killed in that time. Then --writes are made, each on a random
      node: one after the other, or --write-rate of them a second.
      Times have units: 300us, 400ms, 1.5s. The same options and seed give the
      same output.

      --trials asks the other question: not how fast a healthy cluster is, but
      whether a broken one recovers. Each trial is a cluster of 3 to 20 nodes
      that meets every kind of fault for --seconds. Trial 1 uses --seed, trial 2
      the next seed, and so on. Invariants are checked after every step, and in
      the end the cluster must agree again. The status is 1 when a trial broke a
      rule; --trace shows what happened in it. With --voters, each cluster has
      1, 3 or 5 voters, and what its clients hear must be linearizable.

      Try it: unum simulate --nodes 50 --loss 5% --delay 1ms..20ms --kill 3
      """)

  @OptionGroup var options: SimulateOptions

  func run() async throws {
    if let plan = try options.plan() { return try await run(plan) }
    let scenario = try options.scenario()
    // The file is opened before the work, so that a mistyped directory does not waste it.
    let file = try options.svg.map { try OutputFile($0, option: "--svg") }
    var bar = ProgressBar(isShown: FileDescriptor.standardError.isTerminal, startedAt: .now)
    let forecast: Forecast
    do throws(Violation) {
      forecast = try scenario.predict { done in Terminal.show(bar.update(to: done, at: .now)) }
      Terminal.show(bar.end())
    } catch {
      Terminal.show(bar.end())
      Terminal.complain("a rule of the protocol was broken, which is a bug in Unum: \(error)")
      throw ExitCode.failure
    }
    try Terminal.answer(options.json ? forecast.json : forecast.text)
    try file?.write(ForecastDrawing(forecast).svg)
  }

  /// Runs trials and prints the result.
  private func run(_ plan: TrialPlan) async throws {
    if options.trace {
      let telling = Trace.Telling { LogText(seeds: $1).lines(for: $0).map(\.message) }
      try Terminal.answer(plan.trial(0).run(telling: telling).trace.lines.joined(separator: "\n"))
    }
    var bar = ProgressBar(isShown: FileDescriptor.standardError.isTerminal, startedAt: .now)
    let start = ContinuousClock.now
    let sweep = await plan.run { done in Terminal.show(bar.update(to: done, at: .now)) }
    Terminal.show(bar.end())
    let report = TrialReport(plan: plan, sweep: sweep, elapsed: ContinuousClock.now - start)
    try Terminal.answer(options.json ? report.json : report.text)
    if !sweep.broken.isEmpty || report.slowness != nil { throw ExitCode.failure }
  }
}
