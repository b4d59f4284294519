#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// Formats microseconds since 1970 as times in UTC, for the log and for HTTP.
package enum Timestamp {
  private static let microsecondsPerDay: UInt64 = 86_400_000_000

  /// The time in RFC 3339 with milliseconds, which sorts as text: `2026-11-21T04:37:52.123Z`.
  package static func text(microseconds: UInt64) -> String {
    // Add a quarter of a millisecond, or floating-point error could round down to the previous millisecond.
    let milliseconds = Double(microseconds / 1000) + 0.25
    let date = Date(timeIntervalSince1970: milliseconds / 1000)
    return Date.ISO8601FormatStyle(includingFractionalSeconds: true, timeZone: .gmt).format(date)
  }

  /// The time as HTTP writes it (RFC 9110, section 5.6.7): `Sat, 21 Nov 2026 04:37:52 GMT`.
  package static func http(microseconds: UInt64) -> String {
    // FoundationEssentials has no such format, so take the numbers from RFC 3339.
    let iso = Array(text(microseconds: microseconds))
    let year = String(iso[0..<4])
    let month = Int(String(iso[5..<7])) ?? 1
    let day = String(iso[8..<10])
    let time = String(iso[11..<19])
    let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
    // 1970-01-01 was a Thursday.
    let weekdays = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"]
    let daysSince1970 = Int(microseconds / microsecondsPerDay)
    let weekday = weekdays[daysSince1970 % 7]
    return "\(weekday), \(day) \(months[month - 1]) \(year) \(time) GMT"
  }
}
