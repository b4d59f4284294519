// Which names a DNS name in a certificate stands for.

import NIOSSL
import Testing

@testable import UnumClient

struct CertificateNameTests {
  @Test(arguments: [
    ("node1", "node1", true),
    ("Node1.Example.com", "nODE1.example.COM", true),
    ("node1.example.com", "node1.example.com.", true),
    ("*.example.com", "node1.example.com", true),
    ("node1", "node2", false),
    ("node1.example.com", "node1", false),
    ("node1..example.com", "node1.example.com", false),
    ("*.example.com", "example.com", false),
    ("*.example.com", "a.node1.example.com", false),
    ("*.example.com", "node1.example.net", false),
    ("node*.example.com", "node1.example.com", false),
    ("node1.*.com", "node1.example.com", false),
    ("*", "node1", false),
    ("node1\0.example.com", "node1", false),
    ("\u{212A}iel", "kiel", false),
  ])
  func `a name matches itself in any case, or a wildcard for its first label`(
    pattern: String, name: String, matches: Bool
  ) {
    #expect(NIOSSLCertificate.pattern(pattern.utf8, matches: name) == matches)
  }
}
