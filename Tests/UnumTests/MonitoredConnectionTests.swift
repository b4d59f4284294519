// The TCP connections that monitor members, and the probes of a suspect's port, on real sockets.
//
// A node keeps a connection open to each monitored member, because its end suggests that the member has crashed.
// `RawHTTPServer` numbers its connections from 1.

import NIOCore
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import UnumCore
import UnumSystem

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct MonitoredConnectionTests {
  private let member = Address(ipv4: 0x0A00_0001, port: 7946)
  private let events = Collected<Event>()

  /// A notifier that closes idle connections at once, except those to monitored members.
  private func makeNotifier() -> Notifier {
    let times = NotifyTimeouts.longerThanAnyTest(idle: .zero)
    let loop = Loopback.group.next()
    return Notifier(name: "n1", cluster: "unum", loop: loop, openFiles: 1024, times: times) {
      events.add($0)
    }
  }

  @Test func `the connection to a monitored member is kept, and its end is reported`() async throws {
    let server = try await RawHTTPServer()
    let notifier = makeNotifier()
    notifier.keepConnections(to: [member])

    for round in 1...3 {
      notifier.post(Stamp(generation: UInt64(round), value: 1), to: NotifyTarget(member, http: server.address))
      try await eventually("the notify is delivered") { notifier.count(of: .delivered) == UInt64(round) }
    }
    #expect(server.requests.all.map(\.connection) == [1, 1, 1])
    #expect(!events.all.contains(.connectionEnded(member)))

    server.hangUp()
    try await eventually("its end is reported") { events.all.last == .connectionEnded(member) }
    #expect(events.all.count { $0 == .connectionEnded(member) } == 1)
    await notifier.close()
    try await server.close()
  }

  @Test func `a connection that ends during a notify is reported too`() async throws {
    let server = try await RawHTTPServer(closing: .onSecondRequest)
    let notifier = makeNotifier()
    notifier.keepConnections(to: [member])

    for round in 1...2 {
      notifier.post(Stamp(generation: UInt64(round), value: 1), to: NotifyTarget(member, http: server.address))
      try await eventually("the notify is delivered") { notifier.count(of: .delivered) == UInt64(round) }
    }

    // The notifier counts a delivery before it reports the event.
    try await eventually("all is reported") { events.all.count == 3 }
    #expect(events.all == [.notifyDelivered(member), .connectionEnded(member), .notifyDelivered(member)])
    await notifier.close()
    try await server.close()
  }

  @Test func `the end of a connection to a member that is no longer monitored is not reported`() async throws {
    let server = try await RawHTTPServer()
    let notifier = makeNotifier()
    notifier.keepConnections(to: [member])
    notifier.post(.initial, to: NotifyTarget(member, http: server.address))
    try await eventually("the notify is delivered") { notifier.count(of: .delivered) == 1 }

    notifier.keepConnections(to: [])
    try await eventually("the connection is closed") { server.closedConnections.all == [1] }

    notifier.post(.initial, to: NotifyTarget(member, http: server.address))
    try await eventually("the connection is closed") { server.closedConnections.all == [1, 2] }

    try await eventually("both are reported") { events.all.count == 2 }
    await notifier.close()
    #expect(events.all == [.notifyDelivered(member), .notifyDelivered(member)])
    try await server.close()
  }

  /// The member may only be paused. If its process had ended, its kernel would have closed the connection.
  @Test func `a connection that the notifier closes after a timeout is not reported`() async throws {
    let server = try await RawHTTPServer()
    let notifier = makeNotifier()
    notifier.keepConnections(to: [member])
    notifier.post(.initial, to: NotifyTarget(member, http: server.address))
    try await eventually("the notify is delivered") { notifier.count(of: .delivered) == 1 }

    server.hold()
    // From now on, only the wait for a response times out.
    notifier.use(.longerThanAnyTest(response: .milliseconds(1)))
    notifier.post(Stamp(generation: 1, value: 1), to: NotifyTarget(member, http: server.address))

    try await eventually("the notify and its retry time out") { notifier.count(of: .failed) == 1 }
    #expect(events.all == [.notifyDelivered(member)])
    await notifier.close()
    try await server.close()
  }

  private static func isOpen(_ address: Address) async throws -> Bool {
    try await PortProbe.dial(address, within: .longerThanAnyTest, on: Loopback.group.next()).get()
  }

  @Test(.needsRandomHost)
  func `a port probe finds out whether something listens`() async throws {
    let server = try await RawHTTPServer(response: nil)
    #expect(try await Self.isOpen(server.address))
    try await eventually("the connection is closed") { !server.closedConnections.all.isEmpty }

    try await server.close()
    #expect(try await !Self.isOpen(server.address))
  }
}
