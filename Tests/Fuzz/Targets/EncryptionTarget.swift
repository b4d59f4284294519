// Secrets: encrypted datagrams that are right, changed or invented, and the fields in which clients send tokens.

import UnumCore

@testable import Unum
@testable import UnumHTTP

private typealias Node = Encryption<ClusterKey>

/// The fuzz target `encryption`.
enum EncryptionTarget {
  /// The first byte says what the others are.
  static func run(_ bytes: [UInt8]) throws(BrokenRule) {
    let rest = Array(bytes.dropFirst())
    switch (bytes.first ?? 0) % 4 {
    case 0: try decryptChanged(rest)
    case 1: try decryptInvented(rest)
    case 2: try encryptAnything(rest)
    default: try checkAuthorization(rest)
    }
  }

  private static func node(_ boot: UInt64) throws(BrokenRule) -> Node {
    guard let key = ClusterKey(Array(repeating: 7, count: ClusterKey.size)), let ring = KeyRing([key]) else {
      throw BrokenRule("32 bytes are no key")
    }
    return Encryption(ring, cluster: FuzzInput.cluster, boot: BootID(high: boot, low: boot))
  }

  /// Each pair of bytes changes one byte of a datagram. It passes only if nothing is left changed.
  private static func decryptChanged(_ changes: [UInt8]) throws(BrokenRule) {
    var sender = try node(1)
    var receiver = try node(2)
    let plain = Wire.framed(Array(repeating: 1, count: 90))
    guard let encrypted = sender.encrypt(plain, salt: 3) else { throw BrokenRule("a datagram cannot be encrypted") }
    var changed = encrypted
    for place in stride(from: 0, to: changes.count - 1, by: 2) {
      changed[Int(changes[place]) % changed.count] ^= changes[place + 1]
    }
    let decrypted = try? receiver.decrypt(changed, isFromHere: false, at: Instant(microseconds: 0))
    try expect(decrypted == (changed == encrypted ? plain : nil), "a changed datagram was accepted")
  }

  /// An attacker's bytes, appended to a prefix of the clear header.
  private static func decryptInvented(_ bytes: [UInt8]) throws(BrokenRule) {
    var sender = try node(1)
    var receiver = try node(2)
    let seen = sender.encrypt(Wire.framed(Array(repeating: 1, count: 90)), salt: 3) ?? []
    let prefix = seen.prefix(Int(bytes.first ?? 0) % EncryptedDatagram.bodyOffset)
    for datagram in [bytes, prefix + bytes] where datagram != seen {
      try expect(
        (try? receiver.decrypt(datagram, isFromHere: false, at: Instant(microseconds: 0))) == nil,
        "an invented datagram passed")
    }
  }

  /// Whatever a node sends comes back. Only a header that stands alone has no checksum.
  private static func encryptAnything(_ body: [UInt8]) throws(BrokenRule) {
    var sender = try node(1)
    var receiver = try node(2)
    let plain = Wire.framed(body.prefix(Wire.maximumPlainSize - Wire.headerSize - Wire.checksumSize))
    // Shorter ones are headers, without a checksum.
    guard plain.count > Wire.incompatibleResponseSize + Wire.checksumSize else { return }
    let encrypted = sender.encrypt(plain, salt: 3) ?? []
    try expect(
      encrypted.count == plain.count + Wire.encryptionOverhead, "\(plain.count) bytes became \(encrypted.count)")
    try expect(
      (try? receiver.decrypt(encrypted, isFromHere: false, at: Instant(microseconds: 0))) == plain,
      "a datagram came back changed")
  }

  /// The value of an Authorization field: only the token itself allows anything.
  private static func checkAuthorization(_ bytes: [UInt8]) throws(BrokenRule) {
    let token = String(repeating: "t", count: AccessToken.minimumLength)
    let rules = AccessRules(tokens: try? AccessTokens(text: "write \(token)\nread r\(token)"), opensNotify: false)
    let field = String(decoding: bytes, as: UTF8.self)
    for field in [field, "Bearer " + field] {
      let words = field.split(separator: " ")
      let isRight = words.count == 2 && words[0].lowercased() == "bearer" && words[1] == token
      try expect(rules.rights([field]).contains(.write) == isRight, "the field \(field) is judged wrongly")
    }
  }
}
