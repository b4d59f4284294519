// A line of a node's log. The node keeps the most recent ones, so that clients can fetch them over HTTP.

package import Logging
import UnumText

/// One line of the log.
package struct LogLine: Equatable, Sendable {
  package var level: Logger.Level
  package var message: String
  /// The settings that the message advises to change. The log appends their names.
  package var settings: [ConfigurationKey]
  /// The fields for machines. `event` is a stable word for the kind of line.
  package var metadata: Logger.Metadata = [:]
  /// Counts the kept lines since the start, from 1; 0 until this one is kept.
  package var number: UInt64 = 0
  /// When it was kept, in microseconds since 1970.
  package var time: UInt64 = 0

  package init(_ level: Logger.Level, _ message: String, about settings: [ConfigurationKey] = []) {
    self.level = level
    self.message = message
    self.settings = settings
  }

  /// The lines that share a rate limit: those of one event, and for members those of one status.
  var kind: String { ["event", "status"].compactMap { metadata[$0]?.description }.joined() }

  /// The same line with an event name and fields. The fields are untrusted, so they are escaped.
  package func event(_ word: String, _ fields: [String: (any CustomStringConvertible)?] = [:]) -> LogLine {
    var line = self
    line.metadata = fields.compactMapValues { $0.map { .string(UntrustedText.host($0.description)) } }
    line.metadata["event"] = .string(word)
    return line
  }
}
