// How a client that was not given its cluster's name chooses the cluster: it takes that of the first address that
// answers, even with a denial, or the one on which two addresses agree. One address may be stale, and lead to another
// cluster. A write cannot be taken back, so it first waits for a second answer. A node that asks for a withheld
// token gets it only if its cluster is chosen.
//
// Rejected: stopping a client without a token at the first denial. That needs checks in every kind of call, stops
// watches for good, and still lets an outdated token write to an open cluster at a later address.

/// What one node has shown about the cluster. `address` is the given one, so all nodes behind a name have the same.
enum ClusterEvidence {
  case cluster(String, address: String)
  /// The node may still answer in time.
  case awaited(address: String)
  /// The address has failed without a node's response, or has been silent for ``timeout``.
  case nothing

  /// How long a client waits for a silent address.
  static let timeout = EndpointResolver.precedenceTimeout
  /// How long a client that asks all addresses at once waits for those that its choice does not need. It allows for a
  /// round trip around the world.
  static let laterAddressTimeout: Duration = .milliseconds(300)

  init(_ head: NodeHeaders?, at node: Endpoint, isAwaited: Bool) {
    if let head {
      self = .cluster(head.cluster, address: node.given)
    } else {
      self = isAwaited ? .awaited(address: node.given) : .nothing
    }
  }
}

extension [ClusterEvidence] {
  /// The cluster on which two addresses agree, or else that of the first address that has answered. It is nil if none
  /// has answered, or while an earlier one is awaited.
  var chosenCluster: String? { agreedCluster ?? firstCluster }

  /// The choice once all nodes have answered or failed. The order of the nodes behind a name is random, so most of the
  /// first address's nodes decide for it.
  var clusterByAllAnswers: String? {
    if let agreedCluster { return agreedCluster }
    let answers = answers
    let clusters = answers.filter { $0.address == answers.first?.address }.map(\.cluster)
    let counts = Dictionary(grouping: clusters) { $0 }.mapValues(\.count)
    return clusters.max { counts[$0, default: 0] < counts[$1, default: 0] }
  }

  /// Whether fewer than two addresses have answered, and another still may.
  var awaitsSecondAnswer: Bool { answeredAddresses.count < 2 && awaitsAnotherAddress }

  /// Whether no two addresses agree, and another one may still answer.
  var awaitsAgreement: Bool { agreedCluster == nil && awaitsAnotherAddress }

  var answeredAddresses: Set<String> { Set(answers.map(\.address)) }

  private var awaitsAnotherAddress: Bool {
    let answered = answeredAddresses
    return contains { evidence in
      guard case .awaited(let address) = evidence else { return false }
      return !answered.contains(address)
    }
  }

  private var answers: [(cluster: String, address: String)] {
    compactMap { evidence in
      guard case .cluster(let name, let address) = evidence else { return nil }
      return (name, address)
    }
  }

  private var agreedCluster: String? {
    var firstAddressByCluster: [String: String] = [:]
    for (cluster, address) in answers {
      if let first = firstAddressByCluster[cluster], first != address { return cluster }
      firstAddressByCluster[cluster] = address
    }
    return nil
  }

  private var firstCluster: String? {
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
