// The time that a write carries, so that a node can refuse it if it arrives late.

import TestHelpers
import Testing

@testable import UnumClient

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct SendingTimeTests {
  private static let field = "Unum-Sent: "

  private var microsecondsNow: Int { Int(Date().timeIntervalSince1970 * 1e6) }

  @Test func `a write says when it was sent, in microseconds`() async throws {
    let node = try await FakeNode(.value(5))
    let before = microsecondsNow

    try await client(node.address).set(5)

    let line = try #require(node.requests.last?.split(separator: "\r\n").first { $0.hasPrefix(Self.field) })
    let sentAt = try #require(Int(line.dropFirst(Self.field.count)))
    #expect((before...microsecondsNow).contains(sentAt))
  }

  @Test func `a write that is refused as late is repeated without its time, and the next has one again`() async throws {
    let node = try await FakeNode { $0.contains(Self.field) ? .problem(503, "stalled") : .value(5) }
    let client = try client(node.address)

    try await client.set(5)
    try await client.set(5)

    #expect(node.requests.map { $0.contains(Self.field) } == [true, false, true, false])
  }
}
