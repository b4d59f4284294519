// The address at which peers reach this node, and where it comes from.

import UnumText

/// An address, and how it was found.
package struct AdvertisedAddress: Equatable, Sendable {
  package var address: Address
  package var source: Source

  package init(address: Address, source: Source) {
    self.address = address
    self.source = source
  }

  /// A part of the machine's addresses that the operator has named.
  package enum Scope: Equatable, Sendable {
    case interface(String)
    case network(Subnet)

    var words: String {
      switch self {
      case .interface(let name): "interface \(UntrustedText.host(name))"
      case .network(let network): "network \(network)"
      }
    }
  }

  /// Where the address comes from; the best source first.
  package enum Source: Equatable, Sendable {
    /// An IP address or a host name was given.
    case configured
    case within(Scope)
    /// The socket is bound to this address, and sends from no other.
    case bound
    case route(seed: String)
    /// The route to this member. Only a node that moves knows any.
    case member(Address)
    case defaultRoute
    case interface(String)
    /// There is only loopback: a cluster on one machine.
    case loopback

    var scope: Scope? { if case .within(let scope) = self { scope } else { nil } }

    /// The source in words, for the log.
    package var words: String {
      switch self {
      case .configured: "as configured"
      case .within(let scope): "as configured, from \(scope.words)"
      case .bound: "the bound address"
      case .route(let seed): "the address used towards seed \(UntrustedText.host(seed))"
      case .member(let member): "the address used towards member \(member)"
      case .defaultRoute: "the default route's address"
      case .interface(let name): "the address of \(UntrustedText.host(name))"
      case .loopback: "loopback, as there is no other"
      }
    }
  }

  /// The port at which other nodes reach an HTTP socket with this address; 0 if they cannot. A socket bound to loopback
  /// serves only its own machine: if others knew its port, they would be refused, or reach another process on their own
  /// machine. A port mapping may lead to a socket on any other address.
  package func httpPort(of bound: Address?) -> UInt16 {
    guard let bound, !bound.isLoopback || address.isLoopback else { return 0 }
    return bound.port
  }
}
