// What becomes of a client's connections when its authorities are replaced.

import AsyncHTTPClient
import NIOCore
import NIOPosix
import TestHelpers
import Testing
import UnumClient

@Suite(.timeLimit(.minutes(20))) struct AuthoritiesTests {
  /// It is only parsed, so its dates do not matter.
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
    let head = "HTTP/1.1 200 X\r\nUnum-State: ready\r\nContent-Length: \(body.utf8.count)\r\n\r\n"
    let node = try await FakeNode(host: "127.0.0.1") { _ in .hold(head + body) }
    var configuration = ClusterClient.Configuration(addresses: [node.address.replacing("127.0.0.1", with: host)])
    configuration.timeout = .seconds(90)
    configuration.http.connectionPool.idleTimeout = .hours(1)
    let client = try ClusterClient(configuration: configuration, eventLoopGroup: FakeNode.loop, logger: Log().logger)
    #expect(try await client.read().value == 5)
    try client.replaceAuthorities(with: certificate)
    #expect(try await client.read().value == 5)
    for await _ in node.closings { break }
    #expect(try await client.read().value == 5)
    #expect(node.requests.count == 3)
  }
}
