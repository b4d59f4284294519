// What `unum-sim trials` prints: a summary, and for each broken trial the command that replays it.

import UnumCore
import UnumSimulation

/// The result of trials, for people and for programs.
struct TrialReport {
  var plan: TrialPlan
  var totals: TrialTotals
  /// How long the trials took in real time.
  var elapsed: Duration

  var hasViolations: Bool { !totals.broken.isEmpty }
  var settledTooSlowly: Bool { slowness != nil }
  private var passedCount: Int { totals.trials - totals.broken.count }

  /// The report for people, in eighty columns.
  var text: String {
    var lines = [headline, ""]
    lines.append(row("Held", "\(passedCount) of \(totals.trials)"))
    if totals.settling.count > 0 { lines.append(settlingLine) }
    lines += plan.hasVoters ? votingLines : [remediesLine]
    if let slowness { lines.append(row("TOO SLOW", slowness)) }
    lines.append(
      row("Simulated", "\(nodeHours.inThreeDigits) node-hours, \(totals.steps) steps, rules checked after each"))
    lines.append(row("Hash", "\(String(totals.hash, radix: 16)) of everything that happened"))
    lines.append(row("Speed", "\(speed.inThreeDigits) simulated seconds per second"))
    lines += faultLines
    for broken in totals.broken.prefix(TrialReport.maximumListedFailures) {
      lines += ["", "BROKEN seed \(broken.seed): \(broken.violation)", "  \(plan.replayCommand(for: broken.seed))"]
    }
    let unlistedCount = totals.broken.count - TrialReport.maximumListedFailures
    if unlistedCount > 0 { lines += ["", "and \(unlistedCount) more"] }
    return lines.joined(separator: "\n")
  }

  private var headline: String {
    var trials = "1 trial"
    var seeds = "seed \(plan.firstSeed)"
    if plan.count != 1 {
      let lastSeed = plan.firstSeed + UInt64(plan.count) - 1
      trials = "\(plan.count) trials"
      seeds = "seeds \(plan.firstSeed) to \(lastSeed)"
    }
    var cluster = "\(TrialTotals.sizes.lowerBound) to \(TrialTotals.sizes.upperBound) nodes"
    if let nodes = plan.nodes { cluster = "\(nodes) nodes" }
    if plan.hasVoters { cluster += " with voters" }
    return "\(trials) of \(cluster), \(plan.faults.inLargestUnit) of faults, \(seeds)"
  }

  private var settlingLine: String {
    let median = totals.settling.median.inThreeDigits
    let p99 = totals.settling.percentile(99).inThreeDigits
    let worst = totals.settling.maximum.inThreeDigits
    return row("Settled", "\(median) s after the faults (median), \(p99) (99 %), \(worst) (worst)")
  }

  /// A description of how the clusters settled too slowly; nil if they were fast enough. It is also nil with `--nodes`
  /// or `--voters`, for which no limits are known.
  var slowness: String? {
    guard plan.nodes == nil, !plan.hasVoters else { return nil }
    return totals.slowness(after: plan.faults)
  }

  /// How many broken trials to list. Further ones usually show the same bug again.
  private static let maximumListedFailures = 10

  private var nodeHours: Double { totals.nodeTime.inSeconds / 3600 }
  /// Simulated seconds per real second. The lower bound prevents a division by zero.
  private var speed: Double { totals.time.inSeconds / max(elapsed.inSeconds, 0.000_001) }

  /// How often each kind of fault occurred, for the kinds that apply to these clusters.
  private var faults: [(name: String, count: Int)] {
    let kinds = plan.hasVoters ? FaultKind.allCases : FaultKind.plain
    // The counts are in the order of `allCases`, which begins with the plain kinds.
    return zip(kinds, totals.faults).map { kind, count in (kind.rawValue, count) }
  }

  private var remediesLine: String {
    let remedies = totals.remedies
    let emptied = "\(remedies.foreignValues) foreign values, \(remedies.splits) splits"
    return row("Remedies", "\(emptied), \(remedies.forcedWrites) forced writes")
  }

  private var votingLines: [String] {
    let tally = totals.tally
    return [
      row(
        "Operations",
        "\(tally.done) done, \(tally.refused) refused, \(tally.notApplied) not applied, \(tally.unknown) unknown"),
      row(
        "Voters",
        "\(tally.takeovers) takeovers, \(tally.reconfigurations) seat changes, \(tally.majoritiesLost) majorities lost"),
    ]
  }

  private var votingObject: JSONObject? {
    guard plan.hasVoters else { return nil }
    let tally = totals.tally
    return [
      "done": tally.done, "refused": tally.refused, "not_applied": tally.notApplied, "unknown": tally.unknown,
      "takeovers": tally.takeovers, "seat_changes": tally.reconfigurations, "majorities_lost": tally.majoritiesLost,
    ]
  }

  /// The counts of faults, such as `12 loss, 3 crash, …`, wrapped into rows.
  private var faultLines: [String] {
    let separator = ", "
    var rows: [String] = []
    var rowName = "Faults"
    var line = ""
    for fault in faults {
      let item = "\(fault.count) \(fault.name)"
      if line.isEmpty {
        line = item
      } else if line.count + separator.count + item.count <= TrialReport.textWidth {
        line += separator + item
      } else {
        rows.append(row(rowName, line + ","))
        rowName = ""
        line = item
      }
    }
    return rows + [row(rowName, line)]
  }

  /// A line of the report: a name in a column that fits the longest one, and then the text.
  private func row(_ name: String, _ text: String) -> String {
    name + String(repeating: " ", count: TrialReport.nameWidth - name.count) + text
  }

  private static let nameWidth = 15
  /// The width of the text to the right of the names.
  private static let textWidth = 63

  /// The report for programs, as one JSON object.
  var json: String {
    let broken = totals.broken.map { broken -> JSONObject in
      [
        "seed": broken.seed, "rule": broken.violation.rule.rawValue, "detail": broken.violation.description,
        "replay": plan.replayCommand(for: broken.seed),
      ]
    }
    let faults = Dictionary(uniqueKeysWithValues: self.faults)
    let object: JSONObject = [
      "trials": totals.trials, "first_seed": plan.firstSeed, "nodes": plan.nodes,
      "fault_seconds": plan.faults.inSeconds,
      "held": passedCount, "broken": broken, "faults": faults,
      "node_hours": nodeHours.roundedToSixDecimals,
      "steps": totals.steps, "hash": String(totals.hash, radix: 16),
      "settling_median_ms": settlingMilliseconds(totals.settling.median),
      "settling_99_ms": settlingMilliseconds(totals.settling.percentile(99)),
      "settling_worst_ms": settlingMilliseconds(totals.settling.maximum),
      "too_slow": slowness, "simulated_seconds": totals.time.inSeconds, "seconds": elapsed.inSeconds,
      "foreign_values": totals.remedies.foreignValues, "splits": totals.remedies.splits,
      "forced_writes": totals.remedies.forcedWrites,
      "voters": votingObject,
    ]
    return object.text
  }

  private func settlingMilliseconds(_ seconds: Double) -> Double? {
    guard totals.settling.count > 0 else { return nil }
    return (seconds * 1000).roundedToSixDecimals
  }
}

extension Double {
  /// This positive number for people: `1234`, `12.3`, `1.23`, `0.123`.
  var inThreeDigits: String {
    // Each threshold is the smallest number that rounds up to the next power of ten.
    let scale: Double
    switch self {
    case 99.95...: return "\(Int64(rounded()))"
    case 9.995...: scale = 10
    case 0.9995...: scale = 100
    default: scale = 1000
    }
    return "\((self * scale).rounded() / scale)"
  }
}
