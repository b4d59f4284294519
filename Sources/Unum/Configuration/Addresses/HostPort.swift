// Converts between text, NIO's addresses and the core's form (two 64-bit words and a port).

package import NIOCore
package import UnumCore

extension Address {
  /// Converts NIO's address by reading its bytes; nil for Unix sockets.
  package init?(_ socket: SocketAddress) {
    let address = unsafe socket.withSockAddr { unsafe Address(socketAddress: $0, size: $1) }
    guard let address else { return nil }
    self = address
  }

  /// Parses a numeric address without a port: `10.0.0.1`, `fd00::1` or `[fd00::1]`; nil for any other text.
  package init?(ip text: String, port: UInt16) {
    let hasBrackets = text.hasPrefix("[") && text.hasSuffix("]")
    let bare = hasBrackets ? String(text.dropFirst().dropLast()) : text
    guard let socket = try? SocketAddress(ipAddress: bare, port: Int(port)) else { return nil }
    self.init(socket)
  }
}

extension Address {
  /// Whether a socket bound to this address can send to `target`.
  package func canSend(to target: Address) -> Bool { isDualStack || isIPv4 == target.isIPv4 }

  /// The address families that a socket bound to this address can send to.
  package var reach: Settings.Reach {
    if isIPv4 { return .ipv4 }
    return isDualStack ? .both : .ipv6
  }

  var familyName: String { isIPv4 ? "IPv4" : "IPv6" }

  /// Whether the IP address names one host, rather than being unspecified, multicast or broadcast. Port 1 is a
  /// placeholder, because `isValidDestination` also rejects port 0.
  var isUnicastHost: Bool { with(port: 1).isValidDestination }

  /// 127.0.0.1 with this port.
  static func ipv4Loopback(port: UInt16) -> Address { Address(ipv4: 0x7F00_0001, port: port) }
}

extension SocketAddress {
  package init(_ address: Address) throws {
    try self.init(ipAddress: address.host, port: Int(address.port))
  }
}

/// A host and a port as people write them.
package struct HostPort: Equatable, Sendable {
  package var host: String
  package var port: UInt16

  /// Parses `host`, `host:port`, `v4:port`, `v6` or `[v6]:port`, with a port from 0 to 65535; nil for any other text.
  package init?(_ text: String, defaultPort: UInt16) {
    let colons = text.filter { $0 == ":" }.count
    if text.hasPrefix("["), let close = text.firstIndex(of: "]") {
      host = String(text[text.index(after: text.startIndex)..<close])
      let rest = text[text.index(after: close)...]
      if rest.isEmpty {
        port = defaultPort
      } else {
        guard rest.hasPrefix(":"), let port = HostPort.port(rest.dropFirst()) else { return nil }
        self.port = port
      }
    } else if colons == 1, let colon = text.firstIndex(of: ":") {
      host = String(text[..<colon])
      guard let port = HostPort.port(text[text.index(after: colon)...]) else { return nil }
      self.port = port
    } else {
      host = text
      port = defaultPort
    }
    let visibleASCII = UInt8(ascii: "!")...UInt8(ascii: "~")
    guard !host.isEmpty, host.utf8.allSatisfy(visibleASCII.contains) else { return nil }
    guard !host.contains(where: { $0 == "[" || $0 == "]" }) else { return nil }
  }

  /// Parses a port of digits only. The standard library would also take a sign.
  private static func port(_ text: Substring) -> UInt16? {
    guard isDecimalNumber(text) else { return nil }
    return UInt16(text)
  }

  private static func isDecimalNumber(_ text: Substring) -> Bool {
    let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
    return !text.isEmpty && text.utf8.allSatisfy(digits.contains)
  }
}

extension HostPort {
  /// The longest host name in DNS, as text (RFC 1035, section 2.3.4).
  private static let maximumNameSize = 253

  /// Parses text that an operator has typed. This is stricter than `init(_:defaultPort:)`: it allows only the
  /// characters of hosts and ports, and allows brackets only around IPv6.
  init?(typed text: String, defaultPort: UInt16) {
    guard text.utf8.allSatisfy(HostPort.isAllowed) else { return nil }
    self.init(text, defaultPort: defaultPort)
    if text.hasPrefix("["), !host.contains(":") { return nil }
  }

  private static func isAllowed(_ byte: UInt8) -> Bool {
    switch Unicode.Scalar(byte) {
    case "a"..."z", "A"..."Z", "0"..."9", ".", ":", "-", "_", "[", "]": true
    default: false
    }
  }

  /// The address, if the host is an IP literal.
  var address: Address? { Address(ip: host, port: port) }

  /// Whether a seed or peer is plausible: a reachable numeric address, or a possible name with a port other than 0. A
  /// text whose last label is a number is not a name (RFC 1123, section 2.1): `10.0.0.300` is a typing error.
  package static func isPlausible(_ text: String, defaultPort: UInt16) -> Bool {
    guard let parsed = HostPort(typed: text, defaultPort: defaultPort) else { return false }
    if let address = parsed.address { return address.isValidDestination }
    guard parsed.port != 0 else { return false }
    guard parsed.host.utf8.count <= maximumNameSize, !parsed.host.contains(":") else { return false }
    guard let lastLabel = parsed.host.split(separator: ".").last else { return false }
    return !lastLabel.allSatisfy(\.isNumber)
  }

  /// The port's digits if the text is valid except for a port that is out of range; otherwise nil.
  static func impossiblePort(_ text: String) -> Substring? {
    guard let colon = text.lastIndex(of: ":") else { return nil }
    let port = text[text.index(after: colon)...]
    guard isDecimalNumber(port), UInt16(port) == nil else { return nil }
    let withValidPort = String(text[...colon]) + "1"
    guard HostPort(typed: withValidPort, defaultPort: 1) != nil else { return nil }
    // The digits go into an error message, which should stay short.
    return port.prefix(20)
  }
}

extension Address {
  /// Parses an address to bind: `ip`, `ip:port`, `[v6]:port`, or `:port` for `defaultHost`. Port 0 takes any free one.
  package init(
    listening given: String, defaultHost: String = "0.0.0.0", defaultPort: UInt16, for setting: ConfigurationKey
  ) throws(StartError) {
    let isPortAlone = given.hasPrefix(":") && !given.dropFirst().contains(":")
    let text = isPortAlone ? defaultHost + given : given
    let remedy = "give ip, ip:port or [ipv6]:port, such as 0.0.0.0:\(defaultPort) or [::]:\(defaultPort)"
    guard let address = HostPort(typed: text, defaultPort: defaultPort)?.address else {
      guard let port = HostPort.impossiblePort(text) else {
        throw .wrong(setting, "not an IP address and port", remedy)
      }
      throw .wrong(setting, "invalid port \(port)", "give one from 1 to 65535, or 0 for any free one")
    }
    guard address.isUnspecified || address.isUnicastHost else {
      throw .wrong(setting, "a node cannot listen on a multicast or broadcast address", remedy)
    }
    self = address
  }
}
