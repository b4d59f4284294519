// What `ConnectionMonitor` decides after a connection ends, without a node. `ConnectionMonitorTests` tests it in a
// node.

import Testing

@testable import UnumCore

struct ConnectionInquiryTests {
  /// How often the monitor pings a member before it decides, if its dial has this result.
  private func inquiry(isOpen: Bool?) throws -> (pings: Int, ConnectionMonitor.Decisions) {
    var monitoredMembers = ConnectionMonitor.monitoring()
    let member = try #require(monitoredMembers.monitored.first)
    monitoredMembers.connectionEnded(to: member, Context.withPeers(5, at: .seconds(1)))
    var pings = 0
    for millisecond in 1000..<3000 {
      var outbox = Outbox()
      let context = Context.withPeers(5, at: .milliseconds(millisecond))
      let decisions = monitoredMembers.advance(pingsNeeded: 4, context, into: &outbox)
      pings += outbox.sent.count { $0.to == member }
      if outbox.effects.contains(where: { if case .dial = $0 { true } else { false } }), let isOpen {
        monitoredMembers.dialCompleted(to: member, isOpen: isOpen)
      }
      if !decisions.accused.isEmpty || !decisions.silent.isEmpty {
        #expect(decisions.accused + decisions.silent == [member])
        return (pings, decisions)
      }
    }
    return (pings, ConnectionMonitor.Decisions())
  }

  @Test func `a silent member is accused after three pings if its port refuses, and otherwise probed sooner`() throws {
    let refused = try inquiry(isOpen: false)
    #expect(refused.pings == 3)
    #expect(refused.1.accused.count == 1)
    for isOpen in [true, nil] {
      let other = try inquiry(isOpen: isOpen)
      #expect(other.pings == 5)
      #expect(other.1.accused.isEmpty)
      #expect(other.1.silent.count == 1)
    }
  }

  @Test func `the last ping to a far member has time for its round trip, and the others do not wait`() throws {
    var monitoredMembers = ConnectionMonitor.monitoring()
    var context = Context.withPeers(5, at: .seconds(1))
    var outbox = Outbox()
    let member = try #require(monitoredMembers.monitored.first)
    let index = try #require(context.members.index(of: member))
    context.members.updateObservations(at: index) { for _ in 1...4 { $0.ackReceived(after: .milliseconds(80)) } }
    monitoredMembers.connectionEnded(to: member, context)
    monitoredMembers.dialCompleted(to: member, isOpen: false)
    while monitoredMembers.advance(pingsNeeded: 4, context, into: &outbox).accused.isEmpty, outbox.sent.count < 9 {
      context.now.monotonic = monitoredMembers.deadline
    }
    #expect(outbox.sent.count == 3)
    #expect(context.time == start + .milliseconds(1120))
  }

  @Test func `a member that responds is not asked again`() throws {
    var monitoredMembers = ConnectionMonitor.monitoring()
    let context = Context.withPeers(5, at: .seconds(1))
    let member = try #require(monitoredMembers.monitored.last)
    monitoredMembers.connectionEnded(to: member, context)
    #expect(monitoredMembers.deadline == context.time)
    monitoredMembers.ackReceived(from: member)
    var outbox = Outbox()
    _ = monitoredMembers.advance(pingsNeeded: 4, context, into: &outbox)
    #expect(outbox.sent.isEmpty)
  }
}
