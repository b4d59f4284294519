// The wording of errors that the server makes without asking the node.

import Testing

@testable import UnumHTTP

struct RouteErrorTests {
  @Test func `the error of an interrupted write begins with its outcome, and does not advise If-Match`() {
    let detail = RouteError.interrupted(by: .stopped, hasVoters: false).detail
    #expect(detail.hasPrefix("Outcome unknown: this node is stopping."))
    #expect(!detail.contains("If-Match"))
  }

  @Test func `with voters, the error of an interrupted write advises a condition instead of a read`() {
    let detail = RouteError.interrupted(by: .stopped, hasVoters: true).detail
    #expect(detail.contains("only if it has a condition"))
    #expect(!detail.contains("unum get"))
  }
}
