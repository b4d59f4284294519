// How a client that was not given its cluster's name chooses the cluster: it takes that of the first address that
// answers, even with a denial. The order of the addresses decides, and not their speed.
//
// Rejected: stopping a client without a token at the first denial. That needed checks in every kind of call, stopped
// watches for good, and still let an outdated token write to an open cluster at a later address.

/// What one address has shown about the cluster.
enum ClusterEvidence {
  /// `address` is the given one, which may be a name with several IP addresses.
  case cluster(String, address: String)
  /// The address may still answer in time.
  case awaited
  /// The address has failed without a node's response, or has been silent for ``timeout``.
  case nothing

  /// How long a silent address keeps its precedence over later ones.
  static let timeout = EndpointResolver.precedenceTimeout

  init(_ head: NodeHeaders?, at node: Endpoint, isAwaited: Bool) {
    if let head {
      self = .cluster(head.cluster, address: node.given)
    } else {
      self = isAwaited ? .awaited : .nothing
    }
  }
}

extension [ClusterEvidence] {
  /// The cluster of the first address that has answered; nil if none has, or if an earlier one is awaited.
  var chosenCluster: String? {
    for evidence in self {
      switch evidence {
      case .cluster(let name, _): return name
      case .awaited: return nil
      case .nothing: continue
      }
    }
    return nil
  }
}
