#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

/// Queries and calls about the machine and this process.
package enum Machine {
  /// The host name; empty if the machine has none that fits.
  package static var hostName: String {
    // Linux allows 64 bytes (HOST_NAME_MAX), macOS 255, plus a terminating zero.
    var buffer = [CChar](repeating: 0, count: 256)
    let result = unsafe gethostname(&buffer, buffer.count)
    guard result == 0, let end = buffer.firstIndex(of: 0) else { return "" }
    return String(decoding: buffer[..<end].map(UInt8.init(bitPattern:)), as: UTF8.self)
  }

  /// How many files this process may open.
  package static var maximumOpenFiles: Int { sysconf(Int32(_SC_OPEN_MAX)) }
}
