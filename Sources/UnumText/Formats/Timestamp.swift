#if canImport(FoundationEssentials)
  package import FoundationEssentials
#else
  package import Foundation
#endif

/// A time in UTC, and its formats for the log, JSON and HTTP.
package struct Timestamp: Comparable, Sendable {
  private static let microsecondsPerDay: UInt64 = 86_400_000_000

  /// The time since 1970. It is no finer than its text, so that a timestamp equals its decoded copy.
  private let milliseconds: UInt64

  package init(microseconds: UInt64) { milliseconds = microseconds / 1000 }

  package var date: Date { Date(timeIntervalSince1970: Double(milliseconds) / 1000) }

  package var text: String { Self.text(microseconds: milliseconds * 1000) }

  package static func < (left: Timestamp, right: Timestamp) -> Bool { left.milliseconds < right.milliseconds }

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

/// A timestamp is coded as its text, whatever the coder's strategy for dates.
extension Timestamp: Codable {
  package init(from decoder: any Decoder) throws {
    let container = try decoder.singleValueContainer()
    guard let timestamp = Timestamp(text: try container.decode(String.self)) else {
      throw DecodingError.dataCorruptedError(in: container, debugDescription: "not a time in RFC 3339 since 1970")
    }
    self = timestamp
  }

  package func encode(to encoder: any Encoder) throws { try text.encode(to: encoder) }

  private init?(text: String) {
    let format = Date.ISO8601FormatStyle(includingFractionalSeconds: true, timeZone: .gmt)
    guard let date = try? format.parse(text) else { return nil }
    let milliseconds = (date.timeIntervalSince1970 * 1000).rounded()
    guard let microseconds = UInt64(exactly: milliseconds * 1000) else { return nil }
    self.init(microseconds: microseconds)
  }
}
