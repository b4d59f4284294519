// A flood: the adversary sends a node thousands of datagrams a second so that it has no time for anybody else.
//
// Each datagram is well-formed and of the right cluster, or it would cost the node no more than a checksum. None says
// anything that a node could believe: a flood only costs processor time. Datagrams are spread over time, because a
// socket's buffer would drop most of a burst.

/// The description of a flood.
package struct Flood: Equatable, Sendable {
  /// Where the datagrams come from, as far as the node can see.
  package enum Source: Equatable, Sendable {
    /// One address outside the cluster.
    case one
    /// This many addresses outside, in turn.
    case some(Int)
    /// Another address outside each time.
    case many
    /// The IP address of this host, at any port but its own.
    case neighbour(of: Int)
    /// This host's exact address.
    case impostor(of: Int)
    /// Any of the hosts.
    case anyHost
  }

  package enum Content: Equatable, Sendable {
    /// The cheapest datagrams for the sender: gossip, pings, acks and joins of some 70 bytes.
    case short
    /// What a newcomer sends: joins of full length.
    case introductions
    /// All of these, and pulls.
    case anything
  }

  package var source: Source
  package var content: Content
  package var perSecond: Int

  package init(_ source: Source, _ content: Content = .short, perSecond: Int = 3000) {
    self.source = source
    self.content = content
    self.perSecond = perSecond
  }
}
