// Authenticates the notifies that members send over HTTP.
//
// A signature has no timestamp. Anybody who records a notify can send it again, but merging a stamp twice changes
// nothing, and a cluster that starts over with its first value needs a new key (see `SECURITY.md`). Rejected: a time in
// the signature, because nodes whose clocks differ by days work together.

import Crypto
package import UnumCore
import UnumText

/// Signs notifies, and checks those of others.
package struct NotifySignatures: Equatable, Sendable {
  /// The request header that carries a signature.
  package static let field = "Unum-Signature"

  private let keys: [SymmetricKey]
  /// Whether to refuse notifies without a signature.
  package let areRequired: Bool

  package init(_ ring: KeyRing<ClusterKey>, cluster: String) {
    let cluster = Hash.of(cluster)
    keys = ring.keys.map { $0.derived(for: "unum notify 1", cluster: cluster) }
    areRequired = ring.mode == .require
  }

  /// The value of the field.
  package func signature(of stamp: Stamp, _ lineage: Lineage, by notifier: String) -> String {
    let code = HMAC<SHA256>.authenticationCode(
      for: NotifySignatures.message(stamp, lineage, notifier), using: keys[0])
    return Base64.text(Array(code))
  }

  /// Whether a member with one of our keys has signed exactly this.
  package func accept(_ text: String, for stamp: Stamp, _ lineage: Lineage, by notifier: String) -> Bool {
    guard let code = Base64.bytes(Array(text.utf8.prefix(64))) else { return false }
    let message = NotifySignatures.message(stamp, lineage, notifier)
    return keys.contains { HMAC<SHA256>.isValidAuthenticationCode(code, authenticating: message, using: $0) }
  }

  /// All numbers have a fixed length, so no two notifies have the same bytes. No timer runs for 0 ms, so that stands
  /// for none.
  private static func message(_ stamp: Stamp, _ lineage: Lineage, _ notifier: String) -> [UInt8] {
    let numbers = [stamp.generation, UInt64(bitPattern: stamp.value), lineage.recent, lineage.older]
    let timer = [UInt64(stamp.timer?.milliseconds ?? 0), UInt64(bitPattern: stamp.timer?.then ?? 0)]
    return (numbers + timer).flatMap(\.bigEndianBytes) + Array(notifier.utf8)
  }
}
