/// How a gateway (NAT) rewrites the source address of a host's datagrams. The host receives datagrams at both the
/// rewritten address and its own.
package enum PortMapping: Equatable, Sendable, CaseIterable {
  /// The host's own IP address at another port.
  case port
  /// Another IP address, the gateway's.
  case gateway
  /// The gateway's IP address, at another port for each destination.
  case symmetric
}
