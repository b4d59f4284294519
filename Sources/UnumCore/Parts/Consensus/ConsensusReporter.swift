// Reports what keeps the voters from working, but only once it has lasted a few seconds. Each start, restart and
// replaced container looks like a missing or a duplicate voter for a moment.

struct ConsensusReporter: Equatable, Sendable {
  /// Holds back a condition until it has been stable for `delay`.
  private struct Debouncer: Equatable, Sendable {
    private var present: [ConsensusReport] = []
    private var said: [ConsensusReport] = []
    private(set) var deadline = Instant.distantFuture

    /// Takes the present facts, and returns those to report: none if the problem is over, nil if nothing has changed.
    mutating func news(_ facts: [ConsensusReport], at now: Instant) -> [ConsensusReport]? {
      if facts != present {
        present = facts
        deadline = facts.isEmpty ? now : now + ConsensusReporter.delay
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

  /// Reports lasting problems and duplicate names. `failure` is a `ConsensusReport.failing` if operations fail now.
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

  /// How long a problem must last: longer than failure detection takes, and than a new cluster's first node waits.
  private static let delay: Duration = .seconds(3)
}
