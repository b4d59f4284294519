// Signs the notifies that this node posts over HTTP, and verifies those of other members.
//
// A signature has no timestamp, because nodes whose clocks differ by days work together. Anybody who records a notify
// can replay it, but merging a stamp twice changes nothing, and a cluster that starts over with its first value needs a
// new key (see `SECURITY.md`).

import Crypto
package import UnumCore
import UnumText

package struct NotifyKeys: Equatable, Sendable {
  /// The request header that carries a signature.
  package static let signatureField = "Unum-Signature"

  private let keys: [SymmetricKey]
  /// Whether to refuse notifies without a signature.
  package let areRequired: Bool

  package init(_ ring: KeyRing<ClusterKey>, cluster: String) {
    let cluster = Hash.of(cluster)
    keys = ring.keys.map { $0.derived(for: "unum notify 1", cluster: cluster) }
    areRequired = ring.mode == .require
  }

  /// Signs a notify with the first key, and returns the header's value.
  package func signature(of stamp: Stamp, _ lineage: Lineage, by notifier: String) -> String {
    let code = HMAC<SHA256>.authenticationCode(
      for: NotifyKeys.message(stamp, lineage, notifier), using: keys[0])
    return Base64.text(Array(code))
  }

  /// Whether `text` is a signature of exactly this notify with one of our keys.
  package func accept(_ text: String, for stamp: Stamp, _ lineage: Lineage, by notifier: String) -> Bool {
    guard let code = Base64.bytes(Array(text.utf8.prefix(64))) else { return false }
    let message = NotifyKeys.message(stamp, lineage, notifier)
    return keys.contains { HMAC<SHA256>.isValidAuthenticationCode(code, authenticating: message, using: $0) }
  }

  /// The bytes to sign. Numbers have a fixed length, so no two notifies have the same bytes. 0 ms stands for no timer.
  private static func message(_ stamp: Stamp, _ lineage: Lineage, _ notifier: String) -> [UInt8] {
    let numbers = [stamp.generation, UInt64(bitPattern: stamp.value), lineage.recent, lineage.older]
    let timer = [UInt64(stamp.timer?.milliseconds ?? 0), UInt64(bitPattern: stamp.timer?.then ?? 0)]
    return (numbers + timer).flatMap(\.bigEndianBytes) + Array(notifier.utf8)
  }
}
