// Clusters with voters, on real sockets and disks. The simulation has the faults; these have what the library adds.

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
    _ name: String, of voters: [String] = ["a", "b", "c"], joining seed: TestNode? = nil, log: Log = Log(),
    on loops: any EventLoopGroup = Loopback.group, _ change: (inout UnumNode.Configuration) -> Void = { _ in }
  ) async throws -> TestNode {
    try await TestNode.start(name, joining: seed, log: log, on: loops) { configuration in
      configuration.voters = voters
      configuration.dataDirectory = voters.contains(name) ? "\(directory)/\(name)" : nil
      change(&configuration)
    }
  }

  private func waitUntilAgreeing(_ nodes: TestNode...) async throws {
    for one in nodes { try await eventually("the voters respond") { (try? await one.node.readLinearizable()) != nil } }
  }

  private func stop(_ nodes: TestNode...) async throws { for one in nodes { try await one.stop() } }

  // MARK: Operations

  @Test func `clients of all nodes, voters or not, each get a number of their own`() async throws {
    let keys = try ClusterKeys(text: ClusterKeys.generate())
    let log = Log()
    let a = try await start("a") { $0.keys = keys }
    let b = try await start("b", joining: a) { $0.keys = keys }
    let c = try await start("c", joining: a) { $0.keys = keys }
    let d = try await start("d", joining: a, log: log) { $0.keys = keys }
    try await waitUntilAgreeing(a, b, c, d)
    let values = try await withThrowingTaskGroup(of: Int64.self) { tasks in
      for node in [a, b, c, d].map(\.node) { for _ in 0..<25 { tasks.addTask { try await node.add(1).stamp.value } } }
      return try await tasks.reduce(into: []) { $0.append($1) }
    }
    #expect(values.sorted() == Array(43...142))
    #expect(try await d.node.readLinearizable() == Stamp(generation: 100, value: 142))
    for one in [a, b, c, d] {
      let history = one.node.history
      #expect(history.count(where: \.isWrite) == 25)
      #expect(!zip(history, history.dropFirst()).contains { $0.stamp == $1.stamp }, "no value is there twice")
    }
    #expect(log.all.first?.hasSuffix("voters a, b, c: this node does not vote") == true)
    try await stop(d, a, b, c)
  }

  @Test func `a refusal has the present stamp, and a write is logged once`() async throws {
    let log = Log()
    let first = Stamp(generation: 1, value: 5)
    let a = try await start("a", of: ["a"], log: log)
    try await waitUntilAgreeing(a)
    #expect(try await a.node.set(5, ifCurrent: .initial).stamp == first && a.node.current == first)
    await #expect(throws: StoreError.conditionFailed(current: first)) { try await a.node.set(6, ifCurrent: .initial) }
    await #expect(throws: StoreError.overflow(current: first)) { try await a.node.add(.max, ifCurrent: first) }
    await #expect(throws: StoreError.notAgreed(current: first)) {
      try await a.node.notify(Stamp(generation: 9, value: 9))
    }
    #expect(try await a.node.set(7, waitFor: .majority, timeout: Settings.maximumConsensusTimeout).receipt?.onDisk == 1)
    try await stop(a)
    #expect(log.all.first?.hasSuffix("voters a: this node votes") == true)
    #expect(
      log.all.filter { $0.contains("NewVal") } == [
        "info NewVal: 5 Gen: 1 Notifier: self", "info NewVal: 7 Gen: 2 Notifier: self",
      ])
  }

  @Test func `a condition that no datagram could carry fails like any other`() async throws {
    let a = try await start("a", of: ["a"])
    let d = try await start("d", of: ["a"], joining: a)
    try await waitUntilAgreeing(d)
    await #expect(throws: StoreError.conditionFailed(current: .initial)) {
      try await d.node.add(1, ifCurrent: Stamp(generation: .max, value: 42))
    }
    try await stop(d, a)
  }

  @Test func `without voters, nothing is added, compared or read linearizably`() async throws {
    let one = try await TestNode.start()
    await #expect(throws: StoreError.noVoters) { try await one.node.add(1) }
    await #expect(throws: StoreError.noVoters) { try await one.node.set(1, ifCurrent: .initial) }
    await #expect(throws: StoreError.noVoters) { try await one.node.readLinearizable() }
    #expect(one.node.current == .initial)
    try await one.stop()
  }

  @Test(arguments: [Duration.zero, .seconds(121)])
  func `a timeout that the voters do not take is refused`(timeout: Duration) async throws {
    let a = try await start("a", of: ["a"])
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
    let b = try await start("b", joining: a) { $0.tuning.leaveTimeout = .unreached }
    try await eventually("it names c") { log.contains("have not all met yet, which they must do once (c is away)") }
    let c = try await start("c", joining: a) { $0.tuning.leaveTimeout = .unreached }
    try await waitUntilAgreeing(a)
    try await stop(b, c)
    let reason = "the voters have no quorum (b is away, c is away)"
    try await eventually("it names both") { log.contains(reason) }
    let message =
      "Not written: a reaches no quorum of the voters (b is away, c is away). "
      + "Use a node that reaches a majority, or bring the missing voters back. "
      + "If a majority is gone for good, follow \"Recover from a lost quorum\" in \(Alarm.runbooks)."
    await #expect(throws: StoreError(.noMajority, message)) { try await a.node.add(1) }
    try await stop(a)
  }

  @Test func `a write that is under way when its node stops is unknown`() async throws {
    let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let a = try await start("a")
    let b = try await start("b", joining: a, on: loops)
    let c = try await start("c", joining: a, on: loops)
    try await waitUntilAgreeing(b, c, a)
    let end = await loops.block()
    let errors = Collected<StoreError>()
    a.node.submit(Write(.add(1)), by: .application) {
      if case .failure(let one) = $0 { errors.add(one) }
    }
    try await stop(a)
    end.signal()
    #expect(errors.all.count == 1 && "\(errors.all)".contains("may have taken effect"), "\(errors.all)")
    try await stop(b, c)
  }

  // MARK: Starting

  @Test func `a voter goes on from its disk, which no other cluster may use`() async throws {
    let before = try await start("a", of: ["a"]) { $0.initialGeneration = 70 }
    #expect(before.node.current == Stamp(generation: 70, value: 42))
    try await waitUntilAgreeing(before)
    try await before.node.add(1)
    try await stop(before)
    for (voters, generation, advice) in [
      (["a"], 71 as UInt64, "Runbooks.md"), (["a", "b", "c"], 70, "Runbooks.md"),
      ([], 0, "with the name unum, the voters a and the initial stamp 70.42, and this node has the name unum;"),
    ] {
      let error = try await #require(throws: StartError.self) {
        try await start("a", of: voters) {
          $0.initialGeneration = generation
          $0.dataDirectory = directory + "/a"
        }
      }
      #expect(error.cause == .data)
      #expect(error.description.contains(advice))
      #expect(!error.description.contains("rm -f"))
    }
    let after = try await start("a", of: ["a"]) { $0.initialGeneration = 70 }
    try await waitUntilAgreeing(after)
    #expect(try await after.node.add(1).stamp == Stamp(generation: 72, value: 44))
    try await stop(after)
  }

  @Test func `a seed with the same key and other voters is not blamed for its key`() async throws {
    let keys = try ClusterKeys(text: ClusterKeys.generate())
    let log = Log()
    let a = try await start("a", of: ["a"]) { $0.keys = keys }
    let d = try await start("d", joining: a, log: log) {
      $0.keys = keys
      $0.tuning.joinTimeout = .seconds(1)
    }
    try await eventually("it says why") { log.contains("equal: the setting cluster, the setting voters") }
    #expect(!log.contains("uses a key"))
    #expect(a.node.members.count == 1)
    try await stop(d, a)
  }

  @Test(
    arguments: [
      (["a", "b"], 0, "voters: a cluster cannot have 2 voters"), (["a", "b", "a"], 0, "voters: a is named twice"),
      (["b", "", "c"], 0, "voters: name number 2 is blank"), (["3"], 0, "voters: 3 is a number"),
      (["b,c,d"], 0, "has a comma"), (["b c d"], 0, "a space"), (["b:7946"], 0, "a colon"),
      (["b\n"], 0, "voters: has control"),
      (["a"], 0, "dataDirectory: a is a voter"),
      ([], 7, "voters: only a cluster with voters can begin at generation 7"),
      (["b"], 1_000_000_000_000_001, "initialGeneration: generation 1000000000000001 is too high"),
    ] as [([String], UInt64, String)])
  func `a wrong setting is one line`(voters: [String], generation: UInt64, words: String) {
    var configuration = UnumNode.Configuration(name: "a")
    configuration.voters = voters
    configuration.initialGeneration = generation
    let error = #expect(throws: StartError.self) { try configuration.validate() }
    #expect(
      error?.cause == .configuration && error?.description.contains(words) == true, "\(String(describing: error))")
  }
}
