// Without TLS, a stream first goes without the token, unless an open one at its address has needed that.

import Testing

@testable import UnumClient

final class StreamTableTests {
  private let balancer = try! Endpoint("balancer")
  private var table = StreamTable()

  private func add(to node: Endpoint, as role: StreamTable.Role) -> StreamTable.Stream {
    table.add(to: node, as: role, failureReport: nil)
  }

  private func openStreamThatNeedsToken() {
    let stream = add(to: balancer, as: .followed)
    table[stream.id]?.needsToken = true
    _ = table.establish(stream)
  }

  @Test func `a second stream carries the token at once, and so does the one after it has taken over`() {
    openStreamThatNeedsToken()

    let second = add(to: balancer, as: .candidate)
    #expect(second.needsToken)

    _ = table.establish(second)
    #expect(add(to: balancer, as: .candidate).needsToken)
  }

  @Test func `the need for a token holds only for that address, and ends with its streams`() throws {
    openStreamThatNeedsToken()
    #expect(!add(to: try Endpoint("other"), as: .followed).needsToken)

    _ = table.remove { _ in true }
    #expect(!add(to: balancer, as: .followed).needsToken)
  }

  @Test func `a stream that is open without the token, or is not open yet, gives the token to no other`() {
    let first = add(to: balancer, as: .followed)
    _ = table.establish(first)
    let second = add(to: balancer, as: .candidate)
    #expect(!second.needsToken)

    table[second.id]?.needsToken = true
    #expect(!add(to: balancer, as: .followed).needsToken)
  }

  @Test(arguments: [(cluster: "shop", getsToken: true), (cluster: "staging", getsToken: false)])
  func `a denied stream starts once more, with the token only in the chosen cluster`(cluster: String, getsToken: Bool)
    throws
  {
    _ = add(to: try Endpoint("other"), as: .followed)
    let denied = add(to: balancer, as: .followed)
    table[denied.id]?.denial = NodeHeaders(state: .ready, cluster: cluster)

    #expect(table.releaseDeniedStreams(in: "shop").map(\.needsToken) == [getsToken])
    #expect(table[denied.id]?.needsToken == getsToken)
    #expect(!table.hasDeniedStreams)
  }
}
