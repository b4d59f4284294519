#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

/// Queries and calls about the machine and this process.
package enum Machine {
  package static var hostName: String { ProcessInfo.processInfo.hostName }

  /// How many files this process may open.
  package static var maximumOpenFiles: Int { sysconf(Int32(_SC_OPEN_MAX)) }
}
