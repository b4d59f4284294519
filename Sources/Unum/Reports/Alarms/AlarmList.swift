// Turns a node's present faults into its alarms, and says in the log when one begins, changes and ends.

import Logging
import UnumCore

struct AlarmList {
  private struct Entry {
    var fault: Alarm
    let since: Instant
    /// The alarm as the log has it, and when that line was written; nil while the fault is too young.
    var logged: (alarm: Alarm, time: Instant)?
  }

  private var entries: [Alarm.Kind: Entry] = [:]

  /// The alarms, in the order of their kinds.
  var raised: [Alarm] { Alarm.Kind.allCases.compactMap { entries[$0]?.logged == nil ? nil : entries[$0]?.fault } }

  /// Takes all present faults, and returns the lines for the log.
  mutating func update(_ faults: [Alarm], at now: Instant) -> [LogLine] {
    guard !faults.isEmpty || !entries.isEmpty else { return [] }
    return Alarm.Kind.allCases.compactMap { kind in update(kind, to: faults.first { $0.kind == kind }, at: now) }
  }

  private mutating func update(_ kind: Alarm.Kind, to fault: Alarm?, at now: Instant) -> LogLine? {
    guard let fault else {
      guard entries.removeValue(forKey: kind)?.logged != nil else { return nil }
      // A warning, or a log that shows only warnings would never show the end.
      return LogLine(.warning, "Alarm \(kind.rawValue) has ended").event("alarm_ended", ["alarm": kind.rawValue])
    }
    var entry = entries[kind] ?? Entry(fault: fault, since: now)
    defer { entries[kind] = entry }
    entry.fault = fault
    let due = entry.logged.map { $0.time + AlarmList.logSpacing } ?? entry.since + kind.delay
    guard entry.logged?.alarm != fault, due <= now else { return nil }
    entry.logged = (fault, now)
    return LogLine(kind.level, "\(fault.headline). \(fault.remedy)").event("alarm_raised", ["alarm": kind.rawValue])
  }

  /// The least time between two lines about an alarm whose facts keep changing: as often as the member log's lines.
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
