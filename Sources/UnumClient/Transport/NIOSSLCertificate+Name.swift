// The part of a certificate's check that NIOSSL lacks: a DNS name must match a DNS name (RFC 9525, section 6).
//
// NIOSSL (as of 2.37) also accepts a certificate for the IP address that it has connected to. Whoever controls the name
// service could then lead us to any host that has a trusted certificate for its own address.

import NIOSSL

extension NIOSSLCertificate {
  /// Whether NIOSSL has accepted this certificate for the name only because of an IP address in it.
  func hasOnlyMatchedAddress(of name: String) -> Bool {
    let entries = _subjectAlternativeNames()
    guard entries.contains(where: { $0.nameType == .ipAddress }) else { return false }
    let dnsNames = entries.filter { $0.nameType == .dnsName }
    return !dnsNames.contains { Self.pattern($0.contents, matches: name) }
  }

  /// Whether a certificate's DNS name stands for this name. A wildcard must be the whole first label, and stands for
  /// exactly one label.
  static func pattern(_ pattern: some Collection<UInt8>, matches name: String) -> Bool {
    let patternLabels = labels(of: pattern)
    let nameLabels = labels(of: name.utf8)
    let hasWildcard = patternLabels.count > 1 && patternLabels.first == [UInt8(ascii: "*")]
    guard hasWildcard else { return patternLabels == nameLabels }
    return patternLabels.dropFirst() == nameLabels.dropFirst()
  }

  /// The labels in lower case, without the root's. They stay bytes, because `String` equates some other letters with
  /// those of ASCII.
  private static func labels(of name: some Collection<UInt8>) -> [ArraySlice<UInt8>] {
    let dot = UInt8(ascii: ".")
    let capitals = UInt8(ascii: "A")...UInt8(ascii: "Z")
    let caseOffset = UInt8(ascii: "a") - UInt8(ascii: "A")
    var bytes = name.map { capitals.contains($0) ? $0 + caseOffset : $0 }
    if bytes.last == dot { bytes.removeLast() }
    return bytes.split(separator: dot, omittingEmptySubsequences: false)
  }
}
