// The trade-off between quick detection, false alarms, and packets: one setting at a time around the defaults.

import UnumCore
import UnumSimulation

struct DetectionSweep {
  /// Enough members that a probe's turn matters, and few enough that a variant takes seconds.
  var hosts: Int = 20
  /// With three seeds, the 99th percentile comes from 60 crashes.
  var crashesPerSeed: Int = 20
  /// How long false alarms are counted, at 20 % loss. For 20 hosts, that is five node-hours.
  var lossySeconds: Int = 900

  static let columns: [String] = [
    "setting", "ms", "detection_median_s", "detection_99_s", "false_suspicions_per_node_hour",
    "false_deaths_per_node_hour", "idle_packets_per_s", "idle_bytes_per_s",
  ]

  /// The defaults with one setting changed.
  struct Variant {
    var name: String
    /// The setting's value; 0 if it is a switch that is turned off, or if nothing is changed.
    var milliseconds: Int = 0
    var settings: Settings = Settings()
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

  static var variants: [Variant] {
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

  /// Measures one variant, and returns a cell for each of `columns`.
  func row(for variant: Variant) throws(ViolationError) -> [String] {
    let figures = try measure(variant.settings)
    return [variant.name, "\(variant.milliseconds)"] + figures.map(Distribution.formatted)
  }

  private func measure(_ settings: Settings) throws(ViolationError) -> [Double] {
    var detection = Distribution()
    for seed: UInt64 in 1...3 {
      let experiment = Experiment(hosts: hosts, settings: settings, seed: seed)
      detection.add(try experiment.detectionTimes(of: .machine, count: crashesPerSeed))
    }

    let lossyExperiment = Experiment(hosts: hosts, conditions: .lan(loss: 0.2), settings: settings)
    let alarms = try lossyExperiment.falseAlarms(for: .seconds(lossySeconds))
    let nodeHours = Double(hosts * lossySeconds) / 3600

    let idle = try Experiment(hosts: hosts, settings: settings).idleTraffic(for: .seconds(60))
    return [
      detection.median, detection.percentile(99),
      Double(alarms.suspicions) / nodeHours, Double(alarms.deaths) / nodeHours,
      idle.packets, idle.bytes,
    ]
  }
}
