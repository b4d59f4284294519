// The two ports of a node.

/// The ports that apply if none is given.
package enum DefaultPort {
  /// The UDP port for gossip. Serf and memberlist use it too, so firewalls that were set up for them already allow it.
  package static let gossip: UInt16 = 7946
  /// The TCP port for HTTP. It is the usual alternative to port 80, and the Go tutorial (see the README) uses it too.
  package static let http: UInt16 = 8080
}
