// Which voters can vote now, as seen by a node that does not vote. The node asks the voters every few seconds, and each
// responds with a forwarding token and with what it has measured itself (`QuorumMonitor`).

struct VoterSurvey: Equatable, Sendable {
  private struct Report: Equatable, Sendable {
    let voter: Address
    var view: VoterView
    var problem: ConsensusProblem?
    var expiresAt: Instant

    /// Higher is better. A voter that can take operations comes first, and then the one that reaches most others.
    var rank: Int {
      let votingCount = view.states.count { $0 == .voting }
      guard problem == nil else { return votingCount }
      return votingCount + Report.healthyBonus
    }

    /// Greater than any number of voters, so that a report without a problem always ranks higher.
    private static let healthyBonus = 10
  }

  /// The latest report of each voter that we reach, in order of arrival.
  private var reports: [Report] = []
  private var nextSurvey: Instant
  /// When the voters count as silent, unless another response comes. Removing a report does not change this.
  private var silentAt: Instant

  init(at now: Instant) {
    nextSurvey = now
    silentAt = now
  }

  /// Whether no voter has responded for a while, or none is left to ask.
  func isSilent(_ activeVoters: ActiveVoters, at now: Instant) -> Bool {
    silentAt <= now || activeVoters.addresses.allSatisfy(\.isEmpty)
  }

  var deadline: Instant { reports.reduce(nextSurvey) { min($0, $1.expiresAt) } }

  /// The report with the highest rank; the newest one if there is a tie.
  private var bestReport: Report? { reports.reversed().max { $0.rank < $1.rank } }

  /// Why operations would fail now, at the best voter that we reach.
  var problem: ConsensusProblem? {
    guard let bestReport else { return .noQuorum }
    return bestReport.problem
  }

  /// The best voter's view, corrected for the voters that are no longer active members.
  func view(_ activeVoters: ActiveVoters) -> VoterView {
    let view = bestReport?.view
    let states = activeVoters.addresses.indices.map { seat -> VoterState in
      if activeVoters.isAway(seat) { return .away }
      return view?.states[seat] ?? .cutOff
    }
    guard let proposer = view?.proposer, states[proposer] != .away else {
      return VoterView(states: states, proposer: nil)
    }
    return VoterView(states: states, proposer: proposer)
  }

  /// Whether to keep waiting for this voter: false if it is silent, or has lost its quorum while another voter still
  /// has a quorum.
  func isWorthWaiting(for voter: Address) -> Bool {
    guard let report = reports.first(where: { $0.voter == voter }) else { return false }
    guard let reportedProblem = report.problem, reportedProblem.isLasting else { return true }
    let hasHealthyAlternative = bestReport?.problem == nil
    return !hasHealthyAlternative
  }

  mutating func replaceReport(_ view: VoterView, problem: ConsensusProblem?, from voter: Address, _ context: Context) {
    reports.removeAll { $0.voter == voter }
    if reports.count == VoterSurvey.capacity { reports.removeFirst() }
    silentAt = VoterSurvey.expiry(context)
    reports.append(Report(voter: voter, view: view, problem: problem, expiresAt: silentAt))
    nextSurvey = context.time + VoterSurvey.interval(context)
  }

  /// Refreshes a voter's report after a verdict, which has no view but shows that the voter responds.
  mutating func refreshReport(problem: ConsensusProblem?, from voter: Address, _ context: Context) {
    guard let index = reports.firstIndex(where: { $0.voter == voter }) else { return }
    reports[index].problem = problem
    silentAt = VoterSurvey.expiry(context)
    reports[index].expiresAt = silentAt
  }

  mutating func expire(_ context: Context) {
    reports.removeAll { $0.expiresAt <= context.time || !context.isActive($0.voter) }
  }

  func isDue(at now: Instant) -> Bool { nextSurvey <= now }

  /// Schedules an early retry, in case nobody responds.
  mutating func requestSent(_ context: Context) { nextSurvey = context.time + VoterSurvey.interval(context) / 4 }

  /// Asks at once, because a voter has come or gone; but not in a large cluster, where all would ask together.
  mutating func askSoon(_ context: Context) {
    if !context.isLarge { nextSurvey = context.time }
  }

  /// The time between surveys: 2 s, or longer above 100 members, so that no voter gets more than 50 requests a second.
  static func interval(_ context: Context) -> Duration {
    max(.seconds(2), .milliseconds(20) * context.members.activeCount)
  }

  /// When a new report expires: after two and a half intervals, by when two more reports should have come. It lasts at
  /// least as long as a response to a poll does.
  private static func expiry(_ context: Context) -> Instant {
    context.time + max(interval(context) * 5 / 2, context.settings.quorumWindow)
  }

  /// The most reports that we keep: five voters, and some members that have a voter's name by mistake.
  private static let capacity = 16
}
