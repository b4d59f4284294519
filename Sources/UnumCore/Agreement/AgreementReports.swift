// Tells people what keeps the voters from working, once it has lasted. Each start, restart and replaced container looks
// like a missing or a duplicate voter for a moment.

/// Decides when to report problems of the agreement.
struct AgreementReports: Equatable, Sendable {
  /// What is the case, since when, and what was last said about it.
  private struct Watched: Equatable, Sendable {
    private var present: [AgreementReport] = []
    private var said: [AgreementReport] = []
    private(set) var deadline = Instant.distantFuture

    /// - Returns: what to say now, which is empty if the trouble is over; nil if there is no news.
    mutating func news(_ facts: [AgreementReport], at now: Instant) -> [AgreementReport]? {
      if facts != present { (present, deadline) = (facts, facts.isEmpty ? now : now + AgreementReports.delay) }
      guard deadline <= now else { return nil }
      defer { (said, deadline) = (present, .distantFuture) }
      return present == said ? nil : present
    }
  }

  private var problems = Watched()
  private var namesakes = Watched()

  var deadline: Instant { min(problems.deadline, namesakes.deadline) }

  /// - Parameter failure: an `AgreementReport.failing`, if operations fail now.
  mutating func advance(
    _ failure: AgreementReport?, _ activeVoters: ActiveVoters, at now: Instant, into outbox: inout Outbox
  ) {
    let failing = failure.map { [$0] } ?? []
    if let news = problems.news(failing, at: now) { outbox.report(.agreement(news.first ?? .recovered)) }
    let names = activeVoters.duplicated.map {
      AgreementReport.duplicateName(activeVoters.voters.names[$0], activeVoters.addresses[$0])
    }
    for report in namesakes.news(names, at: now) ?? [] { outbox.report(.agreement(report)) }
  }

  /// Longer than it takes to find a death, and than the first node of a new cluster waits for others.
  private static let delay: Duration = .seconds(3)
}
