// A small process that kills a command's process group when its supervisor is gone, even after SIGKILL.
//
// The watchdog waits for the end of a pipe that only the supervisor writes to. It starts first, in the group that the
// command joins, so the command never runs unguarded. Its parent exits at once, because process managers kill a process
// together with its children. It is a shell, which starts in a millisecond and is not hit by `pkill unum`. Linux's
// parent-death signal would reach the command but not its children.

import NIOConcurrencyHelpers
import SystemPackage

final class Watchdog: Sendable {
  /// The shell script, which forks the watchdog, prints its process ID, and exits. The watchdog also kills the last
  /// group that it has read from the pipe, because a command such as `timeout` makes its own group.
  private static let script = """
    trap '' HUP INT QUIT TERM USR1 USR2 ALRM PIPE TSTP TTIN TTOU; exec 3<&0
    { while read -r line; do other=$line; done; kill -s KILL -- ${other:+"-$other"} 0; } <&3 > /dev/null &
    printf %s $!
    """

  /// The process group for the command to join.
  let groupID: Int32
  private let processID: Int32
  private let pipe: FileDescriptor
  private let command = NIOLockedValueBox<Int32?>(nil)

  init() async throws {
    let (input, output) = (try FileDescriptor.pipe(), try FileDescriptor.pipe())
    let leader = NIOLockedValueBox<Int32>(0)
    _ = try await ProcessSpawner.shared.run(
      ExternalCommand(words: ["/bin/sh", "-c", Self.script].map { Array($0.utf8) }),
      in: .isolated(input: input.readEnd, output: output.writeEnd)
    ) { process in leader.withLockedValue { $0 = process } }
    try input.readEnd.close()
    try output.writeEnd.close()
    var digits = [UInt8](repeating: 0, count: 16)
    let count = try output.readEnd.closeAfter {
      unsafe try digits.withUnsafeMutableBytes { unsafe try output.readEnd.read(into: $0) }
    }
    // The shell prints nothing if it cannot fork.
    guard let process = Int32(String(decoding: digits.prefix(count), as: UTF8.self)) else { throw Errno.wouldBlock }
    (groupID, processID, pipe) = (leader.withLockedValue { $0 }, process, input.writeEnd)
  }

  /// Whether the watchdog still runs; somebody may have killed it.
  var isAlive: Bool { ProcessGroup.runs(processID, in: groupID) }

  var group: ProcessGroup {
    ProcessGroup(identifiers: [groupID] + [command.withLockedValue { $0 }].compactMap { $0 }, watchdog: processID)
  }

  /// Forgets the ended command's process ID, which may be reused, unless a group still has that ID.
  func commandEnded() {
    guard let process = command.withLockedValue({ $0 }), ProcessGroup(identifiers: [process]).isEmpty else { return }
    command.withLockedValue { $0 = nil }
    try? pipe.put("\n")
  }

  /// Tells the watchdog the command's process ID.
  func follow(_ process: Int32) {
    command.withLockedValue { $0 = process }
    guard (try? pipe.put("\(process)\n")) == nil else { return }
    Terminal.printError("warning: the watchdog (\(processID)) was killed; if this process is too, the command goes on")
  }
}
