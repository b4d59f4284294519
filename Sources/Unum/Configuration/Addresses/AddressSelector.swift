// Selects the address that a node advertises, as a pure function of the machine's addresses and routes.
//
// The route to a seed is the best evidence of which address others can reach, because that is where the cluster is. But
// the kernel chooses a source for connections that last minutes, and a member's address must last for months. So a
// route only selects an interface, and there we take a stable address. Rejected: the host name's address (on many
// systems 127.0.1.1) and the first interface as first choice (often a container bridge).

package struct AddressSelector: Sendable {
  private let bound: Address
  private let port: UInt16
  private let scope: AdvertisedAddress.InterfaceFilter?
  /// The addresses whose routes to try, starting with those most likely to lead to the cluster.
  private var targets: [Target] = []
  /// Whether some seed or member is on another machine.
  private var hasOthers = false
  /// Whether some seed does not resolve. It may well be on another machine: without a network, no name resolves.
  private var hasUnresolved = false

  private struct Target {
    var address: Address
    var source: AdvertisedAddress.Source
    var mayBeLoopback = false
  }

  /// How many addresses to try of each seed, and of the members. There may be thousands, but a few find a route.
  private static let maximumTargetsPerSource = 8
  /// Addresses that only the default route leads to: 203.0.113.1 and 2001:db8::1 (documentation, RFC 5737 and 3849).
  private static let defaultRouteProbes = [
    Address(ipv4: 0xCB00_7101, port: 9), Address(high: 0x2001_0DB8 << 32, low: 1, port: 9),
  ]

  /// Makes a selector for the `port` to advertise, limited to `scope` if the operator has named one.
  /// - Parameter seeds: each seed as configured, with its addresses.
  package init(
    bound: Address, port: UInt16, scope: AdvertisedAddress.InterfaceFilter? = nil, seeds: [(String, [Address])] = [],
    members: [Address] = []
  ) {
    self.bound = bound
    self.port = port
    self.scope = scope
    let few = { (all: [Address]) in all.filter(bound.canSend).prefix(AddressSelector.maximumTargetsPerSource) }
    for (seed, addresses) in seeds {
      guard let host = HostPort(seed, defaultPort: DefaultPort.gossip)?.host else { continue }
      // Many systems resolve their own name to loopback, and a shared list of seeds names this node too. Others cannot
      // reach that address, so only a seed that is explicitly loopback may select it.
      let isExplicit = host == "localhost" || Address(ip: host, port: 0) != nil
      targets += few(addresses).map { Target(address: $0, source: .route(seed: seed), mayBeLoopback: isExplicit) }
      hasUnresolved = hasUnresolved || addresses.isEmpty
    }
    targets += few(members).map { Target(address: $0, source: .member($0)) }
    hasOthers = targets.contains { !$0.address.isLoopback }
    targets += few(AddressSelector.defaultRouteProbes).map { Target(address: $0, source: .defaultRoute) }
  }

  /// The best address; nil if the machine has none that others could use.
  /// - Parameter route: the source that the machine uses towards an address, if it has a route.
  package func best(of machine: [InterfaceAddress], route: (Address) -> Address?) -> AdvertisedAddress? {
    let usable = machine.filter(isUsable)
    let found = { (own: InterfaceAddress, source: AdvertisedAddress.Source) in
      AdvertisedAddress(address: own.address.with(port: port), source: scope.map { .within($0) } ?? source)
    }
    if let own = usable.first(where: { $0.address == bound.with(port: 0) }) { return found(own, .bound) }
    for target in targets {
      guard let source = route(target.address), let used = machine.first(where: { $0.address == source }) else {
        continue
      }
      if let own = stableAddress(near: used, among: usable, for: target) { return found(own, target.source) }
    }
    let others = usable.filter { scope != nil || !$0.address.isLoopback && !$0.address.isLinkLocal }
    return (others.first { $0.state == .stable } ?? others.first).map { found($0, .interface($0.interface)) }
  }

  /// Why a node at this address should look for another; nil if it should not.
  package static func reasonToMove(from current: AdvertisedAddress, on machine: [InterfaceAddress], isRefused: Bool)
    -> MoveReason?
  {
    guard current.source != .loopback else { return .networkAppeared }
    let isThere = machine.contains { own in
      guard own.address == current.address.with(port: 0) else { return false }
      return if case .interface(let name) = current.source.scope { own.interface == name } else { true }
    }
    return !isThere ? .vanished : isRefused ? .refused : nil
  }

  /// The address to move to; nil if no other is worth a move. A node never moves to loopback.
  package func successor(of current: AdvertisedAddress, on machine: [InterfaceAddress], route: (Address) -> Address?)
    -> AdvertisedAddress?
  {
    guard let best = best(of: machine, route: route), best.address != current.address, !best.address.isLoopback else {
      return nil
    }
    return isPremature(best) && current.source != .loopback ? nil : best
  }

  /// Whether the network is not up yet: the cluster is on other machines, and this address has no route to them.
  package func isPremature(_ found: AdvertisedAddress?) -> Bool {
    guard let found else { return hasOthers || hasUnresolved }
    return if case .interface = found.source { hasOthers } else { false }
  }

  private func isUsable(_ own: InterfaceAddress) -> Bool {
    guard own.state != .tentative, bound.canSend(to: own.address), own.address.with(port: 1).isReachable else {
      return false
    }
    // An address of fe80::/10 means nothing without the name of an interface, which differs from machine to machine.
    guard own.address.isIPv4 || !own.address.isLinkLocal else { return false }
    switch scope {
    case nil: return own.hasCarrier
    case .interface(let name): return own.interface == name && !own.address.isLinkLocal
    case .network(let network): return network.contains(own.address)
    }
  }

  /// Prefers a stable address on the route's interface to the route's own source, if possible one in the same network.
  private func stableAddress(near used: InterfaceAddress, among usable: [InterfaceAddress], for target: Target)
    -> InterfaceAddress?
  {
    let siblings = usable.filter { own in
      own.interface == used.interface && own.address.isIPv4 == used.address.isIPv4
        && own.address.isLoopback == used.address.isLoopback && (!own.address.isLoopback || target.mayBeLoopback)
        && (!own.address.isLinkLocal || target.address.isLinkLocal)
    }
    let rank = { (own: InterfaceAddress) in (own.state == .stable ? 1 : 0, own.address.bitsInCommon(with: used.address))
    }
    return siblings.max { rank($0) < rank($1) }
  }
}

/// Why a node gives up its address, in the words of the log.
package enum MoveReason: String, Sendable {
  case vanished = "the old address is gone"
  case refused = "members cannot reach the old address"
  case networkAppeared = "the machine has a network now"
}

extension Address {
  /// Whether the address is in 169.254.0.0/16 or fe80::/10, which no router forwards.
  fileprivate var isLinkLocal: Bool { isIPv4 ? (low >> 16) & 0xFFFF == 0xA9FE : high >> 54 == 0xFE80 >> 6 }
}
