// A forced write does not wait for the others: a node takes it although it still waits for a majority.
// `ClosedPortTests` and `ReachabilityMonitorTests` cover a node whose address is refused.

import Testing

@testable import UnumCore

extension NodeFixture {
  @discardableResult
  fileprivate mutating func force(_ change: Write.Change) -> [Effect] { request(Write(change, isForced: true), id: 99) }
}

struct ForcedWritesTests {
  private let withoutMajority = RequestResult.notReady(.withoutMajority(met: 1, needed: 2))

  /// A node whose start is over, and which has met none of the two others.
  private func waitingForMajority(wall: UInt64 = NodeFixture.wall, hasDisk: Bool = false) -> NodeFixture {
    var fixture = NodeFixture(wall: wall) {
      $0.size = 3
      $0.hasDisk = hasDisk
    }
    fixture.advance(by: .seconds(2))
    return fixture
  }

  @Test func `a node that waits for a majority refuses a plain write, and takes a forced one`() {
    var fixture = waitingForMajority()

    #expect(fixture.requestSet(1).results == [withoutMajority])
    #expect(fixture.force(.set(1)).results == [.done(fixture.stamp(1))])
    #expect(fixture.requestSet(0).published.map(\.value) == [0])
  }

  @Test func `with a silent seed, a forced write waits only for the first three seconds`() {
    var fixture = NodeFixture {
      $0.seeds = ["seed"]
      $0.size = 3
    }
    fixture.resolveSeed(to: [Peer(1).address])

    var effects = fixture.force(.set(1)) + fixture.advance(by: .milliseconds(2999))
    #expect(effects.results == [])

    effects = fixture.advance(by: .milliseconds(1))
    #expect(effects.results == [.done(fixture.stamp(1, in: .seconds(-3)))])
  }

  @Test(arguments: [true, false])
  func `a forced write waits for the first seconds, and ends the node's wait once it is on disk`(hasDisk: Bool) {
    var fixture = NodeFixture {
      $0.size = 3
      $0.hasDisk = hasDisk
    }

    var effects = fixture.force(.set(1))
    effects += fixture.advance(by: fixture.node.settings.firstStampTimeout - .microseconds(1))
    #expect(effects.results == [])

    effects = fixture.advance(by: .microseconds(1))
    if hasDisk {
      #expect(effects.results == [])
      #expect(!fixture.node.lifecycle.gate.isAuthoritative)

      effects = fixture.handle(.stored)
    }
    #expect(effects.results == [.done(fixture.stamp(1, in: .zero - fixture.elapsed))])
    #expect(effects.contains(.publishState(.ready(.cutOff))))
  }

  @Test func `a forced write that the disk refuses does not end the wait`() {
    var fixture = waitingForMajority(hasDisk: true)
    fixture.force(.set(1))

    let effects = fixture.handle(.storeFailed("no room"))

    #expect(effects.results == [.notStored("no room")])
    #expect(!fixture.node.lifecycle.gate.isAuthoritative)
  }

  @Test func `while a node waits, a forced timer needs then`() {
    var fixture = waitingForMajority()

    var effects = fixture.force(.setTimed(1, for: .seconds(5), then: nil))
    #expect(effects.results == [withoutMajority])

    effects = fixture.force(.setTimed(1, for: .seconds(5), then: 0))
    effects += fixture.advance(by: .seconds(5))
    #expect(effects.published.map(\.value) == [1, 0])
  }

  @Test func `while a node waits, an unset clock refuses a forced write`() {
    var fixture = waitingForMajority(wall: 1_000_000)

    var effects = fixture.force(.set(1))
    #expect(effects.results == [withoutMajority])
    #expect(fixture.node.health.clockFault == .unset)

    fixture.wallAtStart = NodeFixture.wall
    effects = fixture.force(.set(1))
    #expect(effects.results == [.done(fixture.stamp(1))])
  }

  @Test func `a forced write counts on from a stamp that is ahead`() {
    var fixture = waitingForMajority()
    let ahead = fixture.stamp(0, in: .seconds(60))
    fixture.receiveNotify(ahead)

    let effects = fixture.force(.set(1))

    #expect(effects.results == [.done(Stamp(generation: ahead.generation + 1, value: 1))])
  }

  @Test func `a forced write is refused while a seed answers in a way that the node cannot understand`() throws {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    let seed = Peer(1).address
    let join = try #require(fixture.resolveSeed(to: [seed]).rawDatagrams(to: seed).first)
    _ = fixture.handle(.received(Header(cluster: Hash.of("another")).response(to: join), from: seed))
    fixture.advance(by: .seconds(4))

    let effects = fixture.force(.set(1))

    #expect(effects.results == [.notReady(try #require(fixture.node.state.unreadyReason))])
    #expect(effects.published == [])
  }

  @Test(arguments: [NodeFixture.wall, 1_000_000], [Write.Change.set(1), .setTimed(1, for: .seconds(5), then: nil)])
  func `on a ready node forcing changes nothing`(wall: UInt64, change: Write.Change) {
    var plain = NodeFixture.withClocks([.zero], wall: wall)
    var forced = plain

    let effects = forced.force(change)

    #expect(effects.published.count == 1)
    #expect(effects == plain.request(Write(change), id: 99))
  }

  @Test func `with voters forcing changes nothing`() {
    var plain = VoterFixture.seated().fixture
    var forced = plain

    let effects = forced.force(.set(1)) + forced.advance(by: .seconds(3))

    #expect(effects.published == [])
    #expect(effects == plain.requestSet(1, id: 99) + plain.advance(by: .seconds(3)))
  }
}
