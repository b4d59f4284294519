// A cluster's status: how many members hold the value, and when the cluster counts as healthy.
//
// The *size* is the number of nodes that the cluster should have. A node is *missing* if the size counts it, but it is
// listed neither as active nor as dead. A `.current` member holds the value.

import Foundation
import Testing

@testable import UnumCore

struct ClusterStatusTests {
  private static let own = Member(name: "n0", address: Peer(0).address, isSelf: true)

  private func member(_ number: Int, _ status: MemberStatus, _ convergence: Convergence? = nil, alarms: [String] = [])
    -> Member
  {
    var member = Member(name: "n\(number)", address: Peer(number).address, status: status, convergence: convergence)
    member.alarms = alarms
    return member
  }

  /// The status as n0 sees it.
  private func status(
    _ others: Member..., size: Int? = nil, stamp: Stamp? = .initial, ownAlarms: [Alarm] = [],
    voter: VoterState = .voting, absent: [String] = [], counted: Int = 0,
    isReady: Bool = true
  ) -> ClusterStatus {
    var status = ClusterStatus(
      cluster: "unum", size: size, stamp: stamp, timeLeft: .seconds(2), members: [Self.own] + others, own: ownAlarms,
      voters: [VoterStatus(name: "n0", state: voter)], proposer: nil, missingNames: absent, counted: counted)
    if !isReady { status.add(.reporterNotReady(reporter: "n0", cause: "starting"), list: { $0.joined() }) }
    status.judge(sizeSetting: "--size", list: { names in names.joined(separator: ", ") })
    return status
  }

  @Test(
    arguments: [
      (size: nil, all: 5, missing: 0),
      (size: 3, all: 4, missing: 0),
      (size: 5, all: 5, missing: 0),
      (size: 7, all: 7, missing: 2),
    ] as [(Int?, Int, Int)])
  func `the total is at least the size, and without a size includes the dead`(size: Int?, all: Int, missing: Int) {
    let members = [
      Self.own, member(1, .suspect, .current), member(2, .alive, .behind), member(3, .alive, .unheard),
      member(4, .dead), member(5, .left), member(6, .replaced),
    ]
    let count = ValueCount(of: members, size: size)

    #expect(count.holding == 2, "n0 and n1")
    #expect(count.all == all)
    #expect(count.missing == missing)
    #expect(count.behind == ["n2"])
    #expect(count.unheard == ["n3"])
    #expect(count.dead == ["n4"])
  }

  @Test func `another member's alarm does not hide who is missing`() {
    let cutOff = member(1, .alive, .current, alarms: ["cut_off"])
    #expect(status(cutOff, member(2, .dead), size: 3).sentences == ["n2 is down or unreachable"])
  }

  @Test func `dead members beyond the size do not make a cluster unhealthy`() {
    #expect(status(member(1, .alive, .current), member(2, .dead), size: 2).isHealthy)
    #expect(!status(member(1, .alive, .current), member(2, .dead), size: 3).isHealthy)
  }

  @Test func `missing nodes are named once, with the remedy that applies`() {
    let dead = member(1, .dead)
    #expect(status(dead, size: 2).sentences == ["n1 is down or unreachable. Start it, or check the network"])
    let resize = "If gone for good, back up the value, and set --size to 1 on all nodes"
    #expect(status(dead).sentences == ["n1 is down or unreachable. Start it. \(resize)"])
    // An alarm replaces the remedy. The alarm that the node is cut off replaces the whole problem.
    #expect(
      status(dead, size: 2, ownAlarms: [Alarm(.gossipBlocked, "facts")]).sentences == ["n1 is down or unreachable"])
    #expect(status(dead, size: 2, ownAlarms: [Alarm(.cutOff, "facts")]).problems.isEmpty)
  }

  @Test func `members that have left were stopped, and the runbook retires them`() {
    let status = status(member(1, .left), member(2, .left), size: 3, absent: ["n1", "n2"])

    let retire = "If gone for good, follow \"Retire a host\" in \(Alarm.runbooks)"
    #expect(status.sentences == ["n1, n2 were stopped. Start them. \(retire)"])
  }

  @Test(arguments: [
    (size: 3, cause: "n1 was stopped; n2 is down or unreachable"),
    (size: 4, cause: "n1 was stopped; n2, and another 1 of the 4 nodes are down or unreachable"),
  ])
  func `stopped members are named apart from those that are down`(size: Int, cause: String) {
    let status = status(member(1, .left), member(2, .dead), size: size, absent: ["n1"])

    #expect(status.sentences == ["\(cause). Start them, or check the network"])
  }

  @Test func `without a size, the nodes that only other members count are missing too`() {
    let remedy = "For the names, run unum status on the other nodes"
    let unnamed = status(member(1, .alive, .current), counted: 3)
    let partlyNamed = status(member(1, .dead), counted: 3)

    #expect(unnamed.count?.all == 3)
    #expect(unnamed.sentences == ["1 of the 3 nodes is down or unreachable. \(remedy)"])
    #expect(partlyNamed.sentences == ["n1, and another 1 of the 3 nodes are down or unreachable. \(remedy)"])
    #expect(status(member(1, .alive, .current), size: 2, counted: 3).isHealthy)
  }

  @Test func `a node that knows no missing member doubts its size`() {
    let remedy = "If that is the whole cluster, correct --size. Otherwise start the other nodes"
    #expect(status(size: 3).sentences == ["n0 expects 3 nodes, but knows only 1. \(remedy)"])
  }

  @Test func `if more members are gone than are missing, the status does not say to start them all`() {
    let problem = "1 of the 2 nodes is down or unreachable (some of n1, n2). Start those that you have not retired"
    #expect(status(member(1, .dead), member(2, .dead), size: 2).sentences == [problem])
  }

  @Test func `a problem has its kind and its nodes`() {
    let problems = status(member(1, .dead), member(2, .alive, .behind), member(3, .alive, .unheard)).problems

    #expect(problems.map(\.kind) == [.missing, .behind, .unheard])
    #expect(problems.map(\.nodes) == [["n1"], ["n2"], ["n3"]])
  }

  @Test(arguments: [
    (running: ["n1", "n2"], size: 3, isRetracted: true), (running: ["n1"], size: 3, isRetracted: false),
    (running: ["n1", "n2"], size: 4, isRetracted: false),
  ])
  func `nodes are not called down if all that are missing run`(running: [String], size: Int, isRetracted: Bool) {
    var status = status(member(1, .dead), member(2, .dead), size: size)

    status.retractMissingNodes(ifAllAreAmong: Set(running))

    #expect(status.problems.isEmpty == isRetracted)
    #expect(!status.isHealthy)
  }

  @Test func `each fault by itself makes a cluster unhealthy`() {
    #expect(status().isHealthy)
    #expect(!status(member(1, .alive, .behind)).isHealthy)
    #expect(!status(member(1, .alive, .unheard), size: 1).isHealthy)
    #expect(!status(member(1, .alive, .current, alarms: ["alarm_17"])).isHealthy)
    #expect(!status(ownAlarms: [Alarm(.cutOff, "facts")]).isHealthy)
    #expect(!status(member(1, .alive, .current), member(2, .dead)).isHealthy, "without a size")
    #expect(!status(voter: .noSeat).isHealthy)
    #expect(!status(isReady: false).isHealthy)
    #expect(!status(stamp: nil).isHealthy)
    #expect(status(stamp: nil).count == nil)
  }

  @Test func `each alarm is listed once with its members, also in JSON`() throws {
    let status = status(
      member(1, .alive, .current, alarms: ["cut_off", "alarm_17"]), ownAlarms: [Alarm(.cutOff, "facts")])
    // This version knows no kind for "alarm_17". Only the node's own alarms have details.
    #expect(status.alarms.map(\.kind) == [.cutOff, nil])
    #expect(status.alarms.map(\.detail) == ["facts", nil])
    try #require(status.alarms.count == 2)
    #expect(status.members(with: status.alarms[0]).map(\.name) == ["n0", "n1"])
    #expect(status.members(with: status.alarms[1]).map(\.name) == ["n1"])
    #expect(try JSONDecoder().decode(ClusterStatus.self, from: JSONEncoder().encode(status)) == status)
  }
}

extension ClusterStatus {
  fileprivate var sentences: [String] { problems.map(\.description) }
}
