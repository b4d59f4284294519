// The processes of one run of a user's command: how to signal them, and which of them are left.
//
// swift-subprocess knows only the process that it started. The names of the others come from /proc.

import Subprocess
import SystemPackage
import Unum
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
  private struct Member {
    var name: String
    var isZombie: Bool
  }

  /// The process ID of its leader.
  let identifier: Int32
  /// A watchdog whose group the command has joined. The command leads a group only if it makes one, and both count.
  /// The watchdog itself is no member.
  var watchdog: Int32?

  /// In bytes: the fields that we read from a process's `stat` are among the first five.
  private static let statPrefix = 256

  var identifiers: [Int32] { [identifier] + [watchdog].compactMap { $0 == identifier ? nil : $0 } }

  /// Whether nothing runs in it any more. Zombies do not count: their parent may never collect them.
  var isEmpty: Bool {
    guard watchdog == nil else { return members.allSatisfy(\.isZombie) }
    guard kill(-identifier, 0) == 0 || errno != ESRCH else { return true }
    let members = members
    return !members.isEmpty && members.allSatisfy(\.isZombie)
  }

  var description: String {
    let names = members.filter { !$0.isZombie }.map(\.name)
    return names.isEmpty ? "process group \(identifier)" : names.joined(separator: ", ")
  }

  /// Sends a signal to all, and then SIGCONT, without which a stopped process would not act on it.
  func send(_ signal: Signal) {
    for identifier in identifiers {
      kill(-identifier, signal.rawValue)
      kill(-identifier, SIGCONT)
    }
  }

  /// Empty on a system without /proc.
  private var members: [Member] {
    let processes = ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).compactMap { Int32($0) }
    let groups = identifiers
    return processes.sorted().filter { $0 != watchdog && groups.contains(getpgid($0)) }.compactMap(Self.member)
  }

  private static func member(_ process: Int32) -> Member? {
    guard let file = try? FileDescriptor.reading("/proc/\(process)/stat"),
      let bytes = try? file.closeAfter({ try file.content(limit: statPrefix) })
    else { return nil }
    // 72 (sleep) S 71 …, and the name may have parentheses of its own.
    let text = String(decoding: bytes, as: UTF8.self)
    guard let open = text.firstIndex(of: "("), let close = text.lastIndex(of: ")") else { return nil }
    return Member(name: "\(text[open..<close].dropFirst()) (\(process))", isZombie: text[close...].hasPrefix(") Z"))
  }
}
