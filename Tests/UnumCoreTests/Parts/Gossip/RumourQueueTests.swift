// Which rumours are piggybacked on a datagram, and how often each is sent.

import Testing

@testable import UnumCore

struct RumourQueueTests {
  private static func claim(_ number: Int) -> Rumour {
    Rumour(address: Peer(number).address, incarnation: 1, state: .alive)
  }

  /// Takes the rumours for a datagram that holds `room` records, and returns their peer numbers.
  /// - Parameter stale: the peers whose rumours are outdated.
  private static func take(
    _ rumours: inout RumourQueue, room: Int = 100, transmissions: Int = 3, stale: Set<Int> = []
  ) -> [Int] {
    var roomLeft = room
    let records = rumours.take(
      transmissions: transmissions,
      record: { claim in
        let number = claim.address.peerNumber
        return stale.contains(number) ? nil : Peer(number).record()
      },
      fits: { _ in
        roomLeft -= 1
        return roomLeft >= 0
      })
    return records.map { $0.address.peerNumber }
  }

  private static func rumours(_ numbers: ClosedRange<Int>, limit: Int = 1000) -> RumourQueue {
    var rumours = RumourQueue()
    for number in numbers { rumours.add(claim(number), limit: limit) }
    return rumours
  }

  @Test func `each rumour is sent as often as asked and then no more`() {
    for transmissions in 1...5 {
      var rumours = Self.rumours(1...3)
      for _ in 0..<transmissions { #expect(Self.take(&rumours, transmissions: transmissions) == [1, 2, 3]) }
      #expect(Self.take(&rumours, transmissions: transmissions) == [])
      #expect(rumours.count == 0)
    }
  }

  @Test func `the least-sent rumours go first`() {
    var rumours = Self.rumours(1...4)
    #expect(Self.take(&rumours, room: 2) == [1, 2])
    #expect(Self.take(&rumours, room: 2) == [3, 4])
    #expect(Self.take(&rumours, room: 3) == [1, 2, 3])

    rumours.add(Self.claim(5), limit: 1000)
    #expect(Self.take(&rumours, room: 2) == [5, 4])
  }

  @Test func `every rumour has its turn, however few fit`() {
    var rumours = Self.rumours(1...9)
    // Nine rumours are sent three times each.
    let sent = (0..<27).flatMap { _ in Self.take(&rumours, room: 1) }
    for number in 1...9 { #expect(sent.count { $0 == number } == 3) }
  }

  @Test func `an outdated claim is dropped instead of sent`() {
    var rumours = Self.rumours(1...3)
    #expect(Self.take(&rumours, stale: [2]) == [1, 3])
    #expect(rumours.count == 2)
    #expect(Self.take(&rumours) == [1, 3])
  }

  @Test func `a datagram without room sends nothing and loses nothing`() {
    var rumours = Self.rumours(1...3)
    #expect(Self.take(&rumours, room: 0) == [])
    #expect(rumours.count == 3)
  }

  @Test func `when there are too many rumours, the most-sent are dropped`() {
    var rumours = Self.rumours(1...3, limit: 3)
    #expect(Self.take(&rumours, room: 1) == [1])

    rumours.add(Self.claim(4), limit: 3)
    #expect(rumours.count == 3)
    #expect(Self.take(&rumours) == [2, 3, 4])
  }

  @Test func `the number of transmissions grows with the logarithm of the cluster`() {
    // 2 * ceil(log2(n + 1)) for a cluster of n with the node itself.
    for (peers, expected) in [(1, 4), (2, 4), (3, 6), (6, 6), (7, 8), (14, 8), (15, 10)] {
      var fixture = NodeFixture { $0.pushes = [] }
      fixture.join(Peer.numbered(1...peers), responding: false)
      fixture.node.gossip.rumours = RumourQueue()
      let peer = Peer(1)
      fixture.node.gossip.rumours.add(
        Rumour(address: peer.address, incarnation: peer.incarnation, state: .alive), limit: 100)
      // Pushes are off, so only the acks for these pings carry the rumour.
      var sent = 0
      for _ in 0..<30 {
        sent += fixture.receivePing(from: peer, nonce: 9).rumours(about: peer.address).count
      }
      #expect(sent == expected, "\(peers) peers")
    }
  }
}
