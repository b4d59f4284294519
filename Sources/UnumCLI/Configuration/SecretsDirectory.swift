// The directory of keys, tokens and certificates that `unum keygen` fills and `--secrets-dir` names. It only supplies
// the defaults of the options for those files, so the same checks and the same reloading apply.
//
// The presence of a file never turns a feature on: keys and tokens are always required, and only `--https` turns TLS
// on. Otherwise a node would silently run unprotected if somebody forgot to copy a file.

import SystemPackage
import UnumText

struct SecretsDirectory: Equatable, Sendable {
  /// The file names in the directory. Those for TLS are the ones in a Kubernetes secret.
  enum Entry: String {
    case keys, tokens
    case certificate = "tls.crt"
    case privateKey = "tls.key"
    case authority = "ca.crt"
  }

  let path: String
  /// The option as given, for messages: `--secrets-dir /etc/unum`.
  let given: String
  /// Whether messages leave out the path, because there is no such directory and the path may be a secret itself.
  private let isPathHidden: Bool

  init(_ value: OptionValue) throws(ConfigurationError) {
    guard !value.text.isEmpty, UntrustedText.isVisible(value.text) else {
      throw value.error("names no directory", remedy: "give the path of one, or leave it out")
    }
    isPathHidden = value.isHidden && !FilePath(value.text).exists
    path = value.text
    given = value.description
  }

  func path(of entry: Entry) -> String { FilePath(path).appending(entry.rawValue).string }

  func file(_ entry: Entry) -> SecretFile {
    let kind: SecretFile.Kind =
      switch entry {
      case .keys: .keys
      case .tokens: .tokens
      case .certificate, .authority: .certificates
      case .privateKey: .privateKeys
      }
    if isPathHidden {
      let advice = "give the path of a directory, and not a secret itself"
      return SecretFile(kind: kind, given: given, path: path(of: entry), creationAdvice: advice, isPathHidden: true)
    }
    var advice =
      "copy the cluster's file there, so that this user may read it (for the service: install -m 640 -g unum)"
    if kind == .keys { advice += "; a new key is a new cluster" }
    if kind == .tokens { advice += "; give a client only the line with its own token" }
    return SecretFile(kind: kind, given: "\(given): \(path(of: entry))", path: path(of: entry), creationAdvice: advice)
  }

  /// The file that decides whom a client trusts for https: the CA's, or else the node's. Nil if neither exists.
  /// - Parameter inUse: the file that the client trusts now. It counts as existing even if it has vanished, so that a
  ///   missing `ca.crt` does not make the client trust `tls.crt` instead.
  func trustedFile(inUse: SecretFile? = nil) -> SecretFile? {
    for entry in [Entry.authority, .certificate] {
      if has(entry) || file(entry) == inUse { return file(entry) }
    }
    return nil
  }

  /// Whether the entry exists. A dangling link counts, so that it is reported.
  func has(_ entry: Entry) -> Bool { (try? FilePath(path(of: entry)).stat(followTargetSymlink: false)) != nil }
}
