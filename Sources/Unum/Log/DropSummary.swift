// Sums up recent drops in one periodic log line, because a line for each drop would let a stranger flood the log.

import Logging
package import UnumCore

/// What was dropped so far, by reason.
package struct DropSummary: Equatable, Sendable {
  private var counts: [UInt64]

  package init(_ counters: Counters = Counters()) { counts = DropReason.allCases.map { counters.dropped($0) } }

  /// One line about the drops since `last`; nil if there were none.
  package func line(since last: DropSummary, over interval: Duration) -> LogLine? {
    let news = zip(DropReason.allCases, zip(counts, last.counts)).filter { $0.1.0 > $0.1.1 }
    guard !news.isEmpty else { return nil }
    let list = news.map { "\($0.1.0 - $0.1.1) \($0.0.rawValue)" }.joined(separator: ", ")
    return LogLine(.notice, "Dropped in the last \(interval.inWords): \(list)")
  }
}
