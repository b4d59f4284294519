import NIOCore
import UnumSystem
import UnumText
import UnumTypes

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// The base URL of a node's routes.
struct Endpoint: Identifiable, Sendable {
  /// Why a DNS name has no IP address yet.
  enum Lookup: Equatable {
    case pending
    case failed(LookupError)
  }

  /// The address, followed by the IP address once a host name is resolved.
  private(set) var id: String
  /// The name that messages show. It shortens what looks like a token, unless that has resolved as a host name.
  private(set) var name: String
  /// The address that the client was given. It differs from `name` once a host name is resolved.
  let given: String
  /// The DNS name to look up; nil if the host is an IP literal, or has been resolved.
  private(set) var hostToResolve: String?
  /// The state of the look-up, if this is a placeholder for an unresolved name.
  var lookup: Lookup?
  /// Whether this endpoint stands for a name that has not been resolved.
  var isPlaceholder: Bool { lookup != nil }
  /// For a resolved DNS name: the one IP address that this endpoint uses, and the connections to that address.
  private(set) var pin: (ip: String, connections: ConnectionPool)?
  /// Whether connections stay on this machine. That includes connections to `0.0.0.0` and `::`.
  let isLoopback: Bool
  /// Whether the address comes from the member list, and not from the user.
  var isFromMemberList = false
  private let base: URLComponents
  /// The base URL as text, without a trailing slash.
  private let baseText: String

  /// A node's default port. URLs keep the default of their scheme.
  private static let defaultPort = Int(DefaultPort.http)
  /// The IP addresses outside 127.0.0.0/8 that lead to this machine.
  private static let localIPLiterals = ["::1", "[::1]", "0.0.0.0", "::", "[::]"]

  init(_ text: String) throws(StoreError) {
    let isURL = text.contains("://")
    // The resolver would take a bare number for an IPv4 address.
    let isBareNumber = UInt32(text) != nil
    if isBareNumber { throw .invalid("'\(text)' is not an address; for that port here, write :\(text)") }
    let url = isURL ? text : Self.url(ofHostAndPort: text)
    guard var base = URLComponents(string: url, encodingInvalidCharacters: false), let host = base.host,
      Self.isValidBase(base)
    else { throw .invalid("'\(Self.origin(of: text))' is not the address of a node") }
    while base.path.hasSuffix("/") { base.path.removeLast() }
    if !isURL { base.port = base.port ?? Endpoint.defaultPort }
    self.base = base
    baseText = base.string ?? url
    given = isURL ? text : String(baseText.dropFirst("http://".count))
    id = given
    name = UntrustedText.withoutSecrets(given)
    if Self.isIPLiteral(host) {
      isLoopback = host.hasPrefix("127.") || Self.localIPLiterals.contains(host)
    } else {
      isLoopback = host == "localhost"
      hostToResolve = host
    }
  }

  /// Makes a URL from `host`, `host:port` or `:port`.
  private static func url(ofHostAndPort text: String) -> String {
    let colonCount = text.count { $0 == ":" }
    let isBareIPv6 = colonCount > 1 && !text.hasPrefix("[")
    if isBareIPv6 { return "http://[\(text)]" }
    if text.hasPrefix(":") { return "http://127.0.0.1\(text)" }
    return "http://\(text)"
  }

  private static func isValidBase(_ url: URLComponents) -> Bool {
    guard url.scheme == "http" || url.scheme == "https" else { return false }
    guard let host = url.host, !host.isEmpty, !host.hasPrefix("-") else { return false }
    if let port = url.port, !(1...65535).contains(port) { return false }
    return url.user == nil && url.query == nil && url.fragment == nil
  }

  private static func isIPLiteral(_ host: String) -> Bool {
    if host.contains(":") { return true }
    return (try? SocketAddress(ipAddress: host, port: 0)) != nil
  }

  /// The scheme, host and port of an address, with `…` for its other parts, which may contain a token.
  static func origin(of text: String) -> String {
    var origin = ""
    var rest = text[...]
    if let schemeEnd = text.firstRange(of: "://")?.upperBound {
      origin += text[..<schemeEnd]
      rest = text[schemeEnd...]
    }
    if let userEnd = rest.lastIndex(of: "@") {
      origin += "…@"
      rest = rest[userEnd...].dropFirst()
    }
    let hostAndPort = rest.prefix { !"/?#".contains($0) }
    origin += hostAndPort
    let pathAndQuery = rest.dropFirst(hostAndPort.count)
    let delimiter = pathAndQuery.prefix(1)  // "/", "?" or "#", if any
    origin += delimiter
    if pathAndQuery.count > 1 { origin += "…" }
    return origin
  }

  /// The endpoint for one of the host's IP addresses.
  func pinned(to ip: String, with connections: ConnectionPool) -> Endpoint {
    var node = self
    node.id = "\(given) (\(ip))"
    node.name = node.id
    node.hostToResolve = nil
    node.lookup = nil
    node.pin = (ip, connections)
    return node
  }

  /// The failure of every request to this endpoint, if its name could not be looked up.
  var lookupFailure: NodeError? {
    guard case .failed(let error) = lookup else { return nil }
    var failure = NodeError(self, .unresolved(error.reason))
    failure.isNameUnknown = error.isNameUnknown
    failure.wasSent = false
    failure.step = .connection
    return failure
  }

  var isSecure: Bool { base.scheme == "https" }
  /// Whether a request goes without the token first. Without TLS, nothing shows who listens at the address, and the
  /// user may have forgotten `https://`. Only a loopback address that the user has given is exempt.
  var withholdsToken: Bool { !isSecure && (isFromMemberList || !isLoopback) }
  /// The host's name or IP address, without brackets.
  var host: String { (base.host ?? "").filter { !"[]".contains($0) } }
  /// The host's DNS name; nil if the host is an IP literal.
  var hostName: String? { Self.isIPLiteral(host) ? nil : host }
  /// The host's name without its domain.
  var shortHost: String { Self.isIPLiteral(host) ? host : String(host.prefix { $0 != "." }) }
  /// The IP address that requests go to, or the host's name if it is not resolved.
  var ip: String { pin?.ip ?? host }
  var isIPv6: Bool { ip.contains(":") }
  var port: Int {
    if let port = base.port { return port }
    return isSecure ? 443 : 80
  }

  /// A hint for a failed connection to a URL without a port; nil if it has one.
  var portHint: String? {
    guard base.port == nil else { return nil }
    return "without a port that means \(port), so add the node's port"
  }

  /// The `https` address to use instead, if a redirect's location is the same request on the same host, but with TLS.
  func secureAddress(in location: String, of request: ClientRequest) -> String? {
    guard !isSecure, let target = URLComponents(string: location), target.scheme == "https" else { return nil }
    guard target.host?.lowercased() == base.host?.lowercased() else { return nil }
    guard target.path == "\(base.path)/\(request.path)" else { return nil }
    var secureBase = base
    secureBase.scheme = target.scheme
    secureBase.port = target.port
    return secureBase.string
  }

  func url(of request: ClientRequest) -> String {
    var url = baseText + "/" + request.path
    var query = request.query
    query["cluster"] = request.cluster
    if query.isEmpty { return url }
    let parameters = query.sorted { $0.key < $1.key }
    let pairs = parameters.map { name, value in name + "=" + value.queryEncoded }
    url += "?"
    url += pairs.joined(separator: "&")
    return url
  }
}
