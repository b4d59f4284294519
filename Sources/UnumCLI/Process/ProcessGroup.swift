// The processes of one run of a user's command: how to signal them, and which of them are left. It reads /proc.

import SystemPackage
import UnumFiles

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif
#if canImport(Glibc)
  import Glibc
#elseif canImport(Musl)
  import Musl
#endif

/// A process group. Its description names the processes that run in it, such as `sh (71), sleep (72)`.
struct ProcessGroup: CustomStringConvertible {
  /// A process that has not ended. Zombies do not count: their parent may never collect them.
  struct Member {
    var identifier: Int32
    var name: String
    var isStopped: Bool
  }

  /// The group's ID. A command that has joined a watchdog's group may make one of its own, and then both count.
  let identifiers: [Int32]
  /// The process ID of that watchdog, which is no member.
  var watchdog: Int32?

  /// In bytes: the fields that we read from a process's `stat` are among the first five.
  private static let statPrefix = 256

  var isEmpty: Bool { members.isEmpty }

  var members: [Member] {
    guard identifiers.contains(where: { kill(-$0, 0) == 0 || errno != ESRCH }) else { return [] }
    let processes = ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).compactMap { Int32($0) }
    return processes.sorted().filter { $0 != watchdog && identifiers.contains(getpgid($0)) }.compactMap(Self.member)
  }

  var description: String { members.map { "\($0.name) (\($0.identifier))" }.joined(separator: ", ") }

  /// Passes on a signal to all, or only to one process. Stopped processes would not act on it, so they are continued.
  func forward(_ signal: Int32, onlyTo process: Int32? = nil) {
    for target in process.map({ [$0] }) ?? identifiers.map({ -$0 }) { kill(target, signal) }
    if members.contains(where: \.isStopped) { send(SIGCONT) }
  }

  /// Sends SIGTERM to all, and then SIGCONT. It reads no file, so nothing can delay it.
  func terminate() {
    send(SIGTERM)
    send(SIGCONT)
  }

  /// Sends SIGKILL to all, and to the watchdog.
  func killAll() { send(SIGKILL) }

  func send(_ signal: Int32) {
    for identifier in identifiers { kill(-identifier, signal) }
  }

  static func runs(_ process: Int32, in group: Int32) -> Bool { getpgid(process) == group && member(process) != nil }

  private static func member(_ process: Int32) -> Member? {
    guard let file = try? FileDescriptor.reading("/proc/\(process)/stat"),
      let bytes = try? file.closeAfter({ try file.content(limit: statPrefix) })
    else { return nil }
    // 72 (sleep) S 71 …, and the name may have parentheses of its own.
    let text = String(decoding: bytes, as: UTF8.self)
    guard let open = text.firstIndex(of: "("), let close = text.lastIndex(of: ")"), !text[close...].hasPrefix(") Z")
    else { return nil }
    let name = String(text[open..<close].dropFirst())
    return Member(identifier: process, name: name, isStopped: text[close...].hasPrefix(") T"))
  }
}
