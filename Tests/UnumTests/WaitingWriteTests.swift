// A write that has been made, and waits for its copies. It is recorded at once, and once only, however its wait ends.
//
// Each write waits for a second copy, which its node n1 gets only if the test starts another node.

import Foundation
import SocketFixtures
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) final class WaitingWriteTests: Sendable {
  enum Mode: CaseIterable { case inMemory, onDisk, withVoters }

  private let directory = FileManager.default.temporaryDirectory.path + "/unum-\(UUID())"
  private let log = Log()

  deinit { try? FileManager.default.removeItem(atPath: directory) }

  private func start(_ mode: Mode, _ change: (inout UnumNode.Configuration) -> Void = { _ in }) async throws -> TestNode
  {
    let one = try await TestNode.start(log: log) {
      if mode != .inMemory { $0.dataDirectory = directory }
      if mode == .withVoters { $0.voters = ["n1"] }
      change(&$0)
    }
    if mode == .withVoters { try await one.node.waitForQuorum() }
    return one
  }

  /// Writes 1, and returns once the log has that write.
  private func beginWrite(on one: TestNode) async throws -> Task<WriteResult, any Error> {
    let writing = Task { try await one.node.set(1, waitFor: .count(2), timeout: Settings.maximumConsensusTimeout) }
    try await eventually("the write is logged") { log.contains("Notifier: self") }
    expectOneRecord(on: one)
    return writing
  }

  private func expectOneRecord(on one: TestNode, sourceLocation: SourceLocation = #_sourceLocation) {
    let writes = one.node.history.filter(\.isWrite)
    #expect(writes.map(\.stamp.value) == [1], sourceLocation: sourceLocation)
    // A second record would be folded into the first.
    #expect(writes.map(\.repetitions.count) == [0], sourceLocation: sourceLocation)
    #expect(log.all.count { $0.contains("Notifier: self") } == 1, sourceLocation: sourceLocation)
  }

  @Test(arguments: Mode.allCases)
  func `a write is recorded before its copy comes, and not again`(mode: Mode) async throws {
    let one = try await start(mode)
    let writing = try await beginWrite(on: one)

    let two = try await TestNode.start("n2", joining: one) { $0.voters = one.node.configuration.voters }

    #expect(try await writing.value.receipt?.copies == 2)
    expectOneRecord(on: one)
    try await two.stop()
    try await one.stop()
  }

  @Test(arguments: Mode.allCases)
  func `a write that needs no wait is recorded once`(mode: Mode) async throws {
    let one = try await start(mode)

    try await one.node.set(1, waitFor: .count(1), timeout: Settings.maximumConsensusTimeout)

    expectOneRecord(on: one)
    try await one.stop()
  }

  @Test(arguments: Mode.allCases)
  func `a cancelled wait ends with the copies that it has`(mode: Mode) async throws {
    let one = try await start(mode)
    let writing = try await beginWrite(on: one)

    writing.cancel()

    let error = await #expect(throws: StoreError.self) { try await writing.value }
    #expect(error?.code == .tooFewCopies)
    #expect(error?.receipt?.stamp == one.node.current)
    expectOneRecord(on: one)
    try await one.stop()
  }

  @Test(arguments: Mode.allCases)
  func `a node that stops tells the waiting client that its value was written`(mode: Mode) async throws {
    let one = try await start(mode)
    let writing = try await beginWrite(on: one)

    try await one.stop()

    let error = await #expect(throws: StoreError.self) { try await writing.value }
    #expect(error?.code == .unknown)
    #expect(error?.description.contains("the value 1 was written, but n1 stopped before it had counted") == true)
    expectOneRecord(on: one)
  }

  @Test(arguments: Mode.allCases)
  func `a write that finds no room to wait is not made`(mode: Mode) async throws {
    let one = try await start(mode) { $0.tuning.maximumCopyWaits = 1 }
    let writing = try await beginWrite(on: one)

    let error = await #expect(throws: StoreError.self) { try await one.node.set(0, waitFor: .count(2)) }

    #expect(error?.code == .overloaded)
    #expect(one.node.current?.value == 1)
    expectOneRecord(on: one)
    writing.cancel()
    try await one.stop()
  }
}
