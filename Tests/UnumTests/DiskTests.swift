// A node's file on a real disk. Killed processes and failing system calls are for `Tests/System`.

import Foundation
import NIOPosix
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct DiskTests {
  private let directory = FileManager.default.temporaryDirectory.appendingPathComponent("unum-\(UUID().uuidString)")
    .path
  private let loop = MultiThreadedEventLoopGroup.singleton.next()
  private let stamp = Stamp(generation: 7, value: -5)
  private let lineage = Lineage(recent: 1, older: 2)

  private func open(
    cluster: String = "unum", forgetsMembers: Bool = false, report: @escaping Disk.ErrorReport = { _, _ in }
  ) throws(StartError) -> Disk {
    try Disk(directory, cluster: cluster, forgetsMembers: forgetsMembers, report: report)
  }

  private func close(_ disk: Disk, with latest: StampWithLineage? = nil) async {
    await disk.close(with: latest, within: .unreached, on: loop)
  }

  @Test func `a stored stamp survives a restart, and so does the one that the node held when it stopped`() async throws
  {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let first = try open()
    #expect(first.restored.stamp == .initial)
    #expect(!first.wasTorn)
    let errors = Collected<String?>()
    first.store(stamp, lineage) { errors.add($0) }
    try await eventually("it is stored") { errors.all.count == 1 }
    #expect(errors.all == [nil])
    await close(first)
    let second = try open()
    #expect(second.restored == StampWithLineage(stamp, lineage))
    await close(second, with: StampWithLineage(Stamp(generation: 9, value: 1)))
    let third = try open()
    #expect(third.restored.stamp == Stamp(generation: 9, value: 1))
    await close(third)
  }

  @Test func `a write that waited for the disk is in the log when it completes, whatever others bring`() async throws {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let log = Log()
    let one = try await TestNode.start(log: log) { $0.dataDirectory = directory }
    for generation in 1...20 as ClosedRange<UInt64> {
      try await one.node.notify(Stamp(generation: generation, value: 1))
    }
    #expect(try await one.node.set(7).stamp == Stamp(generation: 21, value: 7))
    #expect(log.contains("NewVal: 7 Gen: 21 Notifier: self"))
    try await one.stop()
  }

  @Test func `an idle node notices that its store is gone`() async throws {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let one = try await TestNode.start {
      $0.dataDirectory = directory
      $0.diskCheckInterval = .milliseconds(100)
    }
    // These two wait for the loop and for the disk's thread, so the check at the start is over.
    try await one.node.checkLiveness()
    try await one.node.set(5)
    try FileManager.default.removeItem(atPath: directory + "/value")
    try await eventually("it has an alarm") { one.node.alarms.contains { $0.kind == .diskFailed } }
    try await one.stop()
  }

  @Test func `a directory that has not voted has another identity at each start`() async throws {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let first = try open()
    await close(first)
    let second = try open()
    let bytes = Array(try #require(FileManager.default.contents(atPath: second.path)))
    await close(second)
    #expect(second.votes.identity != first.votes.identity)
    #expect(try DiskFormat.reading(bytes, cluster: Hash.of("unum")).store.last.votes == second.votes)
  }

  @Test func `a list of members that cannot be stored is a fault until a later attempt succeeds`() async throws {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let members = [RememberedMember(address: Address(ipv4: 0x0A00_0001, port: 7946), lost: nil)]
    let disk = try open()
    try FileManager.default.createDirectory(atPath: directory + "/members.new", withIntermediateDirectories: false)
    disk.storeMembers(members)
    disk.storeMembers(members)
    // The disk works in order, so both attempts are over when this write is.
    await withCheckedContinuation { done in disk.store(stamp, lineage) { _ in done.resume() } }
    #expect(disk.takeFault(of: "n1", at: .sinceBoot)?.kind == .diskDegraded)
    try FileManager.default.removeItem(atPath: directory + "/members.new")
    // The fault must end even if the node has forgotten its members meanwhile.
    disk.storeMembers([])
    await close(disk)
    #expect(disk.takeFault(of: "n1", at: .sinceBoot) == nil)
    let second = try open()
    #expect(second.lastSeen == members)
    await close(second)
  }

  @Test func `a failed probe is a fault that refuses no write, and is repeated before its time`() async throws {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let disk = try open()
    try FileManager.default.createDirectory(atPath: directory + "/probe", withIntermediateDirectories: false)
    let deadline = Instant.sinceBoot + .seconds(30)
    disk.probeIfDue(at: deadline)
    try await eventually("the probe has failed") { disk.takeFault(of: "n1", at: .sinceBoot) != nil }
    let errors = Collected<String?>()
    disk.store(stamp, lineage) { errors.add($0) }
    try await eventually("it is stored") { errors.all == [nil] }
    #expect(disk.takeFault(of: "n1", at: .sinceBoot)?.kind == .diskDegraded)
    #expect(disk.isDegraded(at: .sinceBoot))
    try FileManager.default.removeItem(atPath: directory + "/probe")
    try await eventually("the fault has ended") {
      disk.probeIfDue(at: deadline)
      return disk.takeFault(of: "n1", at: .sinceBoot) == nil && !disk.isDegraded(at: .sinceBoot)
    }
    await close(disk)
  }

  /// Makes a store whose list of members cannot be read, because it is a link.
  private func makeMembersUnreadable() async throws {
    await close(try open())
    try FileManager.default.createSymbolicLink(atPath: directory + "/members", withDestinationPath: "cluster")
  }

  @Test(arguments: [true, false])
  func `a list of members that cannot be read is reported, or removed if it is to be forgotten`(forgets: Bool)
    async throws
  {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    try await makeMembersUnreadable()
    let paths = Collected<String>()
    await close(try open(forgetsMembers: forgets) { path, _ in paths.add(path) })
    #expect(paths.all == (forgets ? [] : [directory + "/members"]))
    #expect(FileManager.default.fileExists(atPath: directory + "/members") != forgets)
  }

  @Test func `another cluster's store is not taken for unused if its members cannot be read`() async throws {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    try await makeMembersUnreadable()
    let error = await #expect(throws: StartError.self) { await close(try open(cluster: "other")) }
    #expect(error?.description.contains("/members cannot be used") == true)
  }

  @Test func `a file that is longer than a store is refused`() async throws {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let disk = try open()
    await close(disk)
    try (#require(FileManager.default.contents(atPath: disk.path)) + [0]).write(to: URL(filePath: disk.path))
    let error = await #expect(throws: StartError.self) { await close(try open()) }
    #expect(error == .damaged(disk.path, .length(DiskFormat.size + 1), hasVoters: false))
  }

  @Test func `a write that still waits for a check is not confirmed when the node stops`() async throws {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let disk = try open()
    // A link to itself makes each check fail, without showing that the file is gone.
    try FileManager.default.removeItem(atPath: directory)
    try FileManager.default.createSymbolicLink(atPath: directory, withDestinationPath: directory)
    let areErrors = Collected<Bool>()
    disk.store(stamp, lineage) { areErrors.add($0 != nil) }
    await close(disk)
    #expect(areErrors.all == [true])
  }

  @Test func `a directory belongs to one node`() async throws {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let disk = try open()
    #expect { try open() } throws: { "\($0)".contains("is in use by another process; stop that process") }
    await close(disk)
    await close(try open())
    #expect { try Disk("/dev/null/x", cluster: "unum") } throws: { ($0 as? StartError)?.cause == .machine }
  }

  @Test func `a store that cannot be read leaves no file open`() throws {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    let made = unsafe mkfifo(directory + "/value", 0o600)
    try #require(made == 0)
    #expect(throws: StartError.self) { try open() }
    let paths = try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").compactMap { descriptor in
      try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/fd/\(descriptor)")
    }
    #expect(paths.filter { $0.hasPrefix(directory) } == [])
  }

  @Test func `members last seen are found again, and an empty list does not replace them`() async throws {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let members = [
      RememberedMember(address: Address(ipv4: 0x0A00_0001, port: 7946), lost: nil),
      RememberedMember(address: Address(high: 0xFD00 << 48, low: 5, port: 7946), lost: 1_699_999_980_000_000),
    ]
    let first = try open()
    first.storeMembers(members)
    await close(first)
    let second = try open()
    #expect(second.lastSeen == members)
    second.storeMembers(members.reversed())
    second.storeMembers(members.map { RememberedMember(address: $0.address, lost: nil) })
    second.storeMembers(members)
    // A node that starts knows nobody yet.
    second.storeMembers([])
    await close(second)
    let third = try open()
    #expect(third.lastSeen == members)
    await close(third)
  }
}
