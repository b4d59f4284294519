// What a disk concludes from the seeds of its last start: whether its value was written alone, and whether its members
// are still those that the operator means.
//
// A directory is *shared* if it is the default one in a user's home, which unrelated starts use. No node runs here, so
// nobody contacts the seeds.

import Foundation
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) final class StoredSeedsTests: Sendable {
  private let directory = FileManager.default.temporaryDirectory.path + "/unum-\(UUID())"
  private let written = Stamp(generation: 7, value: 1)
  private let members = [RememberedMember(address: Address(ipv4: 0x0A00_0001, port: 7946), lost: nil)]

  deinit { try? FileManager.default.removeItem(atPath: directory) }

  /// Leaves the directory as a run with these seeds does.
  private func run(seeds: [String], storing stamp: Stamp?, hasMembers: Bool, hasVoters: Bool = false) async throws {
    let disk = try Disk(directory, cluster: "unum", hasVoters: hasVoters, seeds: seeds)
    try await disk.storeAndWait(stamp ?? .initial, provenance: Provenance(identity: 9))
    if hasMembers {
      disk.storeMembers(members)
      disk.storeNames(members.map { NamedMember(name: "n2", address: $0.address) })
    }
    await disk.close()
  }

  /// Opens and closes the disk. The result shows what that start has found.
  @discardableResult
  private func restart(seeds: [String], isShared: Bool = false, hasVoters: Bool = false, forgetsMembers: Bool = false)
    async throws(StartError) -> Disk
  {
    let disk = try Disk(
      directory, cluster: "unum", hasVoters: hasVoters, forgetsMembers: forgetsMembers, seeds: seeds, isShared: isShared
    )
    await disk.close()
    return disk
  }

  private func files() throws -> [String: Data] {
    let names = try FileManager.default.contentsOfDirectory(atPath: directory)
    let contents = try names.map { try Data(contentsOf: URL(filePath: "\(directory)/\($0)")) }
    return Dictionary(uniqueKeysWithValues: zip(names, contents))
  }

  // MARK: The file

  @Test func `the file has the last start's seeds as given, and exists only after a start with seeds`() async throws {
    try await restart(seeds: [])
    #expect(try files()["seeds"] == nil)

    try await restart(seeds: ["b:7000", "[fd00::1]:7946", "a"])
    #expect(try files()["seeds"] == Data("b:7000\n[fd00::1]:7946\na\n".utf8))

    try await restart(seeds: [])
    #expect(try files()["seeds"] == Data())
  }

  @Test func `seeds that cannot be stored are reported, and the node starts`() async throws {
    try FileManager.default.createDirectory(atPath: directory + "/seeds.new", withIntermediateDirectories: true)
    let reportedPaths = Collected<String>()

    let disk = try Disk(directory, cluster: "unum", seeds: ["a"]) { path, _ in reportedPaths.add(path) }
    await disk.close()

    #expect(reportedPaths.all == [directory + "/seeds"])
  }

  // MARK: The mark

  @Test(
    arguments: [
      (before: [], after: ["a"], isMarked: true),
      (before: ["a"], after: ["b"], isMarked: true),
      (before: ["a"], after: ["a", "b"], isMarked: true),
      (before: [], after: [], isMarked: false),
      (before: ["a"], after: [], isMarked: false),
      (before: ["a", "b"], after: ["b", "a"], isMarked: false),
      (before: ["a", "b"], after: ["b"], isMarked: false),
    ] as [([String], [String], Bool)])
  func `a lone node's write is marked by a start with a new seed`(before: [String], after: [String], isMarked: Bool)
    async throws
  {
    try await run(seeds: before, storing: written, hasMembers: false)

    let first = try await restart(seeds: after)
    let second = try await restart(seeds: after)

    #expect(first.provenance == Provenance(identity: 9, isWrittenAlone: isMarked))
    #expect(second.provenance == first.provenance, "the seed is no longer new, so the mark must be on the disk")
    #expect(second.restored.stamp == written)
  }

  @Test(arguments: [
    (isWritten: false, hasMembers: false, hasVoters: false),
    (isWritten: true, hasMembers: true, hasVoters: false),
    (isWritten: true, hasMembers: false, hasVoters: true),
  ])
  func `a new seed marks nothing without a write, with members, or with voters`(
    isWritten: Bool, hasMembers: Bool, hasVoters: Bool
  ) async throws {
    try await run(seeds: [], storing: isWritten ? written : nil, hasMembers: hasMembers, hasVoters: hasVoters)

    #expect(try await restart(seeds: ["a"], hasVoters: hasVoters).provenance == Provenance(identity: 9))
  }

  @Test(arguments: [(seeds: ["typo"], forgetsMembers: false), (seeds: [], forgetsMembers: true)], [false, true])
  func `after a node has forgotten its members, only a later write is marked`(
    mistake: (seeds: [String], forgetsMembers: Bool), writesAgain: Bool
  ) async throws {
    try await run(seeds: ["a"], storing: written, hasMembers: true)
    let lost = try await restart(seeds: mistake.seeds, isShared: true, forgetsMembers: mistake.forgetsMembers)
    try #require(lost.lastSeen == [])
    if writesAgain { try await run(seeds: mistake.seeds, storing: Stamp(generation: 8, value: 0), hasMembers: false) }

    let back = try await restart(seeds: ["a"], isShared: true)

    #expect(back.provenance == Provenance(identity: 9, isWrittenAlone: writesAgain))
  }

  @Test func `marking a timed write keeps its time left`() async throws {
    let timed = Stamp(generation: 7, value: 1, timer: .init(duration: .seconds(60), then: 0))
    let disk = try Disk(directory, cluster: "unum")
    try await disk.storeAndWait(timed, timeLeft: .seconds(20))
    await disk.close()

    try await restart(seeds: ["a"])

    let restored = try await restart(seeds: ["a"]).restored
    #expect(restored.provenance.isWrittenAlone)
    #expect(restored.stamp == timed)
    #expect(restored.timeLeft == .seconds(20))
  }

  // MARK: A shared directory

  @Test func `a start without seeds in a member's shared directory is refused, and changes nothing`() async throws {
    try await run(seeds: ["a", "b:7000"], storing: written, hasMembers: true)
    let before = try files()

    let error = try await #require(throws: StartError.self) { try await self.restart(seeds: [], isShared: true) }

    #expect(error.cause == .configuration)
    #expect(
      error.description
        == "the setting seeds: no seeds are given, but \(directory) is that of a cluster's member, so writes would go "
        + "to that cluster; for a trial, choose another cluster name; otherwise give a,b:7000 again, or the word none "
        + "to forget the members, which may still find this address")
    #expect(try files() == before)
    #expect(try await restart(seeds: ["a", "b:7000"], isShared: true).lastSeen == members)
  }

  @Test func `after forgetting its members, a shared directory keeps its value, and starts without seeds`() async throws
  {
    try await run(seeds: ["a"], storing: written, hasMembers: true)

    let first = try await restart(seeds: [], isShared: true, forgetsMembers: true)
    let second = try await restart(seeds: [], isShared: true)

    #expect(first.forgottenMemberCount == 1)
    #expect(second.lastSeen == [])
    #expect(second.restored.stamp == written)
  }

  @Test(
    arguments: [
      (before: ["a"], hasMembers: true, isShared: false),
      (before: ["a"], hasMembers: false, isShared: true),
      (before: [], hasMembers: true, isShared: true),
    ] as [([String], Bool, Bool)])
  func `a named directory, a lone node and a first node all start without seeds`(
    before: [String], hasMembers: Bool, isShared: Bool
  ) async throws {
    try await run(seeds: before, storing: written, hasMembers: hasMembers)

    #expect(try await restart(seeds: [], isShared: isShared).lastSeen == (hasMembers ? members : []))
  }

  @Test(arguments: [
    (seeds: ["c"], isShared: true, areKept: false),
    (seeds: ["c", "b"], isShared: true, areKept: true),
    (seeds: ["c"], isShared: false, areKept: true),
  ])
  func `a shared directory forgets its members if no seed stays the same`(
    seeds: [String], isShared: Bool, areKept: Bool
  )
    async throws
  {
    try await run(seeds: ["a", "b"], storing: written, hasMembers: true)

    let first = try await restart(seeds: seeds, isShared: isShared)
    let second = try await restart(seeds: seeds, isShared: isShared)

    #expect(first.forgottenMemberCount == (areKept ? 0 : 1))
    for start in [first, second] {
      #expect(start.lastSeen == (areKept ? members : []))
      #expect(start.expectedMembers.map(\.name) == (areKept ? ["n2"] : []))
      #expect(start.provenance == Provenance(identity: 9), "the value was not written alone")
    }
  }
}
