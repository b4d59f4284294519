// What happens to a client's connections when its certificate authorities are replaced.

import AsyncHTTPClient
import NIOCore
import TestHelpers
import Testing
import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct AuthoritiesTests {
  /// A certificate that is only parsed, so its dates do not matter.
  private let certificate = """
    -----BEGIN CERTIFICATE-----
    MIHSMIGFAhQC24MA3Ct/5bJT6+KPgHniZQMBpjAFBgMrZXAwDDEKMAgGA1UEAwwB
    YTAeFw0yNjEyMzAxNDA2MDlaFw0yNzAxMjkxNDA2MDlaMAwxCjAIBgNVBAMMAWEw
    KjAFBgMrZXADIQBHAou3ksvYC5bikCR+Hp3TyBDNxzoXGv3vIKKOKWV89zAFBgMr
    ZXADQQBavRvDvYRaNY5cmq8QoTGVculO//fSUXNhDeq8lPFvXkiIIeX1APhxNqkm
    bNzso2U4ElziOdI9EMpQkl5kFokL
    -----END CERTIFICATE-----
    """

  @Test(arguments: ["127.0.0.1", "localhost"])
  func `the connections of old authorities are closed`(host: String) async throws {
    let body = #"{"generation":1,"value":5}"#
    let head = "HTTP/1.1 200 X\r\nUnum-State: ready\r\nUnum-Cluster: a\r\nContent-Length: \(body.utf8.count)\r\n\r\n"
    // Neither the node nor an idle timeout closes a connection, so only the replacement can.
    let node = try await FakeNode(host: "127.0.0.1") { _ in .hold(head + body) }
    let client = try client(node.address.replacing("127.0.0.1", with: host)) {
      $0.http.connectionPool.idleTimeout = TimeAmount(Duration.longerThanAnyTest)
    }
    #expect(try await client.read().value == 5)

    try client.replaceAuthorities(with: certificate)

    #expect(try await client.read().value == 5)
    await node.waitForClosedConnections(1)
    #expect(try await client.read().value == 5)
    #expect(node.requests.count == 3)
  }
}
