// `unum-sim fleet`: measures how a cluster of thousands starts, writes, and deals with joins, kills and a partition.

import ArgumentParser
import UnumCore
import UnumSimulation
import UnumText

struct FleetCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "fleet",
    abstract: "Measure a large cluster in a mass start, a mass failure and more.",
    discussion: """
      Time and memory grow with the square of --nodes: 1000 take three minutes, and 5000 take half an hour and 10 GB. \
      The partition has \(Fleet.maximumPartitionedNodes) nodes at most. The exit status is 1 when the nodes did not agree in the end, or \
      broke a rule.
      """)

  @Option(help: "Number of nodes, \(Self.sizes.lowerBound) to \(Self.sizes.upperBound).") var nodes = 300
  @Option(help: "Percent of datagrams lost, a whole number up to \(Self.maximumLossPercent).") var loss = 0
  @Option(help: "The seed of all random choices.") var seed: UInt64 = 1
  @Option(help: "Simulate only this situation.") var only: Fleet.Situation?
  @Flag(help: "Fail if members send one address over 1000 requests in a second.") var limitLoad = false
  @Flag(help: "Print JSON instead of text.") var json = false

  /// The limits of `--nodes`: the situation `tenth` needs ten nodes to kill one, and a node lists at most 10,000
  /// members.
  private static let sizes = 10...Settings().maximumMembers
  /// The limit of `--loss`. At a higher loss, running members are suspected so often that lists may never agree.
  private static let maximumLossPercent = 20

  func validate() throws {
    try check("--nodes", nodes, in: Self.sizes)
    try check("--loss", loss, in: 0...Self.maximumLossPercent)
  }

  func run() throws {
    let results = try playSituations()
    if json {
      try Output.write(object(of: results).text + "\n")
    } else {
      try Output.write(text(of: results))
    }
  }

  func playSituations() throws -> [Fleet.Result] {
    let fleet = Fleet(nodes: nodes, loss: Double(loss) / 100, seed: seed, limitsLoad: limitLoad)
    var situations = Fleet.Situation.allCases
    if let only { situations = [only] }
    var bar = ProgressBar(isEnabled: Output.showsProgress, startedAt: .now)
    defer { Output.showProgress(bar.end()) }
    return try situations.enumerated().map { number, situation in
      do {
        return try fleet.play(situation) { agreedShare in
          let progress = (Double(number) + agreedShare) / Double(situations.count)
          Output.showProgress(bar.update(to: progress, at: .now))
        }
      } catch {
        throw ProgramError(description: "\(situation.label): \(error)")
      }
    }
  }

  /// The table for people, in eighty columns.
  func text(of results: [Fleet.Result]) -> String {
    let headerRows = [
      ["", "", "all agree", "datagrams", "busiest", "to a dead", "false"],
      ["", "nodes", "after", "per node", "/ mean", "host, /s", "suspicions"],
    ]
    let rows = results.map { result in
      [
        result.situation.label, "\(result.nodes)",
        text(of: result.duration),
        result.datagrams.inThreeDigits, result.busiestOverMean.inThreeDigits, "\(result.peakToDeadHost)",
        result.falseSuspicions.inThreeDigits,
      ]
    }
    let waitLines = results.compactMap(\.waits).map {
      "A wait for a majority took up to \(text(of: $0.quiet)), and \(text(of: $0.busy)) while nodes joined.\n"
    }
    let peakRequests = results.map(\.peakRequests).max() ?? 0
    return "\(nodes) simulated nodes, \(loss) % loss, seed \(seed)\n\n" + Table.aligned(headerRows + rows)
      + "\nMembers sent one address at most \(peakRequests) requests in a second.\n"
      + waitLines.joined()
  }

  private func text(of duration: Duration) -> String {
    let seconds = duration.inSeconds
    if seconds < 0.1 { return "\((seconds * 1000).inThreeDigits) ms" }
    return "\(seconds.inThreeDigits) s"
  }

  func object(of results: [Fleet.Result]) -> JSONObject {
    let situations = results.map { result -> (String, JSONObject) in
      let figures: JSONObject = [
        "nodes": result.nodes, "seconds": result.duration.inSeconds.roundedToSixDecimals,
        "datagrams_per_node": result.datagrams.roundedToSixDecimals,
        "busiest_over_mean": result.busiestOverMean.roundedToSixDecimals,
        "to_dead_host_per_second": result.peakToDeadHost, "most_requests_per_second": result.peakRequests,
        "false_suspicions_per_node": result.falseSuspicions.roundedToSixDecimals,
      ]
      return (result.situation.rawValue, figures)
    }
    var waitSeconds: [String: Double] = [:]
    for waits in results.compactMap(\.waits) {
      waitSeconds["quiet"] = waits.quiet.inSeconds.roundedToSixDecimals
      waitSeconds["churn"] = waits.busy.inSeconds.roundedToSixDecimals
    }
    return [
      "majority_wait_seconds": waitSeconds,
      "nodes": nodes, "loss_percent": loss, "seed": seed, "situations": Dictionary(uniqueKeysWithValues: situations),
    ]
  }
}

extension Fleet.Situation: ExpressibleByArgument {
  /// The situation's name in the table.
  fileprivate var label: String {
    switch self {
    case .start: "all start"
    case .write: "one write"
    case .status: "one status"
    case .kill: "one is killed"
    case .join: "one joins"
    case .churn: "two join a second"
    case .tenth: "a tenth is killed"
    case .heal: "a partition heals"
    }
  }
}
