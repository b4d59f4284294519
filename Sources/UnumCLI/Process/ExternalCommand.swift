// The user's command for `unum lock` or `unum watch --exec`, and why it could not be started.

import SystemPackage

/// A program and its arguments. They are bytes, because a Swift string would replace those that are not UTF-8.
struct ExternalCommand: Sendable {
  let words: [[UInt8]]

  /// The program, for messages.
  var name: String { String(decoding: words.first ?? [], as: UTF8.self) }

  /// The command that follows the first separator among this process's arguments; nil if no program follows. In a word
  /// such as `--exec=reload`, the command begins after the equals sign.
  static func after(_ isSeparator: (String) -> Bool) -> ExternalCommand? {
    guard let index = CurrentProcess.arguments.firstIndex(where: isSeparator) else { return nil }
    let rest = CurrentProcess.argumentBytes[index...]
    let attached = rest.prefix(1).flatMap {
      $0.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false).dropFirst()
    }
    let command = ExternalCommand(words: attached.map(Array.init) + rest.dropFirst())
    return command.name.isEmpty ? nil : command
  }

  /// Why the program did not start. The system also says "no such file" if only a script's interpreter is missing.
  func explanation(of error: Errno) -> (cause: String, remedy: String) {
    let usual = "name a program and its arguments, or give a shell's line to sh -c"
    guard error == .noSuchFileOrDirectory || error == .permissionDenied else { return (error.description, usual) }
    let folders = name.contains("/") ? [""] : (CurrentProcess.variable("PATH") ?? "").split(separator: ":")
    guard let path = folders.map({ $0.isEmpty ? name : "\($0)/\(name)" }).first(where: Self.isFile) else {
      return Self.isFile(name) ? ("it is not in PATH", "write ./\(name)") : ("there is no such program", usual)
    }
    return CurrentProcess.mayExecute(path)
      ? ("the interpreter that it names is missing", "begin it with a line such as #!/bin/sh")
      : ("it is not executable", "allow that with chmod +x \(path)")
  }

  private static func isFile(_ path: String) -> Bool { (try? FilePath(path).stat())?.type == .regular }
}
