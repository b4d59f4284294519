// Lets the command of `unum lock` use the terminal from its own process group, as a shell does for a job.
//
// Ctrl-Z has no lasting effect. A stopped supervisor could not end its command in time, and a stopped command would
// hold the lock while nobody can type.

#if canImport(Glibc)
  import Glibc
#elseif canImport(Musl)
  import Musl
#else
  import Darwin
#endif

/// The controlling terminal, if there is one.
struct JobControl {
  /// It stays open until the process ends. Without a terminal it is -1, and every call on it fails.
  private let terminal = unsafe open("/dev/tty", O_RDONLY | O_NOCTTY | O_CLOEXEC)

  /// From now on, no terminal stops this process.
  init() {
    for number in [SIGTSTP, SIGTTIN, SIGTTOU] { _ = signal(number, SIG_IGN) }
  }

  /// Puts the command in the foreground if we are there and it has been stopped for using the terminal, as for a
  /// password. Until then the terminal stays with the script or the pipeline around us.
  func lendIfNeeded(to group: ProcessGroup) {
    let foreground = tcgetpgrp(terminal)
    guard foreground == getpgrp() || group.identifiers.contains(foreground) else { return }
    var info = unsafe siginfo_t()
    _ = unsafe waitid(P_PID, id_t(group.identifier), &info, WSTOPPED | WNOHANG)
    guard unsafe info.si_signo != 0 else { return }
    tcsetpgrp(terminal, getpgid(group.identifier))
    for identifier in group.identifiers { kill(-identifier, SIGCONT) }
  }

  /// Ctrl-C has reached only the command while that had the terminal, so the script around us gets it now.
  /// - Parameter status: the command's, as a shell would report it.
  func takeBack(from group: ProcessGroup, status: Int32) {
    guard group.identifiers.contains(tcgetpgrp(terminal)) else { return }
    tcsetpgrp(terminal, getpgrp())
    if status == 128 + SIGINT { kill(0, SIGINT) }
  }

  /// Ends this process as Ctrl-C would. It returns in the first process of a container, which no such signal ends.
  static func endByInterrupt() {
    var all = sigset_t()
    _ = unsafe sigfillset(&all)
    _ = signal(SIGINT, SIG_DFL)
    _ = unsafe pthread_sigmask(SIG_UNBLOCK, &all, nil)
    raise(SIGINT)
  }
}
