// Files of tokens, keys and certificates, and the checks of type, permissions and size on every read.

import FoundationEssentials
import SystemPackage
import Unum
import UnumHTTP
import UnumSystem
import UnumText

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
  var creationAdvice: String?
  /// Whether messages leave out the path, because the user may have given the secret itself instead of a path.
  var isPathHidden = false

  /// What a file held at one moment.
  struct Content: Equatable, Sendable {
    let file: SecretFile
    let text: String

    func tokens() throws(ConfigurationError) -> AccessTokens {
      do { return try AccessTokens(text: text) } catch { throw configurationError(error) }
    }

    func keys() throws(ConfigurationError) -> ClusterKeys {
      do { return try ClusterKeys(text: text) } catch { throw configurationError(error) }
    }

    func configurationError(_ error: SecretError) -> ConfigurationError {
      ConfigurationError(given: file.given, problem: error.problem, remedy: error.remedy)
    }
  }

  /// The size limit in bytes. 1 MiB is four times a system's CA bundle, and 64 KiB holds far more than a hundred tokens
  /// or keys.
  private var maximumSize: Int { kind == .certificates ? 1 << 20 : 65_536 }

  /// Whether this user lacks the permission to read the file.
  var isAccessDenied: Bool {
    do {
      try FileDescriptor.reading(path).close()
      return false
    } catch {
      return error as? Errno == .permissionDenied
    }
  }

  /// The user and the group of the file, or of the nearest directory above it that this user may see.
  var owners: String {
    let attributes = nearestVisibleAttributes
    let user = attributes[.ownerAccountName] ?? attributes[.ownerAccountID] ?? "?"
    let group = attributes[.groupOwnerAccountName] ?? attributes[.groupOwnerAccountID] ?? "?"
    return "the user \(user) and the group \(group)"
  }

  private var nearestVisibleAttributes: [FileAttributeKey: Any] {
    var candidate = FilePath(path)
    while true {
      if let attributes = try? FileManager.default.attributesOfItem(atPath: candidate.string) { return attributes }
      guard candidate.lastComponent != nil else { return [:] }
      candidate.removeLastComponent()
    }
  }

  private var defaultRemedy: String { creationAdvice ?? "name a file of \(kind.rawValue)" }

  private func readError(_ error: any Error) -> ConfigurationError {
    // An explanation quotes parts of the path, so a hidden path gets only the bare error.
    if isPathHidden {
      return ConfigurationError(given: given, problem: "cannot be read (\(error))", remedy: defaultRemedy)
    }
    let problem = FilePath(path).explanation(of: error)
    let remedy = problem.remedy ?? defaultRemedy
    return ConfigurationError(given: given, problem: "cannot be read (\(problem.cause))", remedy: remedy)
  }

  func read() throws(ConfigurationError) -> Content {
    let status: Stat
    var bytes: [UInt8] = []
    do {
      let descriptor = try FileDescriptor.reading(path)
      defer { try? descriptor.close() }
      status = try descriptor.stat()
      if status.type == .regular { bytes = try descriptor.content(limit: maximumSize) }
    } catch {
      throw readError(error)
    }
    SecretRedactor.addKnownPath(path)
    guard status.type == .regular else {
      throw ConfigurationError(given: given, problem: "is not a regular file", remedy: defaultRemedy)
    }
    let isPrivate = status.permissions.isDisjoint(with: .otherReadWrite)
    // A certificate is no secret.
    guard isPrivate || kind == .certificates else {
      throw ConfigurationError(
        given: given, problem: "every user of this machine may read or change it",
        remedy: "run chmod o= on it, and make new \(kind.rawValue)")
    }
    guard bytes.count < maximumSize else {
      throw ConfigurationError(
        given: given, problem: "is too large (\(maximumSize) bytes or more)",
        remedy: "remove unused \(kind.rawValue)")
    }
    guard let text = TextFile.text(from: bytes) else {
      let format = kind == .tokens || kind == .keys ? "" : ", in PEM format"
      throw ConfigurationError(given: given, problem: TextFile.problem, remedy: TextFile.remedy + format)
    }
    return Content(file: self, text: text)
  }
}

/// The options that name a node's secret files.
struct SecretSettings: Sendable {
  var directory: SecretsDirectory?
  var tokens: SecretFile?
  var keys: SecretFile?
}
