// What Linux's /proc says about other processes.

import FoundationEssentials
import Glibc

/// A process that has not ended. Its description is its name and its ID, such as `sleep (72)`.
struct ProcessStatus: CustomStringConvertible {
  /// The positions of the fields in `/proc/<pid>/stat`, counted from the parenthesis that ends the name.
  private enum Field {
    static let state = 1
    static let parent = 2
    static let group = 3
    static let session = 4
    static let threadCount = 18
    static let startTime = 20
  }

  let identifier: Int32
  let name: String
  let isStopped: Bool
  let parent: Int32
  let group: Int32
  let session: Int32
  /// When the process began, in ticks since the boot. It distinguishes a process from an earlier one with the same ID.
  let startTime: Substring

  var description: String { "\(name) (\(identifier))" }

  /// Whether we lack the permission to signal the process. Signal 0 only checks that.
  var refusesSignals: Bool { kill(identifier, 0) != 0 && errno == EPERM }

  /// Reads a process's status; nil if the process has ended, even if nobody has reaped it yet.
  init?(_ identifier: Int32) {
    // The format is `72 (sleep) S 71 …`, and the name may contain parentheses. See proc_pid_stat(5).
    let text = Self.text(of: "/proc/\(identifier)/stat")
    guard let open = text.firstIndex(of: "("), let close = text.lastIndex(of: ")") else { return nil }
    let fields = text[close...].utf8.split(separator: UInt8(ascii: " ")).map(Substring.init)
    guard fields.count > Field.startTime else { return nil }
    // A process whose first thread has ended looks like a zombie, although its other threads run.
    let isZombie = fields[Field.state] == "Z" && fields[Field.threadCount] == "1"
    guard !isZombie else { return nil }
    self.identifier = identifier
    name = String(text[open..<close].dropFirst())
    isStopped = fields[Field.state] == "T"
    parent = Int32(fields[Field.parent]) ?? 0
    group = Int32(fields[Field.group]) ?? 0
    session = Int32(fields[Field.session]) ?? 0
    startTime = fields[Field.startTime]
  }

  /// Whether /proc belongs to our PID namespace. Otherwise its process IDs do not match ours.
  static var isAvailable: Bool { text(of: "/proc/self/stat").hasPrefix("\(getpid()) ") }

  static func members(ofGroup group: Int32) -> [ProcessStatus] {
    numericEntries(in: "/proc").filter { getpgid($0) == group }.compactMap(ProcessStatus.init)
  }

  static func liveChildren(of process: Int32) -> [ProcessStatus] {
    children(of: process).compactMap(ProcessStatus.init)
  }

  /// The IDs of a process's children.
  static func children(of process: Int32) -> [Int32] {
    guard kernelListsChildren else {
      return numericEntries(in: "/proc").filter { ProcessStatus($0)?.parent == process }
    }
    return numericEntries(in: "/proc/\(process)/task").flatMap { thread in
      text(of: "/proc/\(process)/task/\(thread)/children").split(separator: " ").compactMap { Int32($0) }
    }
  }

  /// This process, and all that descend from it.
  var tree: [ProcessStatus] { [self] + Self.liveChildren(of: identifier).flatMap(\.tree) }

  /// Whether the kernel lists each thread's children, as those of the usual distributions do.
  private static let kernelListsChildren = FileManager.default.fileExists(atPath: "/proc/thread-self/children")

  private static func numericEntries(in directory: String) -> [Int32] {
    guard let names = try? FileManager.default.contentsOfDirectory(atPath: directory) else { return [] }
    return names.compactMap { Int32($0) }
  }

  private static func text(of path: String) -> String {
    String(decoding: CurrentProcess.bytes(in: path), as: UTF8.self)
  }
}

extension [ProcessStatus] {
  var names: String { map(\.description).joined(separator: ", ") }
}
