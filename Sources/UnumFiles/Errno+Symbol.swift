// What swift-system's error numbers lack: the last one, and their names for metrics.

public import SystemPackage

#if canImport(Glibc)
  import Glibc
#elseif canImport(Musl)
  import Musl
#else
  import Darwin
#endif

extension Errno {
  /// Why the last call on this thread failed.
  public static var last: Errno { Errno(rawValue: errno) }

  /// The symbol, as in manuals; the bare number for an error that no socket call is known to give.
  public var symbol: String { symbols[rawValue] ?? String(rawValue) }
}

private let symbols = [
  EAGAIN: "EAGAIN", EPERM: "EPERM", EACCES: "EACCES", EINVAL: "EINVAL", ENOBUFS: "ENOBUFS", ENOMEM: "ENOMEM",
  EMSGSIZE: "EMSGSIZE", EAFNOSUPPORT: "EAFNOSUPPORT", ENETDOWN: "ENETDOWN", ENETUNREACH: "ENETUNREACH",
  EHOSTUNREACH: "EHOSTUNREACH", ECONNREFUSED: "ECONNREFUSED", EADDRNOTAVAIL: "EADDRNOTAVAIL", ENOTCONN: "ENOTCONN",
  EBADF: "EBADF",
]
