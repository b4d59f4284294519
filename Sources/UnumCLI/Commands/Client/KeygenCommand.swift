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
      Without a directory, prints a new key for --key-file.

      With a directory, writes the two files that --secrets-dir reads: keys and tokens. There is one token for each \
      scope. Only the owner can read the files, and also the group if the directory is set-group-ID. If either file \
      exists, nothing is written and the exit status is 1.
      """)

  @Argument(
    help: ArgumentHelp("The directory to write to; created if missing.", valueName: "dir"), completion: .directory)
  var directory: String?

  func run() throws {
    if let directory {
      let secrets = try SecretsDirectory(OptionValue(directory, of: "keygen"))
      try FilePath(directory).refuseIfMistyped(given: secrets.given)
      try Self.fill(secrets)
      try Terminal.printResult(Self.summary(of: secrets))
    } else {
      try Terminal.printResult(ClusterKeys.generate())
    }
  }

  /// Writes the files of keys and tokens: both, or neither.
  private static func fill(_ secrets: SecretsDirectory) throws(OutputError) {
    let clients = [(scope: "read", name: "reader"), (scope: "write", name: "writer"), (scope: "admin", name: "admin")]
    let tokenLines = clients.map { "\($0.scope) \(token()) \($0.name)\n" }
    let files = [
      (path: secrets.path(of: .keys), text: ClusterKeys.generate() + "\n"),
      (path: secrets.path(of: .tokens), text: tokenLines.joined()),
    ]
    var created: [String] = []
    var pathBeingWritten = secrets.path
    do {
      try Directory.createParents(of: FilePath(secrets.path))
      _ = try Directory.create(secrets.path)
      // In a set-group-ID directory, such as the package's /etc/unum, the service's group may read the files.
      let isForGroup = try FilePath(secrets.path).stat().permissions.contains(.setGroupID)
      var permissions = FilePermissions.ownerReadWrite
      if isForGroup { permissions.insert(.groupRead) }
      for (path, text) in files {
        pathBeingWritten = path
        let file = try FileDescriptor.open(
          FilePath(path), .writeOnly, options: [.create, .exclusiveCreate, .closeOnExec],
          permissions: permissions)
        created.append(path)
        try file.closeAfter {
          try file.put(text)
          try file.sync()
        }
      }
    } catch {
      for path in created { try? Directory.remove(path) }
      if case Errno.fileExists = error {
        throw OutputError(
          output: pathBeingWritten, reason: "it exists, and a cluster may be using it; name another directory")
      }
      throw OutputError(output: pathBeingWritten, reason: FilePath(pathBeingWritten).explanation(of: error).description)
    }
  }

  /// A token of 32 letters and digits, or 190 bits, from the system's random generator. It needs no escaping in a URL
  /// or a shell.
  private static func token() -> String {
    let alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
    let characters = (0..<32).compactMap { _ in alphabet.randomElement() }
    return UntrustedText.tokenPrefix + String(characters)
  }

  private static func summary(of secrets: SecretsDirectory) -> String {
    """
    Wrote a key to \(secrets.path(of: .keys)), and read, write and admin tokens to \(secrets.path(of: .tokens)).
    For TLS, add a certificate as \(secrets.path(of: .certificate)), and its key as \(secrets.path(of: .privateKey)).
    """
  }
}
