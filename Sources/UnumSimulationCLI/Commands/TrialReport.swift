// What `unum-sim trials` prints: a summary, and for each broken trial the command that replays it.

import UnumCore
import UnumSimulation

/// The result of trials, for people and for programs.
struct TrialReport {
  var plan: TrialPlan
  var sweep: TrialTotals
  /// How long the trials took in real time.
  var elapsed: Duration

  /// The report for people, in eighty columns.
  var text: String {
    let seeds = plan.count == 1 ? "seed \(plan.first)" : "seeds \(plan.first) to \(plan.first + UInt64(plan.count) - 1)"
    let nodes = plan.nodes.map(String.init) ?? "\(TrialTotals.sizes.lowerBound) to \(TrialTotals.sizes.upperBound)"
    let trials = plan.count == 1 ? "1 trial" : "\(plan.count) trials"
    let voters = plan.hasVoters ? " with voters" : ""
    var lines = ["\(trials) of \(nodes) nodes\(voters), \(plan.faults.inLargestUnit) of faults, \(seeds)", ""]
    lines.append(row("Held", "\(sweep.trials - sweep.broken.count) of \(sweep.trials)"))
    if sweep.settling.count > 0 {
      lines.append(
        row(
          "Settled",
          "\(sweep.settling.median.inThreeDigits) s after the faults (median), "
            + "\(sweep.settling.percentile(99).inThreeDigits) (99 %), "
            + "\(sweep.settling.greatest.inThreeDigits) (worst)"))
    }
    if plan.hasVoters { lines += votingLines }
    if let slowness { lines.append(row("TOO SLOW", slowness)) }
    lines.append(
      row("Simulated", "\(nodeHours.inThreeDigits) node-hours, \(sweep.steps) steps, rules checked after each"))
    lines.append(row("Hash", "\(String(sweep.hash, radix: 16)) of everything that happened"))
    lines.append(row("Speed", "\(speed.inThreeDigits) simulated seconds per second"))
    lines += faultLines
    for broken in sweep.broken.prefix(TrialReport.mostBroken) {
      lines += ["", "BROKEN seed \(broken.seed): \(broken.violation)", "  \(plan.replay(of: broken.seed))"]
    }
    let more = sweep.broken.count - TrialReport.mostBroken
    if more > 0 { lines += ["", "and \(more) more"] }
    return lines.joined(separator: "\n")
  }

  /// How the trials exceeded their settling limits, or nil. No limits are known for a chosen size or for voters.
  var slowness: String? { plan.nodes == nil && !plan.hasVoters ? sweep.slowness(after: plan.faults) : nil }

  /// How many broken trials to list. Further ones usually show the same bug again.
  private static let mostBroken = 10

  private var nodeHours: Double { sweep.nodeTime.inSeconds / 3600 }
  private var speed: Double { sweep.time.inSeconds / max(elapsed.inSeconds, 0.000_001) }

  /// How often each kind of fault set in, of those that these clusters can meet.
  private var faults: [(name: String, count: Int)] {
    zip(plan.hasVoters ? FaultKind.allCases : FaultKind.plain, sweep.faults).map { ($0.rawValue, $1) }
  }

  private var votingLines: [String] {
    let tally = sweep.tally
    return [
      row(
        "Operations",
        "\(tally.done) done, \(tally.refused) refused, \(tally.notApplied) not applied, \(tally.unknown) unknown"),
      row(
        "Voters",
        "\(tally.takeovers) takeovers, \(tally.reconfigurations) seat changes, \(tally.lost) majorities lost"),
    ]
  }

  private var votingObject: JSONObject {
    let tally = sweep.tally
    return [
      "done": tally.done, "refused": tally.refused, "not_applied": tally.notApplied, "unknown": tally.unknown,
      "takeovers": tally.takeovers, "seat_changes": tally.reconfigurations, "majorities_lost": tally.lost,
    ]
  }

  /// The counts of faults, such as `12 loss, 3 crash, …`, wrapped into rows.
  private var faultLines: [String] {
    let words = faults.map { "\($0.count) \($0.name)" }
    var lines: [String] = []
    var line = ""
    for word in words {
      if !line.isEmpty, line.count + word.count + 2 > TrialReport.width {
        lines.append(line + ",")
        line = ""
      }
      line += line.isEmpty ? word : ", \(word)"
    }
    return (lines + [line]).enumerated().map { row($0.offset == 0 ? "Faults" : "", $0.element) }
  }

  /// A line of the report: a name in a column that fits the longest one, and then the text.
  private func row(_ name: String, _ text: String) -> String {
    name + String(repeating: " ", count: 15 - name.count) + text
  }

  /// The width of the text to the right of the names.
  private static let width = 63

  /// The report for programs, as one JSON object.
  var json: String {
    let broken = sweep.broken.map { broken -> JSONObject in
      [
        "seed": broken.seed, "rule": broken.violation.rule.rawValue, "detail": broken.violation.description,
        "replay": plan.replay(of: broken.seed),
      ]
    }
    let faults = Dictionary(uniqueKeysWithValues: self.faults)
    let object: JSONObject = [
      "trials": sweep.trials, "first_seed": plan.first, "nodes": plan.nodes, "fault_seconds": plan.faults.inSeconds,
      "held": sweep.trials - sweep.broken.count, "broken": broken, "faults": faults, "node_hours": nodeHours.printable,
      "steps": sweep.steps, "hash": String(sweep.hash, radix: 16),
      "settling_median_ms": settling(sweep.settling.median),
      "settling_99_ms": settling(sweep.settling.percentile(99)), "settling_worst_ms": settling(sweep.settling.greatest),
      "too_slow": slowness, "simulated_seconds": sweep.time.inSeconds, "seconds": elapsed.inSeconds,
      "voters": plan.hasVoters ? votingObject : nil,
    ]
    return object.text
  }

  private func settling(_ seconds: Double) -> Double? { sweep.settling.count > 0 ? (seconds * 1000).printable : nil }
}

extension Double {
  /// This positive number for people: `1234`, `12.3`, `1.23`, `0.123`.
  var inThreeDigits: String {
    let scale: Double = self >= 99.95 ? 1 : self >= 9.995 ? 10 : self >= 0.9995 ? 100 : 1000
    return scale == 1 ? "\(Int64(rounded()))" : "\((self * scale).rounded() / scale)"
  }
}
