/// How the name server responds.
package struct NameServerBehaviour: Equatable, Sendable {
  package enum Order: Equatable, Sendable {
    /// Always in the order of `Host.seeds`.
    case given
    /// The first address moves to the end at each look-up, as with round-robin name servers.
    case rotated
    /// In a new random order at each look-up.
    case shuffled
  }

  package var order: Order
  /// The maximum number of addresses in a response; nil means no limit.
  package var maximumAddresses: Int?
  /// How many unused addresses are listed before the others.
  package var strays: Int

  package init(order: Order = .given, maximumAddresses: Int? = nil, strays: Int = 0) {
    self.order = order
    self.maximumAddresses = maximumAddresses
    self.strays = strays
  }
}

/// A kind of false response from the name server.
package enum NameLie: Equatable, Sendable {
  /// Addresses that look out of date: no host has them now.
  case stale
  /// Addresses of another network.
  case otherNetwork
}
