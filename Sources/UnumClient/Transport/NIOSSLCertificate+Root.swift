// Whether a certificate is a root. NIOSSL does not expose the issuer, so we find it in the DER encoding.

import NIOSSL

extension NIOSSLCertificate {
  /// The DER tag of the optional first field, the version.
  private static let versionTag: UInt8 = 0xA0

  /// Whether the certificate names itself as its issuer, as a self-signed one does.
  var isSelfIssued: Bool {
    guard var bytes = try? toDERBytes()[...], var certificate = bytes.popDERContents(),
      var fields = certificate.popDERContents()
    else { return false }
    if fields.first == Self.versionTag { _ = fields.popDERContents() }
    // RFC 5280, section 4.1, gives the order of the fields.
    _ = fields.popDERContents()  // serial number
    _ = fields.popDERContents()  // signature algorithm
    let issuer = fields.popDERContents()
    _ = fields.popDERContents()  // validity
    let subject = fields.popDERContents()
    return issuer == subject
  }
}

extension ArraySlice<UInt8> {
  /// Removes one element (tag, length and contents), and returns its contents.
  fileprivate mutating func popDERContents() -> ArraySlice<UInt8>? {
    guard popFirst() != nil, let firstLengthByte = popFirst() else { return nil }
    var length = Int(firstLengthByte)
    // In the long form, the low seven bits say how many bytes hold the length.
    if firstLengthByte >= 0x80 {
      let byteCount = Int(firstLengthByte & 0x7F)
      length = prefix(byteCount).reduce(0) { $0 << 8 | Int($1) }
      self = dropFirst(byteCount)
    }
    guard (0...count).contains(length) else { return nil }
    defer { removeFirst(length) }
    return prefix(length)
  }
}
