// What `ConnectionMonitor` decides after a connection ends, without a node. `ConnectionMonitorTests` tests it in a
// node.
//
// The monitor pings the member and dials its port. `pingsNeeded` missed pings prove a death, and three quarters of them
// are enough to accuse. A member that is reported as `silent` is not accused, but probed next.

import Testing

@testable import UnumCore

struct ConnectionInquiryTests {
  /// Ends a connection to a silent member. Returns how often the monitor pings the member, and what it then decides.
  /// - Parameter isOpen: the result of each dial, or nil if dials never complete.
  private func inquiry(isOpen: Bool?) throws -> (pings: Int, decisions: ConnectionMonitor.Decisions) {
    var monitor = ConnectionMonitor.monitoring()
    let member = try #require(monitor.monitored.first)
    monitor.connectionEnded(to: member, Context.withPeers(5, at: .seconds(1)))
    var pings = 0
    for millisecond in 1000..<3000 {
      var outbox = Outbox()
      let context = Context.withPeers(5, at: .milliseconds(millisecond))
      let decisions = monitor.advance(pingsNeeded: 4, context, into: &outbox)
      pings += outbox.sent.count { $0.to == member }
      if let isOpen, !outbox.effects.dialledMembers.isEmpty {
        monitor.dialCompleted(to: member, isOpen: isOpen)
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
    #expect(refused.decisions.accused.count == 1)
    for isOpen in [true, nil] {
      let other = try inquiry(isOpen: isOpen)
      #expect(other.pings == 5, "four missed pings, and one that goes out with the decision")
      #expect(other.decisions.accused.isEmpty)
      #expect(other.decisions.silent.count == 1)
    }
  }

  @Test func `the last ping to a far member has time for its round trip, and the others do not wait`() throws {
    var monitor = ConnectionMonitor.monitoring()
    var context = Context.withPeers(5, at: .seconds(1))
    var outbox = Outbox()
    let member = try #require(monitor.monitored.first)
    let index = try #require(context.members.index(of: member))
    context.members.updateObservations(at: index) { for _ in 1...4 { $0.ackReceived(after: .milliseconds(80)) } }
    monitor.connectionEnded(to: member, context)
    monitor.dialCompleted(to: member, isOpen: false)

    // Advance until the monitor accuses. The limit only prevents an endless loop.
    while outbox.sent.count < 9 {
      let decisions = monitor.advance(pingsNeeded: 4, context, into: &outbox)
      guard decisions.accused.isEmpty else { break }
      context.now.monotonic = monitor.deadline
    }

    #expect(outbox.sent.count == 3)
    // The pings go out at 1000, 1010 and 1020 ms. The last one gets 100 ms: the round trip and a quarter.
    #expect(context.time == start + .milliseconds(1120))
  }

  @Test func `a member that responds is not pinged again`() throws {
    var monitor = ConnectionMonitor.monitoring()
    let context = Context.withPeers(5, at: .seconds(1))
    let member = try #require(monitor.monitored.last)
    monitor.connectionEnded(to: member, context)
    #expect(monitor.deadline == context.time)

    monitor.ackReceived(from: member)
    var outbox = Outbox()
    _ = monitor.advance(pingsNeeded: 4, context, into: &outbox)
    #expect(outbox.sent.isEmpty)
  }
}
