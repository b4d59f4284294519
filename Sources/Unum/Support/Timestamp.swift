// Times as text, without the character tables that Foundation would bring.

/// Times in UTC.
enum Timestamp {
  /// RFC 3339 with milliseconds, which sorts as text and means the same on every machine: `2026-11-21T04:37:52.123Z`.
  static func text(microseconds: UInt64) -> String {
    let time = Parts(microseconds)
    let date = "\(padded(time.year, 4))-\(padded(time.month, 2))-\(padded(time.day, 2))"
    return "\(date)T\(time.clock).\(padded(Int64(microseconds / 1000 % 1000), 3))Z"
  }

  /// As HTTP writes it (RFC 9110, section 5.6.7): `Sat, 21 Nov 2026 04:37:52 GMT`.
  static func http(microseconds: UInt64) -> String {
    let time = Parts(microseconds)
    let month = months[Int(time.month) - 1]
    return "\(weekdays[time.weekday]), \(padded(time.day, 2)) \(month) \(padded(time.year, 4)) \(time.clock) GMT"
  }

  private static let months = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
  ]
  /// 1970-01-01 was a Thursday.
  private static let weekdays = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"]

  private static func padded(_ number: Int64, _ width: Int) -> String {
    let digits = String(number)
    return String(repeating: "0", count: max(0, width - digits.utf8.count)) + digits
  }

  /// A time in the Gregorian calendar.
  private struct Parts {
    let (year, month, day): (Int64, Int64, Int64)
    /// Days after a Thursday.
    let weekday: Int
    let clock: String

    /// Years begin in March here, so that the leap day comes last and the lengths of months are linear: 153 days in
    /// five of them.
    init(_ microseconds: UInt64) {
      let (days, second) = Int64(microseconds / 1_000_000).quotientAndRemainder(dividingBy: 86_400)
      let shifted = days + 719_468
      let era = shifted / 146_097
      let dayOfEra = shifted % 146_097
      let yearOfEra = (dayOfEra - dayOfEra / 1460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
      let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
      let march = (5 * dayOfYear + 2) / 153
      let month = march < 10 ? march + 3 : march - 9
      (year, self.month, day) = (
        yearOfEra + era * 400 + (month <= 2 ? 1 : 0), month, dayOfYear - (153 * march + 2) / 5 + 1
      )
      weekday = Int(days % 7)
      clock = "\(padded(second / 3600, 2)):\(padded(second / 60 % 60, 2)):\(padded(second % 60, 2))"
    }
  }
}
