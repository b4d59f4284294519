// Timed writes on running nodes: the log, the history, the disk and signatures. The core's tests have the rules.

import Foundation
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct TimedWriteTests {
  private let directory = FileManager.default.temporaryDirectory.appendingPathComponent("unum-\(UUID().uuidString)")
    .path

  @Test(arguments: [[], ["n1"]])
  func `the log and the history attribute the end of a timed write to its timer`(voters: [String]) async throws {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let log = Log()
    let one = try await TestNode.start(log: log) {
      $0.voters = voters
      $0.dataDirectory = directory
    }
    if !voters.isEmpty { try await one.node.waitForQuorum() }

    let generation = try await one.node.set(1, for: .seconds(1)).stamp.generation

    // Without `then`, the timer brings back the previous value: the initial 42.
    let timed = "\(generation).1.1000.42"  // generation.value.milliseconds.then
    try await eventually("the timer ends") {
      log.contains("NewVal: 42 Gen: \(generation + 1) Notifier: timer (the end of the timed write \(timed))")
    }
    #expect(log.contains("(for 1s, then 42)"))
    #expect(one.node.history.suffix(2).map(\.origin) == [.application, .timer])
    #expect(one.node.current == Stamp(generation: generation + 1, value: 42))
    #expect(one.node.timeLeft == nil)
    try await one.stop()
  }

  @Test func `a duration or a bit that is out of range is refused`() async throws {
    let one = try await TestNode.start()

    for change in [Write.Change.setTimed(1, for: .zero, then: nil), .setBit(64, to: true), .setBit(-1, to: true)] {
      let error = await #expect(throws: StoreError.self) { try await one.node.write(Write(change)) }
      #expect(error?.code == .invalid)
    }

    #expect(one.node.current == .initial)
    try await one.stop()
  }

  @Test func `a starting node resumes a timer with the time left that its disk has stored`() async throws {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let stamp = Stamp(generation: 7, value: 1, timer: Stamp.Timer(duration: .seconds(86_400), then: 0))
    let settings = try AgentConfiguration(.test()).settings
    let disk = try Disk(directory, cluster: settings.clusterIdentity)
    // Closing stores the stamp and its time left, as when a node stops.
    await disk.close(with: stamp, timeLeft: .seconds(3600), within: .longerThanAnyTest, on: Loopback.group.next())
    let log = Log()
    let one = try await TestNode.start(log: log) { $0.dataDirectory = directory }

    let left = try #require(one.node.timeLeft)
    #expect(one.node.current == stamp)
    // The lower bound is loose, because the test may be paused.
    #expect(left > .seconds(1800))
    #expect(left <= .seconds(3600))
    #expect(log.contains("has 1 of generation 7 (for 1d, then 0), with 1h 0m 0s left"))
    try await one.stop()
  }

  @Test func `a signature covers the timer`() throws {
    let keyNumber: UInt8 = 1
    let notifyKeys = NotifyKeys(try EncryptionFixtures.ring(keyNumber), cluster: "unum")
    let timers = [
      Stamp.Timer(duration: .seconds(1), then: 0),
      Stamp.Timer(duration: .seconds(2), then: 0),
      Stamp.Timer(duration: .seconds(1), then: 1),
      nil,
    ]
    let stamps = timers.map { Stamp(generation: 1, value: 5, timer: $0) }

    let signatures = stamps.map { notifyKeys.signature(of: NotifyContent($0, by: "n1")) }

    #expect(Set(signatures).count == timers.count)
  }
}
