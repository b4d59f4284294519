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

  /// Puts the command in the foreground if we are there, and if the terminal is its input or it has been stopped for
  /// using it, as for a password. Otherwise the terminal stays with the script or the pipeline around us.
  func lend(to group: ProcessGroup) {
    let foreground = tcgetpgrp(terminal)
    guard foreground == getpgrp() || group.identifiers.contains(foreground) else { return }
    var info = unsafe siginfo_t()
    _ = unsafe waitid(P_PID, id_t(group.identifier), &info, WSTOPPED | WNOHANG)
    let isStopped = unsafe info.si_signo != 0
    let wanted = getpgid(group.identifier)
    let isMoved = foreground != wanted && (isStopped || isatty(STDIN_FILENO) == 1) && tcsetpgrp(terminal, wanted) == 0
    guard isStopped || isMoved else { return }
    for identifier in group.identifiers { kill(-identifier, SIGCONT) }
  }

  func takeBack(from group: ProcessGroup) {
    if group.identifiers.contains(tcgetpgrp(terminal)) { tcsetpgrp(terminal, getpgrp()) }
  }
}
