public import UnumCore
import UnumText

/// The secrets with which members encrypt their datagrams and notifies (AES-256-GCM).
public struct ClusterKeys: Sendable {
  package let ring: KeyRing<ClusterKey>

  /// Parses the text of a key file. A node encrypts with the first key, and decrypts with any.
  /// - Parameters:
  ///   - text: a key on each line, as ``generate()`` makes it. Empty lines and those that begin with `#` are skipped.
  ///   - mode: how to treat plain datagrams, unless a line of the text names another mode. By editing that line, an
  ///     operator can turn encryption on step by step while the cluster runs.
  /// - Throws: a ``SecretError`` if a line is not a key, or there is no key.
  public init(text: String, mode: EncryptionMode = .require) throws(SecretError) {
    ring = try ClusterKeys.ring(in: text, mode: mode)
  }

  /// Generates a key with the system's random generator: 32 bytes, in base64.
  public static func generate() -> String { Base64.text(ClusterKey.random()) }

  private static let remedy = "write one key per line, as unum keygen prints it"

  package static func ring(in text: String, mode: EncryptionMode) throws(SecretError) -> KeyRing<ClusterKey> {
    var keys: [ClusterKey] = []
    var namedMode: EncryptionMode?
    for (number, words) in SecretFileParser.lines(in: text) {
      guard words.count == 1 else {
        throw SecretError(problem: "line \(number) is not a single word", remedy: remedy)
      }
      if let named = EncryptionMode(rawValue: words[0]) {
        if let namedMode, namedMode != named {
          throw SecretError(problem: "line \(number) names a second mode", remedy: "keep only one of the two")
        }
        namedMode = named
        continue
      }
      guard let bytes = Base64.bytes(words[0].utf8), let key = ClusterKey(bytes) else {
        throw SecretError(
          problem: "line \(number) is not a key of \(ClusterKey.size) bytes in base64", remedy: remedy)
      }
      guard !keys.contains(key) else {
        throw SecretError(problem: "line \(number) repeats a key", remedy: "leave it out")
      }
      keys.append(key)
    }
    guard let ring = KeyRing(keys, mode: namedMode ?? mode) else {
      throw SecretError(problem: "has no key", remedy: remedy)
    }
    return ring
  }
}
