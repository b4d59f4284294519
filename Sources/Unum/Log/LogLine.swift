// A line of a node's log. The node keeps its last ones, so that a client can show them without its standard error.

package import Logging

/// One line of the log.
package struct LogLine: Equatable, Sendable {
  package var level: Logger.Level
  package var message: String
  /// Counts the kept lines since the start, from 1; 0 until this one is kept.
  package var number: UInt64 = 0
  /// When it was kept, in microseconds since 1970.
  package var time: UInt64 = 0

  package init(_ level: Logger.Level, _ message: String) {
    self.level = level
    self.message = message
  }
}
