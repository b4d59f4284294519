// Sends one datagram to a Unix socket, which is how a process talks to systemd.

import Glibc
import SystemPackage
import Unum
import UnumSystem

enum UnixDatagram {
  /// Where the path begins in a `sockaddr_un`, after the address family.
  private static let pathOffset = 2
  private static let maximumPathSize = MemoryLayout<sockaddr_un>.size - pathOffset

  /// Sends a text without blocking. `path` is the socket's file, or `@` and a name in Linux's abstract namespace.
  static func send(_ text: String, to path: String) throws(Errno) {
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    var name = Array(path.utf8)
    // In an abstract name a zero takes the place of the `@`.
    if path.hasPrefix("@") { name[0] = 0 }
    guard !name.isEmpty, name.count <= maximumPathSize else { throw Errno(rawValue: EINVAL) }
    let addressSize = socklen_t(pathOffset + name.count)
    unsafe withUnsafeMutableBytes(of: &address) { raw in
      unsafe UnsafeMutableRawBufferPointer(rebasing: raw[pathOffset...]).copyBytes(from: name)
    }
    let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
    guard descriptor >= 0 else { throw .last }
    defer { close(descriptor) }
    let bytes = Array(text.utf8)
    let sent = unsafe withUnsafeBytes(of: &address) { raw in
      unsafe raw.withMemoryRebound(to: sockaddr.self) { addresses in
        unsafe sendto(descriptor, bytes, bytes.count, Int32(MSG_DONTWAIT), addresses.baseAddress, addressSize)
      }
    }
    guard sent == bytes.count else { throw .last }
  }
}
