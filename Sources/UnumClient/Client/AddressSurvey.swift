// The answers of all of a client's addresses. They decide whose report the status shows, and what it adds to the report.

import UnumText

struct AddressSurvey {
  /// The nodes, in the order of the addresses and without duplicates.
  private let ids: [Endpoint.ID]
  private var checksByID: [Endpoint.ID: AddressCheck] = [:]
  /// How many connected nodes list each member as active.
  private var listings: [Member.Identity: Int] = [:]

  /// The members of a small, sound cluster hear each other more often than this, and so rank as equals. In a large
  /// cluster a longer silence is normal, so only a status from each address alone tests all links.
  private static let silenceStep: Duration = .seconds(5)

  init(of nodes: [Endpoint]) {
    var seenIDs: Set<Endpoint.ID> = []
    ids = nodes.map(\.id).filter { seenIDs.insert($0).inserted }
  }

  var checks: [AddressCheck] { ids.compactMap { checksByID[$0] } }

  mutating func record(_ check: AddressCheck, listing members: [Member]) {
    checksByID[check.node.id] = check
    guard let answer = check.answer, answer.state == .ready else { return }
    for member in members where member.isActive { listings[member.identity, default: 0] += 1 }
  }

  /// Records that a node which had answered has failed to give its report.
  mutating func record(_ failure: NodeError, of node: Endpoint) { checksByID[node.id]?.outcome = .failed(failure) }

  /// The nodes whose check has ended because the token was withheld.
  var nodesAskingForToken: [Endpoint] { checks.filter { $0.failure?.isTokenWithheld == true }.map(\.node) }

  /// Records that such nodes of other clusters get no token.
  mutating func failNodesAskingForToken(outside cluster: String) {
    for node in nodesAskingForToken {
      guard let head = checksByID[node.id]?.failure?.head, head.cluster != cluster else { continue }
      record(NodeError(node, head: head, expecting: cluster), of: node)
    }
  }

  /// The node to ask for the report; the first among equals, and nil if none has answered.
  var bestReporter: (node: Endpoint, answer: AddressCheck.Answer)? {
    let candidates = checks.compactMap { check in check.answer.map { (node: check.node, answer: $0) } }
    return candidates.max { rank(of: $0.answer).lexicographicallyPrecedes(rank(of: $1.answer)) }
  }

  /// A node's scores as a reporter, the most important first. Higher is better.
  private func rank(of answer: AddressCheck.Answer) -> [Int] {
    // A node that is apart from the others would blame the sound nodes.
    let listingCount = answer.identity.listedForms.compactMap { listings[$0] }.reduce(0, +)
    let membership = [listingCount, answer.activeCount]
    // A node that cannot reach the voters would say that none of them can vote.
    let quorum = answer.lacksQuorum ? 0 : 1
    // Only a node's own report has the facts of its alarms.
    let alarms = answer.hasAlarms ? 1 : 0
    // A node that is not ready may lack the value.
    let readiness = answer.state == .ready ? 1 : 0
    // Only the two ends of a broken link notice it when they poll.
    let silence = Int(answer.longestSilence / Self.silenceStep)
    return membership + [quorum, alarms, readiness, silence]
  }

  /// The report with the problems of the addresses. A node that has answered needs no advice to start it.
  func status(from report: ClusterStatus) -> ClusterStatus {
    let members = Set(report.members.filter(\.isActive).map(\.identity))
    let answers = checks.compactMap(\.answer).filter { $0.cluster == report.cluster }
    let runningApart = answers.map(\.identity).filter { members.isDisjoint(with: $0.listedForms) }
    var status = report
    status.retractMissingNodes(ifAllAreAmong: Set(runningApart.map(\.name)))
    for fault in faults(besides: report) { status.add(fault, list: UntrustedText.list) }
    return status
  }

  /// One fault for each address that has not answered as a sound member, unless the report already says why.
  func faults(besides report: ClusterStatus) -> [StatusProblem.Fault] {
    let checks = checks
    let checksByAddress = Dictionary(grouping: checks, by: \.node.given)
    let relevantChecks = checks.filter { !Self.isInUnusedFamily($0, among: checksByAddress[$0.node.given] ?? []) }
    return relevantChecks.compactMap { $0.fault(besides: report) }
  }

  /// Whether a name accepts no connection in this address's family, and so is judged by its other family. If it accepts
  /// none in either, only IPv4 is reported.
  private static func isInUnusedFamily(_ check: AddressCheck, among checksOfName: [AddressCheck]) -> Bool {
    guard check.isUnreachable else { return false }
    let isIPv6 = check.node.isIPv6
    let ownFamily = checksOfName.filter { $0.node.isIPv6 == isIPv6 }
    let otherFamily = checksOfName.filter { $0.node.isIPv6 != isIPv6 }
    guard ownFamily.allSatisfy(\.isUnreachable), !otherFamily.isEmpty else { return false }
    return isIPv6 || !otherFamily.allSatisfy(\.isUnreachable)
  }
}
