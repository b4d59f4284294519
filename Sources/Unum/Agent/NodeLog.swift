// Where a node's lines go: to the program's log, and to clients that watch the node over HTTP.

import Logging
import NIOConcurrencyHelpers
import UnumCore

/// The log of one node.
struct NodeLog: Sendable {
  let logger: Logger
  let shown: NIOLockedValueBox<PublishedState>
  let clocks: Clocks

  /// - Parameter isNews: false for lines that are logged periodically even if nothing happened. They would push out the
  ///   real news.
  func write(_ line: LogLine, isNews: Bool = true) {
    logger.log(level: line.level, "\(line.message)")
    guard isNews else { return }
    let wall = clocks.now().wall
    let listeners = shown.withLockedValue { shown in
      shown.add(line, at: wall)
      return shown.takeListeners()
    }
    for wake in listeners { wake() }
  }
}
