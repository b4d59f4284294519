import Unum
import UnumText

/// `/metrics`: a list of metrics in Prometheus' text format 0.0.4.
enum MetricsText {
  static let mediaType = "text/plain; version=0.0.4; charset=utf-8"

  /// Renders the metrics. All series of one name go under one heading, in the order of their first appearance.
  static func render(_ metrics: [Metric]) -> String {
    var remainingFamilies = Dictionary(grouping: metrics, by: \.name)
    var text = ""
    for metric in metrics {
      guard let family = remainingFamilies.removeValue(forKey: metric.name) else { continue }
      text += heading(metric)
      for sample in family.flatMap(\.samples) { text += line(sample) }
    }
    return text
  }

  private static func heading(_ metric: Metric) -> String {
    // Help texts escape backslashes and newlines, but not quotes.
    let help = metric.help.replacing("\\", with: "\\\\").replacing("\n", with: "\\n")
    return "# HELP \(metric.name) \(help)\n# TYPE \(metric.name) \(metric.kind.rawValue)\n"
  }

  private static func line(_ sample: Metric.Sample) -> String {
    if sample.labels.isEmpty { return "\(sample.name) \(sample.text)\n" }
    let labels = sample.labels.map { name, value in "\(name)=\"\(UntrustedText.label(value))\"" }
    let list = labels.joined(separator: ",")
    return "\(sample.name){\(list)} \(sample.text)\n"
  }
}
