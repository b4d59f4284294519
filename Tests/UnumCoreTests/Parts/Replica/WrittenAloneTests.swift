// A stamp that was written alone is *marked*, and replaces no written stamp. The disk sets the mark at a start.
//
// No node here has an identity, so the mark alone keeps them apart.

import Testing

@testable import UnumCore

struct WrittenAloneTests {
  private static let mark = Provenance(isWrittenAlone: true)
  private static let carrier = Peer(2).holding(.laterWrite).marked
  private static let timed = Stamp.timed(generation: 20, value: 1, seconds: 10, then: 0)
  private static let names = [Settings.defaultCluster, "shop"]

  private static func ready(holding stamp: Stamp, _ provenance: Provenance = Provenance(), cluster: String = "shop")
    -> NodeFixture
  {
    var fixture = NodeFixture(restored: stamp, provenance: provenance) { $0.cluster = cluster }
    fixture.advance(by: .seconds(2))
    return fixture
  }

  @Test(arguments: names) func `the holder of an earlier write refuses a marked stamp`(cluster: String) {
    var fixture = Self.ready(holding: .earlierWrite, cluster: cluster)

    #expect(fixture.receiveJoin(from: Self.carrier).refuse(Self.carrier))
    #expect(fixture.receivePost(from: Self.carrier).results == [.otherCluster])
    #expect(fixture.node.stamp == .earlierWrite)
  }

  @Test(arguments: names) func `the holder of a marked stamp refuses the holder of an earlier write`(cluster: String) {
    var fixture = Self.ready(holding: .laterWrite, Self.mark, cluster: cluster)
    let other = Peer(2).holding(.earlierWrite)

    #expect(fixture.receiveJoin(from: other).refuse(other))
    #expect(fixture.receivePost(from: other).results == [.otherCluster])
  }

  @Test(arguments: [Peer(2), Peer(2).holding(.laterWrite), carrier, Peer(2).withholding])
  func `the holder of a marked stamp admits unwritten nodes, and those that may hold the same stamp`(peer: Peer) {
    var fixture = Self.ready(holding: .laterWrite, Self.mark)

    fixture.join([peer])

    #expect(fixture.member(peer)?.status == .alive)
    #expect(fixture.statedProvenance == Self.mark)
  }

  @Test(arguments: [Stamp.earlierWrite, .laterWrite])
  func `the holder of a later or the same write admits a marked node, and takes no mark`(markedStamp: Stamp) {
    var fixture = Self.ready(holding: .laterWrite)
    let peer = Peer(2).holding(markedStamp).marked

    fixture.join([peer])

    #expect(fixture.member(peer)?.status == .alive)
    #expect(fixture.statedProvenance == Provenance())
  }

  /// Otherwise an empty neighbour would carry the value in.
  @Test(arguments: [false, true])
  func `an unwritten node takes the mark with the stamp, stores both, and passes both on`(byPost: Bool) {
    var fixture = NodeFixture { $0.hasDisk = true }
    let other = Peer(3).holding(.earlierWrite)
    if byPost { fixture.receiveJoin(from: Self.carrier.withUnknownCookie) }

    let effects = byPost ? fixture.receivePost(from: Self.carrier) : fixture.join([Self.carrier])
    #expect(effects.stores == [.store(.laterWrite, provenance: Self.mark)])
    _ = fixture.handle(.stored)

    #expect(fixture.statedProvenance == Self.mark)
    #expect(fixture.receiveJoin(from: other).refuse(other))
    fixture.join([Peer(4)])
    #expect(fixture.advance(by: .seconds(30)).postedProvenances.last == Self.mark)
  }

  @Test(arguments: [false, true]) func `the mark covers the end of a timed write`(isFromMember: Bool) {
    var fixture = isFromMember ? Self.ready(holding: .initial) : Self.ready(holding: Self.timed, Self.mark)
    if isFromMember {
      fixture.receiveJoin(from: Self.carrier.withUnknownCookie)
      fixture.receivePost(from: Peer(3).holding(Self.timed).marked)
    }
    let other = Peer(2).holding(.earlierWrite)

    fixture.advance(by: .seconds(10))

    #expect(fixture.node.stamp == Self.timed.end)
    #expect(fixture.statedProvenance == Self.mark)
    #expect(fixture.receiveJoin(from: other).refuse(other))
  }

  @Test func `the holder of a marked timed write refuses an earlier write while the timer runs`() {
    var fixture = Self.ready(holding: Self.timed, Self.mark)
    let other = Peer(2).holding(.earlierWrite)

    #expect(fixture.node.stamp == Self.timed)
    #expect(fixture.receiveJoin(from: other).refuse(other))
    #expect(fixture.receivePost(from: other).results == [.otherCluster])
  }

  @Test func `the two halves of one marked timed write admit each other`() throws {
    let end = try #require(Self.timed.end)
    var running = Self.ready(holding: Self.timed, Self.mark)
    var ended = Self.ready(holding: end, Self.mark)

    #expect(ended.receivePost(from: Peer(2).holding(Self.timed).marked).results == [.done(Self.timed)])
    #expect(running.receivePost(from: Peer(2).holding(end).marked).results == [.done(end)])
    #expect(running.statedProvenance == Self.mark)
  }

  @Test func `a later write at the marked node has no mark, and ends the refusal`() {
    var fixture = NodeFixture(restored: .laterWrite, provenance: Self.mark) { $0.hasDisk = true }
    fixture.advance(by: .seconds(2))
    let stamp = fixture.stamp(0)

    #expect(fixture.requestSet(0).stores == [.store(stamp)])
    #expect(fixture.statedProvenance == Self.mark, "others still see the marked stamp")

    _ = fixture.handle(.stored)
    fixture.join([Peer(2).holding(.earlierWrite)])
    #expect(fixture.statedProvenance == Provenance())
    #expect(fixture.member(Peer(2))?.status == .alive)
  }

  @Test func `a later write elsewhere replaces a marked stamp, and ends the mark`() {
    var fixture = Self.ready(holding: .earlierWrite, Self.mark)

    fixture.join([Peer(2).holding(.laterWrite)])

    #expect(fixture.node.stamp == .laterWrite)
    #expect(fixture.statedProvenance == Provenance())
  }
}
