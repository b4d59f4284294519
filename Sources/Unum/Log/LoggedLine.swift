// A line of the log, for clients that watch a node over HTTP.

/// A line as it was logged. A client can show it without access to the node's standard error.
package struct LoggedLine: Equatable, Sendable {
  /// Counts the lines since the start, from 1.
  package var number: UInt64
  /// Microseconds since 1970.
  package var time: UInt64
  /// The level's name, as in the log.
  package var level: String
  package var message: String

  package init(number: UInt64, time: UInt64, level: String, message: String) {
    (self.number, self.time, self.level, self.message) = (number, time, level, message)
  }
}
