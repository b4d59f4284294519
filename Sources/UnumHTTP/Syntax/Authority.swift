import Unum

/// The host and optional port in a request's Host field or target. We refuse text that two parsers might read
/// differently (RFC 9112, section 3.2). Otherwise a proxy could route a request by one host while `BrowserRules` checks
/// another.
struct Authority: Equatable {
  /// The host in lower case; an IPv6 address keeps its brackets.
  let host: String
  let port: UInt16?

  /// Parses `host`, `host:port`, `[v6]` or `[v6]:port`; nil for everything else, such as a name with a user in front.
  init?(_ text: String) {
    let text = text.lowercased()
    let host: Substring
    if text.hasPrefix("["), let end = text.utf8.firstIndex(of: UInt8(ascii: "]")) {
      host = text[...end]
      guard host.contains(":"), Authority.isIPAddress(String(host)) else { return nil }
    } else {
      host = text.prefix { $0 != ":" }
      guard !host.isEmpty, Authority.isName(host) else { return nil }
    }
    self.host = String(host)
    let rest = text[host.endIndex...]
    guard !rest.isEmpty else {
      port = nil
      return
    }
    let digits = rest.dropFirst()
    guard rest.hasPrefix(":"), digits.utf8.allSatisfy(\.isASCIIDigit) else { return nil }
    // `host:` without a port means the default port (RFC 3986, section 3.2.3).
    guard !digits.isEmpty else {
      port = nil
      return
    }
    guard let port = UInt16(digits) else { return nil }
    self.port = port
  }

  /// Whether this is an IP address, which DNS cannot rebind.
  var isIPAddress: Bool { Authority.isIPAddress(host) }

  private static func isIPAddress(_ host: String) -> Bool {
    let anyPort: UInt16 = 1
    return Address(ip: host, port: anyPort) != nil
  }

  /// Whether this is a host name. RFC 3986 (section 3.2.2) allows more characters than real names use. Percent-encoded
  /// ones would be a second spelling of the same name, and no client sends them.
  private static func isName(_ text: Substring) -> Bool {
    text.utf8.allSatisfy { byte in
      byte.isASCIILetter || byte.isASCIIDigit || "-._~".utf8.contains(byte)
    }
  }
}
