// What a node counts: datagrams, bytes and drops.

import Testing

@testable import UnumCore

struct CountersTests {
  @Test func `datagrams and their bytes are counted by kind and direction`() throws {
    var fixture = NodeFixture()
    fixture.join([Peer(1)], responding: false)
    let before = fixture.status.counters
    let ping = Peer(1).message(.ping(target: Peer(0).address), nonce: 5, digest: fixture.node.context.members.digest)
    let bytes = Wire.encode(ping, cluster: NodeFixture.cluster)
    let sent = fixture.handle(.received(bytes, from: Peer(1).address)).sent
    let after = fixture.status.counters

    try #require(sent.map(\.message.body) == [.ack])
    #expect(after.datagrams(.ping, .received) == before.datagrams(.ping, .received) + 1)
    #expect(after.datagrams(.ack, .sent) == before.datagrams(.ack, .sent) + 1)
    #expect(after.bytesReceived == before.bytesReceived + UInt64(bytes.count))
    #expect(after.bytesSent == before.bytesSent + UInt64(sent[0].size))
  }

  @Test func `counters start at zero`() {
    let counters = NodeFixture().status.counters
    #expect(Message.Kind.allCases.allSatisfy { counters.datagrams($0, .received) == 0 })
    #expect(counters.bytesReceived == 0)
    #expect(counters.bytesSent == 0)
  }

  @Test func `a datagram from an impossible address is counted and dropped`() {
    var fixture = NodeFixture()

    fixture.receive(from: Peer(1), source: Peer(1).address.with(port: 0))

    #expect(fixture.status.counters.dropCount(.address) == 1)
    #expect(fixture.status.counters.datagrams(.gossip, .received) == 1)
  }
}
