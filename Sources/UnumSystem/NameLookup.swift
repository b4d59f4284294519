// Looks up names with the system's resolver, for nodes and for clients. NIO's resolver is not used: it looks up one
// name at a time, so a dead name server would cost five seconds for each name.

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

/// Why a name could not be resolved.
package struct LookupError: Error, Equatable {
  package let reason: String
  /// Whether the name servers have answered that there is no such name. After any other failure, the name may be right.
  package let isNameUnknown: Bool

  package init(_ reason: String, isNameUnknown: Bool = false) {
    self.reason = reason
    self.isNameUnknown = isNameUnknown
  }
}

package enum NameLookup {
  /// Looks up all IP addresses of a host, in the system's order of preference. Blocks, possibly for a long time.
  package static func addresses(of host: String) throws(LookupError) -> [String] {
    // Pass empty hints rather than nil. With nil, glibc omits IPv4 or IPv6 results while the machine has no address of
    // that family.
    var hints = unsafe addrinfo()
    var list: UnsafeMutablePointer<addrinfo>?
    let status = unsafe getaddrinfo(host, nil, &hints, &list)
    guard status == 0 else {
      guard let message = unsafe gai_strerror(status) else { throw LookupError("error \(status)") }
      throw LookupError(unsafe String(cString: message), isNameUnknown: status == EAI_NONAME)
    }
    defer { unsafe freeaddrinfo(list) }
    var found: [String] = []
    var seen: Set<String> = []
    var next = unsafe list
    while let info = unsafe next?.pointee {
      // Each address is listed once for each kind of socket.
      if let address = unsafe text(of: info), seen.insert(address).inserted { found.append(address) }
      unsafe next = info.ai_next
    }
    return found
  }

  /// The address without its scope, which follows a percent sign.
  private static func text(of info: addrinfo) -> String? {
    var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
    let status = unsafe getnameinfo(info.ai_addr, info.ai_addrlen, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST)
    guard status == 0 else { return nil }
    let bytes = text.map { UInt8($0) }
    let address = bytes.prefix { $0 != 0 && $0 != UInt8(ascii: "%") }
    return String(decoding: address, as: UTF8.self)
  }
}
