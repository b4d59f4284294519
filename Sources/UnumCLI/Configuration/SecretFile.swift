// The files of secrets, as an operator names them: read at the start, and again on SIGHUP.

import SystemPackage
import Unum
import UnumCore
import UnumHTTP

/// A file of secrets, and where its name came from.
struct SecretFile: Sendable {
  /// What it holds.
  enum Kind: String, Sendable {
    case tokens, keys, certificates
    case privateKeys = "private keys"
  }

  let kind: Kind
  /// As it was given, for messages: `--token-file /etc/unum/tokens`.
  let given: String
  let path: String

  /// The size limit in bytes: room for far more than a hundred tokens or keys.
  private static let longest = 65_536

  /// Reads and parses the file's current content.
  func read<Content>(
    _ parse: (String) throws(SecretProblem) -> Content
  ) throws(ConfigurationError) -> Content {
    let text = try text()
    do {
      return try parse(String(decoding: text, as: UTF8.self))
    } catch {
      throw ConfigurationError(given: given, problem: error.problem, remedy: error.remedy)
    }
  }

  func text() throws(ConfigurationError) -> [UInt8] {
    let (file, text): (Stat, [UInt8])
    do {
      let stored = try FileDescriptor.reading(path)
      defer { try? stored.close() }
      file = try stored.stat()
      text = file.type == .regular ? try stored.content(limit: SecretFile.longest) : []
    } catch {
      // A path that `given` hides may be a secret, and then so are its parts.
      let reason = given.hasSuffix(path) ? FilePath(path).explanation(of: error) : "\(error)"
      throw ConfigurationError(
        given: given, problem: "cannot be read (\(reason))", remedy: "name a file of \(kind.rawValue)")
    }
    guard file.type == .regular else {
      throw ConfigurationError(
        given: given, problem: "is not a regular file", remedy: "name a file of \(kind.rawValue)")
    }
    // A certificate is no secret.
    guard kind == .certificates || file.permissions.isDisjoint(with: .otherReadWrite) else {
      throw ConfigurationError(
        given: given, problem: "every user of this machine may read or change it",
        remedy: "take that away with chmod o= and make new \(kind.rawValue)")
    }
    guard text.count < SecretFile.longest else {
      throw ConfigurationError(
        given: given, problem: "has \(SecretFile.longest) bytes or more",
        remedy: "leave out \(kind.rawValue) that nobody uses")
    }
    return text
  }
}

/// What a node keeps in such files.
struct SecretSettings: Sendable {
  var tokens: SecretFile?
  var keys: SecretFile?
  var seal = SealMode.require

  /// Reads both files, so that neither takes effect if the other is wrong.
  func read() throws(ConfigurationError) -> (tokens: AccessTokens?, keys: ClusterKeys?) {
    let mode = seal
    let tokens = try tokens?.read { text throws(SecretProblem) in try AccessTokens(text: text) }
    return (tokens, try keys?.read { text throws(SecretProblem) in try ClusterKeys(text: text, mode: mode) })
  }

  /// `tokens`, `keys` or both, for the log; nil without any file.
  var names: String? {
    let names = [tokens, keys].compactMap { $0?.kind.rawValue }
    return names.isEmpty ? nil : names.joined(separator: " and ")
  }
}
