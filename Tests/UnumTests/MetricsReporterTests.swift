// How a node's metrics are reported to a swift-metrics backend.

import CoreMetrics
import Logging
import NIOConcurrencyHelpers
import SocketFixtures
import TestHelpers
import Testing
import UnumCore

@testable import Unum

/// A backend that keeps one number for each series, by its name and the values of its labels.
private final class Backend: MetricsFactory {
  final class Series: CounterHandler, FloatingPointCounterHandler, RecorderHandler, TimerHandler {
    let number = NIOLockedValueBox(0.0)

    func increment(by amount: Int64) { increment(by: Double(amount)) }
    func increment(by amount: Double) { number.withLockedValue { $0 += amount } }
    func reset() { record(0.0) }
    func record(_ value: Int64) { record(Double(value)) }
    func record(_ value: Double) { number.withLockedValue { $0 = value } }
    func recordNanoseconds(_ duration: Int64) { record(duration) }
  }

  private let all = NIOLockedValueBox([String: Series]())

  subscript(name: String) -> Double? {
    let series = all.withLockedValue { $0[name] }
    return series?.number.withLockedValue { $0 }
  }

  private func make(_ label: String, _ dimensions: [(name: String, value: String)]) -> Series {
    let series = Series()
    let key = ([label] + dimensions.map(\.value)).joined(separator: " ")
    all.withLockedValue { $0[key] = series }
    return series
  }

  func makeCounter(label: String, dimensions: [(String, String)]) -> any CounterHandler { make(label, dimensions) }
  func makeFloatingPointCounter(label: String, dimensions: [(String, String)]) -> any FloatingPointCounterHandler {
    make(label, dimensions)
  }
  func makeRecorder(label: String, dimensions: [(String, String)], aggregate: Bool) -> any RecorderHandler {
    make(label, dimensions)
  }
  func makeTimer(label: String, dimensions: [(String, String)]) -> any TimerHandler { make(label, dimensions) }
  func destroyRecorder(_ handler: any RecorderHandler) {
    all.withLockedValue { series in
      series = series.filter { $0.value !== handler }
    }
  }
  func destroyCounter(_ handler: any CounterHandler) {}
  func destroyTimer(_ handler: any TimerHandler) {}
}

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct MetricsReporterTests {
  private let backend = Backend()
  private let noHelp = ""

  @Test func `a counter rises by the difference and survives a restart`() {
    var series = ReportedSeries(factory: backend)
    let updates: [(total: Int, expected: Double)] = [
      (3, 3),
      (3, 3),
      (5, 5),
      (1, 6),  // The source has restarted from zero.
    ]

    for (total, expected) in updates {
      series.update([.counter("sets", noHelp, total)])
      #expect(backend["sets"] == expected)
    }
  }

  @Test func `a gauge that is gone is destroyed`() {
    var series = ReportedSeries(factory: backend)

    // Each update has all metrics, so the second one removes the series "old".
    for key in ["old", "new"] { series.update([.gauge("keys", noHelp, 2, labels: [("key", key)])]) }

    #expect(backend["keys old"] == nil)
    #expect(backend["keys new"] == 2)
  }

  @Test func `a histogram becomes cumulative counters`() {
    var times = TimeHistogram()
    for time in [Duration.milliseconds(500), .seconds(20)] { times.add(time) }
    var series = ReportedSeries(factory: backend)

    series.update([Metric(name: "t", help: "", times)])

    // A bucket's label is its upper bound, in seconds.
    #expect(backend["t_bucket 0.25"] == 0)
    #expect(backend["t_bucket 0.5"] == 1)
    #expect(backend["t_bucket 10"] == 1)
    #expect(backend["t_bucket +Inf"] == 2)
    #expect(backend["t_sum"] == 20.5)
    #expect(backend["t_count"] == 2)
  }

  @Test func `the service reports its node and ends when cancelled`() async throws {
    var configuration = UnumNode.Configuration.test()
    configuration.initialValue = 7
    let node = UnumNode(configuration: configuration, logger: Logger(label: "") { _ in SwiftLogNoOpLogHandler() })

    try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask { try await node.run() }
      try await node.waitUntilStarted()
      tasks.addTask { [backend] in
        await MetricsReporter(node: node, factory: backend, interval: .longerThanAnyTest).run()
      }
      tasks.cancelAll()
    }

    #expect(backend["unum_value"] == 7)
  }

  @Test func `the service reports once more when it ends`() async throws {
    let one = try await TestNode.start()
    let reporter = MetricsReporter(
      node: one.node, factory: backend, dimensions: [("use", "shop")], interval: .longerThanAnyTest)

    try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask { await reporter.run() }
      try await eventually("the initial value is reported") { backend["unum_value shop"] == 42 }
      try await one.node.set(5)
      tasks.cancelAll()
    }

    #expect(backend["unum_value shop"] == 5)
    #expect(backend["unum_sets_total shop"] == 1)
    #expect(backend["unum_ready shop"] == 0)
    try await one.stop()
  }
}
