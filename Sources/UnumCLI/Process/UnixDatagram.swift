// Sends one datagram to a Unix socket, which is how a process talks to systemd.

import Glibc
import SystemPackage
import Unum
import UnumSystem

enum UnixDatagram {
  /// Sends a text without blocking. `path` is the socket's file, or `@` and a name in Linux's abstract namespace.
  static func send(_ text: String, to path: String) throws(Errno) {
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    // The family is at 0 and the path at 2. In an abstract name a zero takes the place of the `@`.
    let name = path.hasPrefix("@") ? [0] + path.utf8.dropFirst() : Array(path.utf8)
    guard !name.isEmpty, name.count <= MemoryLayout<sockaddr_un>.size - 2 else { throw Errno(rawValue: EINVAL) }
    unsafe withUnsafeMutableBytes(of: &address) { raw in
      unsafe UnsafeMutableRawBufferPointer(rebasing: raw[2...]).copyBytes(from: name)
    }
    let number = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
    guard number >= 0 else { throw .last }
    defer { close(number) }
    let bytes = Array(text.utf8)
    let sent = unsafe withUnsafeBytes(of: &address) { raw in
      unsafe raw.withMemoryRebound(to: sockaddr.self) { addresses in
        unsafe sendto(
          number, bytes, bytes.count, Int32(MSG_DONTWAIT), addresses.baseAddress, socklen_t(2 + name.count))
      }
    }
    guard sent == bytes.count else { throw .last }
  }
}
