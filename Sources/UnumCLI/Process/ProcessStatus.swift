// What Linux's /proc says about other processes.

import FoundationEssentials
import Glibc

/// A process that has not ended. Its description is its name and its ID, such as `sleep (72)`.
struct ProcessStatus: CustomStringConvertible {
  let identifier: Int32
  let name: String
  let isStopped: Bool
  let parent: Int32
  let group: Int32
  let session: Int32
  /// When the process began, in ticks since the boot. It tells a process from an earlier one with the same ID.
  let startTime: Substring

  var description: String { "\(name) (\(identifier))" }

  var refusesSignals: Bool { kill(identifier, 0) != 0 && errno == EPERM }

  /// Reads a process's status; nil if the process has ended, even if nobody has reaped it yet.
  init?(_ identifier: Int32) {
    // The format is `72 (sleep) S 71 …`, and the name may contain parentheses. See proc_pid_stat(5).
    let text = Self.text(of: "/proc/\(identifier)/stat")
    guard let open = text.firstIndex(of: "("), let close = text.lastIndex(of: ")") else { return nil }
    let fields = text[close...].utf8.split(separator: UInt8(ascii: " ")).map(Substring.init)
    // A process whose first thread has ended looks like a zombie, although its other threads run.
    guard fields.count > 20, fields[1] != "Z" || fields[18] != "1" else { return nil }
    self.identifier = identifier
    name = String(text[open..<close].dropFirst())
    isStopped = fields[1] == "T"
    parent = Int32(fields[2]) ?? 0
    group = Int32(fields[3]) ?? 0
    session = Int32(fields[4]) ?? 0
    startTime = fields[20]
  }

  /// Whether /proc shows the processes under the IDs that we know them by, and not those of another PID namespace.
  static var isAvailable: Bool { text(of: "/proc/self/stat").hasPrefix("\(getpid()) ") }

  static func members(ofGroup group: Int32) -> [ProcessStatus] {
    numbers(in: "/proc").filter { getpgid($0) == group }.compactMap(ProcessStatus.init)
  }

  /// The IDs of a process's children.
  static func children(of process: Int32) -> [Int32] {
    guard listsChildren else { return numbers(in: "/proc").filter { ProcessStatus($0)?.parent == process } }
    return numbers(in: "/proc/\(process)/task").flatMap { thread in
      text(of: "/proc/\(process)/task/\(thread)/children").split(separator: " ").compactMap { Int32($0) }
    }
  }

  /// This process, and all that descend from it.
  var tree: [ProcessStatus] { [self] + Self.children(of: identifier).compactMap(ProcessStatus.init).flatMap(\.tree) }

  /// Whether the kernel lists each thread's children, as those of the usual distributions do.
  private static let listsChildren = FileManager.default.fileExists(atPath: "/proc/thread-self/children")

  private static func numbers(in directory: String) -> [Int32] {
    ((try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []).compactMap { Int32($0) }
  }

  private static func text(of path: String) -> String {
    String(decoding: CurrentProcess.bytes(in: path), as: UTF8.self)
  }
}

extension [ProcessStatus] {
  var names: String { map(\.description).joined(separator: ", ") }
}
