// The log of one node. Its lines go to the application's logger, and to clients that watch the node over HTTP.
//
// Any thread may log. The node's reports go through `LogRateLimiter`. A new value's text is only formatted if its line
// is written, so a flood of writes costs next to nothing here.

import Logging
import NIOConcurrencyHelpers
import UnumCore

final class NodeLog: Sendable {
  let logger: Logger
  private let configuration: NodeConfiguration
  private let published: StatePublisher
  private let formatter: NIOLockedValueBox<LogFormatter>
  private let limits = NIOLockedValueBox(LogRateLimiter())
  /// With voters, the greatest stamp so far. A local write arrives twice, in either order: as agreed, and as ours.
  private let newest = NIOLockedValueBox<Stamp?>(nil)

  init(_ configuration: AgentConfiguration, logger: Logger, published: StatePublisher) {
    self.configuration = configuration.given
    self.logger = logger
    self.published = published
    formatter = NIOLockedValueBox(LogFormatter(seeds: configuration.settings.seeds))
  }

  var text: LogFormatter { formatter.withLockedValue { $0 } }

  func use(_ advertised: AdvertisedAddress) { formatter.withLockedValue { $0.advertised = advertised } }

  /// Logs a line without a rate limit. Periodic lines are not `isNews`: they would displace those that clients see.
  /// - Parameter writer: goes only to the logger. Any reader may watch the lines, but only admins may know who wrote.
  func write(_ line: LogLine, isNews: Bool = true, by writer: History.Client? = nil) {
    let metadata = line.metadata.merging(writer.map(Self.metadata) ?? [:]) { $1 }
    let line = LogLine(line.level, configuration.message(line.message, about: line.settings))
    logger.log(level: line.level, "\(line.message)", metadata: metadata)
    if isNews { published.change(.log) { $0.add(line, at: Now.timeOfDay) } }
  }

  /// Logs a report, unless there are too many of its kind. `isRepetition` says that it only repeats a timed write.
  func write(
    _ report: Report, via client: History.Client?, isRepetition: Bool, unresolved: @autoclosure () -> [Int: String]
  ) {
    if let stamp = report.newStamp {
      guard isNew(stamp) else { return }
      return writeValue("value_changed", isRepetition: isRepetition, by: client) { text.lines(for: report)[0] }
    }
    for line in text.lines(for: report, unresolved: unresolved()) {
      if case .summary = report { write(line, isNews: false) } else { writeLimited(line.kind, by: nil) { line } }
    }
  }

  /// Logs a write that this node accepted, unless there are too many.
  func write(accepted stamp: Stamp, from source: History.Source, isRepetition: Bool) {
    let client: History.Client? = if case .client(let client) = source { client } else { nil }
    let isNew = isNew(stamp)
    writeValue("value_written", isRepetition: isRepetition, by: client) { LogFormatter.written(stamp, isNew: isNew) }
  }

  /// Whether this stamp is above all that the log was given so far, and notes it. Always true without voters.
  private func isNew(_ stamp: Stamp) -> Bool {
    guard !configuration.voters.isEmpty else { return true }
    return newest.withLockedValue { newest in
      defer { newest = max(newest ?? stamp, stamp) }
      return newest.map { $0 < stamp } ?? true
    }
  }

  /// Logs a new value. A repetition gets only a debug line, because a lock's holder makes 43,000 of those a day.
  private func writeValue(_ kind: String, isRepetition: Bool, by client: History.Client?, _ line: () -> LogLine) {
    guard isRepetition else { return writeLimited(kind, by: client, line) }
    guard logger.logLevel <= .debug else { return }
    var line = line()
    line.level = .debug
    write(line, isNews: false, by: client)
  }

  private func writeLimited(_ kind: String, by client: History.Client?, _ line: () -> LogLine) {
    if limits.withLockedValue({ $0.admit(kind, at: .sinceBoot) }) { write(line(), by: client) }
  }

  /// Logs how many lines the rate limit has dropped since the last call, if any.
  func writeDroppedCounts() {
    let counts = limits.withLockedValue { $0.takeDropped() }.sorted { $0.key < $1.key }.map { "\($1) \($0)" }
    guard !counts.isEmpty else { return }
    write(LogLine(.info, "Too many lines; left out: \(counts.joined(separator: ", "))").event("lines_left_out"))
  }

  private static func metadata(_ writer: History.Client) -> Logger.Metadata {
    let fields = ["client": writer.address?.host, "token_name": writer.token]
    return fields.compactMapValues { $0.map(Logger.MetadataValue.string) }
  }
}
