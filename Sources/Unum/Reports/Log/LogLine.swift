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

  /// What a line is about. A warning about a lasting fault must be an alarm, so that the status shows it too.
  package enum Subject {
    case info, notice
    /// Something that has happened once, and is over.
    case event(Logger.Level)
    /// A risk that the operator has chosen, or a likely mistake in the node's settings.
    case configuration
    /// A fact that the status shows as a note: a member's clock is ahead, or the cluster's size is set too low.
    case note(Logger.Level)
    case alarm(Alarm.Kind)
  }

  package init(_ subject: Subject, _ message: String, about settings: [ConfigurationKey] = []) {
    level =
      switch subject {
      case .info: .info
      case .notice: .notice
      case .event(let level), .note(let level): level
      case .configuration: .warning
      case .alarm(let kind): Logger.Level(kind.specification.level)
      }
    self.message = message
    self.settings = settings
  }

  /// The key of the line's rate limit: its event, and for a member's change also the status.
  var kind: String { ["event", "status"].compactMap { metadata[$0]?.description }.joined(separator: " ") }

  /// Returns this line with an event name and fields. The fields are untrusted, so they are escaped.
  package func event(_ word: String, _ fields: [String: (any CustomStringConvertible)?] = [:]) -> LogLine {
    var line = self
    line.metadata = fields.compactMapValues { field in
      guard let field else { return nil }
      return .string(UntrustedText.host(field.description))
    }
    line.metadata["event"] = .string(word)
    return line
  }
}

extension Logger.Level {
  fileprivate init(_ level: Alarm.Kind.Level) {
    switch level {
    case .warning: self = .warning
    case .error: self = .error
    case .critical: self = .critical
    }
  }
}
