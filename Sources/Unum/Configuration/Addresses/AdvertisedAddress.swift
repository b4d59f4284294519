import UnumText

/// The address at which peers reach this node, and how it was found.
package struct AdvertisedAddress: Equatable, Sendable {
  package var address: Address
  package var source: Source

  package init(address: Address, source: Source) {
    self.address = address
    self.source = source
  }

  /// The interface or network to which the operator has limited the choice of address.
  package enum InterfaceFilter: Equatable, Sendable {
    case interface(String)
    case network(Subnet)

    var description: String {
      switch self {
      case .interface(let name): "interface \(UntrustedText.host(name))"
      case .network(let network): "network \(network)"
      }
    }
  }

  /// Where the address comes from; the best source first.
  package enum Source: Equatable, Sendable {
    /// The operator gave an IP address or a host name.
    case configured
    case within(InterfaceFilter)
    /// The address to which the socket is bound. It sends from no other.
    case bound
    case route(seed: String)
    /// The source of the route to this member. Used only for a move, because a starting node knows no members.
    case member(Address)
    case defaultRoute
    /// Any address of this interface, because no route has selected one.
    case interface(String)
    /// Loopback, because the machine has no other address.
    case loopback

    var scope: InterfaceFilter? { if case .within(let scope) = self { scope } else { nil } }

    package var description: String {
      switch self {
      case .configured: "as configured"
      case .within(let scope): "as configured, from \(scope.description)"
      case .bound: "the bound address"
      case .route(let seed): "the address used towards seed \(UntrustedText.host(seed))"
      case .member(let member): "the address used towards member \(member)"
      case .defaultRoute: "the default route's address"
      case .interface(let name): "the address of \(UntrustedText.host(name))"
      case .loopback: "loopback, as there is no other"
      }
    }
  }

  /// The HTTP port to advertise, given the address to which the HTTP server is bound; 0 advertises none.
  ///
  /// A server on loopback is advertised only if the node itself is on loopback. Other machines could not reach such a
  /// server. A server on any other address may be reachable, if only through a port mapping.
  package func httpPort(of bound: Address?) -> UInt16 {
    guard let bound else { return 0 }
    if bound.isLoopback, !address.isLoopback { return 0 }
    return bound.port
  }
}
