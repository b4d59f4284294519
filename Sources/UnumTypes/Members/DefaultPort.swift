// The two ports of a node.

/// The ports that apply if none is given.
package enum DefaultPort {
  /// The UDP port for gossip: that of Serf and memberlist, which the firewalls of such clusters already know.
  package static let gossip: UInt16 = 7946
  /// The TCP port for HTTP: the tutorial's, and the usual one for programs that may not use port 80.
  package static let http: UInt16 = 8080
}
