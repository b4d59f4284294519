// Turns what was typed into a scenario or trials to run, or into one line that says why not.
//
// The protocol's constants are no options here, because they are none of a real node either: a forecast with other ones
// would be about a cluster that nobody can start. Numbers are optional texts, because forecasts and trials have
// different defaults, and trials refuse what they cannot use.

import ArgumentParser
import UnumCore
import UnumSimulation

/// The options of `unum simulate`.
struct SimulateOptions: ParsableArguments {
  @Option(help: help("Number of nodes, 2 to 1000.", "count", Usual.nodes)) var nodes: String?
  @Option(help: help("Share of datagrams lost in each direction.", "share", "0")) var loss: String?
  @Option(help: help("One-way delay, or its range.", "low..high", Usual.delay)) var delay: String?
  @Option(help: help("Number of processes to kill.", "count", "0")) var kill: String?
  @Option(help: help("Number of machines that vanish.", "count", "0")) var vanish: String?
  @Option(help: help("Number of writes.", "count", Usual.writes)) var writes: String?
  @Option(help: ArgumentHelp("Stream the writes, this many a second.", valueName: "count")) var writeRate: String?
  @Option(help: help("Seconds before the writes; kills happen here.", "count", Usual.seconds)) var seconds: String?
  @Option(help: help("Random seed.", "number", Usual.seed)) var seed: String?
  @Flag(help: "Print JSON instead of text.") var json = false
  @Option(help: ArgumentHelp("Also draw the run into this file.", valueName: "file"), completion: .file())
  var svg: String?
  @Option(help: ArgumentHelp("Run this many trials with every kind of fault.", valueName: "count")) var trials: String?
  @Flag(help: "With --trials: clusters with agreed writes.") var voters = false
  @Flag(help: "With --trials 1: print what happens in it.") var trace = false

  /// The defaults of a forecast, as they would be typed.
  private enum Usual {
    static let nodes = "100"
    static let delay = "300us..1ms"
    static let writes = "100"
    static let seconds = "60"
    static let seed = "1"
  }

  private static func help(_ abstract: String, _ value: String, _ byDefault: String) -> ArgumentHelp {
    ArgumentHelp("\(abstract) (default: \(byDefault))", valueName: value)
  }

  /// Those of these options that were given, as they were typed.
  private func typed(_ options: [(flag: String, value: String?)]) -> [String] {
    options.compactMap { flag, value in value.map { "\(flag) \($0)" } }
  }
}

// MARK: A forecast

extension SimulateOptions {
  /// A thousand nodes have a million views of each other; ten thousand would take 20 GB.
  private static let mostNodes = 1000
  /// Simulating a hundred nodes for an hour takes a few minutes.
  private static let mostSeconds = 3600
  /// With more writes than this the 99th percentile no longer moves.
  private static let mostWrites = 10_000
  /// At a higher rate, writes follow each other faster than a datagram crosses any wire, and nearly all are lost.
  private static let highestRate = 10_000
  /// A network that loses more than nine in ten datagrams is not a network.
  private static let mostLoss = 0.9
  /// Nodes wait 0.7 s for a round trip at most, and no network on the ground is slower than this.
  private static let longestDelay: Duration = .seconds(2)

  func scenario() throws(ConfigurationError) -> Scenario {
    var scenario = Scenario()
    scenario.nodes = try Quantity.count("--nodes", nodes ?? Usual.nodes, 2...Self.mostNodes)
    scenario.kills = try Quantity.count("--kill", kill ?? "0", 0...Self.mostNodes)
    scenario.vanishings = try Quantity.count("--vanish", vanish ?? "0", 0...Self.mostNodes)
    guard scenario.kills + scenario.vanishings < scenario.nodes else {
      throw ConfigurationError(
        given: typed([("--kill", kill), ("--vanish", vanish)]).joined(separator: " "),
        problem: "none of \(scenario.nodes) nodes would be left to notice",
        remedy: "give \(scenario.nodes - 1) at most, or more --nodes")
    }
    scenario.duration = .seconds(try Quantity.count("--seconds", seconds ?? Usual.seconds, 1...Self.mostSeconds))
    scenario.writes = try Quantity.count("--writes", writes ?? Usual.writes, 0...Self.mostWrites)
    if let writeRate { scenario.writeRate = try Quantity.count("--write-rate", writeRate, 1...Self.highestRate) }
    scenario.seed = try firstSeed(atMost: .max)
    scenario.conditions = try conditions(loss: loss ?? "0", delay: delay ?? Usual.delay)
    return scenario
  }

  private func firstSeed(atMost most: UInt64) throws(ConfigurationError) -> UInt64 {
    let text = seed ?? Usual.seed
    guard let seed = UInt64(text), seed <= most else {
      throw ConfigurationError(given: "--seed \(text)", problem: "not a seed", remedy: "give 0 to \(most)")
    }
    return seed
  }

  private func conditions(loss: String, delay: String) throws(ConfigurationError) -> Conditions {
    var conditions = Conditions.lan
    guard let share = Quantity.share(loss), share <= Self.mostLoss else {
      throw ConfigurationError(
        given: "--loss \(loss)", problem: "not a percentage of packets", remedy: "give 0% to 90%, such as 5% or 0.05")
    }
    guard let delays = Quantity.times(from: delay), delays.upperBound <= Self.longestDelay else {
      throw ConfigurationError(
        given: "--delay \(delay)", problem: "not a one-way delay",
        remedy: "give one time or a range, 2s at most, such as 20ms or 1ms..20ms")
    }
    conditions.loss = share
    conditions.delay = delays.lowerBound
    conditions.jitter = delays.upperBound - delays.lowerBound
    return conditions
  }
}

// MARK: Trials

extension SimulateOptions {
  /// Two cores run a few million trials in a day.
  private static let mostTrials = 10_000_000
  /// The time of a trial grows with the square of its nodes.
  private static let mostNodesOfTrial = 50

  /// Nil if no trials were asked for.
  func plan() throws(ConfigurationError) -> TrialPlan? {
    guard let trials else {
      guard !trace else {
        throw ConfigurationError(given: "--trace", problem: "there is no trial to trace", remedy: "give --trials 1")
      }
      guard !voters else {
        throw ConfigurationError(
          given: "--voters", problem: "only trials simulate voters", remedy: "give --trials too, such as --trials 100")
      }
      return nil
    }
    let others = typed([
      ("--loss", loss), ("--delay", delay), ("--kill", kill), ("--vanish", vanish), ("--writes", writes),
      ("--write-rate", writeRate), ("--svg", svg),
    ])
    if let other = others.first {
      throw ConfigurationError(
        given: other, problem: "trials choose their own network and load",
        remedy: "leave out this option or --trials \(trials)")
    }
    var plan = TrialPlan()
    plan.hasVoters = voters
    plan.count = try Quantity.count("--trials", trials, 1...Self.mostTrials)
    if let nodes { plan.nodes = try Quantity.count("--nodes", nodes, 2...Self.mostNodesOfTrial) }
    if let seconds { plan.faults = .seconds(try Quantity.count("--seconds", seconds, 1...Self.mostSeconds)) }
    plan.first = try firstSeed(atMost: .max - UInt64(Self.mostTrials))
    guard !trace || plan.count == 1 else {
      throw ConfigurationError(given: "--trace", problem: "\(trials) traces would be mixed", remedy: "give --trials 1")
    }
    guard !trace || !json else {
      throw ConfigurationError(given: "--trace", problem: "a trace is text for people", remedy: "leave out --json")
    }
    return plan
  }
}
