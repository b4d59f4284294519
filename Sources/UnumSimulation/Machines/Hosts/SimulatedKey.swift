// Encryption for simulated nodes: the real code (`UnumCore/Wire/Encryption`) with an insecure toy cipher. Trials test
// who has which key when, and not cryptography.

package import UnumCore

/// A key of a simulated cluster.
package struct SimulatedKey: EncryptionKey {
  package let number: UInt64

  /// The key that trials start with.
  package static let first = SimulatedKey(1)

  package init(_ number: UInt64) { self.number = number }

  package var id: KeyID { KeyID(number) }

  package func processKey(cluster: UInt64, boot: BootID) -> any ProcessKey {
    ToyCipher(key: SecretKey(low: cluster ^ boot.high, high: number ^ (boot.low << 32)))
  }
}

/// The key of one simulated process.
private struct ToyCipher: ProcessKey {
  let key: SecretKey

  func encrypt(_ body: ArraySlice<UInt8>, into datagram: inout [UInt8]) -> Bool {
    let ciphertext = masked(body)
    // So far, `datagram` holds only the header.
    let tag = tag(of: ciphertext[...], header: datagram[...])
    datagram += ciphertext + tag
    return true
  }

  func decrypt(_ datagram: [UInt8], into plain: inout [UInt8]) -> Bool {
    let ciphertext = datagram[EncryptedDatagram.bodyOffset...].dropLast(EncryptedDatagram.tagSize)
    plain += masked(ciphertext)
    let expectedTag = tag(of: ciphertext, header: datagram[..<EncryptedDatagram.bodyOffset])
    return datagram.suffix(EncryptedDatagram.tagSize).elementsEqual(expectedTag)
  }

  /// Scrambles a body, so that a node that mistakes it for a plain one cannot understand it.
  private func masked(_ body: ArraySlice<UInt8>) -> [UInt8] { body.map { $0 ^ 0xA5 } }

  private func tag(of ciphertext: ArraySlice<UInt8>, header: ArraySlice<UInt8>) -> [UInt8] {
    let hashes = [SipHash.hash(of: header, key: key), SipHash.hash(of: ciphertext, key: key)]
    return hashes.flatMap(littleEndianBytes)
  }

  private func littleEndianBytes(of word: UInt64) -> [UInt8] {
    (0..<8).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) }
  }
}
