// A flood of events becomes a line a second, which counts the others.

import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads) struct LogRateLimiterTests {
  private let start = Instant(microseconds: 1_000_000_000)

  @Test func `a flood becomes a burst and then a line a second, and no line is uncounted`() {
    var limits = LogRateLimiter()
    let lines = (0...10_000).compactMap { limits.admit("a", at: start + .milliseconds($0)) }
    #expect(lines == Array(repeating: 0, count: 32) + [968] + Array(repeating: 999, count: 9))
  }

  @Test func `a flood of deaths hides no member that returns, and no lost write`() {
    var limits = LogRateLimiter()
    let member = Address(ipv4: 0x0A00_0002, port: 7946)
    let reports: [Report] = [
      .memberChanged(name: "n2", member, from: .suspect, to: .dead, because: .probeFailed),
      .memberChanged(name: "n2", member, from: .dead, to: .alive, because: .refuted),
      .writeOverwritten(.initial, by: .initial),
    ]
    for line in reports.flatMap({ LogText(seeds: []).lines(for: $0) }) {
      #expect((0..<1000).count { _ in limits.admit(line.kind, at: start) != nil } == 32)
    }
  }

  @Test func `a node logs few lines for a flood of notifies, and then says how many it left out`() async throws {
    let log = Log()
    let one = try await TestNode.start(log: log)
    var generation: UInt64 = 0
    while !log.contains("more before it)"), generation < 10_000_000 {
      generation += 1
      try await one.node.merge(Stamp(generation: generation, value: 5), .unknown, from: "peer")
    }
    let lines = log.all.filter { $0.contains("NewVal") }
    let dropped = Int(generation) - lines.count
    #expect(lines.last == "info NewVal: 5 Gen: \(generation) Notifier: peer (and \(dropped) more before it)")
    try await one.stop()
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
