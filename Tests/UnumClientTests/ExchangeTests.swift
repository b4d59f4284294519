// How one request reports its timeouts.

import AsyncHTTPClient
import NIOCore
import NIOPosix
import TestHelpers
import Testing

@testable import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ExchangeTests {
  /// The failure of a request to a node that never responds to the TLS handshake.
  private func failure(of request: ClientRequest, timeout: Duration, httpClientTimeout: Duration) async throws
    -> NodeError?
  {
    let node = try await FakeNode(.hold(""))
    let endpoint = try Endpoint("https://\(node.address)")
    let pool = ConnectionPool(HTTPClient.Configuration(certificateVerification: .none), on: FakeNode.loop.next())
    let client = pool.client(for: endpoint, trusting: nil, connectTime: httpClientTimeout)
    defer { withExtendedLifetime(node) {} }
    return await withCheckedContinuation { continuation in
      let exchange = Exchange(
        endpoint, request, connectTime: timeout, timeout: timeout, onPart: { _ in },
        onEnd: { continuation.resume(returning: $0) })
      _ = exchange.start(token: nil, with: client, on: FakeNode.loop.next())
    }
  }

  /// The error always names the exchange's timeout. Outside of this test, the HTTP client's timeout is the longer one.
  @Test(arguments: [(Duration.milliseconds(1), Duration.longerThanAnyTest), (.longerThanAnyTest, .milliseconds(1))])
  func `both the exchange's and the HTTP client's timeout are reported as silence`(
    timeout: Duration, httpClientTimeout: Duration
  ) async throws {
    let failure = try await failure(of: ClientRequest("get"), timeout: timeout, httpClientTimeout: httpClientTimeout)
    #expect(failure?.cause == .silence(timeout))
    #expect(failure?.wasSent == false)
  }

  @Test func `a handshake's own timeout overrides the request's`() async throws {
    var request = ClientRequest("watch")
    request.handshakeTime = .milliseconds(20)

    let failure = try await failure(of: request, timeout: .milliseconds(1), httpClientTimeout: .longerThanAnyTest)

    #expect(failure?.cause == .silence(.milliseconds(20)))
  }
}
