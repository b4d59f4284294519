// The log of one node. Its lines go to the application's logger, and to clients that watch the node over HTTP.
//
// Any thread may log. The node's reports go through `LogRateLimiter`. A new value's text is only formatted if its line
// is written, so a flood of writes costs next to nothing here. The last value of a flood is logged afterwards.

import Logging
import NIOConcurrencyHelpers
import UnumCore

final class NodeLog: Sendable {
  /// What the line about a new value says.
  private struct NewValue {
    let kind: String
    var stamp: Stamp
    /// The report of the change; nil for a write that this node accepted.
    var report: Report?
    /// False if the stamp was already logged as the voters' decision, or a greater one was.
    var isNew = true
    var writer: History.Client?
  }

  let logger: Logger
  private let configuration: NodeConfiguration
  private let published: StatePublisher
  let formatter: LogFormatter
  private let limits = NIOLockedValueBox(LogRateLimiter())
  /// The greatest stamp so far. A local write that is not above it is no new value. It has waited, and was replaced
  /// meanwhile, or it is reported twice, in either order: as the voters' decision, and as our client's result.
  private let newest = NIOLockedValueBox<Stamp?>(nil)
  /// The newest value, if its line is suppressed. The line counts as dropped once a later value has come.
  private let unlogged = NIOLockedValueBox<NewValue?>(nil)

  init(_ configuration: AgentConfiguration, logger: Logger, published: StatePublisher) {
    self.configuration = configuration.given
    self.logger = logger
    self.published = published
    formatter = LogFormatter(seeds: configuration.settings.seeds)
  }

  /// Logs a line without a rate limit.
  /// - Parameters:
  ///   - isPublished: whether clients see the line. Periodic lines are not published: they would displace all others.
  ///   - writer: goes only to the logger. Any reader may watch the lines, but only admins may know who wrote.
  func write(_ line: LogLine, isPublished: Bool = true, by writer: History.Client? = nil) {
    let level = line.loggerLevel ?? line.level
    var metadata = line.metadata
    if let writer { metadata.merge(Self.metadata(writer)) { _, new in new } }
    var line = line
    line.message = configuration.message(line.message, about: line.settings)
    // Clients get the line without its metadata.
    line.metadata = [:]
    logger.log(level: level, "\(line.message)", metadata: metadata)
    if isPublished { published.change(.log) { $0.add(line, at: Now.timeOfDay) } }
  }

  /// Logs a report, unless there are too many of its kind. `isRepetition` says that it only repeats a timed write.
  func write(_ report: Report, via client: History.Client?, isRepetition: Bool) {
    if let stamp = report.newStamp {
      let isNew = advanceNewest(to: stamp)
      guard isNew || configuration.voters.isEmpty else { return }
      let value = NewValue(kind: "value_changed", stamp: stamp, report: report, writer: client)
      return write(value, isRepetition: isRepetition)
    }
    if case .stampGivenUp = report { newest.withLockedValue { $0 = nil } }
    if case .summary(let members, let active, _) = report, published.current == nil {
      // The node has no value to show, so the summary has only its members.
      let line = LogFormatter.membersLine(members, active: active).event("summary", ["active": active])
      return write(line, isPublished: false)
    }
    for line in formatter.lines(for: report) {
      if case .summary = report { write(line, isPublished: false) } else { writeLimited(line) }
    }
  }

  /// Logs a line, unless there are too many of its kind.
  func writeLimited(_ line: LogLine, by writer: History.Client? = nil) {
    let isAllowed = limits.withLockedValue { $0.admit(line.kind, level: line.level, at: .sinceBoot) }
    if isAllowed { write(line, by: writer) }
  }

  /// Logs a write that this node accepted, unless there are too many.
  func write(accepted stamp: Stamp, from source: History.Source, isRepetition: Bool) {
    let client: History.Client? = if case .client(let client) = source { client } else { nil }
    let isNew = advanceNewest(to: stamp)
    let value = NewValue(kind: "value_written", stamp: stamp, isNew: isNew, writer: client)
    write(value, isRepetition: isRepetition)
  }

  /// Records the stamp, and returns whether it is the greatest so far.
  private func advanceNewest(to stamp: Stamp) -> Bool {
    newest.withLockedValue { newest in
      if let newest, newest >= stamp { return false }
      newest = stamp
      return true
    }
  }

  /// Logs a new value. A repetition gets only a debug line, because a lock's holder makes 43,000 of those a day.
  private func write(_ value: NewValue, isRepetition: Bool) {
    guard isRepetition else { return writeLimited(value) }
    guard logger.logLevel <= .debug else { return }
    var line = line(for: value)
    line.level = .debug
    write(line, isPublished: false, by: value.writer)
  }

  private func writeLimited(_ value: NewValue) {
    let isAllowed = limits.withLockedValue { $0.takeToken(for: value.kind, at: .sinceBoot) }
    // At most one value waits in `unlogged`. Find out whether that one or the new one loses its line for good.
    let droppedKind = unlogged.withLockedValue { unlogged -> String? in
      if let unlogged, unlogged.stamp > value.stamp {
        // A newer value already waits, so this one is logged now or never.
        return isAllowed ? nil : value.kind
      }
      let supersededKind = unlogged?.kind
      unlogged = isAllowed ? nil : value
      return supersededKind
    }
    if let droppedKind { countDropped(droppedKind) }
    if isAllowed { write(line(for: value), by: value.writer) }
  }

  private func countDropped(_ kind: String) { limits.withLockedValue { $0.countDropped(kind, level: .info) } }

  private func line(for value: NewValue) -> LogLine {
    if let report = value.report { return formatter.lines(for: report)[0] }
    return LogFormatter.written(value.stamp, isNew: value.isNew)
  }

  /// Logs the value that the node holds, if the rate limit has suppressed its line.
  func writeUnloggedValue() {
    guard let value = unlogged.withLockedValue({ $0.take() }) else { return }
    let isStillCurrent = value.stamp.value == published.stamp.value
    guard isStillCurrent else { return countDropped(value.kind) }
    write(line(for: value), by: value.writer)
  }

  /// Logs how many lines the rate limit has dropped since the last call, at the level that those lines had.
  func writeDroppedCounts() {
    writeUnloggedValue()
    let dropped = limits.withLockedValue { $0.takeDropped() }
    for (level, kinds) in dropped.sorted(by: { $0.key < $1.key }) {
      let sortedKinds = kinds.sorted { $0.key < $1.key }
      let counts = sortedKinds.map { kind, count in "\(count) \(kind)" }.joined(separator: ", ")
      write(LogLine(.event(level), "Too many lines; left out: \(counts)").event("lines_left_out"))
    }
  }

  private static func metadata(_ writer: History.Client) -> Logger.Metadata {
    let fields = ["client": writer.address?.host, "token_name": writer.token]
    return fields.compactMapValues { $0.map(Logger.MetadataValue.string) }
  }
}
