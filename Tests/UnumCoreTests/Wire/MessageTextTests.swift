// Datagrams in words, as a trace shows them.

import Testing

@testable import UnumCore

struct MessageTextTests {
  @Test(arguments: [
    (body: Message.Body.ping(target: Peer(2).address), words: "for 10.0.0.2:7946"),
    (body: .pingRequest(target: Peer(2).address, deadline: 9), words: "asks to ping 10.0.0.2:7946"),
    (body: .indirectAck(target: Peer(2).address, incarnation: 9), words: "10.0.0.2:7946 answered"),
    (body: .notice(.unreachable), words: "nobody answers at your address"),
    (body: .notice(.taken), words: "another process answers at your address"),
    (body: .page(more: true), words: "more follows"),
    (body: .page(more: false), words: "that is all"),
  ])
  func `a trace says what a datagram is about`(body: Message.Body, words: String) {
    #expect(Peer(1).message(body).description == "10.0.0.1:7946 holds 42 of generation 0; " + words)
  }

  @Test func `a trace tells a request for a stored copy from a probe`() {
    var ping = Peer(1).message(.ping(target: Peer(2).address))
    ping.wantsStoredCopy = true

    #expect(ping.description.hasSuffix("; wants a stored copy"))
  }
}
