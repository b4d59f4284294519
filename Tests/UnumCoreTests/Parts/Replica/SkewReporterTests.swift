// How a node reports clocks that differ by too much.

import Testing

@testable import UnumCore

struct SkewReporterTests {
  @Test func `a clock that differs is reported more and more rarely`() {
    var reporter = SkewReporter(at: start)
    var reportSeconds: [Int] = []

    for second in 0..<400 {
      var outbox = Outbox()
      let context = Context.withPeers(2, at: .seconds(second))
      reporter.skewDetected(with: Peer(1).address, claimedTime: .max, context, into: &outbox)
      if !outbox.effects.isEmpty { reportSeconds.append(second) }
    }

    #expect(reportSeconds == [0, 10, 30, 70, 150, 310])
  }

  @Test func `a stamp from the future makes a node report how far the clocks differ`() throws {
    var fixture = NodeFixture.settled(peers: 1)
    let lead = Duration.seconds(51 * 365 * 86_400)
    var peer = Peer(1)
    // The node reads such a generation as the sender's clock, in microseconds.
    peer.stamp = Stamp(generation: fixture.now.wall + UInt64(lead.microseconds), value: 1)

    let skews = fixture.receive(from: peer).reportedSkews

    try #require(skews.count == 1)
    #expect(abs(skews[0].inSeconds - lead.inSeconds) < 10)
  }
}
