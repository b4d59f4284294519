// Redacts tokens on standard error. A user may put a token into the wrong argument or variable, which an error message
// would then quote.
//
// Unum's own tokens have a prefix. Other tokens can only be guessed at, and the name of a script or a host may look
// like one. So a word that looks like a token is redacted only if it is among our arguments or variables, and is not
// known to be a name.

import NIOConcurrencyHelpers
import SystemPackage
import Unum
import UnumText

enum SecretRedactor {
  /// The text, with the secrets among the process's arguments and variables cut to their first characters.
  static func redacted(_ text: String) -> String {
    UntrustedText.withoutSecrets(text) { word in
      let sources = inputs.filter { $0.contains(word) }
      guard !sources.isEmpty else { return false }
      let isPartOfKnownPath = knownPaths.withLockedValue { paths in paths.contains { $0.contains(word) } }
      if isPartOfKnownPath { return false }
      let isPartOfName = sources.contains(where: isName) || hostName.contains(word)
      return !isPartOfName
    }
  }

  /// Records that a file exists. A message about it then needs no access to its file system, which may hang by then.
  static func addKnownPath(_ path: String) {
    knownPaths.withLockedValue { _ = $0.insert(path) }
  }

  private static let knownPaths = NIOLockedValueBox(Set<String>())

  /// The host name, which is the node's default name.
  private static let hostName: String = Machine.hostName

  /// The options and variables whose value is a name that messages must show whole.
  private static let optionsWithNames = [
    "--name", "NODE_NAME", "--cluster", "CLUSTER_NAME", "--voters", "VOTERS", "--data", "DATA_DIR", "--",
    "--exec", "--expect-watch", "EXPECT_WATCH",
  ]

  /// Whether an argument or a variable names a node, a cluster, a watch, a command, or a file that exists.
  static func isName(_ text: String) -> Bool {
    if optionsWithNames.contains(where: { text.hasPrefix($0 + "=") }) { return true }
    let nameAndValue = text.split(separator: "=", maxSplits: 1)
    let value = String(nameAndValue.last ?? text[...])
    if value == hostName { return true }
    return FilePath(value).exists
  }

  /// Each variable and argument, joined to its name or option: `NODE_NAME=a`, `--name=a`.
  private static let inputs: [String] = {
    let arguments = CurrentProcess.arguments
    var inputs = CurrentProcess.environment.map { String(decoding: $0, as: UTF8.self) }
    for (previous, argument) in zip(arguments, arguments.dropFirst()) {
      let isOptionValue = previous.hasPrefix("--") && !argument.hasPrefix("--")
      if isOptionValue {
        inputs.append("\(previous)=\(argument)")
      } else {
        inputs.append(argument)
      }
    }
    return inputs
  }()
}
