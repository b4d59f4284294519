// The cluster's keys, implemented with swift-crypto's AES-256-GCM and HKDF-SHA-256 (RFC 5869).

import Crypto
package import UnumCore

/// A secret of 32 bytes that all members share.
package struct ClusterKey: EncryptionKey {
  /// The size of a key in bytes, for AES-256 and HMAC-SHA-256.
  package static let size = 32

  private let secret: SymmetricKey
  package let id: KeyID

  /// Makes a key; nil unless there are exactly `size` bytes.
  package init?(_ bytes: [UInt8]) {
    guard bytes.count == ClusterKey.size else { return nil }
    secret = SymmetricKey(data: bytes)
    let fingerprint = ClusterKey.derive(from: secret, for: "unum key id")
    let leadingWord = unsafe fingerprint.withUnsafeBytes { unsafe $0.loadUnaligned(as: UInt64.self) }
    id = KeyID(UInt64(bigEndian: leadingWord))
  }

  /// The bytes of a new key, from the system's random generator.
  package static func random() -> [UInt8] {
    var system = SystemRandomNumberGenerator()
    return (0..<size).map { _ in UInt8.random(in: 0...255, using: &system) }
  }

  /// Derives a key for one purpose. It reveals neither the cluster's key nor the key for another purpose.
  func derived(for purpose: String, cluster: UInt64, salt: [UInt8] = []) -> SymmetricKey {
    ClusterKey.derive(from: secret, for: "\(purpose) \(cluster)", salt: salt)
  }

  private static func derive(from secret: SymmetricKey, for purpose: String, salt: [UInt8] = []) -> SymmetricKey {
    HKDF<SHA256>.deriveKey(inputKeyMaterial: secret, salt: salt, info: Array(purpose.utf8), outputByteCount: size)
  }
}

extension ClusterKey {
  /// Derives one process's key. The derivation does not depend on the wire version, because nodes of two versions can
  /// share a cluster.
  package func processKey(cluster: UInt64, boot: BootID) -> any ProcessKey {
    let salt = boot.high.bigEndianBytes + boot.low.bigEndianBytes
    return GCMKey(key: derived(for: "unum datagram 1", cluster: cluster, salt: salt))
  }
}

/// The AES-256-GCM key of one process.
private struct GCMKey: ProcessKey {
  let key: SymmetricKey

  func encrypt(_ body: ArraySlice<UInt8>, into datagram: inout [UInt8]) -> Bool {
    guard let nonce = try? AES.GCM.Nonce(data: datagram.suffix(EncryptedDatagram.nonceSize)),
      let combined = try? AES.GCM.seal(body, using: key, nonce: nonce, authenticating: datagram).combined
    else { return false }
    // The header ends with the nonce, and `combined` begins with it. Keep only one copy.
    datagram.removeLast(EncryptedDatagram.nonceSize)
    datagram += combined
    return true
  }

  func decrypt(_ datagram: [UInt8], into plain: inout [UInt8]) -> Bool {
    let bodyOffset = EncryptedDatagram.bodyOffset
    let nonceOffset = bodyOffset - EncryptedDatagram.nonceSize
    guard let box = try? AES.GCM.SealedBox(combined: datagram[nonceOffset...]),
      let body = try? AES.GCM.open(box, using: key, authenticating: datagram[..<bodyOffset])
    else { return false }
    plain += body
    return true
  }
}

extension UInt64 {
  var bigEndianBytes: [UInt8] {
    (0..<8).reversed().map { byteIndex in UInt8(truncatingIfNeeded: self >> (8 * byteIndex)) }
  }
}
