// Encrypted notifies: any bytes as a body, as a change to a body, and as a plaintext from a member that has the key.

import UnumCore

@testable import Unum

/// The fuzz target `notify`.
enum NotifyBodyTarget {
  /// Every encrypted body of a member has this size, so that the size reveals nothing.
  private static let bodySize = 172
  /// A body of 0.1.0 lacks the identity and the mark.
  private static let sizeWithoutProvenance = 167

  static func run(_ bytes: [UInt8]) throws(BrokenRule) {
    guard let key = ClusterKey(Array(repeating: 7, count: ClusterKey.size)), let ring = KeyRing([key]),
      var body = NotifyBody.encrypt(bytes, with: key, cluster: Hash.of("unum"))
    else { throw BrokenRule("a plaintext cannot be encrypted") }
    let keys = NotifyKeys(ring, cluster: "unum")

    try expect(keys.decrypt(bytes) == nil, "an invented body passed")
    let clusterHash = body.prefix(8)
    try expect(keys.decrypt(clusterHash + bytes) == nil, "an invented body with a real prefix passed")

    // Decryption also decodes, so both sides are nil unless the bytes are a valid plaintext.
    let decrypted = keys.decrypt(body)
    try expect(decrypted == NotifyBody.decode(bytes), "encryption changed a plaintext")
    guard let notify = decrypted else { return }
    try checkRoundTrip(of: notify, keys)

    let offset = Int(bytes.last ?? 0) % body.count
    try expect(keys.decrypt(Array(body[..<offset])) == nil, "a truncated body passed")
    body[offset] ^= 1
    try expect(keys.decrypt(body) == nil, "a changed body passed")
  }

  private static func checkRoundTrip(of notify: NotifyContent, _ keys: NotifyKeys) throws(BrokenRule) {
    let body = keys.encrypt(notify) ?? []
    let size = notify.provenance == nil ? sizeWithoutProvenance : bodySize
    try expect(body.count == size, "a body of \(body.count) bytes reveals something by its size")
    guard let again = keys.decrypt(body), again == notify else { throw BrokenRule("\(notify) came back changed") }
  }
}
