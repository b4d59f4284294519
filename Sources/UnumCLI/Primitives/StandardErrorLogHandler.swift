// Formats the log as text or JSON, and writes it to standard error without blocking.
//
// The reader may stop reading: a pager, a full disk, a stuck container engine. A blocking write would then silence the
// protocol's loop, and the node would be declared dead. So lines go through a `LogWriter`, and the number of lost lines
// is logged before the next line that fits. We cannot use swift-log's stream handler, which writes on the caller's
// thread. Nor can we set O_NONBLOCK, which would affect every other process on the same terminal.

import FoundationEssentials
import Logging
import SystemPackage
import Unum
import UnumText

struct StandardErrorLogHandler: LogHandler {
  private typealias Field = (key: String, value: String)

  var logLevel: Logger.Level = .info
  var metadata: Logger.Metadata = [:]
  var metadataProvider: Logger.MetadataProvider?
  private let format: LogFormat
  private let writer: LogWriter
  private let now: @Sendable () -> UInt64

  /// Takes the wall clock as `now`, in microseconds since 1970.
  init(
    format: LogFormat, writer: LogWriter = .standardError,
    now: @escaping @Sendable () -> UInt64 = { UInt64(max(Date().timeIntervalSince1970, 0) * 1_000_000) }
  ) {
    self.format = format
    self.writer = writer
    self.now = now
  }

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  func log(event: LogEvent) {
    var merged = metadata
    if let provided = metadataProvider?.get() { merged.merge(provided) { _, new in new } }
    merged.merge(withoutRedundantFields(event.metadata ?? [:])) { _, new in new }
    var fields: [Field] = merged.map { key, value in (key, SecretRedactor.redacted(value.description)) }
    fields.sort { $0.key < $1.key }
    for loss in writer.takeUnreported() {
      let lossFields: [Field] = format == .json ? [("event", "lines_dropped")] : []
      write(.warning, Self.description(of: loss), lossFields, reporting: loss)
    }
    write(event.level, SecretRedactor.redacted(event.message.description), fields)
  }

  /// In text format, a line with an `event` field loses its fields, because the message repeats them. Only the client
  /// and its token's name are kept.
  private func withoutRedundantFields(_ fields: Logger.Metadata) -> Logger.Metadata {
    guard format == .text, fields["event"] != nil else { return fields }
    return fields.filter { $0.key == "client" || $0.key == "token_name" }
  }

  private static func description(of loss: LogWriter.Loss) -> String {
    let lines = loss.lines == 1 ? "1 line of this log was" : "\(loss.lines) lines of this log were"
    guard let error = loss.error else { return "\(lines) dropped, because nobody read them" }
    return "\(lines) dropped, because of a failed write (\(error))"
  }

  private func write(
    _ level: Logger.Level, _ message: String, _ fields: [Field], reporting loss: LogWriter.Loss? = nil
  ) {
    let time = Timestamp.text(microseconds: now())
    // A message of several lines becomes several complete lines in text, and one object in JSON.
    switch format {
    case .json:
      let line = Self.jsonLine(time: time, level: level, message: message, fields)
      writer.write(writer.journalPrefix(level) + line, reporting: loss)
    case .text:
      for line in message.split(separator: "\n", omittingEmptySubsequences: false) {
        // The journal adds its own timestamp.
        let start = writer.isJournal ? writer.journalPrefix(level) : "\(time) "
        writer.write(start + Self.textLine(level: level, message: String(line), fields), reporting: loss)
      }
    }
  }

  private static func textLine(level: Logger.Level, message: String, _ fields: [Field]) -> String {
    let suffix = fields.map { " \(UntrustedText.host($0.key))=\(UntrustedText.name($0.value))" }.joined()
    // Escape the message, so that no content can end the line or control a terminal.
    return "\(level.rawValue) \(UntrustedText.line(message))\(suffix)\n"
  }

  private static func jsonLine(
    time: String, level: Logger.Level, message: String, _ fields: [Field]
  ) -> String {
    // The fields are encoded one by one, so that the time comes first for human readers.
    let allFields: [Field] = [("time", time), ("level", level.rawValue), ("message", message)] + fields
    let encodedFields = allFields.map { "\(JSON.text($0.key)):\(JSON.text($0.value))" }
    return "{" + encodedFields.joined(separator: ",") + "}\n"
  }
}

extension LogWriter {
  /// A priority prefix such as `<4>` if the log goes to the journal, and otherwise empty. The journal strips the prefix
  /// (`man sd-daemon`). Without a prefix, the journal would file every line as info, and nobody would find the
  /// warnings.
  func journalPrefix(_ level: Logger.Level) -> String { isJournal ? "<\(level.priority)>" : "" }
}

extension Logger.Level {
  /// The syslog priority, where 0 is the most urgent.
  fileprivate var priority: Int {
    switch self {
    case .trace, .debug: 7
    case .info: 6
    case .notice: 5
    case .warning: 4
    case .error: 3
    case .critical: 2
    }
  }
}

struct LogSettings: Equatable, Sendable {
  var level = Logger.Level.info
  var format = LogFormat.text
}

enum LogFormat: String, CaseIterable, Sendable {
  /// `2026-11-21T04:37:52.123Z info message key=value`, for people.
  case text
  /// One JSON object on each line, for machines.
  case json
}

/// Makes the program's logger, which writes to standard error.
func makeLogger(_ settings: LogSettings) -> Logger {
  var logger = Logger(label: "unum") { _ in StandardErrorLogHandler(format: settings.format) }
  logger.logLevel = settings.level
  return logger
}
