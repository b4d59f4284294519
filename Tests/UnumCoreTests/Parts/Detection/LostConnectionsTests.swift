// When a node connects again to a member whose connection ended.

import Testing

@testable import UnumCore

struct LostConnectionsTests {
  /// As if it were behind a proxy that closes each connection after an answer.
  @Test func `a member that cannot keep a connection gets one more and more rarely`() throws {
    var monitoredMembers = ConnectionMonitor.monitoring()
    let restless = try #require(monitoredMembers.monitored.first)
    monitoredMembers.lostConnection(to: restless, Context.withPeers(5, at: .seconds(1)))
    var turns: [Int] = []
    for second in stride(from: 2, through: 320, by: 2) {
      let context = Context.withPeers(5, at: .seconds(second))
      let next = monitoredMembers.next(at: context.time)
      #expect(next != nil, "there are others to notify")
      guard next == restless else { continue }
      turns.append(second)
      monitoredMembers.lostConnection(to: restless, context)
    }
    #expect(turns == [2, 4, 8, 16, 32, 64, 128, 192, 256, 320])
    // Once a connection has lasted for a minute, the next one comes at once again.
    let back = Context.withPeers(5, at: .seconds(384))
    let end = Context.withPeers(5, at: .seconds(444))
    let last = monitoredMembers.next(at: back.time)
    monitoredMembers.lostConnection(to: restless, end)
    let next = monitoredMembers.next(at: end.time)
    #expect(last == restless)
    #expect(next == restless)
  }
}
