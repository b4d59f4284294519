// A node's files on a real disk. Killed processes and failing system calls are tested in `Tests/System`.
//
// The store is the file `value` in the data directory. A node checks that this file is still in place, and probes the
// disk by writing the file `probe`.

import Foundation
import NIOConcurrencyHelpers
import SystemPackage
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) final class DiskTests: Sendable {
  private let directory = FileManager.default.temporaryDirectory.path + "/unum-\(UUID())"
  private let stamp = Stamp(generation: 7, value: -5)
  private let members = [
    RememberedMember(address: Address(ipv4: 0x0A00_0001, port: 7946), lost: nil),
    // `lost` is when the member was lost, in microseconds since 1970.
    RememberedMember(address: Address(high: 0xFD00 << 48, low: 5, port: 7946), lost: 1_699_999_980_000_000),
  ]

  private var files: FileManager { .default }
  private var storePath: String { directory + "/value" }
  private var membersPath: String { directory + "/members" }

  deinit { try? files.removeItem(atPath: directory) }

  private func open() throws(StartError) -> Disk { try Disk(directory, cluster: "unum") }

  /// Opens and closes the disk, as a short run of a node does. The result shows what that run has found.
  @discardableResult
  private func openAndClose(
    cluster: String = "unum", forgetsMembers: Bool = false, report: @escaping DataDirectory.ErrorReport = { _, _ in }
  ) async throws(StartError) -> Disk {
    let disk = try Disk(directory, cluster: cluster, forgetsMembers: forgetsMembers, report: report)
    await disk.close()
    return disk
  }

  private func storedBytes() throws -> Data { try Data(contentsOf: URL(filePath: storePath)) }

  private func appendByteToStore() throws {
    let longerContent = try storedBytes() + [0]
    try longerContent.write(to: URL(filePath: storePath))
  }

  /// Makes all writes to a file fail, by creating a directory of that name.
  private func block(_ path: String) throws {
    try files.createDirectory(atPath: path, withIntermediateDirectories: false)
  }

  // MARK: Opening

  @Test func `a new store has the initial stamp`() async throws {
    let disk = try await openAndClose()

    #expect(disk.restored.stamp == .initial)
    #expect(!disk.restored.wasTorn)
  }

  @Test func `a directory is locked until its node closes it`() async throws {
    let disk = try open()
    let error = #expect(throws: StartError.self) { try self.open() }
    #expect(error?.description.contains("is in use by another process; stop that process") == true)

    await disk.close()
    try await openAndClose()
  }

  /// systemd-tmpfiles skips a directory that it cannot lock.
  @Test func `the directory itself is locked too`() async throws {
    let disk = try open()
    let descriptor = try FileDescriptor.open(FilePath(directory), .readOnly)
    defer { try? descriptor.close() }
    #expect(flock(descriptor.rawValue, LOCK_EX | LOCK_NB) == -1)

    await disk.close()

    #expect(flock(descriptor.rawValue, LOCK_EX | LOCK_NB) == 0)
  }

  @Test(arguments: [NodeConfiguration.DirectoryChoice.named, .defaultOfService, .defaultOfUser])
  func `an unusable or locked directory stops a node, and only a default one advises memory`(
    choice: NodeConfiguration.DirectoryChoice
  ) async throws {
    let disk = try open()
    for path in [directory, "/dev/null/x"] {
      let error = try await #require(throws: StartError.self) {
        try await TestNode.start {
          $0.dataDirectory = path
          $0.directoryChoice = choice
        }
      }

      let advice = ", or name another directory, or none for memory, with the setting dataDirectory"
      #expect(error.cause == .machine)
      #expect(error.problem.contains(path))
      #expect(error.description.hasSuffix(advice) == (choice != .named))
    }
    await disk.close()
  }

  @Test func `a directory that cannot be created is a fault of the machine`() {
    let error = #expect(throws: StartError.self) { try Disk("/dev/null/x", cluster: "unum") }
    #expect(error?.cause == .machine)
  }

  @Test func `a file that is longer than a store is refused`() async throws {
    try await openAndClose()
    try appendByteToStore()

    let error = await #expect(throws: StartError.self) { try await self.openAndClose() }

    #expect(error == .damaged(storePath, .length(DiskFormat.size + 1), hasVoters: false))
  }

  @Test func `a store that cannot be read leaves no file open`() throws {
    try files.createDirectory(atPath: directory, withIntermediateDirectories: true)
    // A named pipe can be opened, but not read at an offset.
    let status = unsafe mkfifo(storePath, 0o600)
    try #require(status == 0)

    #expect(throws: StartError.self) { try self.open() }

    let descriptors = try files.contentsOfDirectory(atPath: "/proc/self/fd")
    let openPaths = descriptors.compactMap { try? files.destinationOfSymbolicLink(atPath: "/proc/self/fd/\($0)") }
    let leakedPaths = openPaths.filter { $0.hasPrefix(directory) }
    #expect(leakedPaths == [])
  }

  @Test func `a disk that has not voted stores a new identity at each start`() async throws {
    let first = try await openAndClose()

    let second = try open()
    let onDisk = try DiskFormat.reading(Array(storedBytes()), cluster: Hash.of("unum"))
    await second.close()

    #expect(second.restored.votes.identity != first.restored.votes.identity)
    #expect(onDisk.store.last.votes == second.restored.votes)
  }

  // MARK: Stamps

  @Test func `a stored stamp survives a restart, and so does the stamp given at closing`() async throws {
    let first = try open()
    try await first.storeAndWait(stamp)
    await first.close()
    let second = try open()
    #expect(second.restored.stamp == stamp)

    let finalStamp = Stamp(generation: 9, value: 1)
    await second.close(with: finalStamp)
    let third = try await openAndClose()
    #expect(third.restored.stamp == finalStamp)
  }

  @Test func `the identity and the mark survive a restart, also with the stamp given at closing`() async throws {
    let first = try open()
    try await first.storeAndWait(.initial, provenance: Provenance(identity: 7))
    await first.close()
    let second = try open()
    #expect(second.provenance == Provenance(identity: 7))

    let marked = Provenance(identity: .max, isWrittenAlone: true)
    await second.close(with: stamp, provenance: marked)
    #expect(try await openAndClose().provenance == marked)
  }

  @Test func `a node that stops while its disk is busy stores its last stamp with its identity`() async throws {
    let running = try await TestNode.start { $0.dataDirectory = self.directory }
    let agent = try #require(running.node.agent)
    try await running.node.waitUntilReady()
    let provenance = try #require(agent.read { $0.node?.provenance(of: .initial) })
    try #require(provenance.identity != 0)
    try await running.node.notify(stamp)
    let unblock = DispatchSemaphore(value: 0)
    agent.disk?.store(stamp) { _ in unblock.wait() }
    // The disk takes one stamp at a time, so only the stop can store the second.
    for generation: UInt64 in 8...9 { try await running.node.notify(Stamp(generation: generation, value: 1)) }

    running.running.cancel()
    try await eventually("the node has ended") { agent.read { $0.hasEnded } }
    unblock.signal()
    try await running.stop()

    let disk = try await openAndClose()
    #expect(disk.restored.stamp == Stamp(generation: 9, value: 1))
    #expect(disk.provenance == provenance)
  }

  @Test func `a write that waited for the disk is logged, even after a burst of notifies`() async throws {
    let log = Log()
    let running = try await TestNode.start(log: log) { $0.dataDirectory = self.directory }
    for generation: UInt64 in 1...20 { try await running.node.notify(Stamp(generation: generation, value: 1)) }

    let result = try await running.node.set(7)

    #expect(result.stamp.value == 7)
    #expect(log.contains("NewVal: 7 Gen: \(result.stamp.generation) Notifier: self"))
    try await running.stop()
  }

  @Test func `an idle node notices that its store is gone`() async throws {
    let running = try await TestNode.start {
      $0.dataDirectory = self.directory
      $0.diskCheckInterval = .milliseconds(100)
    }
    // These two calls wait for the loop and for the disk's thread, so the check at the start is over.
    try await running.node.checkLiveness()
    try await running.node.set(5)

    try files.removeItem(atPath: storePath)

    try await eventually("the node has an alarm") { running.node.alarms.contains { $0.kind == .diskFailed } }
    try await running.stop()
  }

  @Test func `a store that was moved away stays failed, even after it is moved back`() async throws {
    let disk = try open()

    try files.moveItem(atPath: storePath, toPath: storePath + ".away")
    await #expect(throws: DiskError.removed) { try await disk.storeAndWait(self.stamp) }

    try files.moveItem(atPath: storePath + ".away", toPath: storePath)
    await #expect(throws: DiskError.removed) { try await disk.storeAndWait(self.stamp) }
    await disk.close()
  }

  @Test func `once a copy has replaced the store, no file of the directory is written`() async throws {
    let disk = try open()
    try files.moveItem(atPath: storePath, toPath: storePath + ".away")
    try files.copyItem(atPath: storePath + ".away", toPath: storePath)

    disk.storeMembers(members)
    let hasWrittenHistory = disk.replace("history", with: "")
    await #expect(throws: DiskError.replaced) { try await disk.storeAndWait(self.stamp) }
    await disk.close()

    #expect(!hasWrittenHistory)
    #expect(!files.fileExists(atPath: membersPath))
  }

  @Test func `a write that still waits for a check is not confirmed when the node stops`() async throws {
    let disk = try open()
    // A link to itself makes each check fail, without showing that the file is gone.
    try files.removeItem(atPath: directory)
    try files.createSymbolicLink(atPath: directory, withDestinationPath: directory)
    let results = Collected<DiskError?>()
    disk.store(stamp) { results.add($0) }

    await disk.close()

    #expect(results.all == [.stoppedBeforeCheck(cause: "Too many levels of symbolic links")])
  }

  // MARK: The probe

  @Test func `a failed probe is a fault that refuses no write, and is repeated without waiting`() async throws {
    let disk = try open()
    let probePath = directory + "/probe"
    // A probe is due every 30 s.
    let dueAt = Instant.sinceBoot + .seconds(30)
    try block(probePath)
    disk.probe.startIfDue(at: dueAt)
    try await eventually("the probe has failed") { disk.takeFault(of: "n1") != nil }

    // A write succeeds, but does not end the fault.
    try await disk.storeAndWait(stamp)
    #expect(disk.takeFault(of: "n1")?.kind == .diskDegraded)
    #expect(disk.expectedFault == .degraded)

    // The next probe runs although no time has passed.
    try files.removeItem(atPath: probePath)
    try await eventually("the fault has ended") {
      disk.probe.startIfDue(at: dueAt)
      return disk.takeFault(of: "n1") == nil
    }
    #expect(disk.expectedFault == nil)
    await disk.close()
  }

  @Test(arguments: [
    (seconds: [3], isFault: false), (seconds: [3, 3], isFault: true), (seconds: [2, 2], isFault: false),
    (seconds: [3, 1, 3], isFault: false), (seconds: [3, 3, 1], isFault: false),
  ])
  func `two slow probes in a row make a slow disk`(seconds: [Int], isFault: Bool) async throws {
    let disk = try open()

    for duration in seconds { disk.probe.probeEnded(after: .seconds(duration)) }

    #expect(disk.takeFault(of: "n1")?.kind == (isFault ? .diskDegraded : nil))
    #expect(disk.expectedFault == (isFault ? .slow : nil))
    await disk.close()
  }

  @Test func `a slow probe is repeated without waiting`() async throws {
    let beforeFirstProbe = Instant.sinceBoot
    let disk = try open()
    disk.probe.probeEnded(after: .seconds(3))

    disk.probe.startIfDue(at: beforeFirstProbe)

    try await eventually("a probe has run") { files.fileExists(atPath: directory + "/probe") }
    await disk.close()
  }

  // MARK: Members

  @Test func `a restart finds the last list of members that was not empty`() async throws {
    let first = try open()
    first.storeMembers(members)
    await first.close()
    let second = try open()
    #expect(second.lastSeen == members)

    let allActive = members.map { RememberedMember(address: $0.address, lost: nil) }
    // The first two lists are overwritten by the third, and the empty one is ignored.
    second.storeMembers(members.reversed())
    second.storeMembers(allActive)
    second.storeMembers(members)
    second.storeMembers([])
    await second.close()
    let third = try await openAndClose()
    #expect(third.lastSeen == members)
  }

  @Test func `a node stores a new member without waiting for the check of its disk`() async throws {
    let one = try await TestNode.start {
      $0.dataDirectory = self.directory
      $0.diskCheckInterval = .longerThanAnyTest
      // Only a node with a size stores names. It must not wait for the second node.
      $0.size = 2
      $0.startsAlone = true
    }
    // The check at the start is over when a write is.
    try await one.node.checkLiveness()
    try await one.node.set(1)

    let two = try await TestNode.start("n2", joining: one)

    for (name, text) in [("members", "\(two.address)\n"), ("names", #""n2""#)] {
      try await eventually("the file \(name) has n2") {
        (try? String(contentsOfFile: "\(directory)/\(name)", encoding: .utf8))?.contains(text) == true
      }
    }
    try await two.stop()
    try await one.stop()
  }

  @Test func `a node that stops stores the members whose turn has not come yet`() async throws {
    let one = try await TestNode.start {
      $0.dataDirectory = self.directory
      $0.diskCheckInterval = .longerThanAnyTest
    }
    let agent = try #require(one.node.agent)
    try await one.node.checkLiveness()
    // Once no store is scheduled, pretend that one is. Then no change schedules another.
    try await eventually("no store is scheduled") {
      agent.isMemberStoreScheduled.withLockedValue { !exchange(&$0, with: true) }
    }
    let two = try await TestNode.start("n2", joining: one)
    try await eventually("n2 is a member") { one.node.members.count == 2 }

    try await one.stop()

    #expect(try await openAndClose().lastSeen.map(\.address) == [two.address])
    try await two.stop()
  }

  @Test func `a node stores each later change of its members too`() async throws {
    let one = try await TestNode.start {
      $0.dataDirectory = self.directory
      $0.diskCheckInterval = .longerThanAnyTest
    }
    var nodes = [one]

    for name in ["n2", "n3"] {
      let new = try await TestNode.start(name, joining: one)
      nodes.append(new)
      try await eventually("the file has \(name)") {
        (try? String(contentsOfFile: membersPath, encoding: .utf8))?.contains("\(new.address)\n") == true
      }
    }
    for node in nodes { try await node.stop() }
  }

  @Test(arguments: [false, true])
  func `a restart finds the members' names, unless it is to forget them`(forgetsMembers: Bool) async throws {
    let named = members.map {
      NamedMember(name: "two \"odd\"\nlines", address: $0.address, parting: $0.lost == nil ? .leftFirst : nil)
    }
    let disk = try open()
    disk.storeNames(named)
    await disk.close()

    try await openAndClose(forgetsMembers: forgetsMembers)

    let reopened = try await openAndClose()
    #expect(reopened.expectedMembers == (forgetsMembers ? [] : named))
  }

  @Test(arguments: [(cluster: "unum", areKept: true), (cluster: "other", areKept: false)])
  func `members and names outlast the store, but not a change of the cluster`(cluster: String, areKept: Bool)
    async throws
  {
    let named = [NamedMember(name: "n2", address: members[0].address)]
    let disk = try open()
    disk.storeMembers(members)
    disk.storeNames(named)
    await disk.close()
    try files.removeItem(atPath: storePath)

    let first = try await openAndClose(cluster: cluster)
    let second = try await openAndClose(cluster: cluster)

    for start in [first, second] {
      #expect(start.lastSeen == (areKept ? members : []))
      #expect(start.expectedMembers == (areKept ? named : []))
    }
  }

  @Test func `a start that is refused for its cluster forgets no members`() async throws {
    let disk = try open()
    disk.storeMembers(members)
    await disk.close()

    await #expect(throws: StartError.self) { try await self.openAndClose(cluster: "other") }

    let reopened = try await openAndClose()
    #expect(reopened.lastSeen == members)
  }

  @Test func `unchanged names are stored again after a failure, which ends the fault`() async throws {
    let named = [NamedMember(name: "n2", address: members[0].address)]
    let disk = try open()
    let temporaryPath = directory + "/names.new"
    try block(temporaryPath)
    disk.storeNames(named)
    // The disk works in order, so the attempt is over when this write is.
    try await disk.storeAndWait(stamp)
    #expect(disk.takeFault(of: "n1")?.kind == .diskDegraded)
    try files.removeItem(atPath: temporaryPath)

    disk.storeNames(named)
    await disk.close()

    #expect(disk.takeFault(of: "n1") == nil)
    let reopened = try await openAndClose()
    #expect(reopened.expectedMembers == named)
  }

  @Test func `a list of members that cannot be stored is a fault until a later attempt succeeds`() async throws {
    let disk = try open()
    let temporaryPath = membersPath + ".new"
    try block(temporaryPath)
    disk.storeMembers(members)
    disk.storeMembers(members)
    // The disk works in order, so both attempts are over when this write is.
    try await disk.storeAndWait(stamp)
    #expect(disk.takeFault(of: "n1")?.kind == .diskDegraded)

    // The fault must end even if the node has forgotten its members meanwhile.
    try files.removeItem(atPath: temporaryPath)
    disk.storeMembers([])
    await disk.close()
    #expect(disk.takeFault(of: "n1") == nil)
    let reopened = try await openAndClose()
    #expect(reopened.lastSeen == members)
  }

  /// Makes a store whose list of members cannot be read, because a node follows no link.
  private func makeMembersUnreadable() async throws {
    try await openAndClose()
    // The link leads to another file of the directory.
    try files.createSymbolicLink(atPath: membersPath, withDestinationPath: "cluster")
  }

  @Test func `an unreadable list of members is reported and kept`() async throws {
    try await makeMembersUnreadable()
    let reportedPaths = Collected<String>()

    try await openAndClose { path, _ in reportedPaths.add(path) }

    #expect(reportedPaths.all == [membersPath])
    #expect(files.fileExists(atPath: membersPath))
  }

  @Test func `an unreadable list of members that is to be forgotten is removed without a report`() async throws {
    try await makeMembersUnreadable()
    let reportedPaths = Collected<String>()

    try await openAndClose(forgetsMembers: true) { path, _ in reportedPaths.add(path) }

    #expect(reportedPaths.all == [])
    #expect(!files.fileExists(atPath: membersPath))
  }

  @Test func `another cluster's store does not count as unused if its members cannot be read`() async throws {
    try await makeMembersUnreadable()

    let error = await #expect(throws: StartError.self) { try await self.openAndClose(cluster: "other") }

    #expect(error?.description.contains("/members cannot be used") == true)
  }
}
