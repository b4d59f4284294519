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
#endif

/// A process group. Its description names the processes that run in it, such as `sh (71), sleep (72)`.
struct ProcessGroup: CustomStringConvertible {
  /// A process that has not ended. Zombies do not count: their parent may never reap them.
  struct Member {
    var identifier: Int32
    var name: String
    var isStopped: Bool
  }

  /// The group IDs: one, or two if a command that joined a watchdog's group has made its own group.
  let identifiers: [Int32]
  /// The watchdog's process ID. The watchdog does not count as a member.
  var watchdog: Int32?

  /// How many bytes of a process's `stat` to read. The fields that we need are among the first five.
  private static let statPrefix = 256

  var isEmpty: Bool { members.isEmpty }

  var members: [Member] {
    guard identifiers.contains(where: { kill(-$0, 0) == 0 || errno != ESRCH }) else { return [] }
    let processes = ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).compactMap { Int32($0) }
    return processes.sorted().filter { $0 != watchdog && identifiers.contains(getpgid($0)) }.compactMap(Self.member)
  }

  var description: String { members.map { "\($0.name) (\($0.identifier))" }.joined(separator: ", ") }

  /// Forwards a signal to the group or to one process, and continues stopped processes so that they can act on it.
  func forward(_ signal: Int32, onlyTo process: Int32? = nil) {
    for target in process.map({ [$0] }) ?? identifiers.map({ -$0 }) { kill(target, signal) }
    if members.contains(where: \.isStopped) { send(SIGCONT) }
  }

  /// Sends SIGTERM and then SIGCONT to the group. It reads no file, so nothing can delay it.
  func terminate() {
    send(SIGTERM)
    send(SIGCONT)
  }

  /// Sends SIGKILL to the group, including the watchdog.
  func killAll() { send(SIGKILL) }

  func send(_ signal: Int32) {
    for identifier in identifiers { kill(-identifier, signal) }
  }

  static func runs(_ process: Int32, in group: Int32) -> Bool { getpgid(process) == group && member(process) != nil }

  private static func member(_ process: Int32) -> Member? {
    guard let file = try? FileDescriptor.reading("/proc/\(process)/stat"),
      let bytes = try? file.closeAfter({ try file.content(limit: statPrefix) })
    else { return nil }
    // The format is `72 (sleep) S 71 …`, and the name may contain parentheses.
    let text = String(decoding: bytes, as: UTF8.self)
    guard let open = text.firstIndex(of: "("), let close = text.lastIndex(of: ")"), !text[close...].hasPrefix(") Z")
    else { return nil }
    let name = String(text[open..<close].dropFirst())
    return Member(identifier: process, name: name, isStopped: text[close...].hasPrefix(") T"))
  }
}
