// The user's command for `unum lock` or `unum watch --exec`, and why it could not be started.

import FoundationEssentials
import SystemPackage

/// A program and its arguments. They are bytes, because a Swift string would corrupt an argument that is not valid
/// UTF-8.
struct ExternalCommand: Sendable {
  let words: [[UInt8]]

  /// The program, for messages.
  var name: String { String(decoding: words.first ?? [], as: UTF8.self) }

  /// The command that follows the first separator among this process's arguments; nil if no program follows. In a word
  /// such as `--exec=reload`, the command begins after the equals sign.
  static func after(_ isSeparator: (String) -> Bool) -> ExternalCommand? {
    guard let index = CurrentProcess.arguments.firstIndex(where: isSeparator) else { return nil }
    let separator = CurrentProcess.argumentBytes[index]
    var words = Array(CurrentProcess.argumentBytes[(index + 1)...])
    if let equalsSign = separator.firstIndex(of: UInt8(ascii: "=")) {
      let program = Array(separator[(equalsSign + 1)...])
      words.insert(program, at: 0)
    }
    let command = ExternalCommand(words: words)
    guard !command.name.isEmpty else { return nil }
    return command
  }

  /// Why the program did not start. The system also says "no such file" if only a script's interpreter is missing.
  func explanation(of error: Errno) -> (cause: String, remedy: String) {
    let generalRemedy = "check its name, or use sh -c '...' for a shell command"
    guard error == .noSuchFileOrDirectory || error == .permissionDenied else {
      return (error.description, generalRemedy)
    }
    guard let path = candidatePaths.first(where: Self.isFile) else {
      if Self.isFile(name) { return ("it is not in PATH", "write ./\(name)") }
      return ("there is no such program", generalRemedy)
    }
    guard FileManager.default.isExecutableFile(atPath: path) else {
      return ("it is not executable", "allow that with chmod +x \(path)")
    }
    return ("its interpreter is missing", "check its first line, such as #!/bin/sh")
  }

  /// The paths at which the system looks for the program.
  private var candidatePaths: [String] {
    if name.contains("/") { return [name] }
    guard let searchPath = CurrentProcess.variable("PATH") else { return [] }
    return searchPath.split(separator: ":").map { directory in "\(directory)/\(name)" }
  }

  private static func isFile(_ path: String) -> Bool { (try? FilePath(path).stat())?.type == .regular }
}
