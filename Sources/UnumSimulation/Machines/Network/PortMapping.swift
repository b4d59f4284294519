/// The source address of a host behind a gateway. Datagrams reach the host both there and at its own address.
package enum PortMapping: Equatable, Sendable, CaseIterable {
  /// The host's own IP address at another port.
  case port
  /// Another IP address, the gateway's.
  case gateway
  /// The gateway's IP address, at another port for each destination.
  case symmetric
}
