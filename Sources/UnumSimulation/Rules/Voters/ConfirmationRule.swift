// Checks that a voter does not vouch for a stamp that was outdated before its start: it is not `ready` with one, and
// sends none as authoritative.
//
// There are two exceptions. A voter may have the stamp from an authoritative voter that has itself fallen behind since
// its own start. And a voter that has neither a written stamp nor a vote after the bootstrap takes the cluster for new.

internal import UnumCore

/// The rule about the first stamp that one voter's process vouches for.
struct ConfirmationRule {
  /// The stamp that the process must reach; nil once it has, or if the process does not vote.
  private var required: Stamp?
  private var initial = Stamp.initial
  private var hasVotedAfterBootstrap = false
  private var isReady = false

  init() {}

  /// - Parameter agreed: the greatest stamp that was committed before the start; nil without voters.
  init(for node: Node, agreed: Stamp?) {
    guard let votes = node.votes, let voters = node.settings.voters else { return }
    required = agreed
    initial = voters.initial
    hasVotedAfterBootstrap = votes.state.round > 1
  }

  /// Checks a step. `voters` holds every address at which a voter has run.
  mutating func check(_ step: Step, voters: Set<Address>, _ findings: inout ViolationCollector) {
    guard let agreed = required else { return }
    guard step.shownStamp < agreed, !isToldByVoter(in: step, voters) else {
      required = nil
      return
    }
    for case .publishState(let state) in step.effects { isReady = state.valueState == .ready }
    guard hasVotedAfterBootstrap || step.shownStamp > initial else { return }
    if isReady {
      findings.broken(
        .votersConfirmFirst, "is ready with \(step.shownStamp), and \(agreed) was agreed before its start")
    }
    for case .send(let bytes, _) in step.effects where DatagramPreview(bytes)?.isAuthoritative == true {
      findings.broken(.votersConfirmFirst, "vouches for \(step.shownStamp), and \(agreed) was agreed before its start")
    }
  }

  private func isToldByVoter(in step: Step, _ voters: Set<Address>) -> Bool {
    guard case .received(let bytes, _) = step.event, let header = DatagramPreview(bytes), let sender = header.sender
    else { return false }
    return header.isAuthoritative && header.stamp > initial && voters.contains(sender)
  }
}
