// Reports what keeps the voters from working, but only once it has lasted a few seconds. Each start, restart and
// replaced container looks like a missing or a duplicate voter for a moment.

/// Decides when to report problems of consensus.
struct ConsensusReports: Equatable, Sendable {
  /// Holds back a condition until it has been stable for `delay`.
  private struct Debouncer: Equatable, Sendable {
    private var present: [ConsensusReport] = []
    private var said: [ConsensusReport] = []
    private(set) var deadline = Instant.distantFuture

    /// - Returns: what to report now, which is empty if the problem is over; nil if nothing has changed.
    mutating func news(_ facts: [ConsensusReport], at now: Instant) -> [ConsensusReport]? {
      if facts != present {
        present = facts
        deadline = facts.isEmpty ? now : now + ConsensusReports.delay
      }
      guard deadline <= now else { return nil }
      defer {
        said = present
        deadline = .distantFuture
      }
      return present == said ? nil : present
    }
  }

  private var problems = Debouncer()
  private var duplicates = Debouncer()

  var deadline: Instant { min(problems.deadline, duplicates.deadline) }

  /// - Parameter failure: an `ConsensusReport.failing`, if operations fail now.
  mutating func advance(
    _ failure: ConsensusReport?, _ activeVoters: ActiveVoters, at now: Instant, into outbox: inout Outbox
  ) {
    let failing = failure.map { [$0] } ?? []
    if let news = problems.news(failing, at: now) { outbox.report(.consensus(news.first ?? .recovered)) }
    let names = activeVoters.duplicated.map {
      ConsensusReport.duplicateName(activeVoters.voters.names[$0], activeVoters.addresses[$0])
    }
    for report in duplicates.news(names, at: now) ?? [] { outbox.report(.consensus(report)) }
  }

  /// Longer than it takes to detect a failure, and than the first node of a new cluster waits for others.
  private static let delay: Duration = .seconds(3)
}
