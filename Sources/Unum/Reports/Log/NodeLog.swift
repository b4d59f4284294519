// The log of one node. Its lines go to the application's logger, and to clients that watch the node over HTTP.
//
// Any thread may log. Lines that other parties can trigger are rate-limited by `LogRateLimiter`. That decision takes a short
// lock, and the text is only made for lines that are written, so a flood costs next to nothing here. A timer is set
// only while an entry is pending, so that the last value of a burst appears even if nothing happens after it.

import Logging
import NIOConcurrencyHelpers
import NIOCore
import UnumCore

/// Writes the lines of one node.
final class NodeLog: Sendable {
  let logger: Logger
  private let configuration: NodeConfiguration
  private let published: StatePublisher
  private let loop: any EventLoop
  private let formatter: NIOLockedValueBox<LogText>
  private let limits: NIOLockedValueBox<LogRateLimiter>

  /// - Parameter loop: for the timers.
  init(_ configuration: AgentConfiguration, logger: Logger, published: StatePublisher, loop: any EventLoop) {
    let settings = configuration.settings
    self.configuration = configuration.given
    self.logger = logger
    self.published = published
    self.loop = loop
    formatter = NIOLockedValueBox(LogText(seeds: settings.seeds))
    limits = NIOLockedValueBox(LogRateLimiter(hasVoters: settings.voters != nil))
  }

  /// Formats reports.
  var text: LogText { formatter.withLockedValue { $0 } }

  /// Notes the node's address, for the lines about it.
  func use(_ advertised: AdvertisedAddress) { formatter.withLockedValue { $0.advertised = advertised } }

  /// - Parameter isNews: false for periodic lines, which would displace other lines from the recent ones that clients
  ///   see.
  /// - Parameter writer: goes only to the logger. Any reader may watch the lines, but only admins may know who wrote.
  func write(_ line: LogLine, isNews: Bool = true, by writer: LogRateLimiter.Writer? = nil) {
    let metadata = line.metadata.merging(writer.map(Self.metadata) ?? [:]) { $1 }
    let line = LogLine(line.level, configuration.message(line.message, about: line.settings))
    logger.log(level: line.level, "\(line.message)", metadata: metadata)
    if isNews { published.change(.log) { $0.add(line, at: Now.timeOfDay) } }
  }

  /// Logs a report, now or within a second.
  /// - Parameter unresolved: why each seed currently has no address, by seed number.
  func write(_ report: Report, via client: History.Client? = nil, unresolved: @autoclosure () -> [Int: String]) {
    if let kind = LogRateLimiter.Kind(report) {
      return limit(.report(report, via: client.map(LogRateLimiter.Writer.init)), kind)
    }
    let isNews = if case .summary = report { false } else { true }
    for line in text.lines(for: report, unresolved: unresolved()) { write(line, isNews: isNews) }
  }

  /// Logs a write that this node accepted, now or within a second.
  func write(accepted stamp: Stamp, from source: History.Source, isRepetition: Bool) {
    let writer: LogRateLimiter.Writer? =
      if case .client(let client) = source { LogRateLimiter.Writer(client) } else { nil }
    guard !isRepetition else { return write(repetition: .written(stamp, by: writer)) }
    limit(.written(stamp, by: writer), .valueWritten)
  }

  /// Logs at debug level a write that only repeats a running timed write. A lock's holder makes 43,000 of those a day.
  func write(repetition entry: LogRateLimiter.Entry) {
    guard logger.logLevel <= .debug else { return }
    for var line in text.lines(for: entry) {
      line.level = .debug
      write(line, isNews: false, by: entry.writer)
    }
  }

  /// Logs all pending entries. Once a node has ended, there is no reason to hold them back.
  func flush() {
    for kind in LogRateLimiter.Kind.allCases { release(kind) }
  }

  private func limit(_ entry: LogRateLimiter.Entry, _ kind: LogRateLimiter.Kind) {
    switch limits.withLockedValue({ $0.add(entry, kind, at: Instant.sinceBoot) }) {
    case .log: write(entry, others: 0)
    case .wait(let time):
      let wait = time - Instant.sinceBoot
      loop.scheduleTask(in: .microseconds(wait.microseconds)) { [self] in release(kind) }
    case .skip:
      if case .written(let stamp, let writer?) = entry { limit(.confirmed(stamp, by: writer), .writeConfirmed) }
    case .join: break
    }
  }

  private func release(_ kind: LogRateLimiter.Kind) {
    let sum = limits.withLockedValue { $0.release(kind, at: Instant.sinceBoot) }
    if let sum { write(sum.last, others: sum.others) }
  }

  private func write(_ entry: LogRateLimiter.Entry, others: UInt64) {
    if let older = limits.withLockedValue({ $0.releaseValue(before: entry, at: Instant.sinceBoot) }) {
      write(older.last, others: older.others)
    }
    for line in text.lines(for: entry, others: others) { write(line, by: entry.writer) }
  }

  private static func metadata(_ writer: LogRateLimiter.Writer) -> Logger.Metadata {
    let fields = ["client": writer.address?.host, "token_name": writer.token]
    return fields.compactMapValues { $0.map(Logger.MetadataValue.string) }
  }
}
