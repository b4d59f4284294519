// Says in words why a node does not know the value.

package import UnumCore

extension Obstacle {
  /// The obstacle as a sentence, without a full stop.
  package var inWords: String {
    switch why {
    case .version(let version):
      "seed \(node) speaks version \(version) of the protocol, and this node version \(Wire.version)"
    case .cluster: "seed \(node) belongs to a cluster with another name (CLUSTER_NAME)"
    case .otherKey: "seed \(node) seals its datagrams with a key that this node does not have (KEY_FILE)"
    case .noKey: "seed \(node) does not seal its datagrams, and this node takes only sealed ones (SEAL)"
    case .heldBack: "member \(node) does not know the value either, and cannot understand one of its seeds"
    }
  }

  var whyNotReady: String {
    "Not ready: \(inWords); this node waits for a member that knows the value (--alone starts without one)"
  }

  var whyAlone: String {
    "\(isAboutKeys ? "Cut off from others" : "Alone"): \(inWords); this node goes on without it"
  }
}
