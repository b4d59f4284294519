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
    entry.raised = entry.since.flatMap { $0 + kind.delay <= now ? fault : nil }
    guard entry.raised != entry.logged, entry.raised == nil || entry.quietUntil <= now else { return nil }
    entry.logged = entry.raised
    guard let alarm = entry.raised else {
      // Log the end as a warning too, so that it appears in a log that shows only warnings.
      return LogLine(.warning, "Alarm \(kind.rawValue) has ended").event("alarm_ended", ["alarm": kind.rawValue])
    }
    entry.quietUntil = now + AlarmList.logSpacing
    return LogLine(kind.level, "\(alarm.headline). \(alarm.remedy)").event("alarm_raised", ["alarm": kind.rawValue])
  }

  /// The least time between two lines that raise one kind, if it flaps or its facts change: that of the member log.
  private static let logSpacing: Duration = .seconds(5)
}

extension Alarm.Kind {
  /// How long a fault must last. A normal start or stop shows some faults too, for up to four seconds.
  fileprivate var delay: Duration {
    [.cutOff, .noQuorum, .noSeat, .sendRefused].contains(self) ? .seconds(5) : .zero
  }

  /// The level in the log: an error where the node may refuse writes.
  fileprivate var level: Logger.Level {
    switch self {
    case .diskFailed: .critical
    case .noQuorum, .addressUnreachable, .seedIncompatible: .error
    default: .warning
    }
  }
}
