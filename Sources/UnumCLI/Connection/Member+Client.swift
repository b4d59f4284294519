// The way to a member that the user has not named. Some things are known only to each node, such as who wrote there.

import UnumClient

extension Member {
  /// Clients that may reach this member as safely as `client` reaches its own nodes, the most likely first.
  ///
  /// Over TLS, the member's certificate may have its IP address or its name. The name counts only with an authority of
  /// the user's: a member chooses its own name, and anybody gets a public certificate for some name.
  /// - Parameter securePort: the port at which another node speaks TLS; nil if that does not.
  func clients(like client: ClusterClient, securePort: UInt16?) -> [ClusterClient] {
    var target = address
    target.port = securePort ?? httpPort
    guard let securePort else {
      // Behind a proxy that ends TLS, no way to a member keeps the token secret.
      let expectsTLS = client.hasAuthorities || client.addresses.contains { $0.hasPrefix("https://") }
      return httpPort == 0 || expectsTLS ? [] : [try? ClusterClient(of: "\(target)", like: client)].compactMap(\.self)
    }
    let isHostName = name.lowercased().utf8.allSatisfy { "abcdefghijklmnopqrstuvwxyz0123456789.-".utf8.contains($0) }
    let urls = (client.hasAuthorities && isHostName ? ["https://\(name):\(securePort)"] : []) + ["https://\(target)"]
    return urls.compactMap { try? ClusterClient(of: $0, at: address.host, like: client) }
  }
}
