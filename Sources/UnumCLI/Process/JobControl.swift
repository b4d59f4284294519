// Lets the command of `unum lock` use the terminal from its own process group, as a shell does for a job.
//
// Ctrl-Z has no lasting effect. A stopped supervisor could not end its command in time, and a stopped command would
// hold the lock while nobody can type.

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

struct JobControl {
  /// How often to poll for stopped processes. No signal reports a stopped grandchild, and users do not notice 100 ms.
  private static let interval: Duration = .milliseconds(100)

  private static var ownGroup: ProcessGroup { ProcessGroup(identifiers: [getpgrp()]) }

  /// The controlling terminal's descriptor, which stays open until the process ends.
  private let terminal = unsafe open("/dev/tty", O_RDONLY | O_NOCTTY | O_CLOEXEC)
  /// Whether no script or pipeline shares our process group, and with it our claim to the terminal.
  private let isAlone: Bool

  /// Ignores the terminal's stop signals from now on. Nil if there is no terminal.
  /// - Parameter group: gets the terminal at once if we are alone in the foreground.
  init?(lendingTo group: Int32) {
    for number in [SIGTSTP, SIGTTIN, SIGTTOU] { _ = signal(number, SIG_IGN) }
    guard terminal >= 0 else { return nil }
    isAlone = Self.ownGroup.members.count == 1
    if isAlone, tcgetpgrp(terminal) == getpgrp() { tcsetpgrp(terminal, group) }
  }

  /// Gives the command the terminal whenever we have it and one of the command's processes has stopped for using it, as
  /// for a password. Until then it stays with the script or pipeline around us, which gets it back in the same way.
  func lendWhenNeeded(to command: () -> ProcessGroup) async throws {
    while true {
      try await Task.sleep(for: Self.interval)
      let (group, foreground) = (command(), tcgetpgrp(terminal))
      guard foreground == getpgrp() || group.identifiers.contains(foreground) else { continue }
      if !isAlone, Self.ownGroup.members.contains(where: \.isStopped) {
        tcsetpgrp(terminal, getpgrp())
        kill(0, SIGCONT)
        continue
      }
      let members = group.members
      let stopped = members.first(where: \.isStopped)
      guard let member = stopped ?? (isAlone ? members.first : nil) else { continue }
      // A command that has made a session of its own cannot have the terminal, and gets Ctrl-C through us.
      if tcsetpgrp(terminal, getpgid(member.identifier)) != 0 { tcsetpgrp(terminal, getpgrp()) }
      if stopped != nil { group.send(SIGCONT) }
    }
  }

  /// Takes the terminal back. If Ctrl-C ended the command, passes it on to the script around us, which missed it.
  func takeBack(from group: ProcessGroup, isInterrupted: Bool) {
    guard group.identifiers.contains(tcgetpgrp(terminal)) else { return }
    tcsetpgrp(terminal, getpgrp())
    kill(0, SIGCONT)
    if isInterrupted { kill(0, SIGINT) }
  }

  /// Ends this process as Ctrl-C would. Returns only in PID 1 of a container, which ignores the signal.
  static func endByInterrupt() {
    var all = sigset_t()
    _ = unsafe sigfillset(&all)
    _ = signal(SIGINT, SIG_DFL)
    _ = unsafe pthread_sigmask(SIG_UNBLOCK, &all, nil)
    raise(SIGINT)
  }
}
