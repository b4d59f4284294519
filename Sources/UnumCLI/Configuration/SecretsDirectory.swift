// The directory that `unum keygen` fills and `--secrets-dir` names. It only gives the files' options their defaults, so
// nothing else differs: the same checks apply, and the files are followed in the same way.
//
// Rejected: turning on whatever has a file there. A node whose key or certificate was not copied would then run
// unprotected. So keys and tokens must exist, and `--https` turns TLS on.

import SystemPackage
import UnumText

/// A directory with a cluster's keys, tokens and certificates.
struct SecretsDirectory: Equatable, Sendable {
  /// The names in it. Those for TLS are the ones in a Kubernetes secret.
  enum Entry: String {
    case keys, tokens
    case certificate = "tls.crt"
    case privateKey = "tls.key"
    case authority = "ca.crt"
  }

  let path: String
  /// As it was given, for messages: `--secrets-dir /etc/unum`.
  let given: String

  init(_ value: OptionValue) throws(ConfigurationError) {
    guard !value.text.isEmpty, UntrustedText.isVisible(value.text) else {
      throw value.error("names no directory", remedy: "give the path of one, or leave it out")
    }
    let exists = (try? FilePath(value.text).stat()) != nil
    // The errors about its files would show the text.
    guard exists || !value.isHidden else {
      throw value.error("there is no such directory", remedy: "give the path of one, and not a secret itself")
    }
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
    let origin =
      "copy the cluster's file there, so that this user may read it (for the service: install -m 640 -g unum)"
      + (kind == .keys ? "; a new key is a new cluster" : "")
    return SecretFile(kind: kind, given: "\(given): \(path(of: entry))", path: path(of: entry), origin: origin)
  }

  /// What a client trusts for https: the authority, or else a certificate that has signed itself. Nil without either.
  func trustedFile() -> SecretFile? { [Entry.authority, .certificate].first(where: has).map(file) }

  /// A link that leads nowhere counts, so that it is reported.
  func has(_ entry: Entry) -> Bool { (try? FilePath(path(of: entry)).stat(followTargetSymlink: false)) != nil }
}
