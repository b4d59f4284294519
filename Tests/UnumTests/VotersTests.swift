// Clusters with voters, on real sockets and disks. The simulation tests faults; these tests cover the library's API.
//
// Unless a test says otherwise, the voters are a, b and c. The node d is a follower: a member that does not vote.

import Foundation
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) final class VotersTests: Sendable {
  private let directory = FileManager.default.temporaryDirectory.appendingPathComponent("unum-\(UUID().uuidString)")
    .path

  init() throws { try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true) }

  deinit { try? FileManager.default.removeItem(atPath: directory) }

  private func start(
    _ name: String, voters: [String] = ["a", "b", "c"], joining seed: TestNode? = nil, log: Log = Log(),
    on loops: any EventLoopGroup = Loopback.group, _ change: (inout UnumNode.Configuration) -> Void = { _ in }
  ) async throws -> TestNode {
    try await TestNode.start(name, joining: seed, log: log, on: loops) { configuration in
      configuration.voters = voters
      configuration.dataDirectory = voters.contains(name) ? "\(directory)/\(name)" : nil
      change(&configuration)
    }
  }

  private func waitForQuorum(on nodes: TestNode...) async throws {
    for one in nodes { try await one.node.waitForQuorum() }
  }

  private func stop(_ nodes: TestNode...) async throws { for one in nodes { try await one.stop() } }

  // MARK: Operations

  @Test func `concurrent additions on voters and a follower each return a distinct sum`() async throws {
    let keys = try ClusterKeys(text: ClusterKeys.generate())
    let log = Log()
    let a = try await start("a") { $0.keys = keys }
    let b = try await start("b", joining: a) { $0.keys = keys }
    let c = try await start("c", joining: a) { $0.keys = keys }
    let d = try await start("d", joining: a, log: log) { $0.keys = keys }
    try await waitForQuorum(on: a, b, c, d)

    let values = try await withThrowingTaskGroup(of: Int64.self) { tasks in
      for node in [a, b, c, d].map(\.node) {
        for _ in 0..<25 {
          tasks.addTask { try await node.add(1).stamp.value }
        }
      }
      return try await tasks.reduce(into: []) { $0.append($1) }
    }

    // The initial value is 42.
    #expect(values.sorted() == Array(43...142))
    #expect(try await d.node.readLinearizable() == Stamp(generation: 100, value: 142))
    for one in [a, b, c, d] {
      let history = one.node.history
      #expect(history.count(where: \.isWrite) == 25)
      for (entry, next) in zip(history, history.dropFirst()) {
        #expect(entry.stamp != next.stamp, "no stamp is listed twice")
      }
    }
    #expect(log.all.first?.hasSuffix("voters a, b, c: this node does not vote") == true)
    try await stop(d, a, b, c)
  }

  @Test func `a refused write returns the current stamp, and only accepted writes are logged`() async throws {
    let log = Log()
    let first = Stamp(generation: 1, value: 5)
    let a = try await start("a", voters: ["a"], log: log)
    try await waitForQuorum(on: a)

    let written = try await a.node.set(5, ifCurrent: .initial)
    #expect(written.stamp == first)
    #expect(a.node.current == first)

    await #expect(throws: StoreError.conditionFailed(current: first)) { try await a.node.set(6, ifCurrent: .initial) }
    await #expect(throws: StoreError.overflow(current: first)) { try await a.node.add(.max, ifCurrent: first) }
    await #expect(throws: StoreError.notAgreed(current: first)) {
      try await a.node.notify(Stamp(generation: 9, value: 9))
    }

    let copied = try await a.node.set(7, waitFor: .majority, timeout: Settings.maximumConsensusTimeout)
    #expect(copied.receipt?.onDisk == 1)

    try await stop(a)
    #expect(log.all.first?.hasSuffix("voters a: this node votes") == true)
    let valueLines = log.all.filter { $0.contains("NewVal") }
    #expect(valueLines == ["info NewVal: 5 Gen: 1 Notifier: self", "info NewVal: 7 Gen: 2 Notifier: self"])
  }

  @Test func `a condition whose generation is too high for a datagram fails like any other`() async throws {
    let a = try await start("a", voters: ["a"])
    let d = try await start("d", voters: ["a"], joining: a)
    try await waitForQuorum(on: d)

    await #expect(throws: StoreError.conditionFailed(current: .initial)) {
      try await d.node.add(1, ifCurrent: Stamp(generation: .max, value: 42))
    }
    try await stop(d, a)
  }

  @Test func `without voters, nothing is added, compared or read linearizably, and no single bit is set`() async throws
  {
    let one = try await TestNode.start()

    await #expect(throws: StoreError.noVoters(for: .read)) { try await one.node.add(1) }
    let bitError = await #expect(throws: StoreError.self) { try await one.node.setBit(0, to: true) }
    #expect(bitError?.code == .noVoters)
    #expect(bitError?.description.hasSuffix("Set the whole value.") == true)
    await #expect(throws: StoreError.noVoters(for: .read)) { try await one.node.set(1, ifCurrent: .initial) }
    await #expect(throws: StoreError.noVoters(for: .read)) { try await one.node.readLinearizable() }
    #expect(one.node.current == .initial)
    try await one.stop()
  }

  /// A timeout must be above zero, and 120 s at most.
  @Test(arguments: [Duration.zero, .seconds(121)])
  func `a timeout that is out of range is refused`(timeout: Duration) async throws {
    let a = try await start("a", voters: ["a"])
    let refusal = StoreError.invalidTimeout(timeout)

    await #expect(throws: refusal) { try await a.node.add(1, timeout: timeout) }
    await #expect(throws: refusal) { try await a.node.set(1, timeout: timeout) }
    await #expect(throws: refusal) { try await a.node.set(1, ifCurrent: .initial, timeout: timeout) }
    await #expect(throws: refusal) { try await a.node.set(1, waitFor: .all, timeout: timeout) }
    await #expect(throws: refusal) { try await a.node.readLinearizable(timeout: timeout) }
    #expect(try await a.node.add(1, timeout: .seconds(120)).stamp.generation == 1)
    try await stop(a)
  }

  // MARK: Voters that are missing

  @Test func `missing voters are named, before the bootstrap and when the majority is lost`() async throws {
    let log = Log()
    let a = try await start("a", log: log)
    // b and c wait until their leave is confirmed, so that a is sure to learn of it.
    let b = try await start("b", joining: a) { $0.tuning.leaveTimeout = .longerThanAnyTest }
    try await eventually("the log names c") {
      log.contains("all voters to meet for the first time (c is away)")
    }

    let c = try await start("c", joining: a) { $0.tuning.leaveTimeout = .longerThanAnyTest }
    try await waitForQuorum(on: a)

    try await stop(b, c)
    let reason = "it reaches no quorum of the voters (b is away, c is away)"
    try await eventually("the log names both") { log.contains(reason) }
    let message =
      "Not written: a reaches no quorum of the voters (b is away, c is away). "
      + "Ask another host first. If none reaches a quorum, start or reconnect b, c. "
      + "If a majority is gone for good, follow \"Recover from a lost quorum\" in \(Alarm.runbooks)."
    await #expect(throws: StoreError(.noQuorum, message)) { try await a.node.add(1) }
    try await stop(a)
  }

  @Test func `a write that is under way when its node stops is unknown`() async throws {
    let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let a = try await start("a")
    let b = try await start("b", joining: a, on: loops)
    let c = try await start("c", joining: a, on: loops)
    try await waitForQuorum(on: b, c, a)
    // With b and c blocked, the write cannot reach a quorum.
    let unblock = await loops.block()
    let errors = Collected<StoreError>()

    a.node.submit(Write(.add(1)), by: .application) { result in
      if case .failure(let error) = result { errors.add(error) }
    }
    try await stop(a)
    unblock.signal()

    #expect(errors.all.count == 1, "\(errors.all)")
    #expect("\(errors.all)".contains("may have taken effect"), "\(errors.all)")
    try await stop(b, c)
  }

  // MARK: Stopping

  @Test func `a voter turns forwarders away as soon as its drain is over`() async throws {
    let a = try await start("a", voters: ["a"])
    let d = try await start("d", voters: ["a"], joining: a)
    try await waitForQuorum(on: d)

    await a.node.beginDraining(for: .zero)

    // d may still hold a forwarding token for one more operation.
    try await eventually("d finds no voter") { (try? await d.node.readLinearizable(timeout: .seconds(1))) == nil }
    try await stop(d, a)
  }

  @Test func `a voter's stop leaves time for the operations that are on their way to it`() async throws {
    let timeAcrossContinent = Duration.milliseconds(250)
    let a = try await start("a", voters: ["a"])
    try await waitForQuorum(on: a)

    let stopTime = try await ContinuousClock().measure { try await stop(a) }

    #expect(stopTime >= timeAcrossContinent)
  }

  // MARK: Starting

  @Test func `a voter restarts from its disk, but only with the same cluster settings`() async throws {
    let before = try await start("a", voters: ["a"]) { $0.initialGeneration = 70 }
    #expect(before.node.current == Stamp(generation: 70, value: 42))
    try await waitForQuorum(on: before)
    try await before.node.add(1)
    try await stop(before)

    let otherSettings: [(voters: [String], generation: UInt64, advice: String)] = [
      (["a"], 71, "was written with the initial stamp 70.42, but this node has the initial stamp 71.42;"),
      (["a", "b", "c"], 70, "Runbooks.md"),
      ([], 0, "was written with the voters a, but this node has no voters;"),
    ]
    for (voters, generation, advice) in otherSettings {
      let error = try await #require(throws: StartError.self) {
        try await start("a", voters: voters) {
          $0.initialGeneration = generation
          $0.dataDirectory = directory + "/a"
        }
      }
      #expect(error.cause == .data)
      #expect(error.description.contains(advice))
      #expect(!error.description.contains("rm -f"), "the error must not advise deleting a voter's data")
    }

    let after = try await start("a", voters: ["a"]) { $0.initialGeneration = 70 }
    try await waitForQuorum(on: after)
    #expect(try await after.node.add(1).stamp == Stamp(generation: 72, value: 44))
    try await stop(after)
  }

  @Test func `a seed with the same key and other voters is not blamed for its key`() async throws {
    let keys = try ClusterKeys(text: ClusterKeys.generate())
    let log = Log()
    let a = try await start("a", voters: ["a"]) { $0.keys = keys }
    // d expects the voters a, b and c.
    let d = try await start("d", joining: a, log: log) {
      $0.keys = keys
      $0.tuning.joinTimeout = .seconds(1)
    }

    try await eventually("the log names the settings") {
      log.contains("Correct the setting cluster, the setting voters")
    }
    #expect(!log.contains("uses a key"))
    #expect(a.node.members.count == 1)
    try await stop(d, a)
  }

  @Test(
    arguments: [
      (["a", "b"], 0, "voters: a cluster cannot have 2 voters"),
      (["a", "b", "a"], 0, "voters: a is named twice"),
      (["b", "", "c"], 0, "voters: name number 2 is blank"),
      (["3"], 0, "voters: 3 is a number"),
      (["b,c,d"], 0, "has a comma"),
      (["b c d"], 0, "a space"),
      (["b:7946"], 0, "a colon"),
      (["b\n"], 0, "voters: has control"),
      (["a"], 0, "dataDirectory: a is a voter"),
      ([], 7, "voters: only a cluster with voters can begin at generation 7"),
      (["b"], 2_500_000_000_000_001, "initialGeneration: generation 2500000000000001 is too high"),
    ] as [([String], UInt64, String)])
  func `invalid voter settings are refused with the reason`(voters: [String], generation: UInt64, reason: String) {
    var configuration = UnumNode.Configuration(name: "a", dataDirectory: nil)
    configuration.voters = voters
    configuration.initialGeneration = generation

    let error = #expect(throws: StartError.self) { try configuration.validate() }

    #expect(error?.cause == .configuration)
    #expect(error?.description.contains(reason) == true, "\(String(describing: error))")
  }
}
