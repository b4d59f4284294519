// A forecast as text for people, and as JSON for programs.

import UnumCore
import UnumSimulation

/// A line of a report: a name in a column that fits the longest one, and then the text.
func row(_ name: String, _ text: String) -> String { name + String(repeating: " ", count: 15 - name.count) + text }

extension Forecast {
  /// For people, in eighty columns: first what was asked, then what to expect.
  var text: String {
    var lines = [heading, "", row("Joining", joiningText)]
    lines += writeLines + streamLines + lossLines
    let hours = Quantity.short(nodeTime.inSeconds / 3600)
    lines.append(
      row(
        "False alarms",
        "\(falseAlarms.suspicions) suspicions, \(falseAlarms.deaths) deaths of running nodes in \(hours) node-hours"))
    lines.append(row("Traffic", "\(words(for: perSecond)) per second and node, headers included"))
    if let perWrite { lines.append(row("", "and \(words(for: perWrite)) per node for each write")) }
    return lines.joined(separator: "\n")
  }

  /// The scenario, in one line.
  var heading: String {
    let network = scenario.conditions
    let least = Quantity.text(network.delay)
    let delay = network.jitter == .zero ? least : "\(least)..\(Quantity.text(network.delay + network.jitter))"
    return "\(scenario.nodes) nodes, \(Quantity.percent(network.loss)) loss, \(delay) delay, "
      + "\(Quantity.text(scenario.duration)), \(scenario.kills) killed, "
      + (scenario.vanishings > 0 ? "\(scenario.vanishings) vanished, " : "") + "seed \(scenario.seed)"
  }

  private var joiningText: String {
    guard let joining else { return "not all nodes found each other in 30 s" }
    return "all nodes know each other \(Quantity.short(joining.inSeconds)) s after they start together"
  }

  // MARK: Writes

  private var writeLines: [String] {
    let found = convergence
    guard found.count > 0 else {
      // A stream does not follow single writes.
      return spreads.isEmpty ? [] : [row("A write", "none of \(spreads.count) was on all nodes in 30 s")]
    }
    let figures = summary(found, unit: "ms")
    var lines = [row("A write", "is on all nodes after \(figures)")]
    if unfinishedWrites > 0 {
      lines.append(row("", "\(unfinishedWrites) of \(spreads.count) did not reach all nodes within 30 s"))
    }
    // If only one node is left, a write takes no time, and there is no shape to show.
    return found.greatest > 0 ? lines + bars(Histogram(found.values)) : lines
  }

  private var streamLines: [String] {
    guard let stream, let rate = scenario.writeRate else { return [] }
    var lines = [
      row("A stream", "of \(rate) writes a second loses \(stream.lost) of \(stream.accepted)"),
      row("", "a write, or a newer one, is on all nodes after"),
      row("", summary(stream.convergence, unit: "ms")),
      row(
        "",
        "\(words(for: stream.sent)) per second and node"
      ),
    ]
    if stream.unfinished > 0 { lines.append(row("", "\(stream.unfinished) did not reach all nodes within 5 s")) }
    return lines
  }

  private func summary(_ found: Distribution, unit: String) -> String {
    "\(Quantity.short(found.median)) \(unit) (median), \(Quantity.short(found.percentile(99))) (99th), "
      + "\(Quantity.short(found.greatest)) (worst)"
  }

  /// The longest bar. With the figures beside it the line still fits eighty columns.
  private static let barWidth = 40

  private func bars(_ histogram: Histogram) -> [String] {
    let most = histogram.rows.map(\.count).max() ?? 1
    let places = histogram.width >= 1 ? 0 : histogram.width >= 0.1 ? 1 : 2
    return histogram.rows.enumerated().map { index, row in
      let isOpen = index > 0 && index == histogram.rows.count - 1
      let from = Quantity.decimal(row.from, places: places)
      let range = isOpen ? "\(from) ms and more" : "\(from) ms"
      // An eighth of a cell is the smallest bar. Every non-empty row gets at least that.
      let eighths = row.count == 0 ? 0 : max(1, row.count * Forecast.barWidth * 8 / most)
      let parts = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"]
      let bar = String(repeating: "█", count: eighths / 8) + parts[eighths % 8]
      return Forecast.padLeft(range, 18) + " │" + bar + (row.count == 0 ? "" : " \(row.count)")
    }
  }

  // MARK: Failures

  private var lossLines: [String] {
    lines("A killed node", losses.filter { !$0.isMachine }) + lines("A vanished one", losses.filter(\.isMachine))
  }

  private func lines(_ name: String, _ losses: [Loss]) -> [String] {
    guard !losses.isEmpty else { return [] }
    var first = Distribution()
    var all = Distribution()
    for loss in losses {
      if let time = loss.first { first.add(time.inSeconds) }
      if let time = loss.all { all.add(time.inSeconds) }
    }
    let unnoticed = losses.count - all.count
    var lines: [String] = []
    if all.count > 0 {
      lines.append(row(name, "is dead to the first node after \(median(first))"))
      lines.append(row("", "and to all nodes after \(median(all))"))
    }
    if unnoticed > 0 { lines.append(row(name, "\(unnoticed) of \(losses.count) not known to all in 30 s")) }
    return lines
  }

  /// The median; and the worst, if there was more than one.
  private func median(_ found: Distribution) -> String {
    let median = "\(Quantity.short(found.median)) s"
    return found.count > 1 ? "\(median) (median), \(Quantity.short(found.greatest)) (worst)" : median
  }

  // MARK: Layout

  private func words(for traffic: Traffic.Rate) -> String {
    "\(Quantity.short(traffic.packets)) packets, \(Quantity.short(traffic.bytes)) bytes"
  }

  private static func padLeft(_ text: String, _ width: Int) -> String {
    String(repeating: " ", count: max(0, width - text.count)) + text
  }
}

extension Forecast {
  /// For programs: one object. Times are in milliseconds, with the unit in their names; what did not happen is null.
  var json: String {
    let alarms: JSONObject = [
      "suspicions": falseAlarms.suspicions, "deaths": falseAlarms.deaths,
      "node_hours": (nodeTime.inSeconds / 3600).printable,
    ]
    let all: JSONObject = [
      "scenario": scenarioJSON, "joining_ms": joining?.inMilliseconds, "write": writeJSON, "stream": streamJSON,
      "killed": object(of: losses.filter { !$0.isMachine }), "vanished": object(of: losses.filter(\.isMachine)),
      "false_alarms": alarms,
      "traffic_per_node_second": object(of: perSecond), "traffic_per_node_write": perWrite.map(object(of:)),
      // This is text, because a program that reads all numbers as doubles would round it.
      "hash": String(hash, radix: 16),
    ]
    return all.text
  }

  private var scenarioJSON: JSONObject {
    let network = scenario.conditions
    return [
      "nodes": scenario.nodes, "loss": network.loss.printable,
      "delay_ms": [network.delay, network.delay + network.jitter].map(\.inMilliseconds), "killed": scenario.kills,
      "vanished": scenario.vanishings, "seconds": scenario.duration.inSeconds, "writes": scenario.writes,
      "write_rate": scenario.writeRate, "seed": scenario.seed,
    ]
  }

  private var writeJSON: JSONObject {
    let found = convergence.count == 0 ? nil : convergence
    let rows = Histogram(convergence.values).rows.map { row -> JSONObject in
      ["from_ms": row.from.printable, "count": row.count]
    }
    return [
      "median_ms": found?.median.printable, "p99_ms": found?.percentile(99).printable,
      "worst_ms": found?.greatest.printable,
      "converged": convergence.count, "unfinished": unfinishedWrites, "histogram": rows,
    ]
  }

  private var streamJSON: JSONObject? {
    guard let stream else { return nil }
    let found = stream.convergence.count == 0 ? nil : stream.convergence
    return [
      "accepted": stream.accepted, "lost": stream.lost, "overwritten": stream.overwritten,
      "unfinished": stream.unfinished,
      "median_ms": found?.median.printable, "p99_ms": found?.percentile(99).printable,
      "traffic_per_node_second": object(of: stream.sent),
    ]
  }

  private func object(of losses: [Loss]) -> [JSONObject] {
    losses.map { loss in
      [
        "node": "n\(loss.node)", "at_ms": loss.time.inMilliseconds, "first_ms": loss.first?.inMilliseconds,
        "all_ms": loss.all?.inMilliseconds,
      ]
    }
  }

  private func object(of traffic: Traffic.Rate) -> JSONObject {
    ["packets": traffic.packets.printable, "bytes": traffic.bytes.printable]
  }
}
