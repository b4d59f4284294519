// Nodes that were written apart, on real sockets and disks. The core's tests have the rules; these show that the
// identity and the mark get from the core to the disk and back, and that both sides say why they stay apart.
//
// Only the cluster "unum" has an identity. Under another name, the mark alone keeps the values apart.

import Foundation
import SocketFixtures
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) final class IdentityTests: Sendable {
  private let directory = FileManager.default.temporaryDirectory.path + "/unum-\(UUID())"

  deinit { try? FileManager.default.removeItem(atPath: directory) }

  private func startOnDisk(cluster: String = "unum", joining seed: TestNode? = nil, log: Log = Log()) async throws
    -> TestNode
  {
    try await TestNode.start("n2", joining: seed, log: log) {
      $0.cluster = cluster
      $0.dataDirectory = directory
    }
  }

  private func identity(of one: TestNode) throws -> UInt32 {
    let stamp = one.node.heldStamp
    return try #require(one.node.agent?.read { $0.node?.provenance(of: stamp).identity })
  }

  @Test(arguments: [false, true])
  func `a node stores its seed's identity, with or without a write`(isWritten: Bool) async throws {
    let seed = try await TestNode.start()
    if isWritten { try await seed.node.set(1) }
    let before = try await startOnDisk(joining: seed)
    try await before.node.waitUntilReady()
    try await before.stop()
    let expected = try identity(of: seed)
    try await seed.stop()

    let disk = try Disk(directory, cluster: "unum")
    await disk.close()

    #expect(expected != 0)
    #expect(disk.provenance == Provenance(identity: expected))
    #expect((disk.restored.stamp.generation > 0) == isWritten)
  }

  @Test(arguments: ["unum", "shop"])
  func `a node that was tried alone does not replace the cluster's value, and both say why`(cluster: String)
    async throws
  {
    let (seedLog, trialLog) = (Log(), Log())
    let seed = try await TestNode.start(log: seedLog) { $0.cluster = cluster }
    let real = try await seed.node.set(0).stamp
    let alone = try await startOnDisk(cluster: cluster)
    let tried = try await alone.node.set(1).stamp
    try await alone.stop()

    let trial = try await startOnDisk(cluster: cluster, joining: seed, log: trialLog)

    try await eventually("the trial has an alarm") { trial.node.alarms.contains { $0.kind == .seedIncompatible } }
    let error = await #expect(throws: StoreError.self) { try await trial.node.read() }
    #expect(error?.explanation?.cause == "\(seed.address) and n2 hold the values of different clusters")
    #expect(trial.node.current == nil)
    #expect(trial.node.heldStamp == tried)
    #expect(seed.node.current == real)
    #expect(seed.node.members.count == 1)
    try await eventually("both log the refusal") {
      seedLog.contains("Staying apart from \(trial.address),")
        && trialLog.contains("Staying apart from \(seed.address),")
    }
    try await trial.stop()
    try await seed.stop()
  }

  @Test func `a lone node's value spreads to a seed that has none`() async throws {
    let alone = try await startOnDisk()
    let written = try await alone.node.set(1).stamp
    try await alone.stop()
    let seed = try await TestNode.start()

    let grown = try await startOnDisk(joining: seed)

    try await eventually("both hold the value") { [seed, grown].allSatisfy { $0.node.current == written } }
    #expect(try identity(of: seed) == identity(of: grown))
    try await grown.stop()
    try await seed.stop()
  }
}
