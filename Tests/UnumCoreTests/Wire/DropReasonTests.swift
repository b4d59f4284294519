// The reasons to drop a datagram.

import Testing

@testable import UnumCore

struct DropReasonTests {
  @Test func `each reason to drop a datagram has a counter of its own`() {
    #expect(DropReason.allCases.map(\.index) == Array(DropReason.allCases.indices))
  }
}
