// A small process that kills a command and its descendants when their supervisor is gone, even after SIGKILL.
//
// The watchdog waits for EOF on a pipe that only the supervisor writes to. It starts first, in the group that the
// command joins, so the command never runs unguarded. Process managers kill a process together with its children, so
// the watchdog is the supervisor's grandchild, and survives. The watchdog and its parent are shells, which start in a
// millisecond and are not hit by `pkill unum`. Linux's parent-death signal is no alternative, because it would reach
// the command but not the command's children.

import Glibc
import NIOConcurrencyHelpers
import SystemPackage

final class Watchdog: Sendable {
  /// What a dismissed watchdog has to report.
  enum Report { case nothing, sawInterrupt }

  /// `watchdog.sh` without its comments, which `ps` would show and `pkill -f` would match.
  private static let script: String = {
    let source = String(decoding: PackageResources.watchdog_sh, as: UTF8.self)
    let lines = source.split(separator: "\n").map { $0.drop(while: \.isWhitespace) }
    return lines.filter { $0.first != "#" }.joined(separator: "\n")
  }()
  /// The exit status of the watchdog's parent if its group has received SIGINT (see `watchdog.sh`).
  private static let interruptedStatus: Int32 = 2

  /// The process group for the command to join, which is the ID of the watchdog's parent.
  let groupID: Int32
  /// The name of a variable for the command's environment, by which the watchdog finds orphans in other process groups.
  /// The name is unique to the run, so that a nested `unum lock` does not overwrite the outer lock's marker.
  ///
  /// A daemon that overwrites its environment with a process title, as nginx does, can escape in its first second,
  /// before we have told the watchdog of it.
  let marker = "UNUM_RUN_\(UInt64.random(in: .min ... .max))"
  private let processID: Int32
  private let pipe: FileDescriptor
  /// The processes that the watchdog was last told of; nil once it is dismissed.
  private let followedIDs = NIOLockedValueBox<Set<Int32>?>([])

  init() async throws {
    let input = try FileDescriptor.pipe()
    let output = try FileDescriptor.pipe()
    let shell = ExternalCommand(words: ["/bin/sh", "-c", Self.script, marker].map { Array($0.utf8) })
    groupID = try await ProcessSpawner.shared.start(
      shell,
      in: .isolated(input: input.readEnd, output: output.writeEnd))
    try input.readEnd.close()
    try output.writeEnd.close()
    // The watchdog prints its process ID.
    var digits = [UInt8](repeating: 0, count: 16)
    let count = try output.readEnd.closeAfter {
      unsafe try digits.withUnsafeMutableBytes { unsafe try output.readEnd.read(into: $0) }
    }
    // The shell prints nothing if it cannot fork. We then throw `EAGAIN`, the usual error of `fork`.
    guard let process = Int32(String(decoding: digits.prefix(count), as: UTF8.self)) else { throw Errno.wouldBlock }
    processID = process
    pipe = input.writeEnd
  }

  /// Whether the watchdog and its parent still run; somebody may have killed one.
  var isAlive: Bool { ProcessStatus(processID)?.parent == groupID }

  /// Sends the watchdog the IDs of our children, from which it finds the run's other processes. `children` is called
  /// under the mutex that `forget` takes, so that no child is reaped before its ID is sent.
  func follow(_ children: () -> [Int32]) {
    update { followedIDs in followedIDs.union(children()) }
  }

  /// Removes an ended child from the watchdog's list. Call it before reaping the child, whose ID may then be reused.
  func forget(_ child: Int32) {
    update { followedIDs in
      guard followedIDs.contains(child) else { return followedIDs }
      // Remove the other ended children too, so that one message is enough if many end at once.
      return followedIDs.filter { $0 != child && ProcessStatus($0) != nil }
    }
  }

  private func update(_ change: (Set<Int32>) -> Set<Int32>) {
    followedIDs.withLockedValue { followedIDs in
      guard let old = followedIDs else { return }
      let new = change(old)
      guard new != old else { return }
      followedIDs = new
      let line = new.sorted().map { "\($0)" }.joined(separator: " ")
      try? pipe.put(line + "\n")
    }
  }

  /// Ends the watchdog and its parent, and reaps them. Reports whether their group has received SIGINT.
  @discardableResult
  func dismiss() async -> Report {
    let wasDismissed = followedIDs.exchange(nil) == nil
    guard !wasDismissed else { return .nothing }
    let terminations = await ProcessSpawner.shared.reap([groupID, processID]) { [pipe, groupID] in
      try? pipe.put("end\n")
      // A stopped watchdog could not read the line.
      kill(-groupID, SIGCONT)
    }
    let parentTermination = terminations.first
    return parentTermination == .exited(Self.interruptedStatus) ? .sawInterrupt : .nothing
  }
}
