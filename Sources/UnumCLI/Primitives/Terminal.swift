// Prints the program's own output: results and help on standard output, one-line errors on standard error.

import Logging
import NIOConcurrencyHelpers
import SystemPackage
import Unum
import UnumText

/// The error for an output that cannot be written.
struct OutputError: Error, CustomStringConvertible {
  /// The file with the option that named it, or "standard output".
  var output: String
  var reason: String

  var description: String { "\(output): cannot be written: \(reason)" }
}

enum Terminal {
  /// The format of the log, with which errors share standard error.
  static let logFormat = NIOLockedValueBox(LogFormat.text)

  /// Writes to standard output. Errors are ignored.
  static func printLine(_ text: String) { try? FileDescriptor.standardOutput.put(text + "\n") }

  /// Writes a result to standard output. Returns false if the pipe is closed. Other errors, like a full disk, throw.
  @discardableResult
  static func printResult(_ text: String) throws(OutputError) -> Bool {
    do throws(Errno) {
      try FileDescriptor.standardOutput.put(text + "\n")
      return true
    } catch .brokenPipe {
      return false
    } catch {
      throw OutputError(output: "standard output", reason: error.description)
    }
  }

  /// Writes exactly one line to standard error, after everything that was logged. `level` is its journal priority. A
  /// write to a full pipe blocks, and could keep the process from exiting. So the log's thread does the write, and we
  /// wait for it only briefly.
  static func printError(_ text: String, level: Logger.Level = .error) {
    switch logFormat.withLockedValue({ $0 }) {
    case .json:
      // Scripts find the reason of a failed start by this event.
      makeLogger(LogSettings(level: level, format: .json)).log(level: level, "\(text)", metadata: ["event": "failed"])
    case .text:
      let log = LogWriter.standardError
      let safeText = UntrustedText.line(SecretRedactor.redacted(text))
      log.write(log.journalPrefix(level) + "unum: " + safeText + "\n")
    }
    flushLog()
  }
}

/// Prints each message of a logger with `Terminal.printError`, for commands that have no log.
struct TerminalLogHandler: LogHandler {
  var logLevel = Logger.Level.warning
  var metadata = Logger.Metadata()

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  func log(event: LogEvent) { Terminal.printError("\(event.level): \(event.message)") }
}

/// Flushes the log, without hanging on a stuck reader. A full pipe suggests a stuck reader, so we wait only 200 ms,
/// which is ample for a live one. If the pipe has room, only a busy machine can delay the lines, so we allow 2 s.
func flushLog() {
  let timeout: Duration = FileDescriptor.standardError.hasRoom ? .seconds(2) : .milliseconds(200)
  LogWriter.standardError.flush(within: timeout)
}
