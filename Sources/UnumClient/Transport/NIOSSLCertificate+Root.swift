// Whether a certificate is a root. NIOSSL does not expose the issuer, so we find it in the DER encoding.

import NIOSSL
import SwiftASN1

extension NIOSSLCertificate {
  /// Positions among the untagged fields of a `TBSCertificate` (RFC 5280, section 4.1).
  private static let issuerIndex = 2
  private static let subjectIndex = 4

  /// Whether the certificate names itself as its issuer, as a self-signed one does.
  var isSelfIssued: Bool {
    guard let certificate = try? DER.parse(toDERBytes()) else { return false }
    guard let signedPart = certificate.children.first else { return false }
    // The optional fields, such as the version, have tags of their own.
    let fields = signedPart.children.filter { $0.identifier.tagClass == .universal }
    guard fields.indices.contains(Self.subjectIndex) else { return false }
    return fields[Self.issuerIndex].encodedBytes == fields[Self.subjectIndex].encodedBytes
  }
}

extension ASN1Node {
  fileprivate var children: [ASN1Node] {
    guard case .constructed(let nodes) = content else { return [] }
    return Array(nodes)
  }
}
