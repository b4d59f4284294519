// A node's alarms as its acks carry them. The protocol passes them on, and decides nothing by them.

/// One bit for each `Alarm.Kind`. A later release may set bits that this one has no name for.
package struct AlarmSet: OptionSet, Sendable {
  package let rawValue: UInt32

  package init(rawValue: UInt32) { self.rawValue = rawValue }

  package init(kinds: [Alarm.Kind]) {
    var bits: UInt32 = 0
    for (bit, kind) in Alarm.Kind.allCases.enumerated() where kinds.contains(kind) { bits |= 1 << bit }
    rawValue = bits
  }

  package var names: [String] {
    let kinds = Alarm.Kind.allCases
    let setBits = (0..<UInt32.bitWidth).filter { bit in contains(AlarmSet(rawValue: 1 << bit)) }
    return setBits.map { bit in
      guard bit < kinds.count else { return "alarm_\(bit)" }
      return kinds[bit].name
    }
  }
}
