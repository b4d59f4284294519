// Files of tokens, keys and certificates, and the checks of type, permissions and size on every read.

import FoundationEssentials
import SystemPackage
import Unum
import UnumHTTP
import UnumSystem

struct SecretFile: Equatable, Sendable {
  enum Kind: String, Sendable {
    case tokens, keys, certificates
    case privateKeys = "private keys"
  }

  let kind: Kind
  /// The option as given, for messages: `--token-file /etc/unum/tokens`.
  let given: String
  let path: String
  /// Advice on how to create the file, for files whose name the user cannot choose.
  var origin: String?
  /// Whether messages leave out the path, because it may be a secret that was given in its place.
  var isPathHidden = false

  /// What a file held at one moment.
  struct Content: Equatable, Sendable {
    let file: SecretFile
    let text: String

    func tokens() throws(ConfigurationError) -> AccessTokens {
      do { return try AccessTokens(text: text) } catch { throw blame(error) }
    }

    func keys() throws(ConfigurationError) -> ClusterKeys {
      do { return try ClusterKeys(text: text) } catch { throw blame(error) }
    }

    private func blame(_ error: SecretError) -> ConfigurationError {
      ConfigurationError(given: file.given, problem: error.problem, remedy: error.remedy)
    }
  }

  /// The size limit in bytes: room for far more than a hundred tokens or keys, or four times a system's CA bundle.
  private var longest: Int { kind == .certificates ? 1 << 20 : 65_536 }

  /// Nil if this user may not read the file.
  var unlessDenied: SecretFile? {
    do { try FileDescriptor.reading(path).close() } catch { if error as? Errno == .permissionDenied { return nil } }
    return self
  }

  /// The user and the group of the file, or of the nearest directory above it that this user may see.
  var owners: String {
    let parts = sequence(first: FilePath(path)) { $0.lastComponent == nil ? nil : $0.removingLastComponent() }
    let found = parts.lazy.compactMap { try? FileManager.default.attributesOfItem(atPath: $0.string) }.first ?? [:]
    let user = found[.ownerAccountName] ?? found[.ownerAccountID] ?? "?"
    return "the user \(user) and the group \(found[.groupOwnerAccountName] ?? found[.groupOwnerAccountID] ?? "?")"
  }

  func read() throws(ConfigurationError) -> Content {
    let file: Stat
    let text: [UInt8]
    do {
      let stored = try FileDescriptor.reading(path)
      defer { try? stored.close() }
      file = try stored.stat()
      text = file.type == .regular ? try stored.content(limit: longest) : []
    } catch {
      // An explanation quotes parts of the path.
      let problem = isPathHidden ? nil : FilePath(path).explanation(of: error)
      throw ConfigurationError(
        given: given, problem: "cannot be read (\(problem?.cause ?? "\(error)"))",
        remedy: problem?.remedy ?? origin ?? "name a file of \(kind.rawValue)")
    }
    guard file.type == .regular else {
      throw ConfigurationError(
        given: given, problem: "is not a regular file", remedy: origin ?? "name a file of \(kind.rawValue)")
    }
    // A certificate is no secret.
    guard kind == .certificates || file.permissions.isDisjoint(with: .otherReadWrite) else {
      throw ConfigurationError(
        given: given, problem: "every user of this machine may read or change it",
        remedy: "take that away with chmod o= and make new \(kind.rawValue)")
    }
    guard text.count < longest else {
      throw ConfigurationError(
        given: given, problem: "has \(longest) bytes or more",
        remedy: "leave out \(kind.rawValue) that nobody uses")
    }
    return Content(file: self, text: String(decoding: text, as: UTF8.self))
  }
}

/// The options that name a node's secret files.
struct SecretSettings: Sendable {
  var directory: SecretsDirectory?
  var tokens: SecretFile?
  var keys: SecretFile?
}
