// Turns a node's present faults into its alarms, and says in the log when one begins, changes and ends.

import Logging
import UnumCore

struct AlarmList {
  private struct Entry {
    /// When the present fault began.
    var since: Instant?
    var raised: Alarm?
    /// The alarm as the log has it. It lags behind while lines are limited.
    var logged: Alarm?
    var quietUntil = Instant(microseconds: 0)
  }

  private var entries: [Alarm.Kind: Entry] = [:]

  /// The alarms, in the order of their kinds.
  var raised: [Alarm] { Alarm.Kind.allCases.compactMap { entries[$0]?.raised } }

  /// Takes all present faults, and returns the lines for the log.
  mutating func update(_ faults: [Alarm], at now: Instant) -> [LogLine] {
    guard !faults.isEmpty || !entries.isEmpty else { return [] }
    return Alarm.Kind.allCases.compactMap { kind in update(kind, to: faults.first { $0.kind == kind }, at: now) }
  }

  private mutating func update(_ kind: Alarm.Kind, to fault: Alarm?, at now: Instant) -> LogLine? {
    var entry = entries[kind] ?? Entry()
    defer { entries[kind] = fault == nil && entry.quietUntil <= now ? nil : entry }
    entry.since = fault == nil ? nil : entry.since ?? now
    entry.raised = entry.since.flatMap { $0 + kind.specification.delay <= now ? fault : nil }
    guard entry.raised != entry.logged, entry.raised == nil || entry.quietUntil <= now else { return nil }
    entry.logged = entry.raised
    guard let alarm = entry.raised else {
      var line = LogLine(.notice, "Alarm \(kind.name) has ended").event("alarm_ended", ["alarm": kind.name])
      // Log the end as a warning too, so that it appears in a log that shows only warnings.
      line.loggerLevel = .warning
      return line
    }
    entry.quietUntil = now + AlarmList.logSpacing
    return LogLine(.alarm(kind), "\(alarm.headline). \(alarm.remedy)").event(
      "alarm_raised", ["alarm": kind.name])
  }

  /// The least time between two lines that raise one kind, if it flaps or its facts change: that of the member log.
  private static let logSpacing: Duration = .seconds(5)
}
