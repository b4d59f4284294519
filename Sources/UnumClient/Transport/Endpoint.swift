import NIOCore

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// The base URL of a node's routes.
struct Endpoint: Sendable {
  /// Why a name has no address.
  enum Lookup: Equatable {
    case pending
    case failed(String)
  }

  /// The name that messages show.
  private(set) var name: String
  /// The address that the client was given. It differs from `name` once a host name is resolved.
  let given: String
  /// The host, unless it is an IP literal or has been resolved.
  private(set) var hostToResolve: String?
  /// The state of the look-up, if this is a placeholder for an unresolved name.
  var lookup: Lookup?
  /// The host's IP address that this endpoint uses, and the connections to it.
  private(set) var pin: (ip: String, connections: ConnectionPool)?
  /// Whether connections stay on this machine, as they also do for the unspecified address.
  let isLoopback: Bool
  /// Whether requests go without the token, because another service may have this address.
  var withholdsToken = false
  private let base: URLComponents
  /// The base URL as text, without a trailing slash.
  private let baseText: String

  /// A node's default port. URLs keep the default of their scheme.
  private static let defaultPort = 8080

  init(_ text: String) throws(StoreError) {
    let isURL = text.contains("://")
    let isBareIPv6 = !text.hasPrefix("[") && text.count { $0 == ":" } > 1
    // The resolver would take a bare number for an IPv4 address.
    guard UInt32(text) == nil else { throw .invalid("'\(text)' is not an address; for that port here, write :\(text)") }
    let url =
      isURL
      ? text : isBareIPv6 ? "http://[\(text)]" : text.hasPrefix(":") ? "http://127.0.0.1\(text)" : "http://\(text)"
    guard var base = URLComponents(string: url, encodingInvalidCharacters: false),
      base.scheme == "http" || base.scheme == "https", let host = base.host, !host.isEmpty, !host.hasPrefix("-"),
      (1...65535).contains(base.port ?? 1), base.user == nil, base.query == nil, base.fragment == nil
    else { throw .invalid("'\(Self.origin(of: text))' is not the address of a node") }
    while base.path.hasSuffix("/") { base.path.removeLast() }
    if !isURL { base.port = base.port ?? Endpoint.defaultPort }
    self.base = base
    baseText = base.string ?? url
    name = isURL ? text : String(baseText.dropFirst("http://".count))
    given = name
    let isNumber = host.contains(":") || (try? SocketAddress(ipAddress: host, port: 0)) != nil
    isLoopback =
      ["localhost", "::1", "[::1]", "0.0.0.0", "::", "[::]"].contains(host) || isNumber && host.hasPrefix("127.")
    hostToResolve = isNumber ? nil : host
  }

  /// The scheme, host and port of an address, with `…` for its other parts, where a token may stand.
  static func origin(of text: String) -> String {
    let scheme = text.firstRange(of: "://").map { text[..<$0.upperBound] } ?? ""
    let rest = text.dropFirst(scheme.count).split(separator: "@", omittingEmptySubsequences: false)
    let host = rest[rest.count - 1].prefix { !"/?#".contains($0) }
    let tail = rest[rest.count - 1].dropFirst(host.count)
    return scheme + (rest.count > 1 ? "…@" : "") + host + (tail.count > 1 ? tail.prefix(1) + "…" : tail)
  }

  /// The endpoint for one of the host's IP addresses.
  func pinned(to ip: String, with connections: ConnectionPool) -> Endpoint {
    var node = self
    node.name = "\(given) (\(ip))"
    node.hostToResolve = nil
    node.lookup = nil
    node.pin = (ip, connections)
    return node
  }

  /// The failure of every request to this endpoint, if its name could not be looked up.
  var lookupFailure: NodeError? {
    guard case .failed(let reason) = lookup else { return nil }
    var failure = NodeError(self, .unresolved(reason))
    failure.wasSent = false
    return failure
  }

  var isSecure: Bool { base.scheme == "https" }
  /// The host's name or IP address, without brackets.
  var host: String { (base.host ?? "").filter { !"[]".contains($0) } }
  var port: Int { base.port ?? (isSecure ? 443 : 80) }

  /// A hint for a failed connection to a URL without a port; nil if it has one.
  var portHint: String? {
    base.port == nil ? "without a port that means \(port), so add the node's port" : nil
  }

  func url(of request: ClientRequest) -> String {
    let query = request.query.sorted { $0.key < $1.key }.map { $0.key + "=" + Self.percentEncoded($0.value) }
    return baseText + "/" + request.path + (query.isEmpty ? "" : "?") + query.joined(separator: "&")
  }

  /// Encodes a query value. Nearly all skip `URLComponents`, which takes as long as a node needs to answer.
  private static func percentEncoded(_ value: String) -> String {
    if value.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "." || $0 == "-") }) { return value }
    var url = URLComponents()
    url.queryItems = [URLQueryItem(name: "", value: value)]
    // Many servers read a plus as a space.
    return String(url.percentEncodedQuery?.dropFirst() ?? "").replacing("+", with: "%2B")
  }
}
