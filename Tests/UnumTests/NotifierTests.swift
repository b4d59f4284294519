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
  private static let empty = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
  private let member = Address(ipv4: 0x0A00_0001, port: 7946)

  /// A notifier that does not give up even on a busy machine, unless the test says when.
  private func make(
    peers: [String] = [], name: String = "n1", response: TimeAmount = .unreached,
    loop: any EventLoop = Loopback.group.next()
  ) -> (Notifier, Collected<Event>) {
    let events = Collected<Event>()
    let times = NotifyTimeouts.unreached(response: response)
    return (Notifier(peers: peers, name: name, cluster: "our own", loop: loop, times: times) { events.add($0) }, events)
  }

  @Test func aMemberIsToldInTheOriginalsWordsAndWithTheClustersName() async throws {
    let server = try await RawHTTPServer(response: NotifierTests.empty)
    let (notifier, events) = make(name: "a b/ü&")
    notifier.post(Stamp(generation: 3, value: -7), to: .member(member, http: server.address))
    try await eventually("it is delivered") { events.all == [.notifyDelivered(member)] }
    #expect(
      server.requests.all[0].text
        == "POST /notify/-7/3?notifier=a%20b/%C3%BC%26&cluster=our%20own HTTP/1.1\r\n"
        + "Host: \(server.address)\r\nContent-Length: 0\r\n\r\n")
    #expect(notifier.count(of: .delivered) == 1)
    await notifier.close()
    try await server.close()
  }

  @Test(arguments: [("ETag: \"1.5\"\r\n", true), ("", false)])
  func `a 409 is a sign of life only from a member that names its stamp`(field: String, isMember: Bool) async throws {
    let server = try await RawHTTPServer(response: "HTTP/1.1 409 Conflict\r\n\(field)Content-Length: 2\r\n\r\nno")
    let (notifier, events) = make()
    for round in 1...2 as ClosedRange<UInt64> {
      notifier.post(Stamp(generation: round, value: 1), to: .member(member, http: server.address))
      try await eventually("the response arrives") { notifier.count(of: isMember ? .delivered : .rejected) == round }
    }
    await notifier.close()
    #expect(events.all == (isMember ? [.notifyDelivered(member), .notifyDelivered(member)] : []))
    #expect(server.requests.all.map(\.connection) == [1, 1])
    try await server.close()
  }

  /// Without brackets the port looks like a part of the address, and strict servers refuse the request.
  @Test(.needsIPv6) func `a notify names an IPv6 address in brackets`() async throws {
    let server = try await RawHTTPServer(response: NotifierTests.empty, host: "::1")
    let (notifier, _) = make()
    notifier.post(.initial, to: .member(member, http: server.address))
    try await eventually("it is delivered") { notifier.count(of: .delivered) == 1 }
    #expect(server.requests.all[0].text.contains("\r\nHost: [::1]:\(server.address.port)\r\n"))
    await notifier.close()
    try await server.close()
  }

  @Test func aConnectionThatThePeerClosedIsReplacedSilently() async throws {
    let closing = try await RawHTTPServer(
      response: "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
    let (notifier, events) = make()
    for round in 1...3 {
      notifier.post(Stamp(generation: UInt64(round), value: 1), to: .member(member, http: closing.address))
      try await eventually("it is delivered") { notifier.count(of: .delivered) == UInt64(round) }
    }
    #expect(closing.requests.all.map(\.connection) == [1, 2, 3])
    #expect(notifier.count(of: .failed) == 0, "a response that ends its connection is still a response")
    #expect(events.all.allSatisfy { $0 == .notifyDelivered(member) })
    await notifier.close()
    try await closing.close()
  }

  @Test func aKeptConnectionThatClosesUnderTheRequestIsNoFailure() async throws {
    let server = try await RawHTTPServer(response: "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nX-Once: 1\r\n\r\n")
    let (notifier, _) = make()
    for round in 1...2 {
      notifier.post(Stamp(generation: UInt64(round), value: 1), to: .member(member, http: server.address))
      try await eventually("it is delivered") { notifier.count(of: .delivered) == UInt64(round) }
    }
    #expect(server.requests.all.map(\.connection) == [1, 1, 2])
    #expect(notifier.count(of: .failed) == 0)
    await notifier.close()
    try await server.close()
  }

  @Test(.needsRandomHost)
  func aRefusedPortIsCounted() async throws {
    let server = try await RawHTTPServer(response: NotifierTests.empty)
    let nobody = server.address
    try await server.close()
    let (notifier, events) = make()
    notifier.post(.initial, to: .member(member, http: nobody))
    try await eventually("it is refused") { notifier.count(of: .refused) == 1 }
    #expect(events.all.isEmpty)
    await notifier.close()
  }

  @Test func onlyTheNewestStampWaitsForAPeerThatIsSlow() async throws {
    let server = try await RawHTTPServer(response: NotifierTests.empty, isHolding: true)
    let loop = Loopback.group.next()
    let (notifier, _) = make(loop: loop)
    for generation in [1, 3, 2] as [UInt64] {
      notifier.post(Stamp(generation: generation, value: 0), to: .member(member, http: server.address))
    }
    // After all three: a loop reads before it runs tasks, so a response could come before it knows of the last notify.
    try await loop.submit {}.get()
    try await eventually("the first is asked") { server.requests.all.count == 1 }
    server.release()
    try await eventually("both are delivered") { notifier.count(of: .delivered) == 2 }
    #expect(server.requests.all.map { $0.text.prefix(16) } == ["POST /notify/0/1", "POST /notify/0/3"])
    await notifier.close()
    try await server.close()
  }

  @Test(arguments: [false, true]) func aPeerThatStaysSilentTimesOut(isEncrypted: Bool) async throws {
    let server = try await RawHTTPServer(response: nil)
    let (notifier, events) = make(response: .milliseconds(50))
    if isEncrypted { notifier.use(NotifyKeys(try EncryptionFixtures.ring(1), cluster: "our own")) }
    notifier.post(.initial, to: .member(member, http: server.address))
    try await eventually("it is given up") { notifier.count(of: .failed) == 1 }
    #expect(events.all.isEmpty, "silence is no evidence of anything")
    try await eventually("its connection is closed, and costs no file") { server.closed.all == [1] }
    await notifier.close()
    try await server.close()
  }

  @Test func aResponseOtherThan200IsNoDelivery() async throws {
    let server = try await RawHTTPServer(response: "HTTP/1.1 400 Bad Request\r\nContent-Length: 2\r\n\r\nno")
    let (notifier, events) = make()
    notifier.post(.initial, to: .member(member, http: server.address))
    try await eventually("it is counted") { notifier.count(of: .rejected) == 1 }
    #expect(events.all.isEmpty)
    await notifier.close()
    try await server.close()
  }

  @Test(arguments: [
    "nonsense\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 99999\r\n\r\n" + String(repeating: "x", count: 99999),
    "HTTP/1.1 200 OK\r\nX: " + String(repeating: "x", count: 99999) + "\r\n\r\n",
  ])
  func aMalformedOrOverlongResponseIsAFailure(response: String) async throws {
    let server = try await RawHTTPServer(response: response)
    let (notifier, events) = make()
    notifier.post(.initial, to: .member(member, http: server.address))
    try await eventually("it is counted") { notifier.count(of: .failed) == 1 }
    #expect(events.all.isEmpty)
    await notifier.close()
    try await server.close()
  }

  @Test func anExtraPeerIsFoundByNameAndReportsNothing() async throws {
    let server = try await RawHTTPServer(response: NotifierTests.empty, host: "127.0.0.1")
    let (notifier, events) = make(peers: ["localhost:\(server.address.port)", "no-such-host.invalid"])
    notifier.post(Stamp(generation: 1, value: 2), to: .peer(0))
    notifier.post(Stamp(generation: 1, value: 2), to: .peer(9))
    try await eventually("both are decided") {
      notifier.count(of: .delivered) == 1 && notifier.count(of: .failed) == 1
    }
    #expect(server.requests.all[0].text.hasPrefix("POST /notify/2/1?notifier=n1&cluster=our%20own HTTP/1.1\r\n"))
    #expect(events.all.isEmpty)
    await notifier.close()
    try await server.close()
  }

  @Test(.needsRandomHost)
  func aPeerIsAskedAtItsNextAddressIfNobodyListensAtTheFirst() async throws {
    let gone = try await RawHTTPServer(response: nil)
    try await gone.close()
    let server = try await RawHTTPServer(response: NotifierTests.empty)
    let loop = Loopback.group.next()
    let response = try await NotifyConnection.open([gone.address, server.address], on: loop, times: .unreached())
      .flatMap { connection in connection.post("/notify/2/1", within: .unreached).always { _ in connection.close() } }
      .get()
    #expect(response.status.code == 200)
    try await server.close()
  }

  @Test func membersAreNotKeptWaitingByPeersNorTakenBeyondTheLimit() async throws {
    let silent = try await RawHTTPServer(response: nil)
    let (notifier, _) = make(peers: (0..<64).map { _ in "\(silent.address)" })
    for index in 0..<64 { notifier.post(.initial, to: .peer(index)) }
    for index in 0..<65 {
      let other = Address(ipv4: 0x0A00_0100 + UInt32(index), port: 7946)
      notifier.post(.initial, to: .member(other, http: silent.address))
    }
    try await eventually("one member is too many") { notifier.count(of: .dropped) > 0 }
    #expect(notifier.count(of: .dropped) == 1)
    await notifier.close()
    try await silent.close()
  }

  @Test func aMemberThatMovesToAnotherPortIsToldThere() async throws {
    let old = try await RawHTTPServer(response: NotifierTests.empty)
    let new = try await RawHTTPServer(response: NotifierTests.empty)
    let (notifier, _) = make()
    notifier.post(.initial, to: .member(member, http: old.address))
    try await eventually("it is notified") { notifier.count(of: .delivered) == 1 }
    notifier.post(.initial, to: .member(member, http: new.address))
    try await eventually("it is notified") { notifier.count(of: .delivered) == 2 }
    #expect(new.requests.all.count == 1)
    await notifier.close()
    try await old.close()
    try await new.close()
  }

  @Test func `a member that moves while its old port is asked is told at the new one`() async throws {
    let old = try await RawHTTPServer(response: NotifierTests.empty, isHolding: true)
    let new = try await RawHTTPServer(response: NotifierTests.empty)
    let loop = Loopback.group.next()
    let (notifier, _) = make(loop: loop)
    notifier.post(Stamp(generation: 1, value: 0), to: .member(member, http: old.address))
    notifier.post(Stamp(generation: 2, value: 0), to: .member(member, http: new.address))
    // After both: a loop reads before it runs tasks, so a response could come before it knows of the second notify.
    try await loop.submit {}.get()
    try await eventually("the old port is asked") { old.requests.all.count == 1 }
    old.release()
    try await eventually("both are delivered") { notifier.count(of: .delivered) == 2 }
    #expect(new.requests.all.map { $0.text.prefix(16) } == ["POST /notify/0/2"])
    #expect(old.requests.all.count == 1)
    await notifier.close()
    try await old.close()
    try await new.close()
  }
}
