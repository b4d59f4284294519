// What follows from the reason of an error, and what an error must not reveal.

import HTTPTypes
import Testing

@testable import Unum
@testable import UnumHTTP

struct RouteErrorTests {
  private let formatter = FailureFormatter(name: "n1", health: nil, configuration: .test())

  @Test func `the OpenAPI document lists each reason under its status`() throws {
    let list = try #require(PageText.openapi.firstMatch(of: /later releases may add more\. (400: [^"]*)\."/)).1

    let documented = list.split(separator: ". ").flatMap { group in
      let words = group.split { ":, ".contains($0) }
      return words.dropFirst().map { "\(words[0]) \($0)" }
    }

    #expect(documented.sorted() == ErrorReason.allCases.map { "\($0.status) \($0.rawValue)" }.sorted())
  }

  @Test(arguments: ErrorReason.allCases)
  func `a reason has the code of the same word, or else refused`(reason: ErrorReason) {
    #expect(reason.code == StoreError.Code(rawValue: reason.rawValue) ?? .refused)
  }

  @Test(arguments: StoreError.Code.allCases)
  func `a code has the reason of the same word, or else not_ready`(code: StoreError.Code) {
    #expect(code.reason == ErrorReason(rawValue: code.rawValue) ?? .notReady)
  }

  @Test(arguments: [
    (ErrorReason.behind, true), (.noQuorum, true), (.checkFailed, false), (.unknown, false), (.otherCluster, false),
  ])
  func `only a transient error has Retry-After`(reason: ErrorReason, isTransient: Bool) {
    let response = RouteResponse(RouteError(reason, "why"), .text)
    #expect(response.headerFields.contains(.retryAfter) == isTransient)
  }

  @Test func `an error has its node only if its cause names it, and only for a client that may read`() {
    let busy = RouteError(formatter.overloaded(.notWritten), of: "n1")
    #expect(RouteResponse(busy, .json).body.contains(#""node":"n1""#))
    #expect(!RouteResponse(busy.withoutDetails, .json).body.contains("n1"))
    #expect(busy.withoutDetails.detail == "Not written: the details need a token for reading.")

    #expect(RouteError(.overflow(current: .initial), of: "n1").node == nil)
  }

  @Test func `no field of an error has a token that the request contained`() {
    let secret = String(repeating: "a1", count: 16)
    var problem = RouteError.badRequest("invalid value unum_\(secret)", remedy: "Leave out unum_\(secret)")

    problem.redactSecrets()

    #expect(!RouteResponse(problem, .json).body.contains(secret))
  }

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
