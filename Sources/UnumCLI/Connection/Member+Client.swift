// Reaches a member whose address the user did not give, for data that only that member has, such as its history.

import UnumClient

extension Member {
  /// Clients that may reach this member as safely as `client` reaches its own nodes, the most likely first.
  ///
  /// Over TLS, the member's certificate may have its IP address or its name. The name is trusted only under the user's
  /// own CA: a member chooses its name, and anybody can get a public certificate for some name.
  /// - Parameter securePort: another node's HTTPS port; nil if that node has no TLS.
  func clients(like client: ClusterClient, securePort: UInt16?) -> [ClusterClient] {
    var target = address
    target.port = securePort ?? httpPort
    guard let securePort else {
      // Behind a proxy that terminates TLS, a direct connection to a member would expose the token.
      let expectsTLS = client.hasAuthorities || client.addresses.contains { $0.hasPrefix("https://") }
      if httpPort == 0 || expectsTLS { return [] }
      guard let plainClient = try? ClusterClient(of: "\(target)", like: client) else { return [] }
      return [plainClient]
    }
    let isHostName = name.lowercased().utf8.allSatisfy { "abcdefghijklmnopqrstuvwxyz0123456789.-".utf8.contains($0) }
    var urls: [String] = []
    if client.hasAuthorities, isHostName { urls.append("https://\(name):\(securePort)") }
    urls.append("https://\(target)")
    return urls.compactMap { try? ClusterClient(of: $0, at: address.host, like: client) }
  }
}
