// A follower's view of which voters can vote now. The follower asks the voters every few seconds, and each answers with
// a forwarding token and with what it has measured itself (`QuorumMonitor`).

struct VoterSurvey: Equatable, Sendable {
  private struct Report: Equatable, Sendable {
    let voter: Address
    var view: VoterView
    var problem: ConsensusProblem?
    var until: Instant

    /// Ranks reports, the best highest: first a voter that can take operations, then the one that hears most others.
    var rank: Int { (problem == nil ? 10 : 0) + view.states.count { $0 == .voting } }
  }

  /// The last report of each voter that we reach, the latest last.
  private var reports: [Report] = []
  private var askAt: Instant
  /// When the last answer expires, even if its voter is gone by then.
  private var silentAt: Instant

  init(at now: Instant) {
    askAt = now
    silentAt = now
  }

  /// Whether no voter has answered for a while, or none is left to ask.
  func isSilent(_ activeVoters: ActiveVoters, at now: Instant) -> Bool {
    silentAt <= now || activeVoters.addresses.allSatisfy(\.isEmpty)
  }

  var deadline: Instant { reports.reduce(askAt) { min($0, $1.until) } }

  private var best: Report? { reports.reversed().max { $0.rank < $1.rank } }

  /// Why operations would fail now, at the best voter that we reach.
  var problem: ConsensusProblem? { best.map(\.problem) ?? .noMajority }

  /// The best voter's view, except that a voter that we know to be gone is away.
  func view(_ activeVoters: ActiveVoters) -> VoterView {
    let view = best?.view
    let states = activeVoters.addresses.indices.map {
      activeVoters.addresses[$0].isEmpty ? .away : view?.states[$0] ?? .cutOff
    }
    return VoterView(states: states, proposer: view?.proposer.flatMap { states[$0] == .away ? nil : $0 })
  }

  /// Whether to keep waiting for this voter: false if it is silent, or has lost its quorum while another has one.
  func isWorthWaiting(for voter: Address) -> Bool {
    guard let report = reports.first(where: { $0.voter == voter }) else { return false }
    return report.problem?.isLasting != true || problem != nil
  }

  mutating func replaceReport(_ view: VoterView, problem: ConsensusProblem?, from voter: Address, _ context: Context) {
    reports.removeAll { $0.voter == voter }
    if reports.count == VoterSurvey.capacity { reports.removeFirst() }
    silentAt = VoterSurvey.expiry(context)
    reports.append(Report(voter: voter, view: view, problem: problem, until: silentAt))
    askAt = context.time + VoterSurvey.interval(context)
  }

  /// Refreshes a voter's report after a verdict, which has no view but shows that the voter answers.
  mutating func refreshReport(problem: ConsensusProblem?, from voter: Address, _ context: Context) {
    guard let index = reports.firstIndex(where: { $0.voter == voter }) else { return }
    reports[index].problem = problem
    silentAt = VoterSurvey.expiry(context)
    reports[index].until = silentAt
  }

  mutating func expire(_ context: Context) {
    reports.removeAll { $0.until <= context.time || !context.isActive($0.voter) }
  }

  func isDue(at now: Instant) -> Bool { askAt <= now }

  /// Schedules an early retry, in case nobody answers.
  mutating func asked(_ context: Context) { askAt = context.time + VoterSurvey.interval(context) / 4 }

  /// Asks at once, because a voter has come or gone; but not in a large cluster, where all would ask together.
  mutating func askSoon(_ context: Context) { if !context.isLarge { askAt = context.time } }

  /// The time between surveys: 2 s, or longer above 100 members, so that no voter gets more than 50 requests a second.
  static func interval(_ context: Context) -> Duration {
    max(.seconds(2), .milliseconds(20) * context.members.activeCount)
  }

  /// When a new report expires: after two more should have come, and no sooner than an answer to a poll.
  private static func expiry(_ context: Context) -> Instant {
    context.time + max(interval(context) * 5 / 2, context.settings.quorumWindow)
  }

  /// The most reports that we keep: five voters, and some that have their names by mistake.
  private static let capacity = 16
}
