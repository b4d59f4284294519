// The text of a file of keys: one per line, in base64.

package import UnumCore

/// Reads the keys from such a file.
package enum KeyFile {
  private static let form = "write one key per line, as unum keygen prints it"

  /// The keys in the text, in order.
  /// - Parameter mode: the mode to use unless a line names another. Such a line is how a running cluster gets its first
  ///   key without a restart, because options cannot change.
  package static func ring(in text: [UInt8], mode: SealMode) throws(SecretProblem) -> KeyRing<ClusterKey> {
    var keys: [ClusterKey] = []
    var mode = mode
    for (number, words) in SecretText.lines(in: text) {
      guard words.count == 1 else { throw SecretProblem(problem: "line \(number) is not a single word", remedy: form) }
      if let named = SealMode(rawValue: String(decoding: words[0], as: UTF8.self)) {
        mode = named
        continue
      }
      guard let key = Base64.bytes(words[0]).flatMap({ ClusterKey($0) }) else {
        throw SecretProblem(problem: "line \(number) is not a key of \(ClusterKey.size) bytes in base64", remedy: form)
      }
      guard !keys.contains(key) else {
        throw SecretProblem(problem: "line \(number) repeats a key", remedy: "leave it out")
      }
      keys.append(key)
    }
    guard let ring = KeyRing(keys, mode: mode) else { throw SecretProblem(problem: "has no key", remedy: form) }
    return ring
  }
}
