// How a node reports clocks that differ by too much.

import Testing

@testable import UnumCore

struct SkewReporterTests {
  @Test func `a clock that differs is reported more and more rarely`() {
    var reports = SkewReporter(at: start)
    let seconds = (0..<400).filter { second in
      var outbox = Outbox()
      reports.skewDetected(
        with: Peer(1).address, claimedTime: .max, Context.withPeers(2, at: .seconds(second)), into: &outbox)
      return !outbox.effects.isEmpty
    }
    #expect(seconds == [0, 10, 30, 70, 150, 310])
  }

  @Test func `byte counters start at zero, and a stamp from the future reports how far the clock is off`() {
    #expect(Counters().bytesReceived == 0)
    #expect(Counters().bytesSent == 0)
    var fixture = NodeFixture.settled(peers: 1)
    var far = Peer(1)
    let ahead: UInt64 = 4 * 365 * 86_400_000_000
    far.stamp = Stamp(generation: fixture.now.wall + ahead, value: 1)
    let told = fixture.receive(from: far).reports.compactMap {
      if case .note(.clocksDiffer(_, _, let by)) = $0 { by } else { nil }
    }
    #expect(told.count == 1 && told.allSatisfy { abs($0.inSeconds - Double(ahead) / 1_000_000) < 10 }, "\(told)")
  }
}
