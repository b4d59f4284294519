// A figure for `/metrics`. The core keeps its own counters; these come from the sockets, the disk and the application.

package import UnumCore

/// One series in Prometheus' data model.
public struct Metric: Sendable {
  package var name: String
  package var help: String
  /// Pairs of label and value. The renderer escapes the values.
  package var labels: [(String, String)]
  package var isCounter: Bool
  package var value: Double
  /// Replaces the value, for figures whose percentiles matter.
  package var histogram: TimeHistogram?

  /// Makes a counter or a gauge.
  /// - Parameters:
  ///   - name: the name of the series, such as `orders_total`.
  ///   - help: one sentence about it.
  ///   - labels: pairs of label and value.
  ///   - isCounter: whether it only rises; otherwise it is a gauge.
  ///   - value: its value now.
  public init(name: String, help: String, labels: [(String, String)] = [], isCounter: Bool = true, value: Double) {
    self.name = name
    self.help = help
    self.labels = labels
    self.isCounter = isCounter
    self.value = value
  }

  package init(name: String, help: String, labels: [(String, String)] = [], _ histogram: TimeHistogram) {
    self.init(name: name, help: help, labels: labels, value: 0)
    self.histogram = histogram
  }
}
