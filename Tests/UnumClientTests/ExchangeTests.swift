// How one request reports its timeouts.

import AsyncHTTPClient
import NIOCore
import NIOPosix
import TestHelpers
import Testing

@testable import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ExchangeTests {
  /// The failure of a request to a node that never responds to the TLS handshake.
  private func failure(of request: ClientRequest, within ours: Duration, ofHTTPClient: Duration) async throws
    -> NodeError?
  {
    let node = try await FakeNode(.hold(""))
    let endpoint = try Endpoint("https://\(node.address)")
    let pool = ConnectionPool(HTTPClient.Configuration(certificateVerification: .none), on: FakeNode.loop)
    let client = pool.client(trusting: nil, connectTime: ofHTTPClient)
    defer { withExtendedLifetime(node) {} }
    return await withCheckedContinuation { result in
      let exchange = Exchange(
        endpoint, request, connectTime: ours, timeout: ours, onPart: { _ in },
        onEnd: { result.resume(returning: $0) })
      _ = exchange.start(token: nil, with: client, on: FakeNode.loop.next())
    }
  }

  /// The error always names our time. Outside of this test, the HTTP client's is the longer one.
  @Test(arguments: [(Duration.milliseconds(1), Duration.unreached), (.unreached, .milliseconds(1))])
  func `our timeout and the HTTP client's are both silence`(ours: Duration, ofHTTPClient: Duration) async throws {
    let failure = try await failure(of: ClientRequest("get"), within: ours, ofHTTPClient: ofHTTPClient)
    #expect(failure?.cause == .silence(ours))
    #expect(failure?.wasSent == false)
  }

  @Test func `a handshake with its own time outlasts the request's timeout`() async throws {
    var request = ClientRequest("watch")
    request.handshakeTime = .milliseconds(20)
    let failure = try await failure(of: request, within: .milliseconds(1), ofHTTPClient: .unreached)
    #expect(failure?.cause == .silence(.milliseconds(20)))
  }
}
