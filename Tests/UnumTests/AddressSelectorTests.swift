// Which address a node takes on which machine, and when it gives one up.

import Testing
import Unum
import UnumCore

struct AddressSelectorTests {
  private static func ip(_ text: some StringProtocol) -> Address { Address(ip: String(text), port: 0)! }

  /// Reads `eth0 10.0.0.2, eth0 fd00::9 temporary, br0 172.17.0.1 idle`. Every machine has loopback.
  private static func machine(_ text: String) -> [InterfaceAddress] {
    ("lo 127.0.0.1," + text).split(separator: ",").map { entry in
      let words = entry.split(separator: " ")
      let state: InterfaceAddress.State =
        words.last == "temporary" ? .temporary : words.last == "tentative" ? .tentative : .stable
      return InterfaceAddress(String(words[0]), ip(words[1]), state, hasCarrier: words.last != "idle")
    }
  }

  /// Reads `10.0.0.1 10.0.0.2, default 172.17.0.1`: each target with the source for it.
  private static func routes(_ text: String) -> (Address) -> Address? {
    let routes = text.split(separator: ",").map { $0.split(separator: " ") }
    return { target in
      routes.first { $0[0] == target.host || $0[0] == "default" && ip($0[1]).isIPv4 == target.isIPv4 }.map { ip($0[1]) }
    }
  }

  /// The seed is a name with this address, or with none.
  private static func choice(seed: String, scope: AdvertisedAddress.InterfaceFilter? = nil) -> AddressSelector {
    AddressSelector(bound: ip("::"), port: 7946, scope: scope, seeds: [("seed", seed.isEmpty ? [] : [ip(seed)])])
  }

  @Test(arguments: [
    ("br0 172.17.0.1, eth0 10.0.0.2", "10.0.0.1 10.0.0.2, default 172.17.0.1", "10.0.0.1", "10.0.0.2"),
    ("br0 172.17.0.1, eth0 10.0.0.2", "default 10.0.0.2", "", "10.0.0.2"),
    ("eth0 10.0.0.2, eth0 10.0.0.3", "10.0.0.1 10.0.0.3", "10.0.0.1", "10.0.0.3"),
    ("br0 172.17.0.1 idle, eth0 10.0.0.2", "default 172.17.0.1", "", "10.0.0.2"),
    ("br0 172.17.0.1 idle", "", "", "waits"),
    ("br0 172.17.0.1", "", "10.0.0.1", "waits"),
    ("eth0 10.0.0.2", "127.0.1.1 127.0.0.1", "127.0.1.1", "10.0.0.2"),
    ("nat0 169.254.1.2, eth0 fe80::2, eth0 fd00::2", "default 169.254.1.2, default fd00::2", "", "fd00::2"),
    ("eth0 169.254.1.2, eth0 fe80::2", "default 169.254.1.2, default fe80::2", "", "waits"),
    ("eth0 169.254.1.2", "169.254.1.1 169.254.1.2", "169.254.1.1", "169.254.1.2"),
    ("eth0 fd00::9 temporary, eth0 2001:db8::2, eth0 fd00::2", "fd00::1 fd00::9", "fd00::1", "fd00::2"),
    ("eth0 fd00::9 temporary, eth1 fd01::2", "fd00::1 fd00::9", "fd00::1", "fd00::9"),
    ("eth0 fd00::9 temporary, eth0 fd00::2", "", "", "fd00::2"),
    ("eth0 fd00::2 tentative", "fd00::1 fd00::2", "fd00::1", "waits"),
  ])
  func `a node takes a lasting address that leads to its seed`(
    machine: String, routes: String, seed: String, taken: String
  ) {
    let choice = Self.choice(seed: seed)
    let best = choice.best(of: Self.machine(machine), route: Self.routes(routes))
    #expect((choice.isPremature(best) ? "waits" : best?.address.host) == taken)
  }

  @Test func `a seed that is this machine ranks after other seeds and members, but before the default route`() {
    let machine = Self.machine("eth0 10.0.0.2, eth1 10.1.0.2, eth2 10.2.0.2")
    let routes = Self.routes("10.1.0.2 10.1.0.2, 10.2.0.3 10.2.0.2, default 10.0.0.2")
    func taken(otherSeed: [Address] = [], members: [Address] = []) -> String? {
      let seeds = [("node1", [Self.ip("10.1.0.2").with(port: 7946)]), ("node2", otherSeed)]
      let selector = AddressSelector(bound: Self.ip("::"), port: 7946, seeds: seeds, members: members)
      return selector.best(of: machine, route: routes)?.address.host
    }
    #expect(taken(otherSeed: [Self.ip("10.2.0.3")]) == "10.2.0.2")
    #expect(taken(members: [Self.ip("10.2.0.3")]) == "10.2.0.2")
    #expect(taken() == "10.1.0.2")
  }

  @Test func `an interface or a network limits the choice`() throws {
    let machine = Self.machine("eth0 10.0.0.2, eth1 fe80::2, eth1 10.1.0.2, eth1 fd00::2, eth2 fe80::3")
    func taken(_ scope: AdvertisedAddress.InterfaceFilter, seed: String = "10.0.0.1") -> String? {
      Self.choice(seed: seed, scope: scope).best(of: machine, route: Self.routes("10.0.0.1 10.0.0.2, fd00::1 fd00::2"))?
        .address.host
    }
    #expect(taken(.interface("eth1")) == "10.1.0.2")
    #expect(taken(.interface("eth1"), seed: "fd00::1") == "fd00::2")
    #expect(taken(.interface("eth2")) == nil)
    for (base, length, host) in [
      ("10.1.0.0", 16, "10.1.0.2"), ("10.0.0.0", 15, "10.0.0.2"), ("::", 0, "fd00::2"), ("10.2.0.0", 15, nil),
    ] {
      #expect(taken(.network(try #require(Subnet(Self.ip(base), length: length)))) == host)
    }
  }

  @Test(arguments: [
    ("eth0 10.0.0.3", "default 10.0.0.3", false, "10.0.0.3"),
    ("eth0 10.0.0.2, eth1 10.1.0.2", "default 10.1.0.2", false, nil),
    ("eth0 10.0.0.2, eth1 10.1.0.2", "default 10.1.0.2", true, "10.1.0.2"),
    ("eth0 10.0.0.2, eth1 10.1.0.2", "default 10.0.0.2", true, nil),
    // Between two leases.
    ("", "", false, nil), ("br0 172.17.0.1", "", false, nil),
  ])
  func `a node moves only from a useless address, and only to a useful one`(
    machine: String, routes: String, isRefused: Bool, next: String?
  ) {
    let current = AdvertisedAddress(address: Self.ip("10.0.0.2").with(port: 7946), source: .defaultRoute)
    let machine = Self.machine(machine)
    let successor = AddressSelector.reasonToMove(from: current, on: machine, isRefused: isRefused).flatMap { _ in
      Self.choice(seed: "10.0.0.1").successor(of: current, on: machine, route: Self.routes(routes))
    }
    #expect(successor?.address.host == next)
  }
}
