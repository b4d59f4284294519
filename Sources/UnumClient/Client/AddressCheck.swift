// What one address has answered, and what the status says about it.
//
// An address passes only if a ready, connected and active member of the report has answered there. A problem is left
// out only if the report is unhealthy already, and names the same host.

struct AddressCheck: Sendable {
  typealias Fault = StatusProblem.Fault

  enum Outcome {
    case answered(Answer)
    case failed(NodeError)
  }

  /// What a node says about itself.
  struct Answer {
    let identity: Member.Identity
    let cluster: String
    let state: Readiness
    let hasAlarms: Bool
    let lacksQuorum: Bool
    let activeCount: Int
    /// The longest time for which the node has heard nothing from an active member.
    let longestSilence: Duration
    /// How much longer than for other requests the node may need to poll its members.
    let pollTime: Duration

    /// Stands for "never heard", and limits the untrusted times.
    private static let maximumSilence: Duration = .seconds(3600)
    /// A poll may have to wait for an earlier one. With the default timeout, this covers two polls of a silent member.
    private static let minimumPollTime: Duration = .seconds(2)
    /// Each of the two polls allows 5 ms for each member. The rest is for writing the report.
    private static let pollTimePerMember: Duration = .milliseconds(12)
    /// Each of the two polls pings a silent member six times, and waits about two round trips each time.
    private static let pollRoundTrips = 24

    /// Nil if the list lacks the node itself.
    init?(_ view: ClusterStatus, state: Readiness) {
      guard let member = view.members.first(where: \.isSelf) else { return nil }
      let active = view.members.filter(\.isActive)
      let roundTrip = active.compactMap(\.roundTrip).max() ?? .zero
      identity = member.identity
      cluster = view.cluster
      self.state = state
      hasAlarms = !view.alarms.isEmpty
      lacksQuorum = view.hasOwnAlarm(.noQuorum)
      activeCount = active.count
      let silences = active.filter { !$0.isSelf }.map { $0.lastHeard ?? Self.maximumSilence }
      longestSilence = min(silences.max() ?? .zero, Self.maximumSilence)
      // The round trip is untrusted. No usable network is slower than this limit.
      let pingTime = min(roundTrip, .seconds(5)) * Self.pollRoundTrips
      pollTime = Self.minimumPollTime + Self.pollTimePerMember * active.count + pingTime
    }
  }

  let node: Endpoint
  var outcome: Outcome

  var answer: Answer? {
    guard case .answered(let answer) = outcome else { return nil }
    return answer
  }

  var failure: NodeError? {
    switch outcome {
    case .answered: nil
    case .failed(let failure): failure
    }
  }

  var evidence: ClusterEvidence {
    guard let answer else { return ClusterEvidence(failure?.head, at: node, isAwaited: false) }
    return .cluster(answer.cluster, address: node.given)
  }

  var isUnreachable: Bool { failure?.step == .connection }

  /// Nil if the address passes, or if the report already has its fault.
  func fault(besides report: ClusterStatus) -> Fault? {
    switch outcome {
    case .answered(let answer): fault(of: answer, besides: report)
    case .failed(let failure): fault(of: failure, besides: report)
    }
  }

  // MARK: An address that has answered

  private func fault(of answer: Answer, besides report: ClusterStatus) -> Fault? {
    guard answer.cluster == report.cluster else { return .otherCluster(address: node.name) }
    let name = answer.identity.name
    let member = report.members.first { $0.isActive && answer.identity.listedForms.contains($0.identity) }
    if answer.state == .ready {
      if member != nil { return nil }
      return .apart(node: name, address: node.name, reporter: report.reporterName)
    }
    if let member, report.explainsState(of: member) { return nil }
    if answer.state == .cutOff { return .cutOff(node: name, address: node.name) }
    return .notReady(node: name, address: node.name)
  }

  // MARK: An address that has failed

  private func fault(of failure: NodeError, besides report: ClusterStatus) -> Fault? {
    if let head = failure.head, head.cluster != report.cluster { return .otherCluster(address: node.name) }
    switch failure.tokenFault {
    case .missing: return .wantsToken(address: node.name, reporter: report.reporterName)
    case .refused: return .refusesToken(address: node.name, reporter: report.reporterName)
    case nil: break
    }
    let member = likelyMember(in: report)
    if failure.refusal == nil, report.saysIsAbsent(member?.name ?? node.shortHost) { return nil }
    let activeName = member?.isActive == true ? member?.name : nil
    let remedy = failure.remedy(whileOthersServe: true)
    return .addressFails(address: node.name, member: activeName, cause: failure.description, remedy: remedy)
  }

  /// The member that a silent address seems to stand for; nil if there is none, or several.
  private func likelyMember(in report: ClusterStatus) -> Member? {
    let namesakes = report.members.filter { [node.host, node.shortHost].contains($0.name) }
    let onHost = report.members.filter { $0.address.host == node.ip }
    let onPort = onHost.filter { $0.httpPort.map(Int.init) == node.port }
    let candidates = [namesakes.filter(\.isActive), namesakes, onPort, onHost]
    return candidates.first { $0.count == 1 }?.first
  }
}

extension Member {
  /// What tells nodes apart. The address alone does not, because containers on different hosts may have the same.
  struct Identity: Hashable {
    let name: String
    let address: Address

    /// How other nodes may list this one. A node that has not learnt a member's name uses its address as the name.
    var listedForms: Set<Identity> { [self, Identity(name: address.description, address: address)] }
  }

  var identity: Identity { Identity(name: name, address: address) }
}

extension ClusterStatus {
  /// Whether the report is unhealthy, and says why this member is not ready or is cut off.
  fileprivate func explainsState(of member: Member) -> Bool {
    guard !isHealthy else { return false }
    return member.isSelf || !member.alarms.isEmpty
  }

  /// Whether the report is unhealthy, and names this member as down or silent.
  fileprivate func saysIsAbsent(_ name: String) -> Bool {
    guard !isHealthy, let count else { return false }
    // Of the alarms that replace the report's own problems, only `cut_off` names the missing nodes.
    if hasIsolationAlarm { return hasOwnAlarm(.cutOff) && count.gone.contains(name) }
    return count.gone.contains(name) || count.unheard.contains(name)
  }
}
