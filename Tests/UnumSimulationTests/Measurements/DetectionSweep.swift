// The trade-off between quick detection, false alarms, and packets: one setting at a time around the defaults.
//
// `Tests/Benchmarks/detection` runs this and keeps its lines as CSV; without `UNUM_DETECTION` in the environment it
// does nothing. It is not a test: it expects only that the rules of the protocol hold throughout.

import Foundation
import TestHelpers
import Testing
import UnumCore
import UnumSimulation

private let isWanted = TestVariable.isOn("UNUM_DETECTION")

@Suite(.enabled(if: isWanted, "It is a measurement; UNUM_DETECTION=1 runs it."), .simulationThreads)
struct DetectionSweep {
  private static let hosts = 20

  /// The defaults with one setting changed.
  private struct Variant {
    var name: String
    /// The setting's value; 0 if it is a switch that is turned off, or if nothing is changed.
    var milliseconds = 0
    var settings = Settings()
  }

  /// One variant for each value of a setting.
  private static func vary(_ name: String, milliseconds: [Int], _ change: (inout Settings, Duration) -> Void)
    -> [Variant]
  {
    milliseconds.map { value in
      var variant = Variant(name: name, milliseconds: value)
      change(&variant.settings, .milliseconds(value))
      return variant
    }
  }

  private static func variants() -> [Variant] {
    var variants = [Variant(name: "defaults")]
    // Scale a probe's timings with the period. Otherwise a longer period would only add idle time between probes.
    variants += vary("period", milliseconds: [200, 800]) { settings, period in
      let factor = period / settings.period
      settings.period = period
      settings.probeTimeout = settings.probeTimeout * factor
      settings.directPingOffsets = settings.directPingOffsets.map { $0 * factor }
      settings.indirectPingOffsets = settings.indirectPingOffsets.map { $0 * factor }
    }
    variants += vary("suspicion-minimum", milliseconds: [200, 400, 700, 1000]) { $0.suspicionMinimum = $1 }
    variants += vary("suspicion-maximum", milliseconds: [700, 2800]) { $0.suspicionMaximum = $1 }
    variants += vary("ping-spacing", milliseconds: [40, 100]) { settings, spacing in
      settings.directPingOffsets = settings.directPingOffsets.indices.map { spacing * $0 }
    }
    var shuffledOnly = Variant(name: "pings-in-order")
    shuffledOnly.settings.probesInOrder = false
    return variants + [shuffledOnly]
  }

  /// The figures of one row, in the order of the CSV columns.
  private static func measure(_ settings: Settings) throws -> [Double] {
    var detection = Distribution()
    for seed: UInt64 in 1...3 {
      let experiment = Experiment(hosts: hosts, settings: settings, seed: seed)
      detection.add(try experiment.detectionTimes(of: .machine, count: 20))
    }

    let seconds = 900
    let lossyExperiment = Experiment(hosts: hosts, conditions: .lan(loss: 0.2), settings: settings)
    let alarms = try lossyExperiment.falseAlarms(for: .seconds(seconds))
    let nodeHours = Double(hosts * seconds) / 3600

    let idle = try Experiment(hosts: hosts, settings: settings).idleTraffic(for: .seconds(60))
    return [
      detection.median, detection.percentile(99),
      Double(alarms.suspicions) / nodeHours, Double(alarms.deaths) / nodeHours,
      idle.packets, idle.bytes,
    ]
  }

  @Test func `the curve around the defaults`() throws {
    print(
      "csv: setting,ms,detection_median_s,detection_99_s,false_suspicions_per_node_hour,"
        + "false_deaths_per_node_hour,idle_packets_per_s,idle_bytes_per_s")
    for variant in Self.variants() {
      let figures = try Self.measure(variant.settings).map(formatted)
      print("csv: \(variant.name),\(variant.milliseconds)," + figures.joined(separator: ","))
    }
  }
}
