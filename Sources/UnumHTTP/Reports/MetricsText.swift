import Unum
import UnumText

/// `/metrics`: a list of metrics in Prometheus' text format 0.0.4.
enum MetricsText {
  static let mediaType = "text/plain; version=0.0.4; charset=utf-8"

  /// Renders the metrics. All series of one name go under one heading, in the order of their first appearance.
  static func render(_ metrics: [Metric]) -> String {
    var families = Dictionary(grouping: metrics, by: \.name)
    return metrics.compactMap { first in
      families.removeValue(forKey: first.name).map { heading(first) + $0.flatMap(\.samples).map(line).joined() }
    }.joined()
  }

  private static func heading(_ metric: Metric) -> String {
    // Help texts escape backslashes and newlines, but not quotes.
    let help = metric.help.replacing("\\", with: "\\\\").replacing("\n", with: "\\n")
    return "# HELP \(metric.name) \(help)\n# TYPE \(metric.name) \(metric.kind.rawValue)\n"
  }

  private static func line(_ sample: Metric.Sample) -> String {
    let list = sample.labels.map { "\($0.0)=\"\(UntrustedText.label($0.1))\"" }.joined(separator: ",")
    return list.isEmpty ? "\(sample.name) \(sample.text)\n" : "\(sample.name){\(list)} \(sample.text)\n"
  }
}
