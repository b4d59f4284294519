// Converts between the core's form of an address (two 64-bit words and a port) and the kernel's.

#if canImport(Glibc)
  package import Glibc
#else
  package import Darwin
#endif

extension Address {
  /// Reads the kernel's form by its offsets: the family at 0, the port at 2, an IPv4 address at 4, and an IPv6 address
  /// at 8. Nil for other families, and for fewer bytes than the family needs.
  package init?(socketAddress: UnsafePointer<sockaddr>?, size: Int) {
    guard size >= 2, let family = unsafe socketAddress?.pointee.sa_family else { return nil }
    let raw = unsafe UnsafeRawBufferPointer(start: socketAddress, count: size)
    switch Int32(family) {
    case AF_INET where raw.count >= MemoryLayout<sockaddr_in>.size:
      let port = unsafe UInt16(bigEndian: raw.loadUnaligned(fromByteOffset: 2, as: UInt16.self))
      let ipv4 = unsafe UInt32(bigEndian: raw.loadUnaligned(fromByteOffset: 4, as: UInt32.self))
      self.init(ipv4: ipv4, port: port)
    case AF_INET6 where raw.count >= MemoryLayout<sockaddr_in6>.size:
      let port = unsafe UInt16(bigEndian: raw.loadUnaligned(fromByteOffset: 2, as: UInt16.self))
      let high = unsafe UInt64(bigEndian: raw.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
      let low = unsafe UInt64(bigEndian: raw.loadUnaligned(fromByteOffset: 16, as: UInt64.self))
      self.init(high: high, low: low, port: port)
    default:
      return nil
    }
  }

  /// Calls `body` with this address as a `sockaddr_in6` if `isV6`, and otherwise as a `sockaddr_in`. In a
  /// `sockaddr_in6`, an IPv4 address becomes `::ffff:a.b.c.d`. Nothing is allocated.
  package func withSocketAddress<Result>(
    isV6: Bool, _ body: (UnsafePointer<sockaddr>, socklen_t) -> Result
  ) -> Result {
    var storage = sockaddr_storage()
    let size: socklen_t
    if isV6 {
      storage.ss_family = sa_family_t(AF_INET6)
      size = socklen_t(MemoryLayout<sockaddr_in6>.size)
    } else {
      storage.ss_family = sa_family_t(AF_INET)
      size = socklen_t(MemoryLayout<sockaddr_in>.size)
    }
    #if canImport(Darwin)
      storage.ss_len = UInt8(size)
    #endif
    return unsafe withUnsafeMutableBytes(of: &storage) { raw in
      unsafe raw.storeBytes(of: port.bigEndian, toByteOffset: 2, as: UInt16.self)
      if isV6 {
        unsafe raw.storeBytes(of: high.bigEndian, toByteOffset: 8, as: UInt64.self)
        unsafe raw.storeBytes(of: low.bigEndian, toByteOffset: 16, as: UInt64.self)
      } else {
        let ipv4 = UInt32(truncatingIfNeeded: low)
        unsafe raw.storeBytes(of: ipv4.bigEndian, toByteOffset: 4, as: UInt32.self)
      }
      return unsafe raw.withMemoryRebound(to: sockaddr.self) { addresses in
        // The storage is 128 bytes: there is a first element.
        guard let first = addresses.baseAddress else { preconditionFailure("an empty sockaddr_storage") }
        return unsafe body(first, size)
      }
    }
  }
}
