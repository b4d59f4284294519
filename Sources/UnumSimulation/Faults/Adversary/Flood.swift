// A flood: the adversary sends a node thousands of datagrams a second so that it has no time for anybody else.
//
// Each datagram is well-formed and of the right cluster, or it would cost the node no more than a checksum. None says
// anything that a node could believe: a flood only costs processor time. Datagrams are spread over time, because a
// socket's buffer would drop most of a burst.

package struct Flood: Equatable, Sendable {
  /// The source addresses that the node sees.
  package enum Source: Equatable, Sendable {
    /// One address outside the cluster.
    case one
    /// This many addresses outside, in turn.
    case some(Int)
    /// Another address outside each time.
    case many
    /// The IP address of this host, with a random port other than its gossip port.
    case neighbour(of: Int)
    /// This host's exact address.
    case impostor(of: Int)
    /// Any of the hosts.
    case anyHost
  }

  package enum Content: Equatable, Sendable {
    /// Gossip, pings, acks and joins of some 70 bytes, which are the cheapest to send.
    case short
    /// Joins of full length, as a newcomer sends them.
    case introductions
    /// Short datagrams and pulls.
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
