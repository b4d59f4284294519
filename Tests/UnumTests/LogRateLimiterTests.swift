// A flood of events is limited to one log line a second, and the log counts the dropped lines.
//
// A line with "NewVal" reports a new value. A `reportInterval` of zero turns the periodic reports off.

import Logging
import SocketFixtures
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct LogRateLimiterTests {
  private let start = Instant(microseconds: 1_000_000_000)

  private func makeNodeLog(writingTo lines: Log) throws -> NodeLog {
    NodeLog(try AgentConfiguration(.test()), logger: lines.logger, published: StatePublisher(.test()))
  }

  @Test func `a flood is limited to a burst and then one line a second, and the rest is counted`() {
    var limiter = LogRateLimiter()
    let burst = 32
    let milliseconds = 0...10_000
    var admitted = 0

    for millisecond in milliseconds {
      if limiter.admit("a", level: .info, at: start + .milliseconds(millisecond)) { admitted += 1 }
    }

    let dropped = UInt64(milliseconds.count - admitted)
    // After the burst, each of the ten seconds admits one line.
    #expect(admitted == burst + 10)
    #expect(limiter.takeDropped() == [.info: ["a": dropped]])
    #expect(limiter.takeDropped().isEmpty, "taking the counts resets them")
  }

  @Test func `a flood of deaths hides no member that returns, and no lost write`() throws {
    let lines = Log()
    let log = try makeNodeLog(writingTo: lines)
    let member = Address(ipv4: 0x0A00_0002, port: 7946)
    let death = Report.memberChanged(name: "n2", member, from: .suspect, to: .dead, because: .probeFailed)
    let recovery = Report.memberChanged(name: "n2", member, from: .dead, to: .alive, because: .refuted)
    let lostWrite = Report.writeOverwritten(.initial, by: .initial)

    for report in Array(repeating: death, count: 1000) + [recovery, lostWrite] {
      log.write(report, via: nil, isRepetition: false)
    }

    #expect(lines.all.count < 1000)
    #expect(lines.contains("is alive"))
    #expect(lines.contains("Overwritten write"))
  }

  @Test func `lines that were left out are counted at their own level`() throws {
    let lines = Log()
    let log = try makeNodeLog(writingTo: lines)

    for generation: UInt64 in 1...1000 {
      log.write(.writeOverwritten(.initial, by: .initial), via: nil, isRepetition: false)
      log.write(accepted: Stamp(generation: generation, value: 5), from: .application, isRepetition: false)
    }
    log.writeDroppedCounts()

    let summaries = lines.all.filter { $0.contains("left out") }
    let expected = [
      "info Too many lines; left out: N value_written", "warning Too many lines; left out: N write_overwritten",
    ]
    #expect(summaries.map { $0.replacing(/\d+/, with: "N") } == expected)
  }

  @Test func `the last value of a burst is logged once, even without periodic reports`() async throws {
    let log = Log()
    let one = try await TestNode.start(log: log) { $0.reportInterval = .zero }

    for value: Int64 in 1...1000 { try await one.node.set(value) }
    try await eventually("the last value is logged") { log.contains("NewVal: 1000 ") }
    try await one.stop()

    let lastValueLines = log.all.filter { $0.contains("NewVal") }.suffix(2)
    #expect(lastValueLines.count { $0.contains("NewVal: 1000 ") } == 1)
  }

  @Test func `a node periodically logs how many lines it has dropped`() async throws {
    let log = Log()
    let one = try await TestNode.start(log: log) { $0.reportInterval = .milliseconds(100) }

    try await flood(one.node, changes: 1000)

    try await expectLoggedOrCounted(changes: 1000, in: log)
    try await one.stop()
  }

  @Test func `a node that stops logs how many lines it has dropped`() async throws {
    let log = Log()
    let one = try await TestNode.start(log: log) { $0.reportInterval = .zero }
    try await flood(one.node, changes: 1000)

    try await one.stop()

    try await expectLoggedOrCounted(changes: 1000, in: log)
  }

  private func flood(_ node: UnumNode, changes: UInt64) async throws {
    for generation in 1...changes {
      try await node.notify(Stamp(generation: generation, value: 5), from: "peer")
    }
  }

  private func expectLoggedOrCounted(changes: Int, in log: Log) async throws {
    try await eventually("each value is logged or counted") {
      let summaries = log.all.compactMap { $0.firstMatch(of: /left out: (?<dropped>\d+) value_changed$/) }
      guard !summaries.isEmpty else { return false }
      let dropped = summaries.compactMap { Int($0.dropped) }.reduce(0, +)
      let logged = log.all.count { $0.contains("NewVal") }
      return logged + dropped == changes
    }
  }

  @Test(arguments: [Duration.zero, .milliseconds(300)])
  func `the node that accepts a write logs it, even if the write had to wait`(wait: Duration) async throws {
    let log = Log()
    // A node without seeds is unready for this long, and a write waits for it.
    let one = try await TestNode.start(log: log) { $0.tuning.firstStampTimeout = wait }

    let stamp = try await one.node.set(5).stamp

    #expect(log.all.filter { $0.contains("NewVal") } == ["info NewVal: 5 Gen: \(stamp.generation) Notifier: self"])
    try await one.stop()
  }
}
