package import Logging
import NIOConcurrencyHelpers

/// Collects log lines.
package final class Log: Sendable {
  private let lines = NIOLockedValueBox([String]())
  private let observe: @Sendable (String) -> Void

  /// - Parameter observe: is called with each line, on the thread that logs it.
  package init(observe: @escaping @Sendable (String) -> Void = { _ in }) { self.observe = observe }

  package var all: [String] { lines.withLockedValue { $0 } }

  package var logger: Logger {
    var logger = Logger(label: "test") { _ in Handler(log: self) }
    logger.logLevel = .trace
    return logger
  }

  package func contains(_ text: String) -> Bool { all.contains { $0.contains(text) } }

  private struct Handler: LogHandler {
    let log: Log
    var logLevel = Logger.Level.trace
    var metadata = Logger.Metadata()
    var metadataProvider: Logger.MetadataProvider?

    init(log: Log) { self.log = log }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
      get { metadata[key] }
      set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
      log.lines.withLockedValue { $0.append("\(event.level) \(event.message)") }
      log.observe("\(event.message)")
    }
  }
}
