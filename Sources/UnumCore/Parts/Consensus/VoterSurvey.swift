// Who can vote now, as a node that does not vote learns it: it asks the voters every few seconds, and each answers with
// a forwarding token and with what it has measured itself (`QuorumMonitor`).

/// The last reports of the voters that this node reaches.
struct VoterSurvey: Equatable, Sendable {
  private struct Report: Equatable, Sendable {
    let voter: Address
    var view: VoterView
    var problem: ConsensusProblem?
    var until: Instant

    /// The greater the better: a voter that can take operations, and then the one that hears most of the others.
    var rank: Int { (problem == nil ? 10 : 0) + view.states.count { $0 == .voting } }
  }

  /// The latest last.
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

  /// What the best voter sees. But a voter that we know to be gone is away, whatever it said before.
  func view(_ activeVoters: ActiveVoters) -> VoterView {
    let view = best?.view
    let states = activeVoters.addresses.indices.map {
      activeVoters.addresses[$0].isEmpty ? .away : view?.states[$0] ?? .cutOff
    }
    return VoterView(states: states, proposer: view?.proposer.flatMap { states[$0] == .away ? nil : $0 })
  }

  /// False if this voter has stopped answering, or has lost its quorum while another has one.
  func isWorthWaiting(for voter: Address) -> Bool {
    guard let report = reports.first(where: { $0.voter == voter }) else { return false }
    return report.problem?.isLasting != true || problem != nil
  }

  // MARK: Answers

  mutating func note(_ view: VoterView, problem: ConsensusProblem?, from voter: Address, _ context: Context) {
    reports.removeAll { $0.voter == voter }
    if reports.count == VoterSurvey.capacity { reports.removeFirst() }
    silentAt = VoterSurvey.expiry(context)
    reports.append(Report(voter: voter, view: view, problem: problem, until: silentAt))
    askAt = context.time + VoterSurvey.interval(context)
  }

  /// A verdict says less than a report, but shows that its voter answers.
  mutating func note(problem: ConsensusProblem?, from voter: Address, _ context: Context) {
    guard let index = reports.firstIndex(where: { $0.voter == voter }) else { return }
    reports[index].problem = problem
    silentAt = VoterSurvey.expiry(context)
    reports[index].until = silentAt
  }

  mutating func expire(_ context: Context) {
    reports.removeAll { $0.until <= context.time || !context.isActive($0.voter) }
  }

  // MARK: Asking

  func isDue(at now: Instant) -> Bool { askAt <= now }

  /// We have asked. If nobody answers, we ask again sooner than usual.
  mutating func asked(_ context: Context) { askAt = context.time + VoterSurvey.interval(context) / 4 }

  /// A voter has come or gone. In a large cluster, all would ask at the same moment, so they keep their pace.
  mutating func askSoon(_ context: Context) { if !context.isLarge { askAt = context.time } }

  /// Two seconds, and more above a hundred members, so that no voter is asked more than 50 times a second.
  static func interval(_ context: Context) -> Duration {
    max(.seconds(2), .milliseconds(20) * context.members.activeCount)
  }

  /// A report counts until two more should have come.
  private static func expiry(_ context: Context) -> Instant { context.time + interval(context) * 5 / 2 }

  /// Five voters, and room for some that have their names by mistake.
  private static let capacity = 16
}
