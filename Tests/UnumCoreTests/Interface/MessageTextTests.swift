// Datagrams in words, as a trace shows them.

import Testing

@testable import UnumCore

@Suite struct MessageTextTests {
  @Test func `a trace shows whether a page is the last`() {
    #expect(Peer(1).message(.page(more: true)).inWords.hasSuffix("; more follows"))
    #expect(Peer(1).message(.page(more: false)).inWords.hasSuffix("; that is all"))
  }
}
