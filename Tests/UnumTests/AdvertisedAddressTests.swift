// How a node finds the address that it advertises, and how addresses are parsed.

import NIOCore
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import Unum
import UnumCore

private let defaultPort: UInt16 = 7

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct AdvertisedAddressTests {
  private let anyIPv4 = Address(ip: "0.0.0.0", port: 7000)!
  private let anyIPv6 = Address(ip: "::", port: 7000)!
  private let loopbackIPv6 = Address(ip: "::1", port: 7000)!

  private func find(configured: String, bound: Address) async throws -> AdvertisedAddress {
    // Port 0 stands for the bound port.
    let parsed = try #require(HostPort(configured, defaultPort: 0))
    let address = try #require(Address(ip: parsed.host, port: parsed.port))
    return try await AdvertisedAddress.find(
      configured: .literal(address), bound: bound, seeds: [], loop: Loopback.group.next(), within: .longerThanAnyTest)
  }

  private func find(bound: Address, seeds: [String] = []) async throws -> AdvertisedAddress {
    try await AdvertisedAddress.find(
      configured: nil, bound: bound, seeds: seeds, loop: Loopback.group.next(), within: .longerThanAnyTest)
  }

  @Test func `a configured address is used and defaults to the bound port`() async throws {
    let withPort = try await find(configured: "10.1.2.3:99", bound: anyIPv4)
    #expect(withPort == AdvertisedAddress(address: Address(ip: "10.1.2.3", port: 99)!, source: .configured))

    let withoutPort = try await find(configured: "10.1.2.3", bound: anyIPv4)
    #expect(withoutPort.address == Address(ip: "10.1.2.3", port: 7000))
  }

  @Test(arguments: ["0.0.0.0", "224.0.0.1", "255.255.255.255", "::", "ff02::1"])
  func `an unreachable address is refused`(configured: String) async throws {
    let address = try #require(Address(ip: configured, port: 7000))
    await #expect(throws: StartError.notReachable(address)) { try await find(configured: configured, bound: anyIPv6) }
  }

  @Test func `an address of the other family is refused`() async throws {
    await #expect(throws: StartError.self) { try await find(configured: "fd00::1", bound: anyIPv4) }
    await #expect(throws: StartError.self) { try await find(configured: "10.1.2.3", bound: loopbackIPv6) }
    // A socket at :: serves both families.
    #expect(try await find(configured: "10.1.2.3", bound: anyIPv6).source == .configured)
  }

  @Test func `a specific bound address is advertised`() async throws {
    let bound = Loopback.address.with(port: 7000)
    let found = try await find(bound: bound, seeds: ["192.0.2.9"])

    #expect(found == AdvertisedAddress(address: bound, source: .bound))
  }

  @Test func `the route to the first valid seed decides`() async throws {
    let found = try await find(bound: anyIPv4, seeds: ["not a host", "127.0.0.1:9999", "127.0.0.2"])

    let loopback = Loopback.address.with(port: 7000)
    #expect(found == AdvertisedAddress(address: loopback, source: .route(seed: "127.0.0.1:9999")))
    #expect(try await find(bound: anyIPv4, seeds: ["localhost"]).source == .route(seed: "localhost"))
  }

  @Test func `a seed of the other address family is ignored`() async throws {
    let found = try await find(bound: anyIPv4, seeds: ["::1"])

    #expect(found.address.isIPv4)
    #expect(found.source != .route(seed: "::1"))
  }

  @Test(.needsIPv6) func `an IPv6 seed decides for an IPv6 socket`() async throws {
    #expect(try await find(bound: anyIPv6, seeds: ["::1"]).address == loopbackIPv6)
  }

  @Test func `without seeds some address of this machine is found`() async throws {
    let found = try await find(bound: anyIPv4)

    let machineAddresses = try System.enumerateDevices().compactMap(\.address).compactMap { Address($0) }
    #expect(found.address.port == 7000)
    #expect(found.address.isValidDestination)
    // A machine without a network falls back to loopback.
    if found.source != .loopback {
      #expect(machineAddresses.contains { $0.with(port: 7000) == found.address })
      #expect(!found.address.isLoopback)
    }
  }

  /// Port 0 means that the node advertises no HTTP port.
  @Test(
    arguments: [
      ("127.0.0.1", "10.0.0.1", 0),
      ("127.9.9.9", "10.0.0.1", 0),
      ("::1", "fd00::1", 0),
      ("127.0.0.1", "127.0.0.1", 8080),
      ("127.0.1.5", "127.0.0.1", 8080),
      ("::1", "::1", 8080),
      ("0.0.0.0", "10.0.0.1", 8080),
      ("::", "fd00::1", 8080),
      ("10.0.0.1", "10.0.0.1", 8080),
      ("172.17.0.2", "10.0.0.1", 8080),
    ] as [(String, String, UInt16)])
  func `an HTTP port on loopback is advertised only with a loopback address`(
    httpHost: String, advertisedHost: String, expectedPort: UInt16
  ) throws {
    let http = try #require(Address(ip: httpHost, port: 8080))
    let address = try #require(Address(ip: advertisedHost, port: 7946))
    let advertised = AdvertisedAddress(address: address, source: .configured)

    #expect(advertised.httpPort(of: http) == expectedPort)
  }

  @Test(.needsIPv6) func `a dual stack node finds seeds of both families whatever it advertises`() async throws {
    let one = try await TestNode.start {
      $0.bind = "[::]:0"
      $0.advertise = "::1"
    }
    let two = try await TestNode.start("n2", joining: one) {
      $0.bind = "[::]:0"
      $0.advertise = "127.0.0.1"
    }

    try await eventually("they know each other") { one.node.members.count == 2 && two.node.members.count == 2 }
    try await two.stop()
    try await one.stop()
  }

  @Test(
    arguments: [
      ("10.0.0.1", "10.0.0.1", defaultPort),
      ("10.0.0.1:80", "10.0.0.1", 80),
      ("host", "host", defaultPort),
      ("host:0", "host", 0),
      ("[fd00::1]:80", "fd00::1", 80),
      ("[fd00::1]", "fd00::1", defaultPort),
      ("fd00::1", "fd00::1", defaultPort),
    ] as [(String, String, UInt16)])
  func `a host and its port are parsed`(text: String, host: String, port: UInt16) throws {
    let parsed = try #require(HostPort(text, defaultPort: defaultPort))
    #expect(parsed.host == host)
    #expect(parsed.port == port)
  }

  @Test(arguments: [
    "", ":80", "host:", "host:65536", "host:-1", "host:+1", "host:x", "a]b", "[::1]:+1", "[fd00::1]80", "[]:80", "a b",
    "ho\nst", "[::1",
  ])
  func `a malformed host or port is refused`(text: String) {
    #expect(HostPort(text, defaultPort: defaultPort) == nil)
  }

  @Test(arguments: ["10.0.0.1", "fd00::1:2", "::1", "255.255.255.255", "2001:db8:1:2:3:4:5:6"])
  func `an address survives a round trip through a socket address`(text: String) throws {
    let address = try #require(Address(ip: text, port: 4711))
    #expect(Address(try SocketAddress(address)) == address)
    #expect(address.host == text)
  }

  @Test func `a mapped address is IPv4, and a socket path or a name is no address`() throws {
    #expect(Address(ip: "::ffff:10.0.0.1", port: 1) == Address(ipv4: 0x0A00_0001, port: 1))
    #expect(Address(try SocketAddress(unixDomainSocketPath: "/tmp/x")) == nil)
    #expect(Address(ip: "localhost", port: 1) == nil)
  }
}
