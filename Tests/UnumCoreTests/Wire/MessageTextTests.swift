// Datagrams in words, as a trace shows them.

import Testing

@testable import UnumCore

struct MessageTextTests {
  @Test(arguments: [
    (Message.Body.ping(target: Peer(2).address), "for 10.0.0.2:7946"),
    (.pingRequest(target: Peer(2).address, deadline: 9), "asks to ping 10.0.0.2:7946"),
    (.indirectAck(target: Peer(2).address, incarnation: 9), "10.0.0.2:7946 answered"),
    (.notice(.unreachable), "nobody answers at your address"),
    (.notice(.taken), "another process answers at your address"),
    (.page(more: true), "more follows"), (.page(more: false), "that is all"),
  ])
  func `a trace says what a datagram is about`(body: Message.Body, words: String) {
    #expect(Peer(1).message(body).description == "10.0.0.1:7946 holds 42 of generation 0; " + words)
  }
}
