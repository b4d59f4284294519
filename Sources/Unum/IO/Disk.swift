// Persists a node's stamp, its votes and the addresses of its members.
//
// One thread writes and syncs, so no loop ever waits for the disk. The node asks to store only one stamp at a time (see
// `PendingWrites`). We rejected NIO's file system module, which costs a task and two thread hops for each write.
//
// Writes to an open file succeed even after somebody has removed or replaced it, but the next start would not find
// them. So around each write we check that the path still leads to our file, and that the file holds what we wrote.
// Neither check touches the disk. If the file was replaced, we do not recreate ours, because that could overwrite a
// restored backup.
//
// The disk counts as failed for good if a write or sync fails, or if a check shows that the file is no longer ours.
//
// A check can also be inconclusive, as when a file share is unreachable. That raises an alarm, and writes wait until a
// check succeeds. To the node this looks like a slow disk. The node confirms no writes meanwhile, refuses new ones if
// the fault lasts, and accepts them again afterwards.
//
// A check only reads, so it misses a disk that has turned read-only or hangs. The probe, a periodic test write, finds
// those faults early. The probe has its own file and queue, so its errors only raise an alarm, and no write waits for
// it.
//
// The files `members`, `cluster` and `history` are advisory: the node runs without them. `DiskFormat` has the layout of
// the file `value`, with its slots and their two copies.

import Dispatch
import NIOConcurrencyHelpers
import NIOPosix
import SystemPackage
import UnumCore
import UnumSystem

import protocol NIOCore.EventLoop
import struct NIOCore.TimeAmount

/// The store of one node: the file `value` in a directory that no other process uses.
package final class Disk: Sendable {
  /// Receives the path of an advisory file that was unusable at the start, and the cause.
  package typealias ErrorReport = @Sendable (_ path: String, _ cause: String) -> Void

  private struct State {
    var store: DiskFormat
    /// What the file's two copies of the slots must hold.
    var copies: [[UInt8]]
    /// The latency of each write and sync.
    var syncs = TimeHistogram()
    var members: [RememberedMember] = []
    /// Why the disk failed, if it did. We then stop writing, because the state of the file is unknown.
    var failure: String?
    /// The descriptions of the transient errors that have not ended, by path.
    var errors: [String: String] = [:]
    /// The last transient error since `takeFault`, even if it has ended.
    var recentError: String?
    /// When the unfinished check and the unfinished probe began, by path.
    var runningSince: [String: Instant] = [:]
    /// When the last probe began. The node's start counts as a probe, because it writes and syncs the store.
    var probedAt = Instant.sinceBoot

    func isHanging(at now: Instant) -> Bool { runningSince.values.contains { now - $0 >= Disk.hangTimeout } }

    /// Updates `copies` after this block was written.
    mutating func recordWritten(_ block: [UInt8], at offset: Int) {
      for copy in copies.indices { copies[copy].replaceSubrange(offset..<offset + block.count, with: block) }
    }
  }

  /// How long a write waits before it checks the file again. A shorter wait would only load a failing file server.
  private static let retrySeconds = 0.25
  /// The time between two probes. At this rate, probes write 12 MB a day. A shorter time would wear a memory card
  /// sooner.
  private static let probeInterval: Duration = .seconds(30)
  /// How long a check or a probe may take. A shorter time would raise the alarm on a disk that is only busy.
  private static let hangTimeout: Duration = .seconds(10)

  /// The stamp that the file held at the start.
  let restored: StampWithLineage
  /// The restored stamp if it came from a write; nil if it is only an earlier process's initial value (generation 0).
  var restoredWrite: StampWithLineage? {
    guard restored.stamp.generation > 0 else { return nil }
    return restored
  }
  /// The time left on the restored stamp's timer when it was last stored; nil for an untimed stamp.
  let timeLeft: Duration?
  /// The votes that the file held at the start, with the identity of this disk. Only a voter has cast any.
  let votes: VoterRecord
  /// Whether a record in the file was incomplete, as after a crash in the middle of a write.
  let wasTorn: Bool
  /// The members that the previous process knew.
  let lastSeen: [RememberedMember]
  /// How many stored members were discarded because of `forgetsMembers`.
  let forgottenMemberCount: Int
  let path: String
  private let directory: String
  let cluster: String
  private let lock: FileDescriptor
  private let file: FileDescriptor
  /// The file's device and inode, cached because `fstat` fails on a network file system once the file is replaced.
  private let statAtOpening: Stat
  private let state: NIOLockedValueBox<State>
  private let thread = NIOThreadPool(numberOfThreads: 1)
  private let probeQueue = DispatchQueue(label: "unum.probe")
  /// Becomes true in `close`, which interrupts a write that waits to retry its check.
  private let isClosing = ConditionLock(value: false)
  private let report: ErrorReport

  /// Opens the store of this `Settings.clusterIdentity`, and creates the directory and the store if they do not exist.
  /// - Parameter hasVoters: selects the advice in an error.
  package init(
    _ directory: String, cluster: String, hasVoters: Bool = false, forgetsMembers: Bool = false,
    report: @escaping ErrorReport = { _, _ in }
  ) throws(StartError) {
    self.directory = directory
    self.cluster = cluster
    self.report = report
    path = directory + "/value"
    lock = try Disk.lock(directory)
    let membersResult = Result { try Disk.readMembers(in: directory) }
    let members = try? membersResult.get()
    if forgetsMembers {
      lastSeen = []
      forgottenMemberCount = members?.count ?? 0
    } else {
      lastSeen = members ?? []
      forgottenMemberCount = 0
    }
    do throws(StartError) {
      let (file, found, wasTorn) = try Disk.open(path, in: directory, cluster: cluster, hasVoters: hasVoters)
      self.file = file
      statAtOpening = try Disk.mappingErrors(path, closing: file) { try file.stat() }
      self.wasTorn = wasTorn
      restored = StampWithLineage(found.store.last.stamp, found.store.last.lineage)
      timeLeft = found.store.last.timeLeft
      votes = found.store.last.votes
      state = NIOLockedValueBox(found)
      let isListUnreadable = members == nil
      let hasListToDelete = isListUnreadable || forgottenMemberCount > 0
      if forgetsMembers, hasListToDelete { try Disk.forgetMembers(in: directory, closing: file) }
    } catch {
      try? lock.close()
      throw error
    }
    if !forgetsMembers, case .failure(let error) = membersResult { reportUnusable(directory + "/members", error) }
    writeClusterIdentity()
    thread.start()
  }

  private static func lock(_ directory: String) throws(StartError) -> FileDescriptor {
    try mappingErrors(directory) {
      try Directory.createParents(of: FilePath(directory))
      let isNew = try Directory.create(directory)
      // Fsync the parent even if the directory is not new: its creator may have been killed before doing so.
      do {
        try Directory.sync(directory + "/..")
      } catch {
        if isNew { throw error }
      }
    }
    let path = directory + "/lock"
    let lock = try mappingErrors(path) { try FileDescriptor.openPrivate(path, creates: true) }
    do {
      try lock.lock()
      return lock
    } catch {
      try? lock.close()
      if error == .wouldBlock { throw .directoryInUse(directory) }
      throw .unusable(path, error)
    }
  }

  /// Opens the file, and writes and syncs its newest record again. If the previous process was killed before its sync,
  /// that record may exist only in the page cache. It must be durable before we show it to others.
  private static func open(
    _ path: String, in directory: String, cluster: String, hasVoters: Bool
  ) throws(StartError) -> (FileDescriptor, State, wasTorn: Bool) {
    let file: FileDescriptor
    do {
      file = try FileDescriptor.openPrivate(path)
    } catch {
      guard error as? Errno == .noSuchFileOrDirectory else { throw .unusable(path, error) }
      return try create(path, in: directory, cluster: cluster)
    }
    let zeros = DiskFormat.copyOffsets.map { _ in [UInt8](repeating: 0, count: DiskFormat.copySize) }
    let (copies, isFullyReadable) = try mappingErrors(path, closing: file) {
      try Disk.readCopies(in: file, substituting: zeros)
    }
    let length = try mappingErrors(path, closing: file) { Int(try file.stat().size) }
    let bytes = DiskFormat.file(of: copies)
    let found: (store: DiskFormat, isDamaged: Bool)
    do throws(DiskFormat.ReadError) {
      guard length == DiskFormat.size else { throw .length(length) }
      found = try DiskFormat.reading(bytes, cluster: Hash.of(cluster))
    } catch {
      try? file.close()
      guard error == .otherCluster else { throw .damaged(path, error, hasVoters: hasVoters) }
      try requireUnused(bytes, in: directory, for: cluster)
      return try create(path, in: directory, cluster: cluster)
    }
    var state = State(store: found.store, copies: copies)
    var system = SystemRandomNumberGenerator()
    try mappingErrors(path, closing: file) {
      // Later checks compare the file with `state.copies`, where zeros stand in for an unreadable block. If there was
      // such a block, rewrite every slot, so that the file and `state.copies` agree.
      let slotsToWrite = isFullyReadable ? 1 : DiskFormat.slots
      for _ in 0..<slotsToWrite {
        let (offset, block) = state.store.repeatLast(identityLow: system.next(), identityHigh: system.next())
        try write(block, at: offset, to: file)
        state.recordWritten(block, at: offset)
      }
      // Fsync the directory too: the file's creator may have been killed before doing so.
      try Directory.sync(directory)
    }
    return (file, state, found.isDamaged)
  }

  /// Throws unless this store of another cluster is unused, meaning that it has no write and no members. An unused
  /// store may be replaced, because services often start once with default settings before they are configured.
  private static func requireUnused(_ bytes: [UInt8], in directory: String, for cluster: String) throws(StartError) {
    // To read the store, we must guess its cluster's identity, since only a hash is stored. Try the one in the file
    // `cluster`, and then the default identity.
    let storedIdentity = try? readAdvisoryFile(at: directory + "/cluster")
    let candidates = [storedIdentity, Settings().clusterIdentity].compactMap(\.self)
    for other in candidates {
      guard let last = try? DiskFormat.reading(bytes, cluster: Hash.of(other)).store.last else { continue }
      let members = try mappingErrors(directory + "/members") { try Disk.readMembers(in: directory) }
      let hasNoWrite = last.stamp.generation == 0 && last.votes.state.stamp.generation == 0
      if hasNoWrite, members.isEmpty { return }
      throw .otherCluster(in: directory, stored: other, given: cluster)
    }
    throw .otherCluster(in: directory, stored: nil, given: cluster)
  }

  /// Reads both copies of the slots, and takes an unreadable block from `substitutes`. Throws if both copies of a slot
  /// are unreadable, because that slot may have the newest record.
  private static func readCopies(
    in file: FileDescriptor, substituting substitutes: [[UInt8]]
  ) throws -> (copies: [[UInt8]], isFullyReadable: Bool) {
    var unreadable: Set<Int> = []
    let copies = try zip(DiskFormat.copyOffsets, substitutes).map { start, substitute in
      try file.content(limit: DiskFormat.copySize, from: start) { offset in
        // Called for each unreadable block, to supply its bytes.
        let slot = offset / DiskFormat.blockSize
        if unreadable.contains(slot) { throw Errno.ioError }
        unreadable.insert(slot)
        return substitute[offset..<(slot + 1) * DiskFormat.blockSize]
      }
    }
    return (copies, unreadable.isEmpty)
  }

  /// Writes a block into both copies of the slots, and syncs once.
  private static func write(_ block: [UInt8], at offset: Int, to file: FileDescriptor) throws {
    for start in DiskFormat.copyOffsets { try file.overwrite(block, at: start + offset) }
    try file.sync()
  }

  /// Creates a store. The file gets its final name only once all of it is on the disk, so there is never half a store.
  private static func create(
    _ path: String, in directory: String, cluster: String
  ) throws(StartError) -> (FileDescriptor, State, wasTorn: Bool) {
    var system = SystemRandomNumberGenerator()
    let store = DiskFormat(cluster: Hash.of(cluster), identityLow: system.next(), identityHigh: system.next())
    let file = try mappingErrors(path) { try FileDescriptor.createPrivate(path + ".new") }
    try mappingErrors(path, closing: file) {
      // Write block by block, or Linux caches the file in large pages, and each write dirties a whole one.
      let image = store.image
      for offset in stride(from: 0, to: image.count, by: DiskFormat.blockSize) {
        try file.overwrite(Array(image[offset..<offset + DiskFormat.blockSize]), at: offset)
      }
      try file.sync()
      try Directory.move(path + ".new", to: path)
      try Directory.sync(directory)
    }
    return (file, State(store: store, copies: store.copies), wasTorn: false)
  }

  /// Runs `body`. If that fails, closes `file`, and throws an error that names the path.
  private static func mappingErrors<Result>(
    _ path: String, closing file: FileDescriptor? = nil, _ body: () throws -> Result
  ) throws(StartError) -> Result {
    do {
      return try body()
    } catch {
      try? file?.close()
      throw .unusable(path, error)
    }
  }
}

// MARK: While the node runs

extension Disk {
  /// Replaces the stamp on the disk, and the votes unless they are nil. Calls back from the disk's thread, with the
  /// reason if the disk has failed.
  func store(
    _ stamp: Stamp, _ lineage: Lineage, timeLeft: Duration? = nil, votes: VoterRecord? = nil,
    completion: @escaping @Sendable (_ failure: String?) -> Void
  ) {
    // At shutdown, the pool calls the remaining work items as cancelled, on other threads. They must not touch the
    // file, which the disk's thread may still be writing.
    thread.submit { [self] status in
      guard status == .active else { return }
      let failure = writeStamp(stamp, lineage, timeLeft: timeLeft, votes: votes)
      completion(failure)
    }
  }

  /// Checks that the next start would find the last stamp. If not, calls back from the disk's thread with the reason.
  func check(onFailure: @escaping @Sendable (String) -> Void) {
    guard beginUnlessRunning(path) else { return }
    thread.submit { [self] status in
      defer { state.withLockedValue { $0.runningSince[path] = nil } }
      guard status == .active else { return }
      // An inconclusive check throws. We ignore that here, because it is already recorded for the alarm.
      if let reason = try? checkForFailure() { return onFailure(reason) }
      if hasError(directory + "/cluster") { writeClusterIdentity() }
    }
  }

  /// Starts a probe if one is due, or if the last one failed. A probe overwrites and syncs one block of the file
  /// `probe`.
  func probeIfDue(at now: Instant) {
    let path = probePath
    let probedAt = state.withLockedValue { $0.probedAt }
    let isDue = now - probedAt >= Disk.probeInterval
    guard isDue || hasError(path) else { return }
    guard beginUnlessRunning(path) else { return }
    state.withLockedValue { $0.probedAt = now }
    probeQueue.async { [self] in
      if ownsDirectory { trackingErrors(of: path) { try Disk.probe(path) } }
      state.withLockedValue { $0.runningSince[path] = nil }
    }
  }

  private var probePath: String { directory + "/probe" }

  /// Whether the probe or the check fails or hangs, so that a write would probably do so too.
  func isDegraded(at now: Instant) -> Bool {
    if hasError(probePath) || hasError(path) { return true }
    return state.withLockedValue { $0.isHanging(at: now) }
  }

  private static func probe(_ path: String) throws {
    // Open the file anew for each probe, because its ownership is checked only on opening.
    let file = try FileDescriptor.openPrivate(path, creates: true)
    try file.closeAfter {
      // Write a random byte other than zero, because some file systems skip a block that is unchanged or all zeros.
      try file.overwrite([UInt8](repeating: UInt8.random(in: 1...255), count: DiskFormat.blockSize), at: 0)
      try file.sync()
    }
  }

  /// Notes that a check or a probe of this file begins. Returns false if the last one has not ended.
  private func beginUnlessRunning(_ path: String) -> Bool {
    state.withLockedValue { state in
      guard state.runningSince[path] == nil else { return false }
      state.runningSince[path] = Instant.sinceBoot
      return true
    }
  }

  /// The transient fault, if there is one. An error that began and ended between two calls is returned once.
  func takeFault(of nodeName: String, at now: Instant) -> Alarm? {
    let detail = state.withLockedValue { state -> String? in
      let recent = state.recentError.take()
      guard state.failure == nil else { return nil }
      // The store's own error comes first. Among the others, `min` only makes the choice stable.
      if let error = state.errors[path] ?? state.errors.values.min() { return error }
      if state.isHanging(at: now) {
        return "\(directory): its disk has not answered for \(Disk.hangTimeout.formatted)"
      }
      return recent
    }
    return detail.map { Alarm(.diskDegraded, "\(nodeName) cannot use \($0)") }
  }

  /// Writes the cluster's identity to the file `cluster`. The store has only a hash, and a later start with other
  /// settings needs the text for its error message.
  private func writeClusterIdentity() {
    let file = directory + "/cluster"
    trackingErrors(of: file) {
      let storedIdentity = try? Disk.readAdvisoryFile(at: file)
      if storedIdentity != cluster { try Disk.writeAdvisoryFile(cluster, at: file) }
    }
  }

  /// Writes and syncs a stamp; returns the reason if the disk has failed. Runs on the disk's thread.
  private func writeStamp(_ stamp: Stamp, _ lineage: Lineage, timeLeft: Duration?, votes: VoterRecord? = nil) -> String?
  {
    // Check before the write, so that we never write into a restored backup. Check again afterwards, so that we confirm
    // only a write that a restart will find.
    if let reason = checkUntilConclusive() { return reason }
    let (offset, block) = state.withLockedValue { $0.store.next(stamp, lineage, timeLeft: timeLeft, votes: votes) }
    let start = Instant.sinceBoot
    do {
      try Disk.write(block, at: offset, to: file)
    } catch {
      return markFailed("\(error)")
    }
    state.withLockedValue { state in
      state.syncs.add(.sinceBoot - start)
      state.recordWritten(block, at: offset)
    }
    return checkUntilConclusive()
  }

  /// Repeats the check until it is conclusive or the node stops. Returns the reason for a failure, or nil if all is
  /// well.
  private func checkUntilConclusive() -> String? {
    while true {
      do {
        return try checkForFailure()
      } catch {
        // Sleep until the next try, unless `close` wakes us.
        let wasWokenByClose = isClosing.lock(whenValue: true, timeoutSeconds: Disk.retrySeconds)
        guard wasWokenByClose else { continue }
        isClosing.unlock()
        return "\(error)"
      }
    }
  }

  /// Why the disk has failed, now or before; nil if the file is as we left it. Runs on the disk's thread.
  /// - Throws: an error if the check was inconclusive, after recording that error for the alarm.
  private func checkForFailure() throws -> String? {
    let (expected, failure) = state.withLockedValue { ($0.copies, $0.failure) }
    if let failure { return failure }
    // Clients see these reasons too, so they name no path.
    do {
      guard try isInPlace() else { return markFailed("the data directory or its file 'value' was replaced") }
      let (found, isFullyReadable) = try Disk.readCopies(in: file, substituting: expected)
      let hasExpectedSize = try file.stat().size == DiskFormat.size
      guard hasExpectedSize, found.elementsEqual(expected, by: { $0.hasSameBytes(as: $1) }) else {
        return markFailed("the file 'value' no longer holds what this node wrote")
      }
      let readError = isFullyReadable ? nil : Errno.ioError
      track(readError, of: path)
      return nil
    } catch Errno.noSuchFileOrDirectory, Errno.notDirectory {
      return markFailed("the data directory or its file 'value' was removed or renamed")
    } catch {
      track(error, of: path)
      throw error
    }
  }

  /// Whether the path leads to our file, and not to another one that has taken its name.
  private func isInPlace() throws -> Bool {
    let atPath = try FilePath(path).stat(followTargetSymlink: false)
    return atPath.deviceID == statAtOpening.deviceID && atPath.inode == statAtOpening.inode
  }

  /// Whether the directory is certainly still ours. If it was replaced, it may be another node's, and we must not write
  /// there.
  private var ownsDirectory: Bool { (try? isInPlace()) == true }

  /// Records a transient error for the alarm. Nil records that the error is over.
  private func track(_ error: (any Error)?, of path: String) {
    let text = error.map { "\(path): \(FilePath(path).explanation(of: $0))" }
    state.withLockedValue { state in
      state.errors[path] = text
      if let text { state.recentError = text }
    }
  }

  private func hasError(_ path: String) -> Bool { state.withLockedValue { $0.errors[path] != nil } }

  /// Runs `body`, and returns whether it succeeded.
  @discardableResult
  private func trackingErrors(of path: String, _ body: () throws -> Void) -> Bool {
    do {
      try body()
      track(nil, of: path)
      return true
    } catch {
      track(error, of: path)
      return false
    }
  }

  private func markFailed(_ reason: String) -> String {
    state.withLockedValue { $0.failure = reason }
    return reason
  }

  /// The disk's series of `/metrics`.
  var metrics: [Metric] {
    let syncs = state.withLockedValue { $0.syncs }
    return [Metric(name: "unum_disk_fsync_seconds", help: "Latency of writing and syncing a stamp to disk.", syncs)]
  }

  /// Stores `latest`, if it is not on the disk yet, and releases the directory. Waits at most `time` for a hung disk.
  /// - Parameters:
  ///   - timeLeft: the time left on the stamp's timer; nil for its whole duration.
  ///   - beforeRelease: blocks until other threads are done with the directory.
  func close(
    with latest: StampWithLineage?, timeLeft: Duration? = nil, within time: Duration, on loop: any EventLoop,
    beforeRelease: @escaping @Sendable () -> Void = {}
  ) async {
    // Wake a write that waits in `checkUntilConclusive`.
    isClosing.lock()
    isClosing.unlock(withValue: true)
    let finished = Latch()
    let timer = loop.scheduleTask(in: .microseconds(time.microseconds)) { _ = finished.open() }
    thread.submit { [self] status in
      guard status == .active else { return }
      let storedStamp = state.withLockedValue { $0.store.last.stamp }
      if let latest, storedStamp != latest.stamp { _ = writeStamp(latest.stamp, latest.lineage, timeLeft: timeLeft) }
      beforeRelease()
      try? file.close()
      try? lock.close()
      _ = finished.open()
    }
    await finished.wait()
    timer.cancel()
    thread.shutdownGracefully { _ in }
  }

  // MARK: Advisory files, whose errors stop nothing

  /// Reads and parses a file of the directory; nil if there is none. An unusable one is reported, and renamed to
  /// `<name>.old`, so that people can still read it and later starts ignore it.
  func load<Content>(_ name: String, limit: Int, parse: (String) throws -> Content) -> Content? {
    let path = directory + "/" + name
    do {
      return try Disk.readAdvisoryFile(at: path, limit: limit).map(parse)
    } catch {
      reportUnusable(path, error)
      try? Directory.move(path, to: path + ".old")
      return nil
    }
  }

  private func reportUnusable(_ path: String, _ error: any Error) {
    report(path, FilePath(path).explanation(of: error).description)
  }

  /// Replaces a file of the directory so that it survives a power cut, and returns whether it did. Blocks the caller.
  func replace(_ name: String, with text: String) -> Bool {
    guard ownsDirectory else { return false }
    let path = directory + "/" + name
    return trackingErrors(of: path) {
      try Disk.writeAdvisoryFile(text, at: path, syncs: true)
      try Directory.sync(directory)
    }
  }

  /// Replaces an advisory file. After an error, no partial file takes up room.
  private static func writeAdvisoryFile(_ text: String, at path: String, syncs: Bool = false) throws {
    let file = try FileDescriptor.createPrivate(path + ".new")
    defer { try? Directory.remove(path + ".new") }
    try file.closeAfter {
      try file.overwrite(Array(text.utf8), at: 0)
      if syncs { try file.sync() }
    }
    try Directory.move(path + ".new", to: path)
  }

  /// Reads an advisory file; nil if there is none.
  private static func readAdvisoryFile(at path: String, limit: Int = maximumMembers * bytesPerMember) throws -> String?
  {
    do {
      let file = try FileDescriptor.openPrivate(path)
      return try file.closeAfter { String(decoding: try file.content(limit: limit), as: UTF8.self) }
    } catch Errno.noSuchFileOrDirectory {
      return nil
    }
  }

  // MARK: Members last seen

  /// Stores the members' addresses, so that a node whose seeds are gone can find the others.
  /// After an error, the next call tries again.
  func storeMembers(_ members: [RememberedMember]) {
    let microsecondsPerMinute: UInt64 = 60_000_000
    // Round to minutes. The times of loss are recomputed for each call and vary by microseconds, so without rounding we
    // would rewrite the file every time.
    let members = members.prefix(Disk.maximumMembers).map { member in
      let roundedTime = member.lost.map { $0 - $0 % microsecondsPerMinute }
      return RememberedMember(address: member.address, lost: roundedTime)
    }
    let path = directory + "/members"
    thread.submit { [self] status in
      guard status == .active else { return }
      let oldList = state.withLockedValue { $0.members }
      // A process that knows no members must not overwrite the previous process's list.
      let newList = members.isEmpty ? oldList : members
      let needsWriting = newList != oldList || hasError(path)
      guard needsWriting, ownsDirectory else { return }
      let text = newList.map(Disk.line(for:)).joined()
      state.withLockedValue { $0.members = newList }
      trackingErrors(of: path) { try Disk.writeAdvisoryFile(text, at: path) }
    }
  }

  private static func line(for member: RememberedMember) -> String {
    guard let lostAt = member.lost else { return "\(member.address)\n" }
    return "\(member.address) \(lostAt)\n"
  }

  /// Reads the stored members, one per line: its address, and when it was lost, if it was.
  private static func readMembers(in directory: String) throws -> [RememberedMember] {
    guard let text = try readAdvisoryFile(at: directory + "/members") else { return [] }
    return text.split(separator: "\n").compactMap { line in
      let words = line.split(separator: " ")
      guard let addressText = words.first else { return nil }
      guard let address = HostPort(String(addressText), defaultPort: 0)?.address, address.isValidDestination else {
        return nil
      }
      let lostAt = words.count > 1 ? UInt64(words[1]) : nil
      return RememberedMember(address: address, lost: lostAt)
    }
  }

  /// Deletes the list of members, as is needed when the directory is a copy from another cluster. Ignoring the list
  /// would not be enough: a later start without `--join none` would rejoin the original cluster, and bring along
  /// everything that was written to the copy.
  private static func forgetMembers(in directory: String, closing file: FileDescriptor) throws(StartError) {
    let path = directory + "/members"
    try mappingErrors(path, closing: file) {
      try Directory.remove(path)
      try Directory.sync(directory)
    }
  }

  /// How many members to store: as many as the address book holds.
  private static let maximumMembers = Settings().addressBookSize
  /// Room for one line of the file `members`: an IPv6 address with its port, and a time.
  private static let bytesPerMember = 96
}
