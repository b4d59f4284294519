/// How the name server responds.
package struct NameServerBehaviour: Equatable, Sendable {
  package enum Order: Equatable, Sendable {
    /// As the seeds are written, each time.
    case given
    /// The first one goes to the end at each look-up, as round-robin name servers do.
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
  /// The addresses that hosts had before they moved, or would have had.
  case stale
  /// Addresses of another network.
  case otherNetwork
}
