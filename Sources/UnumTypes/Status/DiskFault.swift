/// Why a write should avoid a node's disk. The raw value is the header `Unum-Disk` of `/readyz`.
///
/// Proxies should heed only `degraded`. Hosts often share their storage, so all of them may be slow at once.
package enum DiskFault: String, Sendable {
  /// Syncs succeed, but take longer than a write waits by default.
  case slow
  /// The disk fails or hangs.
  case degraded
}
