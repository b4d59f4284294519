// Which of its machine's addresses a node advertises, and when it moves to another.

import Testing
import UnumCore

@testable import Unum

private func ip(_ text: String) -> Address { Address(ip: text, port: 0)! }

private func interface(
  _ name: String, _ host: String, _ state: InterfaceAddress.State = .stable, hasCarrier: Bool = true
) -> InterfaceAddress {
  InterfaceAddress(name, ip(host), state, hasCarrier: hasCarrier)
}

private let ethernet = interface("eth0", "10.0.0.2")
private let secondEthernet = interface("eth1", "10.1.0.2")
private let tunnel = interface("wg0", "10.8.0.2")
private let bridge = interface("br0", "172.17.0.1")
private let bridgeWithoutCarrier = interface("br0", "172.17.0.1", hasCarrier: false)
private let stableIPv6 = interface("eth0", "fd00::2")
private let temporaryIPv6 = interface("eth0", "fd00::9", .temporary)
private let linkLocalIPv4 = interface("eth0", "169.254.1.2")
private let linkLocalIPv6 = interface("eth0", "fe80::2")

struct AddressSelectorTests {
  /// A machine's interfaces, including loopback, and its routing table.
  struct Machine {
    let interfaces: [InterfaceAddress]
    /// The source address for each destination.
    let routes: [String: String]
    /// The source addresses of the default routes, at most one for each address family.
    let defaultSources: [Address]

    init(_ interfaces: [InterfaceAddress], routes: [String: String] = [:], defaultSources: [String] = []) {
      self.interfaces = [interface("lo", "127.0.0.1")] + interfaces
      self.routes = routes
      self.defaultSources = defaultSources.map(ip)
    }

    func source(for destination: Address) -> Address? {
      if let source = routes[destination.host] { return ip(source) }
      return defaultSources.first { $0.isIPv4 == destination.isIPv4 }
    }
  }

  struct StartCase {
    let machine: Machine
    var seed: String?
    /// The host that the node advertises; nil if the node waits for a better address.
    let expected: String?
  }

  struct MoveCase {
    let machine: Machine
    /// Whether members report that they cannot reach the node at its current address.
    var isRefused = false
    /// The host that the node moves to from 10.0.0.2; nil if the node stays.
    let expected: String?
  }

  struct RerouteCase {
    let seeds: [String]
    var scope: AdvertisedAddress.InterfaceFilter?
    /// The host that the node moves to from 10.0.0.2; nil if the node stays.
    let expected: String?
  }

  private let current = AdvertisedAddress(address: ip("10.0.0.2").with(port: 7946), source: .defaultRoute)

  /// A selector whose only seed resolves to this address, or does not resolve.
  private func makeSelector(seed: String?, scope: AdvertisedAddress.InterfaceFilter? = nil) -> AddressSelector {
    var addresses: [Address] = []
    if let seed { addresses = [ip(seed)] }
    return AddressSelector(bound: ip("::"), port: 7946, scope: scope, seeds: [("seed", addresses)])
  }

  private static let startCases = [
    // The route to the seed wins over the default route, unless it is over loopback.
    StartCase(
      machine: Machine([bridge, ethernet], routes: ["10.0.0.1": "10.0.0.2"], defaultSources: ["172.17.0.1"]),
      seed: "10.0.0.1", expected: "10.0.0.2"),
    StartCase(machine: Machine([bridge, ethernet], defaultSources: ["10.0.0.2"]), expected: "10.0.0.2"),
    StartCase(
      machine: Machine([ethernet, interface("eth0", "10.0.0.3")], routes: ["10.0.0.1": "10.0.0.3"]),
      seed: "10.0.0.1", expected: "10.0.0.3"),
    StartCase(
      machine: Machine([ethernet], routes: ["127.0.1.1": "127.0.0.1"]), seed: "127.0.1.1", expected: "10.0.0.2"),

    // An interface needs a carrier, and a route to the seed.
    StartCase(
      machine: Machine([bridgeWithoutCarrier, ethernet], defaultSources: ["172.17.0.1"]), expected: "10.0.0.2"),
    StartCase(machine: Machine([bridgeWithoutCarrier]), expected: nil),
    StartCase(machine: Machine([bridge]), seed: "10.0.0.1", expected: nil),

    // A link-local address is used only for a link-local seed.
    StartCase(
      machine: Machine(
        [interface("nat0", "169.254.1.2"), linkLocalIPv6, stableIPv6], defaultSources: ["169.254.1.2", "fd00::2"]),
      expected: "fd00::2"),
    StartCase(
      machine: Machine([linkLocalIPv4, linkLocalIPv6], defaultSources: ["169.254.1.2", "fe80::2"]), expected: nil),
    StartCase(
      machine: Machine([linkLocalIPv4], routes: ["169.254.1.1": "169.254.1.2"]),
      seed: "169.254.1.1", expected: "169.254.1.2"),

    // A stable address of the same interface replaces a temporary one. A tentative address is never used.
    StartCase(
      machine: Machine([temporaryIPv6, interface("eth0", "2001:db8::2"), stableIPv6], routes: ["fd00::1": "fd00::9"]),
      seed: "fd00::1", expected: "fd00::2"),
    StartCase(
      machine: Machine([temporaryIPv6, interface("eth1", "fd01::2")], routes: ["fd00::1": "fd00::9"]),
      seed: "fd00::1", expected: "fd00::9"),
    StartCase(machine: Machine([temporaryIPv6, stableIPv6]), expected: "fd00::2"),
    StartCase(
      machine: Machine([interface("eth0", "fd00::2", .tentative)], routes: ["fd00::1": "fd00::2"]),
      seed: "fd00::1", expected: nil),
  ]

  @Test(arguments: startCases)
  func `a node selects a stable address with a route to its seed`(testCase: StartCase) {
    let selector = makeSelector(seed: testCase.seed)

    let best = selector.best(of: testCase.machine.interfaces, route: testCase.machine.source)

    // A choice is premature if the node should wait for the network instead.
    if let expected = testCase.expected {
      #expect(!selector.isPremature(best))
      #expect(best?.address.host == expected)
    } else {
      #expect(selector.isPremature(best))
    }
  }

  @Test func `a seed that is this machine ranks after other seeds and members, but before the default route`() {
    let machine = Machine(
      [ethernet, secondEthernet, interface("eth2", "10.2.0.2")],
      routes: ["10.1.0.2": "10.1.0.2", "10.2.0.3": "10.2.0.2"], defaultSources: ["10.0.0.2"])
    let localSeed = ip("10.1.0.2").with(port: 7946)
    func selectedHost(otherSeed: [Address] = [], members: [Address] = []) -> String? {
      let seeds = [("node1", [localSeed]), ("node2", otherSeed)]
      let selector = AddressSelector(bound: ip("::"), port: 7946, seeds: seeds, members: members)
      return selector.best(of: machine.interfaces, route: machine.source)?.address.host
    }

    #expect(selectedHost(otherSeed: [ip("10.2.0.3")]) == "10.2.0.2")
    #expect(selectedHost(members: [ip("10.2.0.3")]) == "10.2.0.2")
    #expect(selectedHost() == "10.1.0.2")
  }

  /// The host that a node selects whose default route leaves through `ethernet`, and which has a route to 10.8.0.1.
  private func hostInTwoNetworks(
    seeds: [[String]], active: [String] = [], answeringSeed: String? = nil, on outer: InterfaceAddress = ethernet
  ) -> String? {
    let machine = Machine([outer, tunnel], routes: ["10.8.0.1": "10.8.0.2"], defaultSources: ["10.0.0.2"])
    let selector = AddressSelector(
      bound: ip("0.0.0.0"), port: 7946, seeds: seeds.map { ("seed", $0.map(ip)) }, activePeers: Set(active.map(ip)),
      answeringSeed: answeringSeed.map(ip))
    return selector.best(of: machine.interfaces, route: machine.source)?.address.host
  }

  @Test(arguments: [[["10.9.0.1"], ["10.8.0.1"]], [["10.8.0.1"], ["10.9.0.1"]], [["10.9.0.1", "10.8.0.1"]]])
  func `a seed with a route of its own ranks before one that the default route leads to`(seeds: [[String]]) {
    #expect(hostInTwoNetworks(seeds: seeds) == "10.8.0.2")
  }

  @Test func `a seed in a subnet of the machine has a route of its own, even with the default route's source`() {
    let withSubnet = InterfaceAddress("eth0", ip("10.0.0.2"), subnet: Subnet(text: "10.0.0.0/24"))

    #expect(hostInTwoNetworks(seeds: [["10.0.0.1"], ["10.8.0.1"]], on: withSubnet) == "10.0.0.2")
    #expect(hostInTwoNetworks(seeds: [["10.0.1.1"], ["10.8.0.1"]], on: withSubnet) == "10.8.0.2")
  }

  @Test func `a seed that is an active member ranks before a silent one with a route of its own`() {
    #expect(hostInTwoNetworks(seeds: [["10.8.0.1"], ["10.9.0.1"]], active: ["10.9.0.1"]) == "10.0.0.2")
  }

  @Test func `the seed that has answered last ranks first, however many addresses come before it`() {
    let many = (1...20).map { "10.9.0.\($0)" }

    #expect(
      hostInTwoNetworks(seeds: [["10.8.0.1"], many], active: ["10.8.0.1"], answeringSeed: many.last) == "10.0.0.2")
  }

  @Test func `an interface or a network limits the choice`() {
    let interfaces = [
      ethernet, interface("eth1", "fe80::2"), secondEthernet, interface("eth1", "fd00::2"),
      interface("eth2", "fe80::3"),
    ]
    let machine = Machine(interfaces, routes: ["10.0.0.1": "10.0.0.2", "fd00::1": "fd00::2"])
    func selectedHost(in scope: AdvertisedAddress.InterfaceFilter, seed: String = "10.0.0.1") -> String? {
      let selector = makeSelector(seed: seed, scope: scope)
      return selector.best(of: machine.interfaces, route: machine.source)?.address.host
    }
    func network(_ base: String, length: Int) -> AdvertisedAddress.InterfaceFilter {
      .network(Subnet(ip(base), length: length)!)
    }

    #expect(selectedHost(in: .interface("eth1")) == "10.1.0.2")
    #expect(selectedHost(in: .interface("eth1"), seed: "fd00::1") == "fd00::2")
    #expect(selectedHost(in: .interface("eth2")) == nil, "eth2 has only a link-local address")
    #expect(selectedHost(in: network("10.1.0.0", length: 16)) == "10.1.0.2")
    // This network includes both 10.0.0.2 and 10.1.0.2, so the route to the seed decides.
    #expect(selectedHost(in: network("10.0.0.0", length: 15)) == "10.0.0.2")
    #expect(selectedHost(in: network("::", length: 0)) == "fd00::2")
    #expect(selectedHost(in: network("10.2.0.0", length: 15)) == nil)
  }

  @Test(arguments: [
    MoveCase(machine: Machine([interface("eth0", "10.0.0.3")], defaultSources: ["10.0.0.3"]), expected: "10.0.0.3"),
    MoveCase(machine: Machine([ethernet, secondEthernet], defaultSources: ["10.1.0.2"]), expected: nil),
    MoveCase(
      machine: Machine([ethernet, secondEthernet], defaultSources: ["10.1.0.2"]), isRefused: true,
      expected: "10.1.0.2"),
    MoveCase(
      machine: Machine([ethernet, secondEthernet], defaultSources: ["10.0.0.2"]), isRefused: true, expected: nil),
    // The machine is between two DHCP leases.
    MoveCase(machine: Machine([]), expected: nil),
    MoveCase(machine: Machine([bridge]), expected: nil),
  ])
  func `a node moves at once only if its address is gone or refused, and only to a usable one`(testCase: MoveCase) {
    let machine = testCase.machine

    let reason = AddressSelector.reasonToMove(from: current, on: machine.interfaces, isRefused: testCase.isRefused)
    let successor = makeSelector(seed: "10.0.0.1").successor(of: current, on: machine.interfaces, route: machine.source)

    let newHost = reason == nil ? nil : successor?.address.host
    #expect(newHost == testCase.expected)
  }

  /// The route to the dead seed 10.8.0.1 is withdrawn, so the node has started with the default route's address.
  /// A silent member counts only if it has a route of its own.
  @Test(
    arguments: [
      (active: ["10.8.0.3"], hasRoute: true, expected: "10.8.0.2"), (active: [], hasRoute: true, expected: "10.8.0.2"),
      (active: [], hasRoute: false, expected: nil),
    ] as [([String], Bool, String?)])
  func `a refused node follows the route to a member, not the default route to a silent seed`(
    active: [String], hasRoute: Bool, expected: String?
  ) {
    let routes = hasRoute ? ["10.8.0.3": "10.8.0.2"] : [:]
    let machine = Machine([ethernet, tunnel], routes: routes, defaultSources: ["10.0.0.2"])
    let selector = AddressSelector(
      bound: ip("0.0.0.0"), port: 7946, seeds: [("10.8.0.1", [ip("10.8.0.1")])], members: [ip("10.8.0.3")],
      activePeers: Set(active.map(ip)))

    let successor = selector.successor(of: current, on: machine.interfaces, route: machine.source)

    #expect(successor?.address.host == expected)
  }

  @Test(arguments: [
    RerouteCase(seeds: ["10.8.0.1", "10.8.0.3"], expected: "10.8.0.2"),
    // Seeds on this machine or in the other family do not count.
    RerouteCase(seeds: ["10.0.0.2", "127.0.1.1", "fd00::1", "10.8.0.1"], expected: "10.8.0.2"),
    RerouteCase(seeds: ["10.8.0.2"], expected: nil),
    RerouteCase(seeds: [], expected: nil),
    // The second seed has another route, or none.
    RerouteCase(seeds: ["10.8.0.1", "10.0.0.1"], expected: nil),
    RerouteCase(seeds: ["10.8.0.1", "192.0.2.1"], expected: nil),
    // The route selects another address of the same interface.
    RerouteCase(seeds: ["10.0.0.1"], expected: nil),
    RerouteCase(seeds: ["10.8.0.1"], scope: .interface("eth0"), expected: nil),
    RerouteCase(seeds: ["10.8.0.1"], scope: .network(Subnet(ip("10.0.0.0"), length: 24)!), expected: nil),
  ])
  func `a node leaves a working address only if all seeds are behind another interface`(testCase: RerouteCase) {
    let machine = Machine(
      [ethernet, interface("eth0", "10.0.0.9"), stableIPv6, tunnel],
      routes: ["10.8.0.1": "10.8.0.2", "10.8.0.2": "10.8.0.2", "10.8.0.3": "10.8.0.2", "10.0.0.1": "10.0.0.9"],
      defaultSources: ["fd00::2"])
    let seeds = testCase.seeds.map { ($0, [ip($0)]) }
    let selector = AddressSelector(bound: ip("::"), port: 7946, scope: testCase.scope, seeds: seeds)

    let rerouted = selector.reroutedAddress(from: current, on: machine.interfaces, route: machine.source)

    #expect(rerouted?.address.host == testCase.expected)
  }

  @Test func `a multipath route that sometimes selects the current address moves no node`() {
    var lookupCount = 0
    func route(to _: Address) -> Address? {
      lookupCount += 1
      return lookupCount.isMultiple(of: 5) ? ethernet.address : secondEthernet.address
    }
    let selector = makeSelector(seed: "192.0.2.1")

    let rerouted = selector.reroutedAddress(from: current, on: [ethernet, secondEthernet], route: route)

    #expect(rerouted == nil)
  }

  @Test func `only remote seeds of the node's family can confirm a new route`() {
    let seeds = ["10.0.0.2", "127.0.1.1", "fd00::1", "10.8.0.1"].map { ($0, [ip($0)]) }
    let selector = AddressSelector(bound: ip("::"), port: 7946, seeds: seeds, members: [ip("10.8.0.3")])

    let remoteSeeds = selector.remoteSeeds(inFamilyOf: current, on: [ethernet, stableIPv6, tunnel])

    #expect(remoteSeeds == [ip("10.8.0.1")])
  }
}
