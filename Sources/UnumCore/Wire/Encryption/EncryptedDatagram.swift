// The format of an encrypted datagram.
//
//   offset  size
//        0    10  the clear header of every datagram (see `Wire`), with bit 0 of its flags set
//       10     8  which key of the cluster (`KeyID`)
//       18    16  boot id: random, from the start of the sender's process
//       34     8  counter: how many datagrams the process has encrypted, this one included
//       42     4  salt: random
//       46     n  the body, encrypted; without its checksum, which the tag replaces
//     46+n    16  the tag, which also covers the first 46 bytes
//
// That is 48 bytes more than the plain datagram. The key is derived from the cluster's key and the boot id, and the
// nonce is counter and salt. So two processes never share a key, and a process never repeats a nonce. The salt protects
// a process whose machine is copied or restored: its counter repeats, but the system's randomness does not. Random
// nonces alone would not do: 96 bits are too few for years of encrypting under one key.
//
// The derivation also uses the cluster hash, which the receiver takes from the datagram's header. So a node can decrypt
// datagrams of another cluster that has the same key. If a member's cluster name is mistyped, we can thus tell that
// member what is wrong.

/// The layout of an encrypted datagram, and the functions that read and write it.
package enum EncryptedDatagram {
  private static let keyIDOffset = Wire.headerSize
  private static let bootOffset = keyIDOffset + 8
  private static let counterOffset = bootOffset + 16
  static let saltOffset = counterOffset + 8
  package static let bodyOffset = saltOffset + 4
  /// The size of the nonce: the counter and the salt, right in front of the body.
  package static let nonceSize = bodyOffset - counterOffset
  package static let tagSize = 16
  /// The size of the shortest encrypted datagram: a header with no body.
  package static let minimumSize = bodyOffset + tagSize

  /// Whether these bytes claim to be an encrypted datagram.
  package static func isEncrypted(_ bytes: [UInt8]) -> Bool {
    bytes.count >= Wire.headerSize && bytes[Header.flagsOffset] & Wire.encryptedFlag != 0
  }

  /// The first `bodyOffset` bytes of the encrypted datagram, with capacity reserved for the rest.
  static func header(of plain: [UInt8], _ id: KeyID, _ boot: BootID, counter: UInt64, salt: UInt32) -> [UInt8] {
    var header: [UInt8] = []
    header.reserveCapacity(plain.count - Wire.headerSize + minimumSize)
    header += plain[..<Wire.headerSize]
    header[Header.flagsOffset] |= Wire.encryptedFlag
    for number in [id.number, boot.high, boot.low, counter] { put(number, into: &header) }
    put(salt, into: &header)
    return header
  }

  /// Every plain datagram has a checksum, except the short response to an incompatible node (`Header.response(to:)`).
  private static func needsChecksum(_ plain: [UInt8]) -> Bool { plain.count > Wire.incompatibleResponseSize }

  /// The bytes to encrypt: all but the header and the checksum.
  static func plaintext(of plain: [UInt8]) -> ArraySlice<UInt8> {
    var end = plain.count
    if needsChecksum(plain) { end -= Wire.checksumSize }
    return plain[Wire.headerSize..<end]
  }

  /// Decrypts a datagram, and restores its header and checksum; nil if this key did not encrypt it.
  static func decrypt(_ encrypted: [UInt8], with key: any ProcessKey) -> [UInt8]? {
    var plain: [UInt8] = []
    plain.reserveCapacity(encrypted.count - minimumSize + Wire.headerSize + Wire.checksumSize)
    plain += encrypted[..<Wire.headerSize]
    plain[Header.flagsOffset] &= ~Wire.encryptedFlag
    guard key.decrypt(encrypted, into: &plain) else { return nil }
    if needsChecksum(plain) { put(Checksum.crc32c(plain[...]), into: &plain) }
    return plain
  }

  static func keyID(in encrypted: [UInt8]) -> KeyID { KeyID(encrypted.integer(at: keyIDOffset)) }

  static func boot(in encrypted: [UInt8]) -> BootID {
    BootID(high: encrypted.integer(at: bootOffset), low: encrypted.integer(at: bootOffset + 8))
  }

  static func counter(in encrypted: [UInt8]) -> UInt64 { encrypted.integer(at: counterOffset) }

  /// Appends a number in big-endian order.
  private static func put(_ number: some FixedWidthInteger, into bytes: inout [UInt8]) {
    for shift in stride(from: number.bitWidth - 8, through: 0, by: -8) {
      bytes.append(UInt8(truncatingIfNeeded: number >> shift))
    }
  }
}
