// A flood of events becomes a line a second, and the log counts the others.

import Logging
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct LogRateLimiterTests {
  private let start = Instant(microseconds: 1_000_000_000)

  @Test func `a flood becomes a burst and then a line a second, and no line is uncounted`() {
    var limits = LogRateLimiter()
    #expect((0...10_000).count { limits.admit("a", level: .info, at: start + .milliseconds($0)) } == 32 + 10)
    #expect(limits.takeDropped() == [.info: ["a": UInt64(10_001 - 42)]])
    #expect(limits.takeDropped().isEmpty)
  }

  @Test func `a flood of deaths hides no member that returns, and no lost write`() throws {
    let lines = Log()
    let log = NodeLog(try AgentConfiguration(NodeConfiguration()), logger: lines.logger, published: StatePublisher())
    let member = Address(ipv4: 0x0A00_0002, port: 7946)
    let reports: [Report] = [
      .memberChanged(name: "n2", member, from: .suspect, to: .dead, because: .probeFailed),
      .memberChanged(name: "n2", member, from: .dead, to: .alive, because: .refuted),
      .writeOverwritten(.initial, by: .initial),
    ]
    for report in Array(repeating: reports[0], count: 1000) + reports.dropFirst() {
      log.write(report, via: nil, isRepetition: false)
    }
    #expect(lines.all.count < 1000)
    #expect(lines.contains("is alive"))
    #expect(lines.contains("Overwritten write"))
  }

  @Test func `lines that were left out are counted at their own level`() throws {
    let lines = Log()
    let log = NodeLog(try AgentConfiguration(NodeConfiguration()), logger: lines.logger, published: StatePublisher())
    for generation: UInt64 in 1...1000 {
      log.write(.writeOverwritten(.initial, by: .initial), via: nil, isRepetition: false)
      log.write(accepted: Stamp(generation: generation, value: 5), from: .application, isRepetition: false)
    }
    log.writeDroppedCounts()
    let counts = lines.all.filter { $0.contains("left out") }.map { $0.filter { !$0.isNumber } }
    #expect(
      counts == [
        "info Too many lines; left out:  value_written", "warning Too many lines; left out:  write_overwritten",
      ])
  }

  @Test func `the last value of a burst is logged, once, although the node writes no reports`() async throws {
    let log = Log()
    let one = try await TestNode.start(log: log) { $0.reportInterval = .zero }
    for value: Int64 in 1...1000 { try await one.node.set(value) }
    try await eventually("the last value is logged") { log.contains("NewVal: 1000 ") }
    try await one.stop()
    #expect(log.all.filter { $0.contains("NewVal") }.suffix(2).count { $0.contains("NewVal: 1000 ") } == 1)
  }

  @Test(arguments: [false, true])
  func `a node says how many lines of a flood it left out, soon or when it stops`(stops: Bool) async throws {
    let log = Log()
    let one = try await TestNode.start(log: log) { $0.reportInterval = stops ? .zero : .milliseconds(100) }
    for generation: UInt64 in 1...1000 {
      try await one.node.notify(Stamp(generation: generation, value: 5), from: "peer")
    }
    if stops { try await one.stop() }
    try await eventually("each value is logged or counted") {
      let counts = log.all.compactMap { $0.firstMatch(of: /left out: (\d+) value_changed$/).flatMap { Int($0.1) } }
      return !counts.isEmpty && counts.reduce(log.all.count { $0.contains("NewVal") }, +) == 1000
    }
    if !stops { try await one.stop() }
  }

  @Test(arguments: [false, true])
  func `the node that accepts a write logs it, even if the write had to wait`(mustWait: Bool) async throws {
    let log = Log()
    let one = try await TestNode.start(log: log) { $0.tuning.firstStampTimeout = mustWait ? .milliseconds(300) : .zero }
    try await one.node.set(5)
    #expect(log.all.filter { $0.contains("NewVal") } == ["info NewVal: 5 Gen: 1 Notifier: self"])
    try await one.stop()
  }
}
