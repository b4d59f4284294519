// Copies a node's metrics to swift-metrics at an interval, because swift-metrics has no way to pull them at a scrape.
// The node keeps plain counters, so the protocol never waits for a backend.

public import CoreMetrics
public import ServiceLifecycle

/// A service that reports ``UnumNode/metrics`` to a backend of swift-metrics, under the names that `/metrics` has.
///
/// A histogram becomes counters that end in `_bucket`, `_sum` and `_count`, as Prometheus stores one, because the node
/// does not keep single durations. List the reporter after its node in a service group.
public struct MetricsReporter: Service {
  private let read: @Sendable () -> [Metric]
  private let factory: any MetricsFactory
  private let dimensions: [(String, String)]
  private let interval: Duration

  /// Makes a reporter, without any I/O.
  /// - Parameters:
  ///   - node: whose metrics to report.
  ///   - factory: the backend, such as `MetricsSystem.factory` after its bootstrap.
  ///   - dimensions: labels for every series, which keep the nodes of one process apart.
  ///   - interval: the time between two reports. Each takes time in proportion to the members.
  public init(
    node: UnumNode, factory: any MetricsFactory, dimensions: [(String, String)] = [], interval: Duration = .seconds(5)
  ) {
    read = { node.metrics }
    self.factory = factory
    self.dimensions = dimensions
    self.interval = interval
  }

  /// Reports until a graceful shutdown or the task's cancellation. A final report then sets `unum_ready` to 0.
  public func run() async {
    var series = ReportedSeries(factory: factory, dimensions: dimensions)
    repeat {
      series.update(read())
    } while await waitForNextReport()
    // The node stops after the reporter, so it may still be ready now. Report 0 anyway, or the backend would show the
    // node as ready for ever.
    let finalMetrics = read().map { metric in
      guard metric.name == "unum_ready" else { return metric }
      return Metric.gauge(metric.name, metric.help, 0)
    }
    series.update(finalMetrics)
  }

  /// Sleeps for the interval. Returns false at a graceful shutdown or the task's cancellation.
  private func waitForNextReport() async -> Bool {
    do {
      try await cancelWhenGracefulShutdown { [interval] in try await Task.sleep(for: interval) }
      return true
    } catch {
      return false
    }
  }
}

/// The series that a backend has been given.
struct ReportedSeries {
  private let factory: any MetricsFactory
  private let dimensions: [(String, String)]
  /// The gauges and counters, keyed by name, labels and label values.
  private var gauges: [[String]: Gauge] = [:]
  private var counters: [[String]: (counter: FloatingPointCounter, total: Double)] = [:]

  init(factory: any MetricsFactory, dimensions: [(String, String)] = []) {
    self.factory = factory
    self.dimensions = dimensions
  }

  mutating func update(_ metrics: [Metric]) {
    var vanished = Set(gauges.keys)
    for metric in metrics {
      for sample in metric.samples {
        let key = [sample.name] + sample.labels.flatMap { label, value in [label, value] }
        vanished.remove(key)
        if metric.kind == .gauge { updateGauge(sample, as: key) } else { updateCounter(sample, as: key) }
      }
    }
    // Destroy vanished gauges, such as that of a key that no member uses any more.
    for key in vanished { gauges.removeValue(forKey: key)?.destroy() }
  }

  private mutating func updateGauge(_ sample: Metric.Sample, as key: [String]) {
    let gauge = gauges[key] ?? Gauge(label: sample.name, dimensions: sample.labels + dimensions, factory: factory)
    gauge.record(sample.value)
    gauges[key] = gauge
  }

  private mutating func updateCounter(_ sample: Metric.Sample, as key: [String]) {
    let previous = counters[key]
    let previousTotal = previous?.total ?? 0
    let counter =
      previous?.counter
      ?? FloatingPointCounter(label: sample.name, dimensions: sample.labels + dimensions, factory: factory)
    // A total that has fallen has started again from zero, as when a node moves to another address.
    let wasReset = sample.value < previousTotal
    let increase = wasReset ? sample.value : sample.value - previousTotal
    counter.increment(by: increase)
    counters[key] = (counter, sample.value)
  }
}
