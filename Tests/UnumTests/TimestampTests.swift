// Times as text, checked against Foundation, which the program does without.

import Foundation
import TestHelpers
import Testing
import UnumText

@testable import Unum

@Suite(.ownThreads) struct TimestampTests {
  @Test func `a timestamp equals its decoded copy in each millisecond`() {
    for millisecond: UInt64 in 0..<1000 {
      let timestamp = Timestamp(microseconds: 1_795_235_872_000_999 + millisecond * 1000)
      #expect(JSON.value(Timestamp.self, from: JSON.text(timestamp)) == timestamp)
    }
  }

  @Test(arguments: ["", "soon", "1969-12-31T23:59:59.000Z"])
  func `only a time since 1970 is decoded`(text: String) {
    #expect(JSON.value(Timestamp.self, from: JSON.text(text)) == nil)
  }

  @Test func `dates are those of the calendar`() throws {
    let http = DateFormatter()
    http.locale = Locale(identifier: "en_US_POSIX")
    http.timeZone = TimeZone(identifier: "GMT")
    http.dateFormat = "EEE, dd MMM yyyy HH:mm:ss 'GMT'"
    // Every 37 days and some hours for two centuries: each weekday, month and kind of leap year.
    for second in stride(from: 0, to: 200 * 365 * 86_400, by: 37 * 86_400 + 12_345) {
      let date = Date(timeIntervalSince1970: TimeInterval(second))
      #expect(Timestamp.http(microseconds: UInt64(second) * 1_000_000 + 999_999) == http.string(from: date))
    }
  }
}
