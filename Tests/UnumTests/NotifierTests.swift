// How the notifier posts stamps over HTTP, and how it treats each kind of response.
//
// A notify is `POST /notify/value/generation`. `RawHTTPServer` numbers its connections from 1.

import NIOCore
import NIOHTTP1
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import UnumCore
import UnumSystem

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct NotifierTests {
  private let member = Address(ipv4: 0x0A00_0001, port: 7946)
  private let events = Collected<Event>()

  /// A notifier that never times out, unless the test sets a timeout.
  private func makeNotifier(
    name: String = "n1", responseTimeout: TimeAmount = .longerThanAnyTest,
    loop: any EventLoop = Loopback.group.next(), openFiles: Int = 1024
  ) -> Notifier {
    let times = NotifyTimeouts.longerThanAnyTest(response: responseTimeout)
    return Notifier(name: name, cluster: "our own", loop: loop, openFiles: openFiles, times: times) {
      events.add($0)
    }
  }

  @Test func `a notify has the Go tutorial's format, and adds the cluster's name and identity`() async throws {
    let server = try await RawHTTPServer()
    let notifier = makeNotifier(name: "a b/ü&")

    notifier.post(Stamp(generation: 3, value: -7), to: NotifyTarget(member, http: server.address))

    try await eventually("the notify is delivered") { events.all == [.notifyDelivered(member)] }
    #expect(
      server.requests.all[0].text
        == "POST /notify/-7/3?notifier=a%20b/%C3%BC%26&cluster=our%20own&identity=0 HTTP/1.1\r\n"
        + "Host: \(server.address)\r\nContent-Length: 0\r\n\r\n")
    #expect(notifier.count(of: .delivered) == 1)
    await notifier.close()
    try await server.close()
  }

  @Test(arguments: [
    (provenance: Provenance(identity: 0x8000_00AB), query: "&identity=800000ab"),
    (provenance: Provenance(identity: 1, isWrittenAlone: true), query: "&identity=1&alone=true"),
  ])
  func `a signed notify has the identity and the mark in its query`(provenance: Provenance, query: String) async throws
  {
    let server = try await RawHTTPServer()
    let keys = NotifyKeys(try EncryptionFixtures.ring(1, mode: .accept), cluster: "our own")
    let notifier = makeNotifier()
    notifier.use(keys)
    let stamp = Stamp(generation: 3, value: 1)

    notifier.post(stamp, provenance: provenance, to: NotifyTarget(member, http: server.address))

    let request = try await waitFor("the notify arrives") { server.requests.all.first?.text }
    let signature = keys.signature(of: NotifyContent(stamp, by: "n1", provenance: provenance))
    #expect(request.contains("&cluster=our%20own\(query) HTTP/1.1\r\n"))
    #expect(request.contains("\r\nUnum-Signature: \(signature)\r\n"))
    await notifier.close()
    try await server.close()
  }

  @Test func `a 409 with a stamp comes from a member, and counts as delivered`() async throws {
    let response = "HTTP/1.1 409 Conflict\r\nETag: \"1.5\"\r\nContent-Length: 2\r\n\r\nno"

    try await notifyTwiceOnOneConnection(response: response, expecting: .delivered)

    #expect(events.all == [.notifyDelivered(member), .notifyDelivered(member)])
  }

  @Test func `a 409 without a stamp counts as rejected`() async throws {
    let response = "HTTP/1.1 409 Conflict\r\nContent-Length: 2\r\n\r\nno"

    try await notifyTwiceOnOneConnection(response: response, expecting: .rejected)

    #expect(events.all.isEmpty)
  }

  @Test(arguments: ["200 OK", "409 Conflict\r\nETag: \"1.5\""])
  func `a notify can ask for its receiver's address, which is then reported`(statusAndFields: String) async throws {
    let receiver = Address(high: 0xFD00 << 48, low: 5, port: 7946)
    let server = try await RawHTTPServer(
      response: "HTTP/1.1 \(statusAndFields)\r\nUnum-Address: \(receiver)\r\nContent-Length: 0\r\n\r\n")
    let notifier = makeNotifier()

    notifier.post(.initial, to: NotifyTarget(member, http: server.address, asksForAddress: true))

    try await eventually("the response is reported") { !events.all.isEmpty }
    #expect(events.all == [.notifyDelivered(member, receiver: receiver)])
    #expect(server.requests.all[0].text.contains("\r\nUnum-Want-Address: true\r\n"))
    await notifier.close()
    try await server.close()
  }

  private func notifyTwiceOnOneConnection(response: String, expecting outcome: Notifier.PostResult) async throws {
    let server = try await RawHTTPServer(response: response)
    let notifier = makeNotifier()
    for round: UInt64 in 1...2 {
      notifier.post(Stamp(generation: round, value: 1), to: NotifyTarget(member, http: server.address))
      try await eventually("the response arrives") { notifier.count(of: outcome) == round }
    }
    await notifier.close()
    #expect(server.requests.all.map(\.connection) == [1, 1])
    try await server.close()
  }

  /// Without brackets the port looks like a part of the address, and strict servers refuse the request.
  @Test(.needsIPv6) func `a notify names an IPv6 address in brackets`() async throws {
    let server = try await RawHTTPServer(host: "::1")
    let notifier = makeNotifier()

    notifier.post(.initial, to: NotifyTarget(member, http: server.address))

    try await eventually("the notify is delivered") { notifier.count(of: .delivered) == 1 }
    #expect(server.requests.all[0].text.contains("\r\nHost: [::1]:\(server.address.port)\r\n"))
    await notifier.close()
    try await server.close()
  }

  @Test func `a connection that the peer closed is replaced silently`() async throws {
    let server = try await RawHTTPServer(
      response: "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", closing: .afterResponse)
    let notifier = makeNotifier()

    for round in 1...3 {
      notifier.post(Stamp(generation: UInt64(round), value: 1), to: NotifyTarget(member, http: server.address))
      try await eventually("the notify is delivered") { notifier.count(of: .delivered) == UInt64(round) }
    }

    #expect(server.requests.all.map(\.connection) == [1, 2, 3])
    #expect(notifier.count(of: .failed) == 0, "a response that ends its connection is still a response")
    #expect(events.all.allSatisfy { $0 == .notifyDelivered(member) })
    await notifier.close()
    try await server.close()
  }

  @Test func `a notify is retried if its reused connection closes`() async throws {
    let server = try await RawHTTPServer(closing: .onSecondRequest)
    let notifier = makeNotifier()

    for round in 1...2 {
      notifier.post(Stamp(generation: UInt64(round), value: 1), to: NotifyTarget(member, http: server.address))
      try await eventually("the notify is delivered") { notifier.count(of: .delivered) == UInt64(round) }
    }

    // The second notify goes out on the first connection, and again on a new one.
    #expect(server.requests.all.map(\.connection) == [1, 1, 2])
    #expect(notifier.count(of: .failed) == 0)
    #expect(!events.all.contains(.connectionEnded(member)), "the member is not monitored")
    await notifier.close()
    try await server.close()
  }

  /// A NAT that has forgotten a connection may drop its packets without a reset.
  @Test func `a notify is retried if its reused connection stays silent`() async throws {
    let server = try await RawHTTPServer()
    let loop = Loopback.group.next()
    let notifier = makeNotifier(loop: loop)
    try await notifyInTurn([member], at: server, with: notifier)
    server.hold()

    // One task queues all three calls, so only the first attempt has the short timeout.
    loop.execute { [member] in
      notifier.use(.longerThanAnyTest(response: .milliseconds(1)))
      notifier.post(.initial, to: NotifyTarget(member, http: server.address))
      notifier.use(.longerThanAnyTest())
    }
    try await eventually("the silent connection is closed") { server.closedConnections.all == [1] }
    server.release()

    try await eventually("the retry is reported") { events.all.count == 2 }
    #expect(events.all == [.notifyDelivered(member), .notifyDelivered(member)])
    #expect(notifier.count(of: .failed) == 0)
    await notifier.close()
    try await server.close()
  }

  @Test(arguments: [
    (openFiles: 10, kept: 4),
    (openFiles: 300, kept: 9),
    (openFiles: 1024, kept: 32),
    (openFiles: 65_536, kept: 32),
  ])
  func `idle connections are used again, as far as the open files allow`(openFiles: Int, kept: Int) async throws {
    let server = try await RawHTTPServer()
    let notifier = makeNotifier(openFiles: openFiles)
    let members = otherMembers(count: kept + 1)
    try await notifyInTurn(members, at: server, with: notifier)

    try await notifyInTurn(members, at: server, with: notifier)

    let secondRound = server.requests.all.suffix(members.count).map(\.connection)
    let newConnection = members.count + 1
    #expect(secondRound == Array(1...kept) + [newConnection])
    await notifier.close()
    try await server.close()
  }

  /// Six connections are more than the four that any node keeps, and take a limit of only 192 files.
  @Test func `a node keeps as many idle connections as its process can afford`() async throws {
    let one = try await TestNode.start()

    let notifier = try #require(one.node.agent?.workers?.notifier)

    #expect(notifier.maximumIdleConnections >= 6)
    try await one.stop()
  }

  @Test func `a member is monitored even if the idle connections are at their limit`() async throws {
    let server = try await RawHTTPServer()
    let notifier = makeNotifier(openFiles: 10)
    let others = otherMembers(count: Notifier.idleConnectionLimit(openFiles: 10))
    notifier.keepConnections(to: [member])
    try await notifyInTurn(others + [member], at: server, with: notifier)

    server.hangUp()

    try await eventually("the end is reported") { events.all.contains(.connectionEnded(member)) }
    await notifier.close()
    try await server.close()
  }

  private func otherMembers(count: Int) -> [Address] {
    (0..<count).map { Address(ipv4: 0x0A00_0100 + UInt32($0), port: 7946) }
  }

  /// Notifies each member after the previous one has responded. One server stands for all of them.
  private func notifyInTurn(_ members: [Address], at server: RawHTTPServer, with notifier: Notifier) async throws {
    for member in members {
      let deliveredBefore = notifier.count(of: .delivered)
      notifier.post(.initial, to: NotifyTarget(member, http: server.address))
      try await eventually("the notify is delivered") { notifier.count(of: .delivered) > deliveredBefore }
    }
  }

  @Test(.needsRandomHost)
  func `a refused port is counted`() async throws {
    let server = try await RawHTTPServer()
    let closedPort = server.address
    try await server.close()
    let notifier = makeNotifier()

    notifier.post(.initial, to: NotifyTarget(member, http: closedPort))

    try await eventually("the notify is refused") { notifier.count(of: .refused) == 1 }
    #expect(events.all.isEmpty)
    await notifier.close()
  }

  @Test func `only the newest stamp is queued for a slow member`() async throws {
    let server = try await RawHTTPServer(isHolding: true)
    let loop = Loopback.group.next()
    let notifier = makeNotifier(loop: loop)

    for generation in [1, 3, 2] as [UInt64] {
      notifier.post(Stamp(generation: generation, value: 0), to: NotifyTarget(member, http: server.address))
    }
    // Wait until the loop has run all three posts. It reads before it runs tasks, so a response could overtake them.
    try await loop.submit {}.get()
    try await eventually("the first request arrives") { server.requests.all.count == 1 }
    server.release()

    try await eventually("both are delivered") { notifier.count(of: .delivered) == 2 }
    #expect(server.requests.all.map(\.methodAndPath) == ["POST /notify/0/1", "POST /notify/0/3"])
    await notifier.close()
    try await server.close()
  }

  @Test(arguments: [false, true]) func `a peer that stays silent times out`(isEncrypted: Bool) async throws {
    let server = try await RawHTTPServer(response: nil)
    let notifier = makeNotifier(responseTimeout: .milliseconds(50))
    if isEncrypted { notifier.use(NotifyKeys(try EncryptionFixtures.ring(1), cluster: "our own")) }

    notifier.post(.initial, to: NotifyTarget(member, http: server.address))

    try await eventually("the notify times out") { notifier.count(of: .failed) == 1 }
    #expect(events.all.isEmpty, "a timeout does not show whether the member is alive")
    try await eventually("the connection is closed") { server.closedConnections.all == [1] }
    await notifier.close()
    try await server.close()
  }

  @Test func `a 400 counts as rejected`() async throws {
    let server = try await RawHTTPServer(response: "HTTP/1.1 400 Bad Request\r\nContent-Length: 2\r\n\r\nno")
    let notifier = makeNotifier()

    notifier.post(.initial, to: NotifyTarget(member, http: server.address))

    try await eventually("the notify is counted") { notifier.count(of: .rejected) == 1 }
    #expect(events.all.isEmpty)
    await notifier.close()
    try await server.close()
  }

  @Test(arguments: [
    "nonsense\r\n\r\n",
    "HTTP/1.1 200 OK\r\nContent-Length: 99999\r\n\r\n" + String(repeating: "x", count: 99999),
    "HTTP/1.1 200 OK\r\nX: " + String(repeating: "x", count: 99999) + "\r\n\r\n",
  ])
  func `a malformed or overlong response is a failure`(response: String) async throws {
    let server = try await RawHTTPServer(response: response)
    let notifier = makeNotifier()

    notifier.post(.initial, to: NotifyTarget(member, http: server.address))

    try await eventually("the notify is counted") { notifier.count(of: .failed) == 1 }
    #expect(events.all.isEmpty)
    await notifier.close()
    try await server.close()
  }

  @Test func `notifies in flight are limited`() async throws {
    let silent = try await RawHTTPServer(response: nil)
    // The notifier's limit of notifies in flight. The server never responds, so all stay in flight.
    let limit = 64
    let notifier = makeNotifier()

    for other in otherMembers(count: limit + 1) {
      notifier.post(.initial, to: NotifyTarget(other, http: silent.address))
    }

    try await eventually("a notify is dropped") { notifier.count(of: .dropped) > 0 }
    #expect(notifier.count(of: .dropped) == 1)
    await notifier.close()
    try await silent.close()
  }

  @Test func `a member that moves to another port is notified there`() async throws {
    let old = try await RawHTTPServer()
    let new = try await RawHTTPServer()
    let notifier = makeNotifier()
    notifier.post(.initial, to: NotifyTarget(member, http: old.address))
    try await eventually("the notify is delivered") { notifier.count(of: .delivered) == 1 }

    notifier.post(.initial, to: NotifyTarget(member, http: new.address))

    try await eventually("the notify is delivered") { notifier.count(of: .delivered) == 2 }
    #expect(new.requests.all.count == 1)
    await notifier.close()
    try await old.close()
    try await new.close()
  }

  @Test func `a member that moves during a notify gets the next one at its new port`() async throws {
    let old = try await RawHTTPServer(isHolding: true)
    let new = try await RawHTTPServer()
    let loop = Loopback.group.next()
    let notifier = makeNotifier(loop: loop)

    notifier.post(Stamp(generation: 1, value: 0), to: NotifyTarget(member, http: old.address))
    notifier.post(Stamp(generation: 2, value: 0), to: NotifyTarget(member, http: new.address))
    // Wait until the loop has run both posts. It reads before it runs tasks, so a response could overtake them.
    try await loop.submit {}.get()
    try await eventually("the old port is asked") { old.requests.all.count == 1 }
    old.release()

    try await eventually("both are delivered") { notifier.count(of: .delivered) == 2 }
    #expect(new.requests.all.map(\.methodAndPath) == ["POST /notify/0/2"])
    #expect(old.requests.all.count == 1)
    await notifier.close()
    try await old.close()
    try await new.close()
  }
}
