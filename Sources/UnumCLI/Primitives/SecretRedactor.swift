// Keeps a token that the user has put into the wrong argument or variable out of everything on standard error.
//
// Unum's own tokens have a prefix. Other tokens can only be guessed at, and the name of a script or a host may look
// like one. So such a word is redacted only if it is among our arguments or variables, and is not known to be a name.

import SystemPackage
import UnumText

enum SecretRedactor {
  /// The text, with the secrets among the process's arguments and variables cut to their first characters.
  static func removed(from text: String) -> String {
    UntrustedText.withoutSecrets(text) { word in
      let givers = given.filter { $0.contains(word) }
      return !givers.isEmpty && !givers.contains(where: isName) && !hostName.contains(word)
    }
  }

  /// The node's default name, with a line feed.
  private static let hostName = String(decoding: CurrentProcess.bytes(in: "/proc/sys/kernel/hostname"), as: UTF8.self)

  /// The options and variables whose value is a name that messages must show whole.
  private static let names = [
    "--name", "NODE_NAME", "--cluster", "CLUSTER_NAME", "--voter", "--voters", "VOTERS", "--data", "DATA_DIR", "--",
    "--exec",
  ]

  /// Whether an argument or a variable names a node, a cluster, a command, or a file that exists.
  static func isName(_ text: String) -> Bool {
    let value = text.split(separator: "=", maxSplits: 1).last.map(String.init) ?? text
    return names.contains { text.hasPrefix($0 + "=") } || value + "\n" == hostName
      || (try? FilePath(value).stat()) != nil
  }

  /// Each variable and argument, joined to its name or option: `NODE_NAME=a`, `--name=a`.
  private static let given: [String] = {
    let arguments = CurrentProcess.arguments
    return CurrentProcess.environment.map { String(decoding: $0, as: UTF8.self) }
      + zip(arguments, arguments.dropFirst()).map { $1.hasPrefix("--") || !$0.hasPrefix("--") ? $1 : "\($0)=\($1)" }
  }()
}
