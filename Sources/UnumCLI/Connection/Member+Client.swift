// Reaches a member whose address the user did not give, for the history that only that member has.

import UnumClient

extension Member {
  /// Clients that may reach this member with the token and TLS settings of `client`, the most likely first.
  ///
  /// Over TLS, the member's certificate may have its name, its IP address, or a name that the user has given, such as a
  /// Kubernetes service's. We try the member's name only if the user has given a CA. With the system's CAs, a rogue
  /// member could name itself after a domain that it owns, and present a valid public certificate.
  /// - Parameter securePort: the HTTPS port of a node that we have reached, which we assume for this member too; nil if
  ///   that node has no TLS.
  func clients(through client: ClusterClient, securePort: UInt16?) -> [NodeClient] {
    guard let securePort else { return plainClients(through: client) }
    var target = address
    target.port = securePort
    let isHostName = name.lowercased().utf8.allSatisfy { "abcdefghijklmnopqrstuvwxyz0123456789.-".utf8.contains($0) }
    var urls: [String] = []
    if client.hasAuthorities, isHostName { urls.append("https://\(name):\(securePort)") }
    urls.append("https://\(target)")
    urls += client.secureHostNames.map { "https://\($0):\(securePort)" }
    return urls.compactMap { client.member(at: $0, ip: address.host) }
  }

  /// A client for the member's cleartext port, if it has one that is safe to use.
  private func plainClients(through client: ClusterClient) -> [NodeClient] {
    // If the client uses TLS although the nodes have none, a proxy terminates it. A direct connection to the member
    // would bypass the proxy, and send the token in cleartext.
    let expectsTLS = client.hasCertificates || client.addresses.contains { $0.hasPrefix("https://") }
    guard let httpPort, !expectsTLS else { return [] }
    var target = address
    target.port = httpPort
    guard let plainClient = client.member(at: "\(target)", ip: address.host) else { return [] }
    return [plainClient]
  }
}
