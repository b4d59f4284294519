// The files of secrets, as an operator names them: read at the start, and again on SIGHUP.

import Unum
import UnumCore

/// A file of secrets, and where its name came from.
struct SecretFile: Sendable {
  /// What it holds.
  enum Kind: String, Sendable { case tokens, keys }

  let kind: Kind
  /// As it was given, for messages: `--token-file /etc/unum/tokens`.
  let given: String
  let path: String

  /// The size limit in bytes: room for far more than a hundred tokens or keys.
  private static let longest = 65_536

  /// Reads and parses the file's current content.
  func read<Content>(
    _ parse: ([UInt8]) throws(SecretProblem) -> Content
  ) throws(ConfigurationError) -> Content {
    let text = try text()
    do {
      return try parse(text)
    } catch {
      throw ConfigurationError(given: given, problem: error.problem, remedy: error.remedy)
    }
  }

  private func text() throws(ConfigurationError) -> [UInt8] {
    let (file, text): ((isRegular: Bool, isOpenToAll: Bool), [UInt8])
    do {
      let stored = try StoredFile(reading: path)
      defer { stored.shut() }
      file = try stored.kind()
      text = file.isRegular ? try stored.content(limit: SecretFile.longest) : []
    } catch {
      throw ConfigurationError(
        given: given, problem: "cannot be read (\(error.words))", remedy: "name a file of \(kind)")
    }
    guard file.isRegular else {
      throw ConfigurationError(given: given, problem: "is not a regular file", remedy: "name a file of \(kind)")
    }
    guard !file.isOpenToAll else {
      throw ConfigurationError(
        given: given, problem: "every user of this machine may read or change it",
        remedy: "take that away with chmod o= and make new \(kind)")
    }
    guard text.count < SecretFile.longest else {
      throw ConfigurationError(
        given: given, problem: "has \(SecretFile.longest) bytes or more",
        remedy: "leave out \(kind) that nobody uses")
    }
    return text
  }
}

/// What a node keeps in such files.
package struct SecretSettings: Sendable {
  var tokens: SecretFile?
  /// Whether anybody may post a notify.
  var opensNotify = false
  var keys: SecretFile?
  var seal = SealMode.require

  /// Reads the access rules and the keys from the files.
  func read() throws(ConfigurationError) -> (access: AccessRules, keys: KeyRing<ClusterKey>?) {
    let mode = seal
    let tokens = try tokens?.read { text throws(SecretProblem) in try TokenFile.tokens(in: text) }
    let ring = try keys?.read { text throws(SecretProblem) in try KeyFile.ring(in: text, mode: mode) }
    return (AccessRules(tokens: tokens, opensNotify: opensNotify), ring)
  }

  /// `tokens`, `keys` or both, for the log; nil without any file.
  var names: String? {
    let names = [tokens, keys].compactMap { $0?.kind.rawValue }
    return names.isEmpty ? nil : names.joined(separator: " and ")
  }
}
