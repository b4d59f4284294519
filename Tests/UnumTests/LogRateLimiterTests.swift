// A flood of events becomes a few lines, the last of which comes by itself.

import NIOConcurrencyHelpers
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads) struct LogRateLimiterTests {
  private static let start = Instant(microseconds: 1_000_000_000)
  private static let member = Address(ipv4: 0x0A00_0002, port: 7946)

  private static func newValue(_ generation: UInt64) -> LogRateLimiter.Entry {
    .report(.valueChanged(from: .initial, to: Stamp(generation: generation, value: 5), notifier: "n2"))
  }

  /// Plays events at these times, calls `release` when the limits ask for it, and returns the lines: when, the last
  /// generation, and how many others it stands for.
  private static func play(_ times: [Duration]) -> [(time: Duration, generation: UInt64, others: UInt64)] {
    var limits = LogRateLimiter()
    var lines: [(Duration, UInt64, UInt64)] = []
    var due: Instant?
    func release(until time: Instant) {
      guard let timer = due, timer <= time else { return }
      due = nil
      guard let sum = limits.release(.valueChanged, at: timer) else { return }
      guard case .report(.valueChanged(_, let stamp, _), _) = sum.last else { return }
      lines.append((timer - start, stamp.generation, sum.others))
    }
    for (index, time) in times.enumerated() {
      let now = start + time
      release(until: now)
      switch limits.add(newValue(UInt64(index + 1)), .valueChanged, at: now) {
      case .log: lines.append((time, UInt64(index + 1), 0))
      case .wait(let until):
        #expect(due == nil, "one timer at a time")
        due = until
      case .join: #expect(due != nil, "nothing waits without a timer")
      case .skip: Issue.record("without voters, every value counts")
      }
    }
    release(until: .distantFuture)
    return lines
  }

  @Test func `a write of our own that waits is logged before a newer value, and after an older one`() {
    var limits = LogRateLimiter()
    let own = LogRateLimiter.Entry.written(Stamp(generation: 7, value: 5))
    while limits.add(own, .valueWritten, at: Self.start) == .log {}
    #expect(limits.releaseValue(before: Self.newValue(6), at: Self.start) == nil)
    #expect(limits.releaseValue(before: Self.newValue(8), at: Self.start)?.last == own)
    #expect(limits.release(.valueWritten, at: Self.start) == nil)
  }

  @Test func `a value now and then is logged at once, for ever`() {
    let times = (0..<1000).map { Duration.seconds($0) }
    let lines = LogRateLimiterTests.play(times)
    #expect(lines.map(\.time) == times)
    #expect(lines.allSatisfy { $0.others == 0 })
  }

  @Test func `the last value of a burst is logged within a second, though nothing follows`() throws {
    let lines = LogRateLimiterTests.play((0..<2318).map { .microseconds($0 * 40) })
    #expect(lines.map(\.generation) == [1, 2, 3, 4, 5, 2318])
    #expect(lines.map(\.others) == [0, 0, 0, 0, 0, 2312])
    #expect(try #require(lines.last).time <= .seconds(1))
  }

  @Test func `a flood becomes a line a second, and no value is uncounted`() {
    let lines = LogRateLimiterTests.play((0..<100_000).map { .milliseconds($0) })
    #expect((100...106).contains(lines.count))
    #expect(lines.reduce(0) { $0 + 1 + $1.others } == 100_000)
    #expect(lines.last?.generation == 100_000)
    #expect(zip(lines, lines.dropFirst()).allSatisfy { $0.time <= $1.time && $1.time - $0.time <= .seconds(1) })
  }

  @Test func `after a flood, a single value is logged at once again`() {
    let flood = (0..<1000).map { Duration.milliseconds($0) }
    // The last line of the flood comes after two seconds.
    #expect(LogRateLimiterTests.play(flood + [.seconds(3)]).last?.time == .seconds(3))
  }

  /// Two threads may bring values in the wrong order.
  @Test func `the greatest of the values that wait is shown`() {
    var limits = LogRateLimiter()
    for generation: UInt64 in [1, 2, 3, 4, 5, 8, 7, 6] {
      _ = limits.add(LogRateLimiterTests.newValue(generation), .valueChanged, at: LogRateLimiterTests.start)
    }
    let sum = limits.release(.valueChanged, at: LogRateLimiterTests.start)
    #expect(sum == LogRateLimiter.CoalescedEntries(last: LogRateLimiterTests.newValue(8), others: 2))
  }

  @Test func `a flood of values hides no lost write, no death and no write of this node`() {
    var limits = LogRateLimiter()
    let stamp = Stamp(generation: 1, value: 5)
    for generation in 0..<1000 {
      _ = limits.add(LogRateLimiterTests.newValue(UInt64(generation)), .valueChanged, at: LogRateLimiterTests.start)
    }
    #expect(limits.add(.written(stamp), .valueWritten, at: LogRateLimiterTests.start) == .log)
    let death = Reason.suspicionExpired(unansweredPings: 4)
    let rare: [Report] = [
      .writeOverwritten(stamp, by: stamp),
      .memberChanged(name: "n2", LogRateLimiterTests.member, from: .suspect, to: .dead, because: death),
    ]
    for report in rare {
      #expect(
        LogRateLimiter.Kind(report).map { limits.add(.report(report), $0, at: LogRateLimiterTests.start) } == .log)
    }
  }

  // MARK: In a node

  @Test func `a flood of notifies is a few lines, and the last value is among them`() async throws {
    let log = Log()
    let one = try await TestNode.start(log: log)
    let count: UInt64 = 20_000
    let start = ContinuousClock.now
    for generation in 1...count {
      try await one.node.merge(Stamp(generation: generation, value: 5), .unknown, from: "peer")
    }
    try await eventually("the last value") { log.contains("NewVal: 5 Gen: \(count) Notifier: peer") }
    let seconds = Int((ContinuousClock.now - start).inSeconds)
    let lines = log.all.filter { $0.contains("NewVal") }
    #expect(lines.count <= 6 + seconds)
    let others = lines.compactMap { $0.firstMatch(of: /and (\d+) more/).flatMap { Int($0.output.1) } }
    #expect(lines.count + others.reduce(0, +) == Int(count))
    try await one.stop()
  }

  @Test func `a node that stops logs the lines that were held back`() async throws {
    let log = Log()
    let one = try await TestNode.start(log: log)
    for generation in 1...UInt64(100) {
      try await one.node.merge(Stamp(generation: generation, value: 5), .unknown, from: "peer")
    }
    try await one.stop()
    #expect(log.contains("NewVal: 5 Gen: 100 Notifier: peer"))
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
