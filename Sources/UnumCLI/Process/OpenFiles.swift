// How many file descriptors the process needs, and the errors if its limit is lower.

import Unum

/// Raises the limit of open files as far as it goes, and checks it.
enum OpenFiles {
  /// A node's sockets, event loops, log and DNS lookups take about 20, and clients take the rest. With a dozen the
  /// event loops trap, and with a few more, sockets fail in misleading ways.
  private static let leastForNode = 64
  /// A client's loop, timer and connection take eight besides the three standard ones, and the loop traps without them.
  private static let leastForClient = 12

  /// The process may not open enough files to ask a node.
  struct TooFew: Error, CustomStringConvertible {
    let allowed: Int
    var description: String { "this process may open \(allowed) files, and needs \(leastForClient) to ask" }
  }

  /// - Returns: the new limit.
  static func raiseForNode() throws(StartError) -> Int {
    let allowed = CurrentProcess.raiseOpenFiles()
    guard allowed >= leastForNode else {
      throw StartError(
        .machine, "this process may open \(allowed) files, and a node needs at least \(leastForNode)",
        remedy: "raise the limit (ulimit -n, or LimitNOFILE= of a systemd unit)")
    }
    return allowed
  }

  static func raiseForClient() throws(TooFew) {
    let allowed = CurrentProcess.raiseOpenFiles()
    guard allowed >= leastForClient else { throw TooFew(allowed: allowed) }
  }
}
