// Certificates or a key in PEM format (RFC 7468), prepared for the TLS library.
//
// The library skips a block in silence unless its first line has exactly the usual form. So we remove what editors add,
// and count the certificates, for the caller to check that none was skipped.

package struct PEMText {
  package let bytes: [UInt8]
  /// How many certificates a person would see in the text.
  package let certificateCount: Int

  package init(_ text: String) {
    let lines = TextFile.lines(in: text)
    bytes = Array(lines.joined(separator: "\n").utf8)
    let markers = lines.compactMap(Self.marker)
    certificateCount = max(markers.count { $0 == "BEGIN" }, markers.count { $0 == "END" })
  }

  /// What to say if the library has failed, or has found fewer certificates.
  package var problem: String {
    guard certificateCount > 1 else { return "no certificate can be read from it" }
    return "not all of its \(certificateCount) certificates can be read"
  }

  /// The first word of a line with the label of a certificate, or of a PKCS #7 bundle. Only letters count.
  private static func marker(in line: String) -> Substring? {
    // Base64 has neither spaces nor dashes, so most lines need no closer look.
    guard line.utf8.contains(where: " -".utf8.contains), !line.hasPrefix("#") else { return nil }
    let words = line.split { !$0.isLetter }
    let label = words.dropFirst().joined(separator: " ")
    return ["CERTIFICATE", "TRUSTED CERTIFICATE", "X CERTIFICATE", "PKCS"].contains(label) ? words.first : nil
  }
}
