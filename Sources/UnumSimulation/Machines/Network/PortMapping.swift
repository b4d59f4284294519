/// Where the datagrams of a host behind a gateway come from. Datagrams to that address reach the host, and so do those
/// to its own address.
package enum PortMapping: Equatable, Sendable, CaseIterable {
  /// The host's own IP address at another port.
  case port
  /// Another IP address, the gateway's.
  case gateway
  /// The gateway's, at another port for each destination.
  case symmetric
}
