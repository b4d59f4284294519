// A status is healthy only if each address answers as a sound member. Nodes are named n1, n2 and so on.

import SocketFixtures
import TestHelpers
import Testing
import UnumText

@testable import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct StatusTests {
  private static let n1 = Member(name: "n1", address: Address(ipv4: 0x0A00_0001, port: 7946))
  private static let n2 = Member(name: "n2", address: Address(ipv4: 0x0A00_0002, port: 7946))
  private static let stranger = Member(name: "n9", address: Address(ipv4: 0x0A00_0009, port: 7946))

  private static func report(
    of reporter: Member, listing others: [Member] = [], cluster: String = FakeNode.cluster, alarms: [Alarm] = []
  ) -> ClusterStatus {
    var reporter = reporter
    reporter.isSelf = true
    var status = ClusterStatus(
      cluster: cluster, size: nil, stamp: .initial, timeLeft: nil, members: [reporter] + others, own: alarms,
      voters: [], proposer: nil)
    status.judge(sizeSetting: "size", list: UntrustedText.list)
    return status
  }

  private static func reply(_ report: ClusterStatus, state: String = "ready") -> FakeNode.Reply {
    .node(200, JSON.text(report), state: state)
  }

  private func soundNode() async throws -> FakeNode {
    try await FakeNode(Self.reply(Self.report(of: Self.n1, listing: [Self.n2])))
  }

  private static let faults: [(reply: FakeNode.Reply, problem: String)] = [
    (reply(report(of: n2), state: "cut_off"), "is cut off"),
    (reply(report(of: n2), state: "unready"), "is not ready"),
    (reply(report(of: Member(name: "n3", address: n1.address))), "runs apart from n1"),
    (reply(report(of: Member(name: "n1", address: n2.address))), "runs apart from n1"),
    (reply(report(of: stranger, cluster: "other")), "belongs to another cluster"),
    (.problem(409, "other_cluster").fromOtherCluster, "belongs to another cluster"),
    (.problem(401, "token_needed").fromOtherCluster, "belongs to another cluster"),
    (.problem(401, "token_needed"), "refused a token that n1 accepts"),
    (.problem(500, "new_reason"), "Because of new_reason"),
    (.notANode(200), "not from Unum"),
    (.node(200, "{}"), "not the JSON of a node"),
    (.close(""), "ended before"),
  ]

  @Test(arguments: faults)
  func `a faulty first address is the only problem in a sound node's report`(reply: FakeNode.Reply, problem: String)
    async throws
  {
    let faulty = try await FakeNode(reply)
    let sound = try await soundNode()

    let status = try await client(faulty.address, sound.address).status()

    #expect(!status.isHealthy)
    try #require(status.problems.count == 1)
    #expect(status.problems[0].description.contains(faulty.address))
    #expect(status.problems[0].description.contains(problem))
  }

  @Test func `another node reports if the first answers but gives no report`() async throws {
    let members = Self.reply(Self.report(of: Self.n2, listing: [Self.n1]))
    let faulty = try await FakeNode { $0.contains("/members") ? members : .close("") }
    let sound = try await soundNode()

    let status = try await client(faulty.address, sound.address).status()

    #expect(status.members.first?.name == "n1")
    #expect(!status.isHealthy)
  }

  @Test func `a member with an alarm gives the report`() async throws {
    let alarm = Alarm(name: "disk_failed")
    let faulty = try await FakeNode(Self.reply(Self.report(of: Self.n2, listing: [Self.n1], alarms: [alarm])))
    let sound = try await soundNode()

    let status = try await client(sound.address, faulty.address).status()

    #expect(status.members.first?.name == "n2")
  }

  @Test(arguments: [
    (listedName: "n1", silence: Duration?.some(.seconds(6))), (listedName: "10.0.0.1:7946", silence: nil),
  ])
  func `an end of a broken link gives the report`(listedName: String, silence: Duration?) async throws {
    let n1 = Member(name: "n1", address: Self.n1.address, lastHeard: .zero, convergence: .current)
    let n2 = Member(name: "n2", address: Self.n2.address, lastHeard: .zero, convergence: .current)
    let n9 = Member(name: "n9", address: Self.stranger.address, lastHeard: .zero, convergence: .current)
    let silentN1 = Member(name: listedName, address: n1.address, lastHeard: silence, convergence: .unheard)
    let namelessN9 = Member(name: "\(n9.address)", address: n9.address, lastHeard: .zero, convergence: .current)
    let bystander = try await FakeNode(Self.reply(Self.report(of: n2, listing: [n1, n9])))
    let sender = try await FakeNode(Self.reply(Self.report(of: n1, listing: [n2, namelessN9])))
    let receiver = try await FakeNode(Self.reply(Self.report(of: n9, listing: [silentN1, n2])))

    let status = try await client(bystander.address, sender.address, receiver.address).status()

    #expect(
      status.problems.map(\.description) == [
        "\(listedName) did not answer n9. If that lasts, let UDP pass between them"
      ])
  }

  @Test func `the reporter does not decide the client's cluster`() async throws {
    let first = try await FakeNode(Self.reply(Self.report(of: Self.stranger, cluster: "other")))
    let sound = try await soundNode()
    let client = try client(first.address, sound.address)

    let status = try await client.status()

    #expect(status.cluster == FakeNode.cluster)
    #expect(client.cluster == nil)
    withExtendedLifetime((first, sound)) {}
  }

  @Test func `a member with a quorum gives the report, although another has an alarm`() async throws {
    let alarm = Alarm(.noQuorum, "n2 reaches no voter")
    let follower = try await FakeNode(Self.reply(Self.report(of: Self.n2, listing: [Self.n1], alarms: [alarm])))
    let sound = try await soundNode()

    let status = try await client(follower.address, sound.address).status()

    #expect(status.members.first?.name == "n1")
  }

  @Test(arguments: [(members: 3, seconds: 2..<3), (members: 10_000, seconds: 120..<130)])
  func `the time for a report grows with the cluster`(members: Int, seconds: Range<Int>) throws {
    let view = Self.report(of: Self.n1, listing: Array(repeating: Self.n2, count: members - 1))

    let answer = try #require(AddressCheck.Answer(view, state: .ready))

    #expect(seconds.contains(Int(answer.pollTime.components.seconds)))
  }

  private static let reportWithDeadMember = report(
    of: n1, listing: [Member(name: "n2", address: n2.address, status: .dead)])

  @Test(arguments: [
    (address: "n2", isAdded: false), (address: "https://n2.example:8443", isAdded: false),
    (address: "10.0.0.2", isAdded: false), (address: "n1", isAdded: true), (address: "10.0.0.3", isAdded: true),
  ])
  func `a host that the report calls down is not named again`(address: String, isAdded: Bool) throws {
    let node = try Endpoint(address)
    let check = AddressCheck(node: node, outcome: .failed(NodeError(node, .nobodyListens)))

    let problem = check.fault(besides: Self.reportWithDeadMember)

    #expect((problem != nil) == isAdded)
  }

  @Test func `a host that the alarm cut_off names is not named again`() throws {
    let dead = Member(name: "n2", address: Self.n2.address, status: .dead)
    let report = Self.report(of: Self.n1, listing: [dead], alarms: [Alarm(.cutOff, "n1 cannot reach n2")])
    let node = try Endpoint("n2")
    let check = AddressCheck(node: node, outcome: .failed(NodeError(node, .nobodyListens)))

    #expect(check.fault(besides: report) == nil)
  }

  @Test(arguments: [
    (state: "ready", problem: "runs apart from n1"), (state: "cut_off", problem: "is cut off"),
    (state: "unready", problem: "is not ready"),
  ])
  func `a dead member that answers is not called down`(state: String, problem: String) async throws {
    let reporter = try await FakeNode(Self.reply(Self.reportWithDeadMember))
    let running = try await FakeNode(Self.reply(Self.report(of: Self.n2), state: state))

    let status = try await client(reporter.address, running.address).status()

    #expect(!status.isHealthy)
    try #require(status.problems.count == 1)
    #expect(status.problems[0].description.contains(problem))
  }

  @Test func `a stranger that answers does not hide a dead member`() async throws {
    let reporter = try await FakeNode(Self.reply(Self.reportWithDeadMember))
    let stranger = try await FakeNode(Self.reply(Self.report(of: Self.stranger)))

    let status = try await client(reporter.address, stranger.address).status()

    #expect(status.problems.contains { $0.kind == .missing && $0.nodes == ["n2"] })
  }

  enum Behaviour { case answers, closed, stalls }

  private static let families: [(addresses: [String: Behaviour], problemCount: Int)] = [
    (["10.0.0.1": .answers, "fd00::1": .closed], 0),
    (["10.0.0.1": .closed, "fd00::1": .answers], 0),
    (["10.0.0.1": .closed, "fd00::1": .closed], 1),
    (["10.0.0.1": .answers, "fd00::1": .stalls], 1),
    (["10.0.0.1": .answers, "10.0.0.2": .closed, "fd00::1": .answers], 1),
    (["fd00::1": .closed], 1),
  ]

  @Test(arguments: families)
  func `a name needs to accept connections in only one family`(addresses: [String: Behaviour], problemCount: Int) throws
  {
    let report = Self.report(of: Self.n1)
    let answer = try #require(AddressCheck.Answer(report, state: .ready))
    let checks = try addresses.map { ip, behaviour in
      let node = try Endpoint("nodes").pinned(to: ip, with: ConnectionPool(.init(), on: FakeNode.loop.next()))
      var refused = NodeError(node, .nobodyListens)
      refused.step = .connection
      let outcome: AddressCheck.Outcome =
        switch behaviour {
        case .answers: .answered(answer)
        case .closed: .failed(refused)
        case .stalls: .failed(NodeError(node, .silence(.seconds(5))))
        }
      return AddressCheck(node: node, outcome: outcome)
    }
    var survey = AddressSurvey(of: checks.map(\.node))

    for check in checks { survey.record(check, listing: []) }

    #expect(survey.faults(besides: report).count == problemCount)
  }
}
