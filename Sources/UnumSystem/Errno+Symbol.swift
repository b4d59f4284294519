package import SystemPackage

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

extension Errno {
  /// The error of the last failed call on this thread.
  package static var last: Errno { Errno(rawValue: errno) }

  /// The error's name for metrics, such as `EAGAIN`. An error that we do not expect from a socket gets its number.
  package var symbol: String { symbols[rawValue] ?? String(rawValue) }
}

private let symbols = [
  EAGAIN: "EAGAIN", EPERM: "EPERM", EACCES: "EACCES", EINVAL: "EINVAL", ENOBUFS: "ENOBUFS", ENOMEM: "ENOMEM",
  EMSGSIZE: "EMSGSIZE", EAFNOSUPPORT: "EAFNOSUPPORT", ENETDOWN: "ENETDOWN", ENETUNREACH: "ENETUNREACH",
  EHOSTUNREACH: "EHOSTUNREACH", ECONNREFUSED: "ECONNREFUSED", EADDRNOTAVAIL: "EADDRNOTAVAIL", ENOTCONN: "ENOTCONN",
  EBADF: "EBADF",
]
