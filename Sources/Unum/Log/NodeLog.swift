// Where a node's lines go: to the program's log, and to clients that watch the node over HTTP.

import Logging

/// The log of one node.
struct NodeLog: Sendable {
  let logger: Logger
  let shown: Published

  /// - Parameter isNews: false for lines that are logged periodically even if nothing happened. They would push out the
  ///   real news.
  func write(_ line: LogLine, isNews: Bool = true) {
    logger.log(level: line.level, "\(line.message)")
    if isNews { shown.change(.log) { $0.add(line, at: Now.timeOfDay) } }
  }
}
