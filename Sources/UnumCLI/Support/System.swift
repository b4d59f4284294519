// What the program needs from its own process.

import Unum

/// The environment of the process and its limits, as the program's options need them.
enum System {
  /// The environment variables of our options, where they are set.
  static var environment: [String: String] {
    var environment: [String: String] = [:]
    for setting in Setting.allCases { environment[setting.variable] = CurrentProcess.variable(setting.variable) }
    return environment
  }

  /// Raises the limit of open files as far as it goes, and throws if that is too low for a node to run.
  static func openFilesOfANode() throws -> Int {
    let allowed = CurrentProcess.raiseOpenFiles()
    // Its sockets, loops, log and look-ups take some twenty, and clients take the rest. With a dozen the event loops
    // trap, and with a few more, sockets fail in misleading ways.
    guard allowed >= 64 else { throw StartError.tooFewFiles(allowed: allowed, needed: 64) }
    return allowed
  }

  /// The same for a program that only asks nodes.
  static func prepareToAsk() throws(TooFewFiles) {
    let allowed = CurrentProcess.raiseOpenFiles()
    guard allowed >= TooFewFiles.leastToAsk else { throw TooFewFiles(allowed: allowed) }
  }
}

extension StartError {
  static func tooFewFiles(allowed: Int, needed: Int) -> StartError {
    StartError(
      .machine, "this process may open \(allowed) files, and a node needs at least \(needed)",
      remedy: "raise the limit (ulimit -n, or LimitNOFILE= of a systemd unit)")
  }
}

/// The process may not open enough files to ask a node.
struct TooFewFiles: Error, CustomStringConvertible {
  /// The fewest files that a client needs: the loop, the timer and the connection take eight besides the three standard
  /// ones, and the loop traps without them.
  fileprivate static let leastToAsk = 12

  let allowed: Int
  var description: String { "this process may open \(allowed) files, and needs \(TooFewFiles.leastToAsk) to ask" }
}
