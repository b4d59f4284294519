// Which addresses a port serves without its secret, and how often a refusal is logged.
//
// Distant addresses are only ever named here: datagrams from them are handed to the agent, and get no response.

import NIOPosix
import TestHelpers
import Testing
import UnumCore

@testable import Unum

private func ip(_ text: String) -> Address { Address(ip: text, port: 7946)! }

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct NearbyAddressesTests {
  private let distant = ip("203.0.113.7")

  /// The thread pool never starts, so this machine's own subnets stay unknown.
  private func nearby(trusting trusted: [String] = []) -> NearbyAddresses {
    NearbyAddresses(trusting: trusted, loop: Loopback.group.next(), threads: NIOThreadPool(numberOfThreads: 1))
  }

  // MARK: Networks

  @Test(arguments: [
    (below: "126.255.255.255", first: "127.0.0.0", last: "127.255.255.255", above: "128.0.0.0"),
    (below: "9.255.255.255", first: "10.0.0.0", last: "10.255.255.255", above: "11.0.0.0"),
    (below: "172.15.255.255", first: "172.16.0.0", last: "172.31.255.255", above: "172.32.0.0"),
    (below: "192.167.255.255", first: "192.168.0.0", last: "192.168.255.255", above: "192.169.0.0"),
    (below: "100.63.255.255", first: "100.64.0.0", last: "100.127.255.255", above: "100.128.0.0"),
    (below: "169.253.255.255", first: "169.254.0.0", last: "169.254.255.255", above: "169.255.0.0"),
    (below: "239.255.255.255", first: "240.0.0.0", last: "255.255.255.255", above: "::1:0:0:0"),
    (below: "::", first: "::1", last: "::1", above: "::2"),
    (below: "fbff:ffff::", first: "fc00::", last: "fdff:ffff:ffff:ffff:ffff:ffff:ffff:ffff", above: "fe00::"),
    (below: "fe7f:ffff::", first: "fe80::", last: "febf:ffff:ffff:ffff:ffff:ffff:ffff:ffff", above: "fec0::"),
  ])
  func `each range that the internet does not route is nearby, up to its edges`(
    below: String, first: String, last: String, above: String
  ) {
    let nearby = nearby()

    let verdicts = [below, first, last, above].map { nearby.contains(ip($0)) { false } }

    #expect(verdicts == [false, true, true, false])
  }

  @Test(
    arguments: [
      (trusted: [], host: "::ffff:10.0.0.1", isNearby: true),
      (trusted: [], host: "::ffff:203.0.113.7", isNearby: false),
      // This is how a NAT64 would show 10.0.0.1, so the last bits alone do not make an address private.
      (trusted: [], host: "64:ff9b::10.0.0.1", isNearby: false),
      (trusted: ["203.0.113.0/25"], host: "203.0.113.127", isNearby: true),
      (trusted: ["203.0.113.0/25"], host: "203.0.113.128", isNearby: false),
      (trusted: ["203.0.113.0/25"], host: "10.0.0.1", isNearby: true),
      (trusted: ["203.0.113.7"], host: "203.0.113.7", isNearby: true),
      (trusted: ["203.0.113.7"], host: "203.0.113.6", isNearby: false),
      (trusted: ["203.0.113.7", "2001:db8::/64"], host: "2001:db8::ffff", isNearby: true),
      (trusted: ["203.0.113.7", "2001:db8::/64"], host: "2001:db8:0:1::", isNearby: false),
      (trusted: ["0.0.0.0/0"], host: "2001:db8::1", isNearby: false),
      (trusted: ["::/0"], host: "203.0.113.7", isNearby: false),
      (trusted: ["any"], host: "203.0.113.7", isNearby: true),
      (trusted: ["any"], host: "2001:db8::1", isNearby: true),
    ] as [([String], String, Bool)])
  func `a trusted network adds exactly its addresses`(trusted: [String], host: String, isNearby: Bool) {
    #expect(nearby(trusting: trusted).contains(ip(host)) { false } == isNearby)
  }

  @Test func `the host of a seed or a member is nearby`() {
    #expect(nearby().contains(distant) { true })
  }

  @Test(arguments: [
    (address: "203.0.113.7", mask: "255.255.255.192", inside: "203.0.113.63", outside: "203.0.113.64"),
    (address: "203.0.113.7", mask: "255.255.255.255", inside: "203.0.113.7", outside: "203.0.113.6"),
    (address: "2001:db8::7", mask: "ffff:ffff:ffff:ffff::", inside: "2001:db8::1:0:0:0", outside: "2001:db8:0:1::"),
    (
      address: "2001:db8::7", mask: "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ff00", inside: "2001:db8::ff",
      outside: "2001:db8::100"
    ),
  ])
  func `an interface's mask gives its subnet`(address: String, mask: String, inside: String, outside: String) throws {
    let subnet = try #require(Subnet(ip(address), mask: ip(mask)))

    #expect(subnet.contains(ip(inside)))
    #expect(!subnet.contains(ip(outside)))
  }

  @Test func `each address of this machine has a subnet, and is nearby`() async throws {
    let nearby = NearbyAddresses(trusting: [], loop: Loopback.group.next(), threads: .singleton)

    try await nearby.listOwnSubnets().get()

    let interfaces = try InterfaceAddress.all()
    let loopback = try #require(interfaces.first { $0.address.host == "127.0.0.1" }?.subnet)
    #expect(loopback.contains(ip("127.255.0.1")))
    #expect(!loopback.contains(ip("128.0.0.1")))
    for interface in interfaces {
      #expect(interface.subnet?.contains(interface.address) == true, "\(interface)")
      #expect(nearby.contains(interface.address) { false }, "\(interface)")
    }
  }

  // MARK: The log

  private func refusal(_ number: UInt32, isOfDatagram: Bool = false) -> NearbyAddresses.Refusal {
    NearbyAddresses.Refusal(host: Address(ipv4: 0xCB00_7100 + number, port: 0), isOfDatagram: isOfDatagram)
  }

  private func second(_ second: Int) -> Instant { Instant(microseconds: 1) + .seconds(second) }

  @Test func `a host is logged once a minute for each port`() {
    let nearby = nearby()

    for isOfDatagram in [false, true] {
      #expect(nearby.takeLogTurn(for: refusal(1, isOfDatagram: isOfDatagram), at: second(0)))
    }
    let loggedAt = (1...150).filter { nearby.takeLogTurn(for: refusal(1), at: second($0)) }

    #expect(loggedAt == [60, 120])
  }

  @Test func `at most eight hosts are logged in a minute`() {
    let nearby = nearby()

    let logged = (1...100).filter { nearby.takeLogTurn(for: refusal(UInt32($0)), at: second($0)) }

    #expect(logged == Array(1...8) + Array(61...68))
  }

  // MARK: Datagrams

  /// Hands a datagram to a node as if it had come from the distant host, and returns the reasons of all drops so far.
  private func drops(after bytes: [UInt8], at one: TestNode) async throws -> [DropReason] {
    let agent = try #require(one.node.agent)
    try await agent.loop.submit { agent.datagramReceived(bytes, from: distant, moreFollow: false) }.get()
    let counters = try #require(one.node.snapshot).counters
    return DropReason.allCases.filter { counters.dropCount($0) > 0 }
  }

  /// A plain datagram that ends after its header, so it gets no response.
  private let noise = Array(EncryptionFixtures.datagram().prefix(Wire.headerSize + 2))

  @Test(arguments: [EncryptionMode?.none, .accept, .prefer])
  func `a plain datagram from afar is dropped, and logged once with both remedies`(mode: EncryptionMode?) async throws {
    let log = Log()
    let keys = try mode.map { try ClusterKeys(text: ClusterKeys.generate(), mode: $0) }
    let one = try await TestNode.start(log: log) { $0.keys = keys }

    for _ in 1...3 { #expect(try await drops(after: noise, at: one) == [.distant]) }

    let line =
      "notice Refused 203.0.113.7, which is not nearby: to let it join, require a key on all nodes, or trust its "
      + "network; see the setting keys, the setting trustedNetworks"
    #expect(log.all.filter { $0.contains("Refused") } == [line])
    try await one.stop()
  }

  @Test func `a plain datagram from a trusted network reaches the decoder`() async throws {
    let one = try await TestNode.start { $0.trustedNetworks = ["203.0.113.0/24"] }

    let reasons = try await drops(after: noise, at: one)

    #expect(reasons.count == 1)
    #expect(reasons != [.distant])
    try await one.stop()
  }

  @Test(arguments: [true, false])
  func `an encrypted datagram from afar reaches the decoder only on a node with keys`(hasKeys: Bool) async throws {
    let keys = try ClusterKeys(text: ClusterKeys.generate())
    let one = try await TestNode.start { $0.keys = hasKeys ? keys : nil }
    // Its plain form has a sound header, but is cut short, so it gets no response either.
    let encrypted = try EncryptedNode(keys.ring).send(Array(EncryptionFixtures.datagram().prefix(40)))

    #expect(try await drops(after: encrypted, at: one) == [hasKeys ? .malformed : .distant])
    try await one.stop()
  }
}
