// `unum keygen`: prints a new cluster key, or writes a key and tokens into a directory for `--secrets-dir`.
//
// It makes no certificate: that needs the nodes' names and has to be renewed, which is a job for a CA or for openssl.

import ArgumentParser
import SystemPackage
import Unum
import UnumSystem
import UnumText

struct KeygenCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "keygen", abstract: "Print a new key, or write a key and tokens.",
    discussion: """
      With a directory, it writes the files that --secrets-dir reads: keys, and tokens with one token for each scope. \
      Only their owner may read them, and in a set-group-ID directory also its group. If \
      either exists, it changes nothing, and exits with 1.

      Without one, it prints a key, for --key-file or for changing a cluster's key.
      """)

  @Argument(help: ArgumentHelp("Where to write; it is created if need be.", valueName: "dir"), completion: .directory)
  var directory: String?

  func run() throws {
    if let directory {
      let secrets = try SecretsDirectory(OptionValue(directory, of: "keygen"))
      try Self.fill(secrets)
      try Terminal.answer(Self.nextSteps(with: secrets))
    } else {
      try Terminal.answer(ClusterKeys.generate())
    }
  }

  /// Writes the files of keys and tokens: both, or neither.
  private static func fill(_ secrets: SecretsDirectory) throws(OutputError) {
    let tokens = [("read", "reader"), ("write", "writer"), ("admin", "admin")].map { "\($0) \(token()) \($1)\n" }
    let files = [
      (secrets.path(of: .keys), ClusterKeys.generate() + "\n"), (secrets.path(of: .tokens), tokens.joined()),
    ]
    var created: [String] = []
    var current = secrets.path
    do {
      try Directory.createParents(of: FilePath(secrets.path))
      _ = try Directory.create(secrets.path)
      // In a set-group-ID directory, such as the package's /etc/unum, the service's group may read the files.
      let isForGroup = try FilePath(secrets.path).stat().permissions.contains(.setGroupID)
      for (path, text) in files {
        current = path
        let file = try FileDescriptor.open(
          FilePath(path), .writeOnly, options: [.create, .exclusiveCreate, .closeOnExec],
          permissions: isForGroup ? [.ownerReadWrite, .groupRead] : .ownerReadWrite)
        created.append(path)
        try file.closeAfter {
          try file.put(text)
          try file.sync()
        }
      }
    } catch {
      for path in created { try? Directory.remove(path) }
      let exists = "it exists, and a cluster may be using it; name another directory"
      let problem = FilePath(current).explanation(of: error)
      throw OutputError(output: current, reason: error as? Errno == .fileExists ? exists : problem.description)
    }
  }

  /// A token of 190 bits from the system's random generator. It needs no escaping in a URL or a shell.
  private static func token() -> String {
    let alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
    return UntrustedText.tokenPrefix + String((0..<32).compactMap { _ in alphabet.randomElement() })
  }

  private static func nextSteps(with secrets: SecretsDirectory) -> String {
    """
    Wrote a key to \(secrets.path(of: .keys)), and read, write and admin tokens to \(secrets.path(of: .tokens)).
    For TLS, add a certificate as \(secrets.path(of: .certificate)), and its key as \(secrets.path(of: .privateKey)).
    Copy the directory to each node, as the user that runs it. Then:
      unum serve --secrets-dir \(secrets.path) --join <hosts>    (for TLS, add --https :<port>)
      unum members --secrets-dir \(secrets.path)                 (for TLS, add https://<host>:<port>)
    """
  }
}
