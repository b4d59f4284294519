// Lets the command of `unum lock` use the terminal from its own process group, as a shell does for a job.
//
// We ignore or undo Ctrl-Z. If `unum lock` stayed stopped, it could not renew the lock. If only the command stayed
// stopped, it would keep both the lock and the terminal.

import Glibc

struct JobControl {
  /// How often to poll for stopped processes. No signal reports a stopped grandchild, and users do not notice 100 ms.
  private static let interval: Duration = .milliseconds(100)

  /// After how many polls we say that the command is stopped: a second is ample for `sudo` to hand the terminal over.
  private static let pollsBeforeWarning = 10

  private static var ownGroup: [ProcessStatus] { ProcessStatus.members(ofGroup: getpgrp()) }

  private static func signalOwnGroup(_ signal: Int32) { kill(0, signal) }

  /// The controlling terminal's descriptor, which stays open until the process ends.
  private let terminal = unsafe open("/dev/tty", O_RDONLY | O_NOCTTY | O_CLOEXEC)
  /// Whether we are alone in our process group. A script or pipeline in that group may need the terminal too.
  let isAloneInGroup: Bool

  /// Ignores the terminal's stop signals from now on. Nil if there is no terminal.
  /// - Parameter group: the command's process group. It gets the terminal at once if we are the only process in the
  ///   foreground.
  init?(lendingTo group: Int32) {
    for number in [SIGTSTP, SIGTTIN, SIGTTOU] { _ = signal(number, SIG_IGN) }
    guard terminal >= 0 else { return nil }
    isAloneInGroup = Self.ownGroup.count == 1
    let isInForeground = tcgetpgrp(terminal) == getpgrp()
    if isAloneInGroup, isInForeground { tcsetpgrp(terminal, group) }
  }

  /// Gives the terminal to the command when the command needs it, as for a prompt. The kernel stops a background
  /// process that reads from the terminal, so we take a stopped process as a request for the terminal. The enclosing
  /// script or pipeline has the terminal at first, and gets it back in the same way.
  /// - Parameter pause: how long this process may be stopped to ask for the terminal; less than a second.
  func lendWhenNeeded(to run: Run, stoppingFor pause: Duration) async throws {
    var pollsInBackground = 0
    // `askForTerminal` stops the other processes of our pipeline too, so we must send them SIGCONT afterwards.
    var hasAskedForTerminal: Bool { pollsInBackground > 0 }
    defer {
      if hasAskedForTerminal { Self.signalOwnGroup(SIGCONT) }
    }
    while true {
      try await Task.sleep(for: Self.interval)
      let foreground = tcgetpgrp(terminal)
      let isInForeground = foreground == getpgrp() || run.groups.contains(foreground)
      if isInForeground {
        pollsInBackground = 0
        passTerminalToWhoeverNeedsIt(run)
      } else if let stopped = run.jobMembers.first(where: \.isStopped) {
        // The command wants the terminal, but we are in the background ourselves and cannot lend it.
        pollsInBackground += 1
        if pollsInBackground == 1 { try await Self.askForTerminal(stoppingFor: pause) }
        if pollsInBackground == Self.pollsBeforeWarning {
          Terminal.printError(
            "\(stopped) is stopped, and keeps the lock; if it needs the terminal, bring it to the foreground")
        }
      } else if hasAskedForTerminal {
        pollsInBackground = 0
        Self.signalOwnGroup(SIGCONT)
      }
    }
  }

  private func passTerminalToWhoeverNeedsIt(_ run: Run) {
    if !isAloneInGroup, Self.ownGroup.contains(where: \.isStopped) {
      // The enclosing script or pipeline needs the terminal back.
      tcsetpgrp(terminal, getpgrp())
      Self.signalOwnGroup(SIGCONT)
      return
    }
    let job = run.jobMembers
    if let stopped = job.first(where: \.isStopped) {
      bringToForeground(stopped.group)
      run.continueJob()
    } else if isAloneInGroup, let process = job.first {
      bringToForeground(process.group)
    }
  }

  private func bringToForeground(_ group: Int32) {
    let hasFailed = tcsetpgrp(terminal, group) != 0
    // A command that has made a session of its own cannot have the terminal. We keep the terminal, and forward Ctrl-C.
    if hasFailed { tcsetpgrp(terminal, getpgrp()) }
  }

  /// Stops our process group with SIGTTIN. If we run under `sudo`, that makes it hand us the terminal. We must go on
  /// guarding the lease, though, so a kernel timer wakes us with SIGCONT after `pause`.
  private static func askForTerminal(stoppingFor pause: Duration) async throws {
    guard let timer = WakeTimer() else { return }
    timer.wake(after: pause, thenEvery: pause)
    defer { timer.cancel() }
    _ = signal(SIGTTIN, SIG_DFL)
    defer { _ = signal(SIGTTIN, SIG_IGN) }
    Self.signalOwnGroup(SIGTTIN)
    try await Task.sleep(for: pause)
  }

  /// Takes the terminal back. If the command got Ctrl-C, passes it on to the script around us, which missed it.
  func takeBack(from run: Run, isInterrupted: Bool) {
    let commandHasTerminal = run.groups.contains(tcgetpgrp(terminal))
    guard commandHasTerminal else { return }
    tcsetpgrp(terminal, getpgrp())
    Self.signalOwnGroup(SIGCONT)
    if isInterrupted { Self.signalOwnGroup(SIGINT) }
  }

  /// Ends this process as Ctrl-C would. Returns only in PID 1 of a container, which ignores the signal.
  static func endByInterrupt() {
    var allSignals = sigset_t()
    _ = unsafe sigfillset(&allSignals)
    _ = signal(SIGINT, SIG_DFL)
    _ = unsafe pthread_sigmask(SIG_UNBLOCK, &allSignals, nil)
    raise(SIGINT)
  }
}
