package import UnumCore

/// One series in Prometheus' data model, as it was at one moment.
public struct Metric: Sendable {
  /// One number of a series. A counter or a gauge has one; a histogram has its buckets, its sum and its count.
  public struct Sample: Sendable {
    /// The name of the series. In a histogram, `_bucket`, `_sum` or `_count` follows.
    public let name: String
    /// The labels of the series. A bucket also has `le`, its upper bound in seconds.
    public let labels: [(String, String)]
    /// The number in decimal, as Prometheus reads it. It is exact even for an integer above 2^53.
    public let text: String

    /// The number as the nearest double.
    public var value: Double { Double(text) ?? .nan }
  }

  /// The type of a series in Prometheus' data model.
  @nonexhaustive public enum Kind: String, Sendable {
    /// A number that only rises.
    case counter
    /// A number that rises and falls.
    case gauge
    /// Counts of durations, in seconds, in cumulative buckets.
    case histogram
  }

  /// The name of the series, such as `unum_members`.
  public let name: String
  /// One sentence that describes the series.
  public let help: String
  /// Whether the series is a counter, a gauge or a histogram.
  public let kind: Kind
  /// The numbers of the series.
  public let samples: [Sample]

  /// Makes a counter or a gauge.
  /// - Parameters:
  ///   - name: the name of the series, such as `orders_total`.
  ///   - help: one sentence that describes the series.
  ///   - labels: pairs of label and value.
  ///   - isCounter: whether the value only rises; otherwise the series is a gauge.
  ///   - value: the current value.
  package init(name: String, help: String, labels: [(String, String)] = [], isCounter: Bool = true, value: Double) {
    let kind: Kind = isCounter ? .counter : .gauge
    self.init(name, help, kind, [Sample(name: name, labels: labels, text: Metric.text(value))])
  }

  package init(name: String, help: String, labels: [(String, String)] = [], _ histogram: TimeHistogram) {
    let bounds = TimeHistogram.bounds.map { Duration.microseconds($0).inSeconds } + [.infinity]
    let buckets = bounds.enumerated().map { index, bound in
      let count = histogram.counts.prefix(index + 1).reduce(0, +)
      return Sample(name: name + "_bucket", labels: labels + [("le", Metric.text(bound))], text: String(count))
    }
    let sum = Sample(name: name + "_sum", labels: labels, text: Metric.text(histogram.sum.inSeconds))
    let count = Sample(name: name + "_count", labels: labels, text: String(histogram.count))
    self.init(name, help, .histogram, buckets + [sum, count])
  }

  private init(_ name: String, _ help: String, _ kind: Kind, _ samples: [Sample]) {
    self.name = name
    self.help = help
    self.kind = kind
    self.samples = samples
  }

  package static func gauge(
    _ name: String, _ help: String, _ value: some BinaryInteger, labels: [(String, String)] = []
  ) -> Metric {
    Metric(name, help, .gauge, [Sample(name: name, labels: labels, text: String(value))])
  }

  package static func counter(
    _ name: String, _ help: String, _ value: some BinaryInteger, labels: [(String, String)] = []
  ) -> Metric {
    Metric(name, help, .counter, [Sample(name: name, labels: labels, text: String(value))])
  }

  /// Formats a number for Prometheus. A whole number has no decimal point, as long as a double holds it exactly.
  private static func text(_ value: Double) -> String {
    if value.isNaN { return "NaN" }
    if value == .infinity { return "+Inf" }
    if value == -.infinity { return "-Inf" }
    let exactIntegerLimit = Double(1 << 53)
    if value == value.rounded(), value.magnitude < exactIntegerLimit { return "\(Int64(value))" }
    return "\(value)"
  }
}
