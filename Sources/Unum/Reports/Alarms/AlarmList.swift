// Turns a node's present faults into its alarms, and says in the log when one begins, changes and ends.

import Logging
import UnumCore

struct AlarmList {
  private struct Entry {
    /// When the present fault began.
    var since: Instant?
    /// The present fault, once it has lasted long enough to be an alarm.
    var raised: Alarm?
    /// The alarm as last logged. It lags behind `raised` while the rate limit applies.
    var logged: Alarm?
    /// The rate limit: until then, a new or changed alarm of this kind is not logged.
    var quietUntil = Instant(microseconds: 0)

    /// Takes the present fault, if any, and raises it once it has lasted for `delay`.
    mutating func record(_ fault: Alarm?, delay: Duration, at now: Instant) {
      raised = nil
      guard let fault else {
        since = nil
        return
      }
      let start = since ?? now
      since = start
      if start + delay <= now { raised = fault }
    }
  }

  private var entries: [Alarm.Kind: Entry] = [:]

  /// The alarms, in the order of their kinds.
  var raised: [Alarm] { Alarm.Kind.allCases.compactMap { entries[$0]?.raised } }

  /// Takes all present faults, and returns the lines for the log.
  mutating func update(_ faults: [Alarm], at now: Instant) -> [LogLine] {
    if faults.isEmpty, entries.isEmpty { return [] }
    return Alarm.Kind.allCases.compactMap { kind in
      let fault = faults.first { $0.kind == kind }
      return update(kind, to: fault, at: now)
    }
  }

  private mutating func update(_ kind: Alarm.Kind, to fault: Alarm?, at now: Instant) -> LogLine? {
    var entry = entries[kind] ?? Entry()
    defer {
      let isObsolete = fault == nil && entry.quietUntil <= now
      entries[kind] = isObsolete ? nil : entry
    }
    entry.record(fault, delay: kind.specification.delay, at: now)
    guard entry.raised != entry.logged else { return nil }
    // The end of an alarm is logged at once.
    let isRateLimited = entry.raised != nil && now < entry.quietUntil
    if isRateLimited { return nil }
    entry.logged = entry.raised
    guard let alarm = entry.raised else {
      var line = LogLine(.notice, "Alarm \(kind.name) has ended").event("alarm_ended", ["alarm": kind.name])
      // Log the end as a warning too, so that it appears in a log that shows only warnings.
      line.loggerLevel = .warning
      return line
    }
    entry.quietUntil = now + AlarmList.logSpacing
    return LogLine(.alarm(kind), "\(alarm.headline). \(alarm.remedy)").event("alarm_raised", ["alarm": kind.name])
  }

  /// The minimum time between two lines that raise the same kind of alarm. Without it, an alarm that flaps or keeps
  /// changing its details would flood the log. The periodic log of members has the same interval.
  private static let logSpacing: Duration = .seconds(5)
}
