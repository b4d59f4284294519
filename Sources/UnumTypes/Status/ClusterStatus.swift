// The status report that nodes, clients, `/status`, `/members` and the web page share. No other code decides whether a
// cluster is healthy.

/// A cluster as one node sees it: whether the value is everywhere, and whether a write would work now.
public struct ClusterStatus: Codable, Equatable, Sendable {
  private enum CodingKeys: String, CodingKey {
    case cluster, size, stamp, count, voters, proposer, alarms, problems, notes, members, node
    case verdict = "healthy"
    case millisecondsLeft = "left_ms"
  }

  /// What only the asked node knows about itself. It plays no part in the verdict.
  package struct NodeDetails: Codable, Equatable, Sendable {
    private enum CodingKeys: String, CodingKey {
      case origin, sets
      case overwrittenWrites = "overwritten_writes"
      case unknownWrites = "unknown_writes"
    }

    /// How the stamp came to the node, as in `brought by n2`. It names no client, because all readers see the text.
    package var origin: String?
    /// How many writes the node has accepted, how many of those were overwritten, and how many more may have been.
    package var sets: UInt64 = 0
    package var overwrittenWrites: UInt64 = 0
    package var unknownWrites: UInt64 = 0
  }

  /// The cluster's name.
  public let cluster: String
  /// The cluster's stated size; nil if it has none.
  public let size: Int?
  /// The stamp that the node held when it was asked; nil if it did not know the value.
  public let stamp: Stamp?
  /// How many nodes hold that stamp or a later one; nil without a stamp.
  public let count: ValueCount?
  /// The voters and their states, sorted by name; empty if the cluster has none.
  public let voters: [VoterStatus]
  /// The proposer's name; nil if there is none at the moment.
  public let proposer: String?
  /// The alarms of all members, without duplicates. Only the asked node's own alarms have a `detail`.
  public let alarms: [Alarm]
  /// Faults that no alarm covers, for example that the asked node is still starting.
  public private(set) var problems: [StatusProblem] = []
  /// Remarks that do not affect health, for example that there are more members than the stated size, or that a clock
  /// is days ahead. Each is a sentence without its last full stop.
  public package(set) var notes: [String] = []
  /// All members that the node lists, each with the names of its alarms. A member that is inactive or
  /// ``Convergence/unheard`` has no stamp.
  public let members: [Member]
  package var node = NodeDetails()
  /// Whether the cluster is healthy; nil if the members were not asked, as in `/members`.
  package private(set) var verdict: Bool?
  private let millisecondsLeft: UInt32?

  /// Whether all nodes hold the value, every voter can vote, and there are no ``alarms`` and no ``problems``.
  public var isHealthy: Bool { verdict == true }
  /// The time left on the stamp's timer. It is nil if there is no timer, or if a write replaced the stamp while the
  /// members were being asked.
  public var timeLeft: Duration? { millisecondsLeft.map { .milliseconds($0) } }

  /// Makes a report without a verdict. `localAlarms` are the alarms of the asked node; those of the others are in
  /// `members`.
  package init(
    cluster: String, size: Int?, stamp: Stamp?, timeLeft: Duration?, members: [Member], own localAlarms: [Alarm],
    voters: [VoterStatus], proposer: String?, missingNames: [String] = [], counted: Int = 0
  ) {
    self.members = members.map { listed in
      var member = listed
      if member.isSelf { member.alarms = localAlarms.map(\.name) }
      let hasReportedStamp = member.isActive && member.convergence != .unheard
      let isStampKnown = member.isSelf || hasReportedStamp
      if stamp == nil || !isStampKnown { member.stamp = nil }
      return member
    }
    var alarms = localAlarms
    for name in members.flatMap(\.alarms) {
      let isListed = alarms.contains { $0.name == name }
      if !isListed { alarms.append(Alarm(name: name)) }
    }
    self.cluster = cluster
    self.size = size
    self.stamp = stamp
    self.count = stamp == nil ? nil : ValueCount(of: members, size: size, missingNames: missingNames, counted: counted)
    self.voters = voters
    self.proposer = proposer
    self.alarms = alarms
    millisecondsLeft = timeLeft?.millisecondsRoundedUp
  }

  /// Decides whether the cluster is healthy. The members must just have been asked for their status.
  /// - Parameters:
  ///   - sizeSetting: what messages call the setting for the cluster's size.
  ///   - list: escapes and joins names, which come from the network.
  package mutating func judge(sizeSetting: String, list: ([String]) -> String) {
    if !hasIsolationAlarm {
      // An alarm may know why nodes are missing, and so have a better remedy.
      let faults = faultsOfCopies(sizeSetting: alarms.isEmpty ? sizeSetting : nil)
      problems += faults.map { StatusProblem($0, list: list) }
    }
    if let fault = faultOfSizes { problems.append(StatusProblem(fault, list: list)) }
    let canAllVotersVote = voters.allSatisfy { $0.state == .voting }
    verdict = isValueEverywhere && canAllVotersVote && !hasFaults
  }

  /// Whether an alarm of the asked node already says that it is out of touch with the others.
  package var hasIsolationAlarm: Bool {
    if hasOwnAlarm(.cutOff) || hasOwnAlarm(.addressUnreachable) { return true }
    return hasOwnAlarm(.seedIncompatible) && activeCount == 1
  }

  var activeCount: Int { members.count(where: \.isActive) }

  /// Whether the asked node itself has this alarm.
  package func hasOwnAlarm(_ kind: Alarm.Kind) -> Bool { alarms.contains { $0.kind == kind && $0.detail != nil } }

  /// The name of the asked node.
  package var reporterName: String { members.first(where: \.isSelf)?.name ?? "" }

  package var missingNodes: MissingNodes {
    let left = members.filter { $0.status == .left }.map(\.name)
    return MissingNodes(
      names: count?.gone ?? [], size: size, activeCount: activeCount, left: left, dead: count?.dead ?? [],
      counted: count?.all ?? 0)
  }

  /// Who is missing, and which active members are not known to hold the value.
  private func faultsOfCopies(sizeSetting: String?) -> [StatusProblem.Fault] {
    guard let count else { return [] }
    var faults: [StatusProblem.Fault] = []
    if missingNodes.count > 0 { faults.append(.missing(from: self, sizeSetting: sizeSetting)) }
    if !count.behind.isEmpty { faults.append(.behind(count.behind)) }
    if !count.unheard.isEmpty { faults.append(.unheard(count.unheard, reporter: reporterName)) }
    return faults
  }

  /// Members with different sizes disagree on what a majority is. A member without a size differs from nobody. This is
  /// no alarm, or each rolling change of the size would page somebody.
  private var faultOfSizes: StatusProblem.Fault? {
    var namesBySize: [Int: [String]] = [:]
    for member in members where member.isActive {
      if let size = member.clusterSize { namesBySize[size, default: []].append(member.name) }
    }
    return namesBySize.count > 1 ? .sizesDiffer(namesBySize: namesBySize) : nil
  }

  /// Removes the problem that calls nodes down, if all of those are known to run. The verdict stays as it is.
  package mutating func retractMissingNodes(ifAllAreAmong running: Set<String>) {
    let areAllNamed = missingNodes.names.count >= missingNodes.count
    guard areAllNamed else { return }
    problems.removeAll { $0.kind == .missing && running.isSuperset(of: $0.nodes) }
  }

  private var hasFaults: Bool { !alarms.isEmpty || !problems.isEmpty }

  private var isValueEverywhere: Bool {
    guard let count else { return false }
    return count.holding == count.all
  }

  package mutating func add(_ fault: StatusProblem.Fault, list: ([String]) -> String) {
    problems.append(StatusProblem(fault, list: list))
    let wasJudged = verdict != nil
    if wasJudged { verdict = false }
  }

  /// The members that have this alarm.
  public func members(with alarm: Alarm) -> [Member] { members.filter { $0.alarms.contains(alarm.name) } }
}
