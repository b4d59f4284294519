// Keeps a token that the user has put into the wrong argument or variable out of everything on standard error.
//
// Names such as UUIDs look like tokens too. So a word is hidden only if this process was given it, and not as a name.

import UnumText

enum SecretRedactor {
  /// The text, with the secrets among the process's arguments and variables cut to their first characters.
  static func removed(from text: String) -> String {
    UntrustedText.withoutSecrets(text) { word in
      let givers = given.filter { $0.contains(word) }
      return !givers.isEmpty && !givers.contains { text in names.contains { text.hasPrefix($0 + "=") } }
    }
  }

  /// The options and variables whose value is a name that messages must show whole.
  private static let names = [
    "--name", "NODE_NAME", "--cluster", "CLUSTER_NAME", "--voter", "--voters", "VOTERS", "--data", "DATA_DIR",
  ]

  /// Each variable and argument, joined to its name or option: `NODE_NAME=a`, `--name=a`.
  private static let given: [String] = {
    let arguments = CurrentProcess.arguments
    return CurrentProcess.environment.map { String(decoding: $0, as: UTF8.self) }
      + zip(arguments, arguments.dropFirst()).map { $1.hasPrefix("--") || !$0.hasPrefix("--") ? $1 : "\($0)=\($1)" }
  }()
}
