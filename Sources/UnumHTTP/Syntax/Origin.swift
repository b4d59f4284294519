/// A site as a browser names it in the Origin field (RFC 6454): a scheme, a host and a port.
package struct Origin: Equatable, Sendable {
  /// The scheme's default port: 80 or 443.
  let defaultPort: UInt16
  let host: String
  let port: UInt16

  /// Parses `http://host` or `https://host`, each with an optional port; nil for everything else.
  package init?(_ text: String) {
    let parts = text.lowercased().split(separator: "://", maxSplits: 1)
    guard parts.count == 2 else { return nil }
    let scheme = parts[0]
    switch scheme {
    case "http": defaultPort = 80
    case "https": defaultPort = 443
    default: return nil
    }
    guard let authority = Authority(String(parts[1])) else { return nil }
    host = authority.host
    port = authority.port ?? defaultPort
  }
}
