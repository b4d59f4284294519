// The environment of the process, and what the system allows it.

#if canImport(Glibc)
  import Glibc
#elseif canImport(Musl)
  import Musl
#else
  import Darwin
#endif

enum CurrentProcess {
  /// An environment variable; nil if it is not set.
  static func variable(_ name: String) -> String? {
    unsafe getenv(name).map { unsafe String(cString: $0) }
  }

  /// Whether the process has the right to run this file.
  static func mayExecute(_ path: String) -> Bool { unsafe access(path, X_OK) == 0 }

  /// The process ID.
  static var identifier: Int { Int(getpid()) }

  /// A child that has ended, and whose exit status nobody has collected yet.
  static var endedChild: Int32? {
    var info = unsafe siginfo_t()
    guard unsafe waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) == 0 else { return nil }
    #if canImport(Glibc)
      let child = unsafe info._sifields._sigchld.si_pid
    #elseif canImport(Musl)
      let child = unsafe info.__si_fields.__si_common.__first.__piduid.si_pid
    #else
      let child = unsafe info.si_pid
    #endif
    return child == 0 ? nil : child
  }

  /// Collects the exit status of a child that has ended, which removes the zombie.
  static func reap(_ child: Int32) { _ = waitpid(child, nil, WNOHANG) }

  /// Whether SIGHUP is ignored, as `nohup` and the like arrange before the program starts.
  static var ignoresHangUps: Bool {
    var action = sigaction()
    guard unsafe sigaction(SIGHUP, nil, &action) == 0 else { return false }
    // The structure begins with the handler. `SIG_IGN` is the number 1 in place of a function.
    return unsafe withUnsafeBytes(of: &action) { unsafe $0.load(as: Int.self) } == 1
  }

  /// Whether the process should end when its terminal closes.
  static var endsWithItsTerminal: Bool {
    guard !ignoresHangUps else { return false }
    // The standard streams may lead elsewhere, or to somebody else's terminal. `/dev/tty` is the process's own
    // terminal, and cannot be opened if it has none.
    let terminal = unsafe open("/dev/tty", O_RDONLY | O_NOCTTY | O_CLOEXEC)
    guard terminal >= 0 else { return false }
    close(terminal)
    return true
  }

  /// Opens `/dev/null` at each of the three standard descriptors that is closed (`unum >&-`). Otherwise the first
  /// socket or timer would get that number, and the log would be written into it. Reads find nothing there, and writes
  /// fail.
  static func occupyStandardDescriptors() {
    for descriptor in STDIN_FILENO...STDERR_FILENO where fcntl(descriptor, F_GETFD) < 0 {
      // `open` returns the lowest free descriptor, which is this one.
      _ = unsafe open("/dev/null", O_RDONLY)
    }
  }

  /// Ignores SIGPIPE, so that when a client closes its connection or a log reader goes away, one write fails and the
  /// process lives on.
  static func ignoreBrokenPipes() { _ = signal(SIGPIPE, SIG_IGN) }

  /// Ends the process after running its exit handlers.
  static func end(_ status: Int32) -> Never { exit(status) }

  /// Ends the process at once, even if something hangs.
  static func endAtOnce(_ status: Int32) -> Never { _exit(status) }

  /// Raises the soft limit on open files to the hard one, and returns the new limit.
  ///
  /// The usual soft limit of 1,024 is there for programs that call `select`, which nothing here does. Connections alone
  /// may reach that number.
  static func raiseOpenFiles() -> Int {
    #if canImport(Glibc)
      let files = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
    #else
      let files = RLIMIT_NOFILE
    #endif
    var limit = rlimit()
    guard unsafe getrlimit(files, &limit) == 0 else { return usualOpenFiles }
    var raised = limit
    raised.rlim_cur = max(limit.rlim_cur, min(limit.rlim_max, mostOpenFiles))
    let isRaised = unsafe setrlimit(files, &raised) == 0
    return Int(clamping: isRaised ? raised.rlim_cur : limit.rlim_cur)
  }

  /// The kernel's own maximum. On Darwin the hard limit is unlimited, but this is not.
  private static var mostOpenFiles: rlim_t {
    #if canImport(Darwin)
      rlim_t(OPEN_MAX)
    #else
      .max
    #endif
  }

  /// The default on Linux.
  private static let usualOpenFiles = 1024
}
