// The address where a member is reached. It also identifies the member. A name cannot do that: it can move to another
// address, and two members can have the same name.
//
// Two 64-bit integers and a port compare quickly and allocate nothing. IPv4 is stored in its IPv6-mapped form, so that
// a dual-stack socket's `::ffff:10.0.0.1` and `10.0.0.1` are one member.

/// An IP address and a port.
public struct Address: Comparable, Hashable, Sendable {
  /// The first 64 bits of the IPv6 address, most significant first.
  @usableFromInline package var high: UInt64
  /// The last 64 bits.
  @usableFromInline package var low: UInt64
  /// The port. It is a UDP port in a member's address, and a TCP port in a server's.
  public var port: UInt16

  @inlinable package init(high: UInt64, low: UInt64, port: UInt16) {
    self.high = high
    self.low = low
    self.port = port
  }

  /// An IPv4 address, most significant byte first in `ipv4`.
  @inlinable package init(ipv4: UInt32, port: UInt16) {
    self.init(high: 0, low: Address.ipv4MappedPrefix | UInt64(ipv4), port: port)
  }

  /// Whether the address is IPv4, or an IPv4-mapped IPv6 address (RFC 4291, section 2.5.5.2).
  @inlinable package var isIPv4: Bool {
    let prefix = low & 0xFFFF_FFFF_0000_0000
    return high == 0 && prefix == Address.ipv4MappedPrefix
  }

  /// The first byte of an IPv4 address: 10 for `10.0.0.1`.
  @inlinable var firstOctet: UInt8 { UInt8(truncatingIfNeeded: low >> 24) }

  /// Whether the address stands for all addresses of the machine: `0.0.0.0` or `::`.
  package var isUnspecified: Bool { self == Address(ipv4: 0, port: port) || isDualStack }

  /// Whether the address is `::`. A socket that is bound there accepts both IPv4 and IPv6.
  package var isDualStack: Bool { high == 0 && low == 0 }

  package func with(port: UInt16) -> Address { Address(high: high, low: low, port: port) }

  /// Whether a datagram may be sent there at all. Port 0 and the unspecified, multicast and broadcast addresses belong
  /// to nobody: sending to one fails at best and reaches unrelated hosts at worst.
  @inlinable package var isValidDestination: Bool {
    guard port != 0 else { return false }
    if isIPv4 {
      // 0.0.0.0/8 means "this network". The reserved 240.0.0.0/4 is allowed, because some clouds give it to pods.
      let isMulticast = firstOctet >= 224 && firstOctet < 240
      let isBroadcast = UInt32(truncatingIfNeeded: low) == .max
      return firstOctet != 0 && !isMulticast && !isBroadcast
    }
    let isUnspecified = high == 0 && low == 0
    let isMulticast = high >> 56 == 0xFF
    return !isUnspecified && !isMulticast
  }

  /// Whether only this machine can reach the address (127.0.0.0/8 or ::1).
  @inlinable package var isLoopback: Bool {
    if isIPv4 { return firstOctet == 127 }
    return high == 0 && low == 1
  }

  /// Compares host and port.
  @inlinable public static func == (left: Address, right: Address) -> Bool {
    left.low == right.low && left.port == right.port && left.high == right.high
  }

  /// Orders by IP address, then by port.
  @inlinable public static func < (left: Address, right: Address) -> Bool {
    (left.high, left.low, left.port) < (right.high, right.low, right.port)
  }

  /// The bits that mark an IPv4 address in `low`.
  @inlinable static var ipv4MappedPrefix: UInt64 { 0xFFFF_0000_0000 }
}

extension Address: CustomStringConvertible {
  /// The address as `10.0.0.1:7946` or `[fd00::1]:7946`.
  public var description: String { isIPv4 ? "\(host):\(port)" : "[\(host)]:\(port)" }

  /// Parses an address in exactly the form of ``description``; nil for any other text.
  public init?(text: String) {
    guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[colon...].dropFirst()) else { return nil }
    let host = text[..<colon]
    if host.first == "[" {
      let groups = Address.ipv6Groups(in: host.dropFirst().dropLast())
      self.init(high: Address.word(of: groups.prefix(4)), low: Address.word(of: groups.suffix(4)), port: port)
    } else {
      let bytes = host.split(separator: ".").compactMap { UInt8($0) }
      self.init(ipv4: bytes.reduce(0) { $0 << 8 | UInt32($1) }, port: port)
    }
    // The parsing above is lenient. To reject malformed text, check that the address prints as it was written.
    guard description == text else { return nil }
  }

  /// The eight groups of an IPv6 address, with `::` expanded to zeros.
  private static func ipv6Groups(in text: Substring) -> [UInt16] {
    let parts = text.split(separator: ":", omittingEmptySubsequences: false)
    var groups = parts.compactMap { UInt16($0, radix: 16) }
    let gapIndex = parts.firstIndex(where: \.isEmpty) ?? 0
    let zeros = repeatElement(UInt16(0), count: max(8 - groups.count, 0))
    groups.insert(contentsOf: zeros, at: min(gapIndex, groups.count))
    return groups
  }

  /// Joins four groups into 64 bits, most significant first.
  private static func word(of groups: ArraySlice<UInt16>) -> UInt64 {
    groups.reduce(0) { word, group in word << 16 | UInt64(group) }
  }

  /// Splits 64 bits into four groups, most significant first.
  private static func groups(of word: UInt64) -> [UInt64] {
    [48, 32, 16, 0].map { shift in (word >> shift) & 0xFFFF }
  }

  private static func hexText(of groups: ArraySlice<UInt64>) -> String {
    groups.map { String($0, radix: 16) }.joined(separator: ":")
  }

  /// The address without its port, with IPv6 in the form that RFC 5952 (section 4) recommends.
  public var host: String {
    if isIPv4 {
      let octets = [24, 16, 8, 0].map { shift in String((low >> shift) & 0xFF) }
      return octets.joined(separator: ".")
    }
    let groups = Address.groups(of: high) + Address.groups(of: low)
    let zeros = Address.zerosToCompress(groups)
    // The RFC forbids `::` for a single zero group.
    guard zeros.count > 1 else { return Address.hexText(of: groups[...]) }
    return Address.hexText(of: groups[..<zeros.lowerBound]) + "::" + Address.hexText(of: groups[zeros.upperBound...])
  }

  /// The first of the longest runs of zero groups, which `::` stands for.
  private static func zerosToCompress(_ groups: [UInt64]) -> Range<Int> {
    var bestRun = 0..<0
    var start = 0
    for (index, group) in groups.enumerated() {
      guard group == 0 else {
        start = index + 1
        continue
      }
      let run = start..<(index + 1)
      if run.count > bestRun.count { bestRun = run }
    }
    return bestRun
  }
}
