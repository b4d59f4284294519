// Timestamps as text. The program does not link all of Foundation, so these tests compare its dates with Foundation's.

import Foundation
import TestHelpers
import Testing
import UnumText

@testable import Unum

@Suite(.ownThreads) struct TimestampTests {
  @Test func `a timestamp survives a JSON round trip in each millisecond of a second`() {
    let wholeSecond: UInt64 = 1_795_235_872_000_000
    // JSON has only milliseconds, so these extra microseconds must make no difference.
    let start = wholeSecond + 999
    for millisecond: UInt64 in 0..<1000 {
      let timestamp = Timestamp(microseconds: start + millisecond * 1000)
      #expect(JSON.value(Timestamp.self, from: JSON.text(timestamp)) == timestamp)
    }
  }

  @Test(arguments: ["", "soon", "1969-12-31T23:59:59.000Z"])
  func `only a time since 1970 is decoded`(text: String) {
    #expect(JSON.value(Timestamp.self, from: JSON.text(text)) == nil)
  }

  @Test func `HTTP dates equal those of Foundation`() throws {
    let http = DateFormatter()
    http.locale = Locale(identifier: "en_US_POSIX")
    http.timeZone = TimeZone(identifier: "GMT")
    http.dateFormat = "EEE, dd MMM yyyy HH:mm:ss 'GMT'"
    let day = 86_400
    let twoCenturies = 200 * 365 * day
    // This uneven step reaches each weekday, month and kind of leap year.
    let step = 37 * day + 12_345

    for second in stride(from: 0, to: twoCenturies, by: step) {
      let date = Date(timeIntervalSince1970: TimeInterval(second))
      let lastMicrosecond = UInt64(second) * 1_000_000 + 999_999
      #expect(Timestamp.http(microseconds: lastMicrosecond) == http.string(from: date))
    }
  }
}
