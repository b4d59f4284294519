// One run of a user's command, with all that it starts.
//
// The run has a session of its own. So a signal reaches a script's children too, and Ctrl-C does not arrive twice.

import NIOConcurrencyHelpers
import Subprocess
import SystemPackage

/// Runs one program. All of its processes end with it, or when the task is cancelled.
final class ProcessGroup: Sendable {
  private typealias Leader = Execution<NoInput, FileDescriptorOutput, FileDescriptorOutput>

  /// The time between the signal and SIGKILL: enough to clean up, and half of what Docker gives us.
  private static let grace: Duration = .seconds(5)

  /// Either may come first.
  private let state = NIOLockedValueBox<(leader: Leader?, signal: Signal?)>((nil, nil))

  /// Runs it without input, and with our output.
  /// - Parameter signal: says what to send on cancellation.
  func run(
    _ program: String, _ arguments: [String], in environment: Environment, signal: @Sendable () -> Signal
  ) async throws -> TerminationStatus {
    var options = PlatformOptions()
    options.createSession = true
    // The library must know its signals in advance, so we send the first one. A stopped process needs this one to see it.
    options.teardownSequence = [.send(signal: .resume, toProcessGroup: true, allowedDurationToNextStep: Self.grace)]
    // The library waits only for the leader.
    defer { try? state.withLockedValue { $0.leader }?.send(signal: .kill, toProcessGroup: true) }
    return try await withTaskCancellationHandler {
      try await Subprocess.run(
        program.contains("/") ? .path(FilePath(program)) : .name(program), arguments: Arguments(arguments),
        environment: environment, platformOptions: options, input: .none, output: .currentStandardOutput,
        error: .currentStandardError
      ) { leader in note { $0.leader = leader } }.terminationStatus
    } onCancel: {
      note { $0.signal = signal() }
    }
  }

  /// Sends the signal as soon as both are known. That fails only if all have ended.
  private func note(_ change: (inout (leader: Leader?, signal: Signal?)) -> Void) {
    state.withLockedValue { state in
      change(&state)
      if let signal = state.signal { try? state.leader?.send(signal: signal, toProcessGroup: true) }
    }
  }
}
