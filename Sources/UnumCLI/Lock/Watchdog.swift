// A small process that kills a command's process group when its supervisor is gone, even after SIGKILL.
//
// It waits for the end of a pipe that only the supervisor writes to. It is there first and leads the group that the
// command joins, so the command never runs unguarded. It is a shell, which starts in a millisecond and is not hit by
// `pkill unum`. Rejected: Linux's parent-death signal, which reaches the command but not its children.

import ArgumentParser
import NIOConcurrencyHelpers
import Subprocess
import SystemPackage

final class Watchdog: Sendable {
  /// It says when its traps are set. A command such as `timeout` makes a group of its own, so it is told that one too.
  private static let script = """
    trap '' HUP INT QUIT TERM USR1 USR2 ALRM PIPE TSTP TTIN TTOU; echo
    read -r command; read -r end; kill -s KILL -- ${command:+"-$command"} 0
    """

  /// Its process ID, which is also that of its group.
  let identifier: Int32
  private let pipe: FileDescriptor
  private let command = NIOLockedValueBox<Int32?>(nil)

  private init(identifier: Int32, pipe: FileDescriptor) {
    self.identifier = identifier
    self.pipe = pipe
  }

  /// Runs the body with a watchdog, and returns its result.
  static func run(_ body: (Watchdog) async -> Int32) async throws -> Int32 {
    var options = PlatformOptions()
    options.processGroupID = 0
    let (readEnd, writeEnd) = try FileDescriptor.pipe()
    do {
      return try await Subprocess.run(
        .path("/bin/sh"), arguments: ["-c", script], environment: .custom([Environment.Key: String]()),
        platformOptions: options, input: .fileDescriptor(readEnd, closeAfterSpawningProcess: true), output: .sequence,
        error: .discarded
      ) { execution in
        defer { try? writeEnd.close() }
        for try await _ in execution.standardOutput { break }
        return await body(Watchdog(identifier: execution.processIdentifier.value, pipe: writeEnd))
      }.closureResult
    } catch {
      Terminal.printError("cannot run /bin/sh, which ends the command if this process is killed (\(error)); install it")
      throw ExitCode(LockCommand.Status.notStarted)
    }
  }

  var hasCommand: Bool { command.withLockedValue { $0 != nil } }

  /// The processes that it guards.
  var group: ProcessGroup {
    ProcessGroup(identifier: command.withLockedValue { $0 } ?? identifier, watchdog: identifier)
  }

  /// Tells it the process ID of the command.
  func follow(_ process: Int32) {
    command.withLockedValue { $0 = process }
    guard (try? pipe.put("\(process)\n")) == nil else { return }
    Terminal.printError("warning: the watchdog (\(identifier)) was killed; if this process is too, the command goes on")
  }
}
