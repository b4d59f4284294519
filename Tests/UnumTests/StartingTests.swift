// What a starting node shows its readers: it asks before it answers, and it invents no value.
//
// A *silent* seed is a socket that reads datagrams and never responds.

import Foundation
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) final class StartingTests: Sendable {
  private let directory = FileManager.default.temporaryDirectory.path + "/unum-\(UUID())"

  deinit { try? FileManager.default.removeItem(atPath: directory) }

  /// Starts a node whose usual wait for this seed is short.
  private func start(
    seed: Address, log: Log = Log(), _ change: (inout UnumNode.Configuration) -> Void = { _ in }
  ) async throws -> TestNode {
    try await TestNode.start("n2", log: log) {
      $0.seeds = ["\(seed)"]
      $0.tuning.joinTimeout = .milliseconds(100)
      change(&$0)
    }
  }

  private func waitUntilUnready(_ one: TestNode) async throws {
    try await eventually("the usual wait is over") { one.node.readiness != .starting && !one.node.state.isAsking }
    try #require(one.node.readiness == .unready)
  }

  // MARK: An old disk

  @Test func `a node with an old disk shows nothing until its seed has answered, and a read waits`() async throws {
    let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let seed = try await TestNode.start(on: loops)
    let before = try await TestNode.start("n2", joining: seed) { $0.dataDirectory = self.directory }
    let old = try await before.node.set(0, waitFor: .count(2), timeout: .longerThanAnyTest).stamp
    try await before.stop()
    let new = try await seed.node.set(1).stamp
    let unblock = await loops.block()

    let after = try await TestNode.start("n2", joining: seed) { $0.dataDirectory = self.directory }
    async let read = after.node.read()
    async let firstUpdate = after.node.updates.first { _ in true }
    // Give both enough time to return, in case they do not wait.
    for _ in 0..<1000 { try await after.node.checkLiveness() }
    #expect(after.node.heldStamp == old)
    #expect(after.node.current == nil)
    unblock.signal()

    #expect(try await read == new)
    #expect(await firstUpdate == new)
    try await after.stop()
    try await seed.stop()
    try await loops.shutdownGracefully()
  }

  @Test func `a node that has asked in vain shows its disk's value, although it is unready`() async throws {
    let before = try await TestNode.start { $0.dataDirectory = self.directory }
    let stored = try await before.node.set(1).stamp
    try await before.stop()
    let (silent, _) = try await Loopback.openTransport()

    let after = try await start(seed: silent.localAddress) {
      $0.dataDirectory = self.directory
      $0.size = 3
    }

    #expect(await after.node.updates.first { _ in true } == stored)
    try await waitUntilUnready(after)
    #expect(after.node.current == stored)
    try await after.stop()
    await silent.close()
  }

  @Test func `a request waits while the node asks, even if it is already unready`() async {
    var configuration = UnumNode.Configuration.test()
    configuration.tuning.joinTimeout = .zero
    let node = UnumNode(configuration: configuration, logger: Log().logger)
    var state = NodeState()
    state.diskFailure = "it is full"
    node.published.change(.readiness) { $0.show(state) }

    let time = await ContinuousClock().measure { await node.waitBrieflyForValue() }

    #expect(node.readiness == .unready)
    #expect(time > .milliseconds(900), "no value comes, so the wait takes its whole second")
  }

  // The line "Ready" is logged in the middle of the start, when other threads can already see the value.
  @Test func `a node that shows its value also shows its timer, its address and its history`() async throws {
    let before = try await TestNode.start { $0.dataDirectory = self.directory }
    let timed = try await before.node.set(1, for: .seconds(86_400)).stamp
    try await before.stop()
    var configuration = UnumNode.Configuration.test()
    configuration.dataDirectory = directory
    let observed = Collected<UnumNode>()
    let log = Log { line in
      guard line.hasPrefix("Ready"), let node = observed.all.first else { return }
      #expect(node.current == timed)
      #expect(node.timeLeft(of: timed) != nil)
      #expect(node.address != nil)
      #expect(node.history.last?.stamp == timed)
    }
    let node = UnumNode(configuration: configuration, eventLoopGroup: Loopback.group, logger: log.logger)
    observed.add(node)

    let running = Task { try await node.run() }

    try await eventually("the node is ready") { log.contains("Ready") }
    running.cancel()
    try await running.value
  }

  // MARK: No value, and a silent seed

  @Test func `a new node has no value while its seed is silent, and says why`() async throws {
    let (silent, _) = try await Loopback.openTransport()
    let log = Log()
    let one = try await start(seed: silent.localAddress, log: log) { $0.reportInterval = .milliseconds(50) }

    try await waitUntilUnready(one)

    #expect(one.node.current == nil)
    let readError = await #expect(throws: StoreError.self) { try await one.node.read() }
    let writeError = await #expect(throws: StoreError.self) { try await one.node.set(1) }
    for error in [readError, writeError] {
      #expect(error?.code == .notReady)
      #expect(error?.explanation?.cause == "n2 has no value, and its seed \(silent.localAddress) does not answer")
    }
    try await eventually("the node has an alarm") { one.node.alarms.map(\.kind) == [.cutOff] }
    try await eventually("two summaries are logged") { log.all.count { $0.contains("Members: ") } >= 2 }
    #expect(!log.contains("State: "))
    try await one.stop()
    await silent.close()
  }

  @Test func `the state, which anybody may read, does not name the member whose seed is silent`() {
    var state = NodeState()
    state.waitReason = .silentSeed(.ofMember("n7"))

    #expect(state.description.contains("it has no value, and a member's seed does not answer"))
    #expect(!state.description.contains("n7"))
  }

  @Test(.needsRandomHost) func `a new node learns the value from a seed that starts late`() async throws {
    let before = try await TestNode.start { $0.dataDirectory = self.directory }
    let stored = try await before.node.set(1).stamp
    try await before.stop()
    let one = try await start(seed: before.address)
    try await waitUntilUnready(one)

    let seed = try await TestNode.start {
      $0.bind = "\(before.address)"
      $0.dataDirectory = self.directory
    }

    #expect(await one.node.updates.first { _ in true } == stored)
    try await one.stop()
    try await seed.stop()
  }

  @Test func `a forced write starts a new cluster without its silent seed`() async throws {
    let (silent, _) = try await Loopback.openTransport()
    let one = try await start(seed: silent.localAddress)
    try await waitUntilUnready(one)

    let written = try await one.node.write(Write(.set(1), isForced: true)).stamp

    #expect(try await one.node.read() == written)
    try await one.stop()
    await silent.close()
  }

  @Test(arguments: [(size: Int?.some(1), startsAlone: false), (size: nil, startsAlone: true)])
  func `a size, or starting alone, needs no answer from a seed`(size: Int?, startsAlone: Bool) async throws {
    let (silent, _) = try await Loopback.openTransport()

    let one = try await start(seed: silent.localAddress) {
      $0.size = size
      $0.startsAlone = startsAlone
    }

    try await eventually("the node has its initial value") { one.node.current == .initial }
    try await one.stop()
    await silent.close()
  }
}
