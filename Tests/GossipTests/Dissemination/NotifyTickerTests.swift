// Which members get a notify over HTTP, and when.

import Testing

@testable import Gossip

@Suite struct NotifyTickerTests {
  @Test func `every two seconds two members and all extra peers are notified over HTTP`() {
    var stage = Stage { $0.notifyPeers = ["one", "two"] }
    stage.join((1...5).map { Peer($0) })
    stage.pass(.seconds(2))
    _ = stage.handle(.setRequested(7, RequestID(1)))
    let line = stage.timeline(.seconds(6)).compactMap { at, effect in
      if case .notify(let target, let stamp, _) = effect { (at: at, target: target, stamp: stamp) } else { nil }
    }
    #expect(line.count == 12)
    #expect(Set(line.map(\.at)).count == 3)
    #expect(line.allSatisfy { $0.stamp == Stamp(generation: 1, value: 7) })
    #expect(line.count { $0.target == .peer(0) } == 3 && line.count { $0.target == .peer(1) } == 3)
    for case .member(let address, let http) in line.map(\.target) { #expect(http == address.with(port: 8080)) }
  }

  @Test func `a member whose port refused is not posted to when its turn to be watched comes`() {
    let context = Stage.settled(4).node.context
    for (hasRefused, seed) in [false, true].flatMap({ hasRefused in (1...9).map { (hasRefused, UInt64($0)) } }) {
      var (ticker, outbox, generator) = (NotifyTicker(at: context.time), Outbox(), Generator(seed: seed))
      if hasRefused { _ = ticker.refused(by: Peer(1).address, context) }
      ticker.advance(.initial, .unknown, watched: Peer(1).address, context, using: &generator, into: &outbox)
      let posted = (0..<outbox.count).compactMap { index -> Address? in
        guard case .effect(.notify(.member(let member, _), _, _)) = outbox[index] else { return nil }
        return member
      }
      #expect(posted.count == 2 && posted.contains(Peer(1).address) != hasRefused, "\(posted)")
    }
  }

  private static func notifies(_ effects: [Effect]) -> Int {
    effects.count { if case .notify = $0 { true } else { false } }
  }

  @Test func `a stamp above the ceiling for notifies is not posted, but still travels by datagram`() {
    var stage = Stage.settled(2)
    let ceiling = Ceiling(wall: stage.now.wall + 10_000_000, released: 0).forStrangers
    var peer = Peer(1)
    for (generation, isPosted) in [(ceiling - 60_000_000, true), (ceiling, false)] {
      peer.stamp = Stamp(generation: generation, value: 1)
      #expect(stage.receive(from: peer).published == [peer.stamp])
      // After this time the clock is well past the first stamp, and has not reached the second.
      let effects = stage.pass(.seconds(5))
      #expect((Self.notifies(effects) > 0) == isPosted, "\(generation)")
      #expect(effects.sent.allSatisfy { $0.message.stamp == peer.stamp })
    }
    #expect(Self.notifies(stage.pass(.seconds(10))) > 0)
  }
}
