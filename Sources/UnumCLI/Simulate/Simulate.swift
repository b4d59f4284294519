// `unum simulate`: predicts what a cluster with these settings would do on such a network, before there is one.
//
// It runs the nodes' own code in virtual time, over a simulated network whose randomness comes from a seed. The same
// seed and options give the same output, byte for byte, so a figure can be quoted with the command that printed it.
// Rejected: the papers' formulas, because this protocol is not quite theirs.

import ArgumentParser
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
      rule; --trace shows what happened in it.

      The protocol's constants and their defaults; Settings.swift in
      Sources/UnumCore says why each has its value and what another would cost:

      \(ProtocolOption.table)

      Try it: unum simulate --nodes 50 --loss 5% --delay 1ms..20ms --kill 3
      """)

  @Option(help: help("Number of nodes, 2 to 1000.", "count", SimulateFlags().nodes)) var nodes: String?
  @Option(help: help("Share of datagrams lost in each direction.", "share", SimulateFlags().loss)) var loss: String?
  @Option(help: help("One-way delay, or its range.", "low..high", SimulateFlags().delay)) var delay: String?
  @Option(help: help("Number of processes to kill.", "count", SimulateFlags().kill)) var kill: String?
  @Option(help: help("Number of machines that vanish.", "count", SimulateFlags().vanish)) var vanish: String?
  @Option(help: help("Number of writes.", "count", SimulateFlags().writes)) var writes: String?
  @Option(help: ArgumentHelp("Stream the writes, this many a second.", valueName: "count")) var writeRate: String?
  @Option(help: help("Seconds before the writes; kills happen here.", "count", SimulateFlags().seconds)) var seconds:
    String?
  @Option(help: help("Random seed.", "number", SimulateFlags().seed)) var seed: String?
  @Flag(help: "Print JSON instead of text.") var json = false
  @Option(help: ArgumentHelp("Also draw the run into this file.", valueName: "file"), completion: .file())
  var svg: String?
  @Option(help: ArgumentHelp("Run this many trials with every kind of fault.", valueName: "count")) var trials: String?
  @Flag(help: "With --trials 1: print what happens in it.") var trace = false
  @OptionGroup(visibility: .hidden) var settings: ProtocolOptions

  private static func help(_ abstract: String, _ value: String, _ byDefault: String) -> ArgumentHelp {
    ArgumentHelp("\(abstract) (default: \(byDefault))", valueName: value)
  }

  /// The options as they were typed.
  private var flags: SimulateFlags {
    var flags = SimulateFlags()
    (flags.nodes, flags.loss, flags.delay) = (nodes ?? flags.nodes, loss ?? flags.loss, delay ?? flags.delay)
    (flags.kill, flags.vanish) = (kill ?? flags.kill, vanish ?? flags.vanish)
    flags.writes = writes ?? flags.writes
    (flags.seconds, flags.seed) = (seconds ?? flags.seconds, seed ?? flags.seed)
    flags.writeRate = writeRate
    flags.settings = settings.given
    return flags
  }

  /// The same options, as trials see them.
  private var trialFlags: TrialFlags {
    var flags = TrialFlags()
    (flags.trials, flags.nodes, flags.seconds, flags.seed) = (trials, nodes, seconds, seed)
    (flags.json, flags.trace) = (json, trace)
    let others: [(String, String?)] = [
      ("--loss", loss), ("--delay", delay), ("--kill", kill), ("--vanish", vanish), ("--writes", writes),
      ("--write-rate", writeRate),
      ("--svg", svg),
    ]
    flags.others = others.compactMap { flag, value in value.map { "\(flag) \($0)" } }
    let given = settings.given
    flags.others += ProtocolOption.allCases.compactMap { option in given[option].map { "\(option.flag) \($0)" } }
    return flags
  }

  func run() async throws {
    if let plan = try trialFlags.plan() { return try await run(plan) }
    let scenario = try flags.scenario()
    // The file is opened before the work, so that a mistyped directory does not waste it.
    let file = try svg.map { try OutputFile($0, option: "--svg") }
    var bar = ProgressBar(isShown: Descriptor.standardError.isTerminal, startedAt: .now)
    let forecast: Forecast
    do throws(Violation) {
      forecast = try scenario.predict { done in Terminal.show(bar.update(to: done, at: .now)) }
      Terminal.show(bar.end())
    } catch {
      Terminal.show(bar.end())
      Terminal.complain("a rule of the protocol was broken, which is a bug in Unum: \(error)")
      throw ExitCode.failure
    }
    try Terminal.answer(json ? forecast.json(changed: flags.settings) : forecast.text(changed: flags.settings))
    try file?.write(ForecastDrawing(forecast).svg)
  }

  /// Runs trials and prints the result.
  private func run(_ plan: TrialPlan) async throws {
    if trace {
      let telling = Trace.Telling { LogLines(seeds: $1).lines(for: $0).map(\.message) }
      try Terminal.answer(plan.trial(0).run(telling: telling).trace.lines.joined(separator: "\n"))
    }
    var bar = ProgressBar(isShown: Descriptor.standardError.isTerminal, startedAt: .now)
    let start = ContinuousClock.now
    let sweep = await plan.run { done in Terminal.show(bar.update(to: done, at: .now)) }
    Terminal.show(bar.end())
    let report = TrialReport(plan: plan, sweep: sweep, elapsed: ContinuousClock.now - start)
    try Terminal.answer(json ? report.json : report.text)
    if !sweep.broken.isEmpty || report.slowness != nil { throw ExitCode.failure }
  }
}
