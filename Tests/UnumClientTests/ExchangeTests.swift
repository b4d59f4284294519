// How one request reports its timeouts.

import AsyncHTTPClient
import NIOCore
import NIOPosix
import TestHelpers
import Testing

@testable import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ExchangeTests {
  @Test(arguments: [(Duration.milliseconds(1), Duration.seconds(3600)), (.seconds(3600), .milliseconds(1))])
  func `our timeout and the HTTP client's are both silence`(ours: Duration, ofHTTPClient: Duration) async throws {
    // This node never answers a TLS handshake.
    let node = try await FakeNode(.hold(""))
    let endpoint = try Endpoint("https://\(node.address)")
    let pool = ConnectionPool(HTTPClient.Configuration(certificateVerification: .none), on: FakeNode.loop)
    let client = pool.client(trusting: nil, connectTime: ofHTTPClient)
    let failure: NodeError? = await withCheckedContinuation { result in
      let exchange = Exchange(
        endpoint, ClientRequest("get"), connectTime: ours, time: ours, take: { _ in },
        end: { result.resume(returning: $0) })
      _ = exchange.start(token: nil, with: client, on: FakeNode.loop.next())
    }
    #expect(failure?.cause == .silence(ours))
    #expect(failure?.wasSent == false)
    withExtendedLifetime(node) {}
  }
}
