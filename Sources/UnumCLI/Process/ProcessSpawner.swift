// Starts child processes and waits for them, one at a time, on a dedicated thread.
//
// A command inherits what our caller gave us: descriptors, limits, priority, and the bytes of the variables.
// swift-subprocess cannot do that: it closes all descriptors but three, passes the variables through Swift's strings,
// and starts the child from a thread whose priority is not the caller's.

import Glibc
import NIOConcurrencyHelpers
import NIOPosix
import SystemPackage

final class ProcessSpawner: Sendable {
  enum Termination: Equatable, Sendable {
    case exited(Int32)
    case signaled(Int32)

    /// Does what `WTERMSIG` and `WEXITSTATUS` do, which are macros that Swift cannot import.
    init(waitStatus: Int32) {
      let signal = waitStatus & 0x7F
      let exitStatus = (waitStatus >> 8) & 0xFF
      self = signal == 0 ? .exited(exitStatus) : .signaled(signal)
    }

    /// The exit status that a shell would report.
    var status: Int32 {
      switch self {
      case .exited(let status): status
      case .signaled(let number): 128 + number
      }
    }
  }

  /// A child's session, process group and standard input.
  enum Placement {
    /// In a new session, with `/dev/null` as its input.
    case ownSession
    /// In the given process group, with our input.
    case group(Int32)
    /// In a new process group, with only these two descriptors and no variables.
    case isolated(input: FileDescriptor, output: FileDescriptor)
  }

  /// The only instance. Its first use records the caller's descriptors, limit and priority. That use must come before
  /// any socket is open. It must also be on the main thread, because Swift's other threads have different priorities.
  static let shared = ProcessSpawner()

  /// `POSIX_SPAWN_SETSID`, which glibc's headers hide from Swift.
  private static let newSessionFlag: Int32 = 0x80
  /// How many unused descriptor numbers the child also closes, in case another thread opens them during the spawn.
  private static let spareDescriptors: Int32 = 64

  private let thread = NIOThreadPool(numberOfThreads: 1)
  /// The descriptors that our caller gave us: those without close-on-exec at the start.
  private let inherited = CurrentProcess.openDescriptors.filter { fcntl($0, F_GETFD) == 0 }
  private let inheritedOpenFilesLimit = CurrentProcess.openFilesLimit
  private let isReapingScheduled = NIOLockedValueBox(false)

  private init() {
    // If our caller has left SIGCHLD ignored, the kernel would discard the exit statuses of our children.
    _ = signal(SIGCHLD, SIG_DFL)
    Self.becomeSubreaper()
    thread.start()
  }

  /// Makes the kernel turn orphaned descendants into our children (see `Run`).
  private static func becomeSubreaper() {
    // `prctl` is variadic, so Swift does not import it.
    guard let symbol = unsafe dlsym(nil, "prctl") else { return }
    let prctl = unsafe unsafeBitCast(symbol, to: (@convention(c) (Int32, UInt, UInt, UInt, UInt) -> Int32).self)
    let setChildSubreaper: Int32 = 36  // `PR_SET_CHILD_SUBREAPER` in prctl.h
    _ = prctl(setChildSubreaper, 1, 0, 0, 0)
  }

  /// Runs a command to its end, even if the task is cancelled. Calls `started` with the process ID.
  /// - Throws: only if the command has not started.
  func run(
    _ command: ExternalCommand, in placement: Placement, adding variables: [String: String] = [:],
    telling watchdog: Watchdog? = nil, started: @escaping @Sendable (Int32) -> Void
  ) async throws(Errno) -> Termination {
    try await onThread { [self] () throws(Errno) in
      let child = try spawn(command.words, in: placement, adding: variables)
      started(child)
      return Self.wait(for: child, telling: watchdog)
    }
  }

  /// Starts a process without waiting for it, and returns its ID.
  func start(_ command: ExternalCommand, in placement: Placement) async throws(Errno) -> Int32 {
    try await onThread { [self] () throws(Errno) in
      try spawn(command.words, in: placement, adding: [:])
    }
  }

  /// Calls `end`, which must make the processes exit, and waits for them. Skips any process that is not our child.
  /// Returns how they ended.
  func reap(_ processes: [Int32], after end: @escaping @Sendable () -> Void) async -> [Termination] {
    await onThread {
      end()
      return processes.compactMap { process in
        var status: Int32 = 0
        while unsafe waitpid(process, &status, 0) < 0 {
          guard errno == EINTR else { return nil }
        }
        return Termination(waitStatus: status)
      }
    }
  }

  private func onThread<Value: Sendable, Failure: Error>(
    _ work: @escaping @Sendable () throws(Failure) -> Value
  ) async throws(Failure) -> Value {
    let result: Result<Value, Failure> = await withCheckedContinuation { continuation in
      thread.submit { _ in continuation.resume(returning: Result(catching: work)) }
    }
    return try result.get()
  }

  /// Reaps the orphans that we have adopted, once no command runs. Otherwise they would stay zombies.
  func reapOrphans(telling watchdog: Watchdog? = nil) {
    let wasScheduled = isReapingScheduled.exchange(true)
    guard !wasScheduled else { return }
    thread.submit { [isReapingScheduled] _ in
      isReapingScheduled.withLockedValue { $0 = false }
      while Self.reapNext(options: WNOHANG, telling: watchdog) != nil {}
    }
  }

  /// Waits for this child, and reaps orphans meanwhile.
  private static func wait(for child: Int32, telling watchdog: Watchdog?) -> Termination {
    while let ended = reapNext(options: 0, telling: watchdog) {
      if ended.child == child { return ended.termination }
    }
    preconditionFailure("another thread took the status")
  }

  /// Reaps a child that has ended; nil if there is none. The watchdog must forget the child first, because the kernel
  /// may reuse the ID as soon as the child is reaped.
  private static func reapNext(options: Int32, telling watchdog: Watchdog?) -> (child: Int32, termination: Termination)?
  {
    var info = unsafe siginfo_t()
    // `WNOWAIT` finds an ended child without reaping it.
    while unsafe waitid(P_ALL, 0, &info, WEXITED | WNOWAIT | options) < 0 {
      guard errno == EINTR else { return nil }
    }
    let child = unsafe info._sifields._sigchld.si_pid
    guard child > 0 else { return nil }
    watchdog?.forget(child)
    var status: Int32 = 0
    guard unsafe waitpid(child, &status, 0) == child else { return nil }
    return (child, Termination(waitStatus: status))
  }

  private func spawn(_ words: [[UInt8]], in placement: Placement, adding variables: [String: String]) throws(Errno)
    -> Int32
  {
    var actions = unsafe posix_spawn_file_actions_t()
    var attributes = posix_spawnattr_t()
    unsafe posix_spawn_file_actions_init(&actions)
    unsafe posix_spawnattr_init(&attributes)
    defer {
      unsafe posix_spawn_file_actions_destroy(&actions)
      unsafe posix_spawnattr_destroy(&attributes)
    }
    var child: pid_t = 0
    let environment: [[UInt8]]
    let limit: rlim_t
    switch placement {
    case .isolated:
      environment = []
      limit = CurrentProcess.openFilesLimit
    case .ownSession, .group:
      environment = Self.environment(adding: variables)
      limit = inheritedOpenFilesLimit
    }
    let program = words[0]
    unsafe chooseDescriptors(for: placement, below: limit, &actions)
    Self.chooseGroupAndSignals(for: placement, &attributes)
    // `posix_spawn` has no attribute for a limit, so this process takes the child's limit for a moment.
    let error = CurrentProcess.withOpenFilesLimit(limit) {
      unsafe Self.withCStrings(words) { arguments in
        unsafe Self.withCStrings(environment) { variables in
          unsafe posix_spawnp(&child, Self.cString(program), &actions, &attributes, arguments, variables)
        }
      }
    }
    // Run a file without a `#!` line as a shell script, as `execvp` and `flock` do.
    if error == ENOEXEC, program != Array("/bin/sh".utf8) {
      let shell = ["/bin/sh", "-c", #"exec "$0" "$@""#].map { Array($0.utf8) }
      return try spawn(shell + words, in: placement, adding: variables)
    }
    guard error == 0 else { throw Errno(rawValue: error) }
    return child
  }

  /// Makes the child close all descriptors that this process has opened. NIO's descriptors lack close-on-exec.
  private func chooseDescriptors(
    for placement: Placement, below limit: rlim_t, _ actions: inout posix_spawn_file_actions_t
  ) {
    var kept = inherited
    switch placement {
    case .group: break
    case .ownSession: unsafe posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0)
    case .isolated(let input, let output):
      unsafe posix_spawn_file_actions_adddup2(&actions, input.rawValue, STDIN_FILENO)
      unsafe posix_spawn_file_actions_adddup2(&actions, output.rawValue, STDOUT_FILENO)
      unsafe posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0)
      kept = []
    }
    let open = CurrentProcess.openDescriptors
    // New descriptors get the lowest free numbers, so those opened during the spawn will be below this bound.
    let spareEnd = Int32(open.count) + Self.spareDescriptors
    let descriptorsToClose = open.union(0..<spareEnd).subtracting(kept)
    for descriptor in descriptorsToClose where descriptor > STDERR_FILENO {
      // The spawn fails if it is told to close an unused descriptor above the child's limit. So above the limit we set
      // close-on-exec instead.
      if descriptor < limit {
        unsafe posix_spawn_file_actions_addclose(&actions, descriptor)
      } else if !inherited.contains(descriptor) {
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
      }
    }
  }

  /// Sets the child's process group and signals. No signal is blocked, and none is ignored except SIGHUP under `nohup`.
  private static func chooseGroupAndSignals(for placement: Placement, _ attributes: inout posix_spawnattr_t) {
    var noSignals = sigset_t()
    var resetToDefault = sigset_t()
    // Fill the set by hand. `sigfillset` omits two glibc-internal signals, which would stay ignored in the child.
    unsafe memset(&resetToDefault, 0xFF, MemoryLayout<sigset_t>.size)
    unsafe sigdelset(&resetToDefault, SIGHUP)
    unsafe posix_spawnattr_setsigmask(&attributes, &noSignals)
    unsafe posix_spawnattr_setsigdefault(&attributes, &resetToDefault)
    if case .group(let group) = placement { unsafe posix_spawnattr_setpgroup(&attributes, group) }
    var groupFlag = POSIX_SPAWN_SETPGROUP
    if case .ownSession = placement { groupFlag = newSessionFlag }
    unsafe posix_spawnattr_setflags(&attributes, Int16(groupFlag | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
  }

  private static func environment(adding variables: [String: String]) -> [[UInt8]] {
    let kept = CurrentProcess.environment.filter { entry in
      let isOverridden = variables.keys.contains { name in entry.starts(with: "\(name)=".utf8) }
      return !isOverridden
    }
    return kept + variables.map { name, value in Array("\(name)=\(value)".utf8) }
  }

  private static func cString(_ bytes: [UInt8]) -> [CChar] { bytes.map(CChar.init(truncatingIfNeeded:)) + [0] }

  private static func withCStrings(_ texts: [[UInt8]], _ body: ([UnsafeMutablePointer<CChar>?]) -> Int32) -> Int32 {
    let copies = unsafe texts.map { unsafe strdup(cString($0)) }
    defer { unsafe copies.forEach { unsafe free($0) } }
    return unsafe body(copies + [nil])
  }
}
