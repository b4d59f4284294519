// When a named watch sends a heartbeat, in virtual time.

import Testing

@testable import UnumClient

final class HeartbeatScheduleTests {
  private let node = try! Endpoint("a")
  private var schedule = HeartbeatSchedule()
  private var now = ContinuousClock.now

  /// The watch has just sent its first heartbeat, for generation 1.
  init() {
    schedule.streamOpened(to: node, at: now)
    #expect(sends(generation: 1))
  }

  /// Advances the time, and returns whether a heartbeat goes out while the reader has applied this generation.
  private func sends(generation: UInt64, after time: Duration = .zero) -> Bool {
    now += time
    let applied = Stamp(generation: generation, value: 1)
    return !schedule.takeDueNodes(applied: applied, at: now, interval: .seconds(15)).isEmpty
  }

  private func endHeartbeat(hasFailed: Bool = false) {
    schedule.heartbeatEnded(to: node, hasFailed: hasFailed, at: now)
  }

  @Test func `the same stamp waits for the interval`() {
    endHeartbeat()

    #expect(!sends(generation: 1, after: .seconds(14)))
    #expect(sends(generation: 1, after: .seconds(1)))
  }

  @Test func `a new stamp goes out 100 ms after the last heartbeat`() {
    endHeartbeat()

    #expect(!sends(generation: 2, after: .milliseconds(99)))
    #expect(sends(generation: 2, after: .milliseconds(1)))
  }

  @Test func `a heartbeat waits for the end of the last one, even on a new stream`() {
    schedule.streamEnded(from: node)
    schedule.streamOpened(to: node, at: now)
    #expect(!sends(generation: 2, after: .seconds(20)))

    endHeartbeat()
    #expect(sends(generation: 2))
  }

  @Test func `a failed heartbeat is repeated after two seconds, or sooner with a new stamp`() {
    endHeartbeat(hasFailed: true)
    #expect(!sends(generation: 1, after: .seconds(1)))
    #expect(sends(generation: 1, after: .seconds(1)))

    endHeartbeat(hasFailed: true)
    #expect(sends(generation: 2, after: .milliseconds(100)))
  }
}
