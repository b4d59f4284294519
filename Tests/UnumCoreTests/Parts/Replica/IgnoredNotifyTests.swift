// A notify reports a stamp, and is no write. Somebody who posts a small generation by hand gets a line in the log.

import Testing

@testable import UnumCore

struct IgnoredNotifyTests {
  private static let byHand = Stamp(generation: 7, value: 0)
  /// A node that has written 1.
  private var fixture = NodeFixture.settled(peers: 1)

  init() { fixture.requestSet(1) }

  @Test mutating func `a notify that loses with a small generation succeeds, and is reported once a minute`() {
    var effects = fixture.receiveNotify(Self.byHand)
    #expect(effects.results == [.done(Self.byHand)])
    #expect(effects.published == [])
    #expect(effects.reports == [.notifyIgnored(Self.byHand)])

    fixture.advance(by: .seconds(60) - .microseconds(1))
    effects = fixture.receiveNotify(Self.byHand)
    #expect(effects.reports == [])

    fixture.advance(by: .microseconds(1))
    effects = fixture.receiveNotify(Self.byHand)
    #expect(effects.reports.contains(.notifyIgnored(Self.byHand)))
  }

  @Test(arguments: [(beforeRelease: 1, isReported: true), (beforeRelease: 0, isReported: false)] as [(UInt64, Bool)])
  mutating func `only a generation before the release is reported`(beforeRelease: UInt64, isReported: Bool) {
    let stamp = Stamp(generation: Settings().released - beforeRelease, value: 0)

    let effects = fixture.receiveNotify(stamp)

    #expect(effects.reports == (isReported ? [.notifyIgnored(stamp)] : []))
  }

  @Test mutating func `a member's notify is not reported, and does not use up the minute`() {
    var effects = fixture.handle(.notified(Self.byHand, by: Peer(1).name, RequestID(2)))
    #expect(effects.reports == [])

    effects = fixture.receiveNotify(Self.byHand)
    #expect(effects.reports == [.notifyIgnored(Self.byHand)])
  }

  @Test func `a notify that wins, or repeats the node's stamp, is not reported and is no write`() {
    var fresh = NodeFixture.settled(peers: 1)

    let effects = fresh.receiveNotify(Self.byHand) + fresh.receiveNotify(Self.byHand)

    #expect(effects.published == [Self.byHand])
    #expect(!effects.reports.contains(.notifyIgnored(Self.byHand)))
    #expect(fresh.status.sets == 0)
  }
}
