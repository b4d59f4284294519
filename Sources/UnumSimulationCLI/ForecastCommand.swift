// `unum-sim forecast`: predicts what a cluster of this size would do on such a network, before there is one.
//
// The protocol's constants have no options here, because a real node has none for them either. We simulate because the
// protocol differs from those that the papers' formulas describe.

import ArgumentParser
import UnumCore
import UnumSimulation

/// Predicts how a cluster behaves.
struct ForecastCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "forecast",
    abstract: "Predict the speed, false alarms and traffic of a cluster.",
    discussion: """
      All nodes start at once and find each other. They run for --seconds, and some are killed in that time. Then \
      --writes are made, each on a random node: one after the other, or --write-rate of them a second. Times have \
      units: 300us, 400ms, 1.5s. The same options and seed give the same output.
      """)

  @Option(help: "Number of nodes, 2 to \(Self.mostNodes).") var nodes = 100
  @Option(help: "Share of datagrams lost in each direction, such as 5%.") var loss = "0"
  @Option(help: "One-way delay, or its range.") var delay = "300us..1ms"
  @Option(help: "Number of processes to kill.") var kill = 0
  @Option(help: "Number of machines that vanish.") var vanish = 0
  @Option(help: "Number of writes.") var writes = 100
  @Option(help: "Stream the writes, this many a second.") var writeRate: Int?
  @Option(help: "Seconds before the writes; kills happen here.") var seconds = 60
  @Option(help: "Random seed.") var seed: UInt64 = 1
  @Flag(help: "Print JSON instead of text.") var json = false
  @Option(help: "Also draw the run into this file.", completion: .file()) var svg: String?

  /// A thousand nodes have a million views of each other; ten thousand would take 20 GB.
  private static let mostNodes = 1000
  /// Simulating a hundred nodes for an hour takes a few minutes.
  static let mostSeconds = 3600
  /// With more writes than this the 99th percentile no longer moves.
  private static let mostWrites = 10_000
  /// At a higher rate, writes follow each other faster than a datagram crosses any wire, and nearly all are lost.
  private static let highestRate = 10_000
  /// No usable network loses more than nine in ten datagrams.
  private static let mostLoss = 0.9
  /// Nodes wait 0.7 s for a round trip at most, and no network on the ground is slower than this.
  private static let longestDelay: Duration = .seconds(2)

  func validate() throws {
    try check("--nodes", nodes, in: 2...Self.mostNodes)
    // One node must be left to notice.
    try check("--kill", kill, in: 0...nodes - 1)
    try check("--vanish", vanish, in: 0...nodes - 1 - kill)
    try check("--seconds", seconds, in: 1...Self.mostSeconds)
    try check("--writes", writes, in: 0...Self.mostWrites)
    try check("--write-rate", writeRate, in: 1...Self.highestRate)
    _ = try conditions()
  }

  func run() throws {
    // The file is opened before the work, so that a mistyped directory does not waste it.
    let file = try svg.map(Output.init(path:))
    let forecast = try predict()
    try Output.standard.write((json ? forecast.json : forecast.text) + "\n")
    try file?.replace(with: ForecastDrawing(forecast).svg)
  }

  func predict() throws -> Forecast {
    var scenario = Scenario()
    scenario.nodes = nodes
    scenario.kills = kill
    scenario.vanishings = vanish
    scenario.duration = .seconds(seconds)
    scenario.writes = writes
    scenario.writeRate = writeRate
    scenario.seed = seed
    scenario.conditions = try conditions()
    var bar = ProgressBar(isShown: Output.showsProgress, startedAt: .now)
    defer { Output.show(bar.end()) }
    do {
      return try scenario.predict { done in Output.show(bar.update(to: done, at: .now)) }
    } catch {
      throw Failure(description: "a rule of the protocol was broken, which is a bug in Unum: \(error)")
    }
  }

  private func conditions() throws -> Conditions {
    guard let share = Quantity.share(loss), share <= Self.mostLoss else {
      throw ValidationError("--loss \(loss): not a percentage of packets; give 0% to 90%, such as 5% or 0.05")
    }
    guard let delays = Quantity.times(from: delay), delays.upperBound <= Self.longestDelay else {
      throw ValidationError(
        "--delay \(delay): not a one-way delay; give one time or a range, 2s at most, such as 20ms or 1ms..20ms")
    }
    var conditions = Conditions.lan
    conditions.loss = share
    conditions.delay = delays.lowerBound
    conditions.jitter = delays.upperBound - delays.lowerBound
    return conditions
  }
}
