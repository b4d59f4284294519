// Fuzzes decryption with valid, modified and invented datagrams, and the check of the Authorization header.

import UnumCore

@testable import Unum
@testable import UnumHTTP

/// The fuzz target `encryption`.
enum EncryptionTarget {
  private static let samplePlaintext = Wire.framed(Array(repeating: 1, count: 90))

  /// The first byte chooses the check, and the others are its input.
  static func run(_ bytes: [UInt8]) throws(BrokenRule) {
    let choice = bytes.first ?? 0
    let rest = Array(bytes.dropFirst())
    switch choice % 4 {
    case 0: try decryptChanged(rest)
    case 1: try decryptInvented(rest)
    case 2: try encryptAnything(rest)
    default: try checkAuthorization(rest)
    }
  }

  /// The encryption of one process. All processes have the same key, and `boot` tells them apart.
  private static func makeEncryption(boot: UInt64) throws(BrokenRule) -> Encryption<ClusterKey> {
    guard let key = ClusterKey(Array(repeating: 7, count: ClusterKey.size)), let ring = KeyRing([key]) else {
      throw BrokenRule("32 bytes were refused as a key")
    }
    return Encryption(ring, cluster: FuzzInput.cluster, boot: BootID(high: boot, low: boot))
  }

  private static func encrypt(_ plaintext: [UInt8]) throws(BrokenRule) -> [UInt8] {
    var sender = try makeEncryption(boot: 1)
    guard let encrypted = sender.encrypt(plaintext, salt: 3) else { throw BrokenRule("a datagram cannot be encrypted") }
    return encrypted
  }

  /// The plaintext that another node reads; nil if that node refuses the datagram.
  private static func decrypt(_ datagram: [UInt8]) throws(BrokenRule) -> [UInt8]? {
    var receiver = try makeEncryption(boot: 2)
    return try? receiver.decrypt(datagram, isFromHere: false, at: Instant(microseconds: 0))
  }

  /// Each pair of bytes is an offset into a datagram and the bits to flip there. The flips may cancel each other.
  private static func decryptChanged(_ changes: [UInt8]) throws(BrokenRule) {
    let encrypted = try encrypt(samplePlaintext)
    var changed = encrypted
    for pair in stride(from: 0, to: changes.count - 1, by: 2) {
      let offset = Int(changes[pair]) % changed.count
      changed[offset] ^= changes[pair + 1]
    }

    let decrypted = try decrypt(changed)
    if changed == encrypted {
      try expect(decrypted == samplePlaintext, "an unchanged datagram was not restored")
    } else {
      try expect(decrypted == nil, "a changed datagram was accepted")
    }
  }

  /// An attacker's bytes, alone and after a part of a real datagram's clear header.
  private static func decryptInvented(_ bytes: [UInt8]) throws(BrokenRule) {
    let real = try encrypt(samplePlaintext)
    let prefixLength = Int(bytes.first ?? 0) % EncryptedDatagram.bodyOffset
    for datagram in [bytes, real.prefix(prefixLength) + bytes] where datagram != real {
      try expect(decrypt(datagram) == nil, "an invented datagram passed")
    }
  }

  /// Any datagram survives encryption and decryption.
  private static func encryptAnything(_ body: [UInt8]) throws(BrokenRule) {
    let plain = Wire.framed(body.prefix(Wire.maximumPlainSize - Wire.headerSize - Wire.checksumSize))
    // The response to an incompatible peer is a bare header without a checksum. Skip what could be taken for one.
    let bareHeaderSize = Wire.incompatibleResponseSize
    guard plain.count > bareHeaderSize + Wire.checksumSize else { return }

    let encrypted = try encrypt(plain)
    let overhead = encrypted.count - plain.count
    try expect(overhead == Wire.encryptionOverhead, "\(plain.count) bytes became \(encrypted.count)")
    try expect(decrypt(encrypted) == plain, "a datagram came back changed")
  }

  /// Takes the bytes as an Authorization header. Only the write token itself may allow writes.
  private static func checkAuthorization(_ bytes: [UInt8]) throws(BrokenRule) {
    let writeToken = String(repeating: "t", count: AccessToken.minimumLength)
    let readToken = "r" + writeToken
    let tokenFile = ["write \(writeToken)", "read \(readToken)"].joined(separator: "\n")
    let rules = AccessRules(tokens: try? AccessTokens(text: tokenFile))
    let text = String(decoding: bytes, as: UTF8.self)
    for field in [text, "Bearer " + text] {
      let words = field.split(separator: " ")
      let hasToken = words.count == 2 && words[0].lowercased() == "bearer" && words[1] == writeToken
      let mayWrite = rules.rights([field]).contains(.write)
      try expect(mayWrite == hasToken, "the field \(field) is judged wrongly")
    }
  }
}
