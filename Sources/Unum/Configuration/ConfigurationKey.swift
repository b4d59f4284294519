/// A setting of ``NodeConfiguration``, or of the server and the routes in `UnumHTTP`. Errors and log lines carry these
/// keys rather than names, so that a program can show its command-line flags instead. A raw value is the
/// name of the property.
@nonexhaustive public enum ConfigurationKey: String, Sendable {
  /// The node's UDP address, the address that members are told, and the other nodes that it contacts.
  case bind, advertise, seeds
  /// The node's name, and what all nodes of a cluster share.
  case name, cluster, size, voters, initialValue, initialGeneration, initialTimer
  /// Where the value is stored, whether the members stored there are ignored, and whether the node may start without
  /// the others.
  case dataDirectory, forgetsMembers, startsAlone
  /// The keys that encrypt datagrams, and whether plain datagrams are accepted too.
  case keys
  /// The networks that a port serves without its secret, besides the nearby ones.
  case trustedNetworks
  /// The addresses of the HTTP server, without and with TLS.
  case address, secureAddress
  /// Who may use the routes.
  case tokens, allowedHosts
}
