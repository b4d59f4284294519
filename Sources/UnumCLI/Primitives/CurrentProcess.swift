// The arguments, environment, descriptors, signals and limits of this process.

import FoundationEssentials
import Glibc
import SystemPackage
import UnumSystem

enum CurrentProcess {
  static var variables: [String: String] { ProcessInfo.processInfo.environment }

  static func variable(_ name: String) -> String? {
    unsafe getenv(name).map { unsafe String(cString: $0) }
  }

  /// A variable's value; nil if it is unset or empty.
  static func nonEmptyVariable(_ name: String) -> String? {
    guard let value = variable(name), !value.isEmpty else { return nil }
    return value
  }

  /// The home directory in the user's account; nil if the user has no account.
  static var accountHome: String? {
    guard let path = unsafe getpwuid(getuid())?.pointee.pw_dir else { return nil }
    return unsafe String(cString: path)
  }

  static var identifier: Int { Int(getpid()) }

  /// Releases glibc's cached free memory to the system. That blocks all allocations for about a millisecond, which a
  /// library must not impose on its application. Swift's Glibc module lacks `malloc_trim`, so we look it up.
  static func releaseFreeMemory() {
    guard let symbol = unsafe dlsym(nil, "malloc_trim") else { return }
    let mallocTrim = unsafe unsafeBitCast(symbol, to: (@convention(c) (Int) -> CInt).self)
    _ = mallocTrim(0)
  }

  /// Makes all threads share one malloc arena, unless the operator has set the number of arenas. By default glibc has
  /// eight arenas for each core, and unused memory piles up in them for hours. Call it before the first thread starts.
  static func limitMemoryArenas() {
    guard variable("MALLOC_ARENA_MAX") == nil else { return }
    if let tunables = variable("GLIBC_TUNABLES"), tunables.contains("arena_max") { return }
    guard let symbol = unsafe dlsym(nil, "mallopt") else { return }
    let mallopt = unsafe unsafeBitCast(symbol, to: (@convention(c) (CInt, CInt) -> CInt).self)
    let arenaMax: CInt = -8  // `M_ARENA_MAX` in malloc.h
    _ = mallopt(arenaMax, 1)
  }

  /// The bytes of each argument, beginning with the program's name.
  ///
  /// Swift's runtime locates the arguments relative to `environ`, and finds none once a preloaded library has added a
  /// variable. We then read them from /proc.
  static let argumentBytes: [[UInt8]] = {
    if CommandLine.argc != 0 { return unsafe bytes(of: CommandLine.unsafeArgv) }
    // In /proc each argument ends with a zero byte, so the last piece is empty.
    let pieces = bytes(in: "/proc/self/cmdline").split(separator: 0, omittingEmptySubsequences: false)
    return pieces.dropLast().map(Array.init)
  }()

  /// The arguments as text. Use them in place of `CommandLine.arguments`.
  static let arguments = argumentBytes.map { String(decoding: $0, as: UTF8.self) }

  /// The bytes of each variable, as `NAME=value`.
  static var environment: [[UInt8]] {
    // Swift's concurrency rules reject the C library's global variable, so we look it up.
    guard let symbol = unsafe dlsym(nil, "environ") else { return [] }
    guard let strings = unsafe symbol.load(as: CStringArray?.self) else { return [] }
    return unsafe bytes(of: strings)
  }

  /// An array of C strings that ends with a null pointer, such as `argv`.
  private typealias CStringArray = UnsafePointer<UnsafeMutablePointer<CChar>?>

  private static func bytes(of strings: CStringArray) -> [[UInt8]] {
    var copies: [[UInt8]] = []
    for index in 0... {
      guard let string = unsafe strings[index] else { break }
      unsafe copies.append(Array(UnsafeRawBufferPointer(start: string, count: strlen(string))))
    }
    return copies
  }

  /// The bytes of a file in /proc, which reports no size; empty if the file cannot be read. Foundation stops at the first
  /// short read, and would miss all but 4 KiB of a process's children.
  static func bytes(in path: String) -> [UInt8] {
    guard let file = try? FileDescriptor.reading(path) else { return [] }
    defer { try? file.close() }
    var bytes: [UInt8] = []
    let pageSize = 4096
    while let page = try? file.content(limit: pageSize, from: bytes.count) {
      bytes += page
      if page.count < pageSize { break }
    }
    return bytes
  }

  /// The open descriptors, including the one that was used to list them.
  static var openDescriptors: Set<Int32> {
    guard let names = try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd") else { return [] }
    return Set(names.compactMap { Int32($0) })
  }

  /// Whether SIGHUP is ignored, as `nohup` and the like arrange before the program starts.
  static var ignoresHangUps: Bool {
    var action = sigaction()
    guard unsafe sigaction(SIGHUP, nil, &action) == 0 else { return false }
    // The structure begins with the handler. `SIG_IGN` is the number 1 in place of a function.
    let handler = unsafe withUnsafeBytes(of: &action) { unsafe $0.load(as: Int.self) }
    return handler == 1
  }

  /// Whether the process should end when its terminal closes: it has a terminal, and does not ignore SIGHUP.
  static var endsWithItsTerminal: Bool {
    guard !ignoresHangUps else { return false }
    // The standard streams may be redirected. `/dev/tty` is the controlling terminal, and does not open without one.
    let terminal = unsafe open("/dev/tty", O_RDONLY | O_NOCTTY | O_CLOEXEC)
    guard terminal >= 0 else { return false }
    close(terminal)
    return true
  }

  /// Opens `/dev/null` at each standard descriptor that is closed (`unum >&-`). Otherwise the first socket or timer
  /// would get that number and receive the log. The placeholder is read-only and close-on-exec, so writes still fail,
  /// and child processes still find the descriptor closed.
  static func occupyStandardDescriptors() {
    for descriptor in STDIN_FILENO...STDERR_FILENO {
      let isClosed = fcntl(descriptor, F_GETFD) < 0
      guard isClosed else { continue }
      // `open` returns the lowest free descriptor, which is this one.
      _ = unsafe open("/dev/null", O_RDONLY | O_CLOEXEC)
    }
  }

  /// Ignores SIGPIPE, so that a closed connection or pipe fails one write and does not kill the process.
  static func ignoreBrokenPipes() { _ = signal(SIGPIPE, SIG_IGN) }

  /// Ends the process after running its exit handlers.
  static func end(_ status: Int32) -> Never { exit(status) }

  /// Ends the process at once, even if something hangs.
  static func endAtOnce(_ status: Int32) -> Never { _exit(status) }

  /// Raises the soft limit on open files to the hard one, and returns the new limit. The usual soft limit of 1,024 only
  /// protects programs that call `select`, and a node may have more connections than that.
  static func raiseOpenFiles() -> Int {
    changeOpenFilesLimit { $0.rlim_max }
    return Int(clamping: openFilesLimit)
  }

  static var openFilesLimit: rlim_t {
    var limit = rlimit()
    guard unsafe getrlimit(openFilesResource, &limit) == 0 else { return defaultOpenFilesLimit }
    return limit.rlim_cur
  }

  /// Runs the body under another soft limit on open files, which applies to all threads meanwhile.
  static func withOpenFilesLimit<Value>(_ limit: rlim_t, _ body: () -> Value) -> Value {
    let before = openFilesLimit
    changeOpenFilesLimit { _ in limit }
    defer { changeOpenFilesLimit { _ in before } }
    return body()
  }

  private static func changeOpenFilesLimit(to soft: (rlimit) -> rlim_t) {
    var limit = rlimit()
    guard unsafe getrlimit(openFilesResource, &limit) == 0 else { return }
    limit.rlim_cur = soft(limit)
    _ = unsafe setrlimit(openFilesResource, &limit)
  }

  private static let openFilesResource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)

  /// The default soft limit on Linux.
  private static let defaultOpenFilesLimit: rlim_t = 1024
}
