// The connections to monitored members, and the ports of suspects, on real sockets.

import NIOCore
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import UnumCore
import UnumSystem

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct MonitoredConnectionTests {
  private static let empty = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
  private let member = Address(ipv4: 0x0A00_0001, port: 7946)

  /// A notifier that keeps other connections for no time at all.
  private func make() -> (Notifier, Collected<Event>) {
    let events = Collected<Event>()
    let times = NotifyTimeouts.unreached(idle: .zero)
    return (
      Notifier(peers: [], name: "n1", cluster: "unum", loop: Loopback.group.next(), times: times) { events.add($0) },
      events
    )
  }

  @Test func `the connection to a monitored member is kept, and its end is reported`() async throws {
    let server = try await RawHTTPServer(response: Self.empty)
    let (notifier, events) = make()
    notifier.keepConnections(to: [member])
    for round in 1...3 {
      notifier.post(Stamp(generation: UInt64(round), value: 1), to: .member(member, http: server.address))
      try await eventually("it is delivered") { notifier.count(of: .delivered) == UInt64(round) }
    }
    #expect(server.requests.all.map(\.connection) == [1, 1, 1])
    #expect(!events.all.contains(.connectionEnded(member)))
    server.hangUp()
    try await eventually("its end is reported") { events.all.last == .connectionEnded(member) }
    #expect(events.all.count { $0 == .connectionEnded(member) } == 1)
    await notifier.close()
    try await server.close()
  }

  @Test func `a connection that ends under a notify is reported as well`() async throws {
    let server = try await RawHTTPServer(response: "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nX-Once: 1\r\n\r\n")
    let (notifier, events) = make()
    notifier.keepConnections(to: [member])
    for round in 1...2 {
      notifier.post(Stamp(generation: UInt64(round), value: 1), to: .member(member, http: server.address))
      try await eventually("it is delivered") { notifier.count(of: .delivered) == UInt64(round) }
    }
    // The count rises before the report.
    try await eventually("all is reported") { events.all.count == 3 }
    #expect(events.all == [.notifyDelivered(member), .connectionEnded(member), .notifyDelivered(member)])
    await notifier.close()
    try await server.close()
  }

  @Test func `connections that we end ourselves, and those to others, are reported to nobody`() async throws {
    let server = try await RawHTTPServer(response: Self.empty)
    let (notifier, events) = make()
    notifier.keepConnections(to: [member])
    notifier.post(.initial, to: .member(member, http: server.address))
    try await eventually("it is delivered") { notifier.count(of: .delivered) == 1 }
    notifier.keepConnections(to: [])
    try await eventually("it is not kept") { server.closed.all == [1] }
    notifier.post(.initial, to: .member(member, http: server.address))
    try await eventually("it is not kept") { server.closed.all == [1, 2] }
    try await eventually("both are reported") { events.all.count == 2 }
    await notifier.close()
    #expect(events.all == [.notifyDelivered(member), .notifyDelivered(member)])
    try await server.close()
  }

  /// A paused process is silent as well, and its kernel would say if it had ended.
  @Test func `a connection that we end for a late response is no evidence`() async throws {
    let server = try await RawHTTPServer(response: Self.empty)
    let (notifier, events) = make()
    notifier.keepConnections(to: [member])
    notifier.post(.initial, to: .member(member, http: server.address))
    try await eventually("it is delivered") { notifier.count(of: .delivered) == 1 }
    server.hold()
    notifier.use(.unreached(response: .milliseconds(1)))
    notifier.post(Stamp(generation: 1, value: 1), to: .member(member, http: server.address))
    try await eventually("it is given up on both connections") { notifier.count(of: .failed) == 1 }
    #expect(events.all == [.notifyDelivered(member)])
    await notifier.close()
    try await server.close()
  }

  private static func isOpen(_ address: Address) async throws -> Bool {
    try await PortProbe.dial(address, within: .unreached, on: Loopback.group.next()).get()
  }

  @Test(.needsRandomHost)
  func `a port says whether something listens there`() async throws {
    let server = try await RawHTTPServer(response: nil)
    #expect(try await Self.isOpen(server.address))
    try await eventually("the connection is closed") { !server.closed.all.isEmpty }
    try await server.close()
    #expect(try await !Self.isOpen(server.address))
  }
}
