// Raises the limit on open files as far as it goes, and checks that it is enough for a node or a client.

import Unum

enum OpenFileLimit {
  /// The lowest limit for a node. Sockets, event loops, log and DNS lookups take about 20, and clients the rest. With a
  /// limit of about 12, the event loops crash. With a slightly higher limit, sockets fail with misleading errors.
  private static let minimumForNode = 64
  /// The lowest limit for a client. It covers the three standard descriptors and eight for the event loop, which
  /// crashes if it cannot open them.
  private static let minimumForClient = 12

  /// The error for a limit that is too low for a client.
  struct TooLowError: Error, CustomStringConvertible {
    let allowed: Int
    var description: String { "this process may open \(allowed) files, and needs \(minimumForClient); raise ulimit -n" }
  }

  static func raiseForNode() throws(StartError) -> Int {
    let allowed = CurrentProcess.raiseOpenFiles()
    guard allowed >= minimumForNode else {
      throw StartError(
        .machine, "this process may open \(allowed) files, and a node needs at least \(minimumForNode)",
        remedy: "raise the limit (ulimit -n, or LimitNOFILE= of a systemd unit)")
    }
    return allowed
  }

  static func raiseForClient() throws(TooLowError) {
    let allowed = CurrentProcess.raiseOpenFiles()
    guard allowed >= minimumForClient else { throw TooLowError(allowed: allowed) }
  }
}
