// The HTTP client under a `ClusterClient`, set up so that no failure outlives its request. It closes when released.
//
// Rejected: the caller's `HTTPClient`, or the shared one. By default it retries a failed connection with a back-off of
// up to a minute, and later requests wait for that although the node is back.

import AsyncHTTPClient
import Dispatch
import NIOCore
import NIOSSL

final class ConnectionPool: Sendable {
  let client: HTTPClient
  let configuration: HTTPClient.Configuration

  /// All signature algorithms that a node can use. BoringSSL's default leaves out P-521 and Ed25519.
  private static let signatures: [SignatureAlgorithm] = [
    .ecdsaSecp256R1Sha256, .ecdsaSecp384R1Sha384, .ecdsaSecp521R1Sha512, .ed25519, .rsaPssRsaeSha256, .rsaPssRsaeSha384,
    .rsaPssRsaeSha512, .rsaPkcs1Sha256, .rsaPkcs1Sha384, .rsaPkcs1Sha512,
  ]

  convenience init(_ given: HTTPClient.Configuration, connectTime: Duration, on group: any EventLoopGroup) {
    var configuration = given
    configuration.connectionPool.retryConnectionEstablishment = false
    // End a connection attempt with its request, or the next request would wait while the kernel repeats its SYN at
    // growing intervals. The margin lets the exchange's own deadline come first.
    configuration.timeout.connect = TimeAmount(connectTime) + .milliseconds(250)
    // Each exchange has a deadline of its own.
    configuration.timeout.read = nil
    var tls = given.tlsConfiguration ?? .makeClientConfiguration()
    tls.verifySignatureAlgorithms = tls.verifySignatureAlgorithms ?? Self.signatures
    configuration.tlsConfiguration = tls
    self.init(exactly: configuration, on: group)
  }

  private init(exactly configuration: HTTPClient.Configuration, on group: any EventLoopGroup) {
    self.configuration = configuration
    client = HTTPClient(eventLoopGroup: group, configuration: configuration)
  }

  deinit { client.shutdown(queue: .global()) { _ in } }

  /// A pool that reaches this host at one of its addresses. Requests and certificates still have the host's name.
  func pinning(_ host: String, to ip: String) -> ConnectionPool {
    var configuration = configuration
    configuration.dnsOverride[host] = ip
    return ConnectionPool(exactly: configuration, on: client.eventLoopGroup)
  }

  /// Whether this machine's resolver decides where the host is, and not a proxy or the configuration.
  func resolves(_ host: String) -> Bool { configuration.proxy == nil && configuration.dnsOverride[host] == nil }
}
