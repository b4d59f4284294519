package import Logging
import UnumText

/// A line of a node's log. The node keeps the most recent ones, so that clients can fetch them over HTTP.
package struct LogLine: Equatable, Sendable {
  package var level: Logger.Level
  /// The level for the logger, if that differs from the one that clients see.
  var loggerLevel: Logger.Level?
  package var message: String
  /// The settings that the message advises to change. The log appends their names.
  package var settings: [ConfigurationKey]
  /// The fields for machines. `event` is a stable word for the kind of line.
  package var metadata: Logger.Metadata = [:]
  /// The line's number among the kept lines, from 1; 0 until it is kept.
  package var number: UInt64 = 0
  /// When the line was kept, in microseconds since 1970.
  package var time: UInt64 = 0

  package init(_ level: Logger.Level, _ message: String, about settings: [ConfigurationKey] = []) {
    self.level = level
    self.message = message
    self.settings = settings
  }

  /// The key of the line's rate limit: its event, and for a member's change also the status.
  var kind: String { ["event", "status"].compactMap { metadata[$0]?.description }.joined(separator: " ") }

  /// Returns this line with an event name and fields. The fields are untrusted, so they are escaped.
  package func event(_ word: String, _ fields: [String: (any CustomStringConvertible)?] = [:]) -> LogLine {
    var line = self
    line.metadata = fields.compactMapValues { $0.map { .string(UntrustedText.host($0.description)) } }
    line.metadata["event"] = .string(word)
    return line
  }
}
