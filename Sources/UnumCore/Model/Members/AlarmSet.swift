// A node's alarms as its acks carry them. The protocol passes them on, and decides nothing by them.

/// One bit for each `Alarm.Kind`. A later release may set bits that this one has no name for.
package struct AlarmSet: OptionSet, Sendable {
  package let rawValue: UInt32

  package init(rawValue: UInt32) { self.rawValue = rawValue }

  package init(kinds: [Alarm.Kind]) {
    rawValue = kinds.compactMap(Alarm.Kind.allCases.firstIndex).reduce(0) { $0 | 1 << UInt32($1) }
  }

  package var names: [String] {
    let kinds = Alarm.Kind.allCases
    return (0..<UInt32.bitWidth).filter { rawValue >> $0 & 1 == 1 }.map {
      $0 < kinds.count ? kinds[$0].name : "alarm_\($0)"
    }
  }
}
