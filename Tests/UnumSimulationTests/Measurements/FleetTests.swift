// Large clusters, at a size that every change can afford. The nightly checks play the same with thousands.

import Testing
import UnumCore

@testable import UnumSimulation

@Suite(.long, .simulationThreads) struct FleetTests {
  @Test func `all start together, and the seed's load is a few datagrams for each`() throws {
    let result = try Fleet(nodes: 600).play(.start)
    #expect(result.duration < .seconds(5))
    #expect(result.busiestOverMean * result.datagrams * 2 < 13 * 600)
  }

  @Test func `all list a newcomer long before each has had its turn to ping it`() throws {
    let result = try Fleet(nodes: 1000).play(.join)
    #expect(result.duration < .seconds(1))
  }

  @Test func `a status asks 400 members a second`() throws {
    let result = try Fleet(nodes: 1000).play(.status)
    #expect((Duration.milliseconds(2300)...Duration.milliseconds(2400)).contains(result.duration))
  }

  @Test func `a status after a mass start is complete, although most members only presume each other`() throws {
    var cluster = Cluster(seed: 1)
    cluster.checkOnlyStampsAndLoad()
    // The first host asks, so it must not be the seed, which verifies everybody.
    for _ in 0..<300 { cluster.addHost(seeds: [[299]], settings: Settings()) }
    for host in (0..<300).reversed() { cluster.perform(.start(host)) }
    cluster.run(for: .seconds(6))
    let isAcquainted = cluster.isAcquainted
    #expect(isAcquainted)
    StatusCheck.run(on: &cluster)
    try cluster.check()
  }

  @Test func `a partition heals without false suspicions`() throws {
    let result = try Fleet(nodes: 200).play(.heal)
    #expect(result.falseSuspicions < 2)
    #expect((.milliseconds(100)...(.seconds(4))).contains(result.duration))
  }

  @Test func `a dead host gets 500 pings a second from members in their turns, and a few from witnesses`() throws {
    let result = try Fleet(nodes: 1000).play(.kill)
    #expect((450...700).contains(result.peakToDeadHost))
  }

  @Test func `a newcomer that dies at once is not sent both kinds of ping by all`() throws {
    let settings = Experiment(hosts: 1000).settings
    var cluster = Cluster(seed: 1)
    cluster.checkOnlyStampsAndLoad()
    cluster.startAcquainted(1000, settings: settings)
    cluster.run(for: .seconds(11))
    let newcomer = cluster.addHost(seeds: [[0]], settings: settings)
    cluster.perform(.start(newcomer))
    cluster.run(for: .milliseconds(500))
    cluster.perform(.crash(newcomer))
    cluster.run(for: .seconds(8))
    let isAcquainted = cluster.isAcquainted
    #expect(isAcquainted)
    try cluster.check()
  }

  @Test func `the rule about load still holds in a cluster without the rules about pairs`() {
    var settings = Experiment(hosts: 500).settings
    settings.smallCluster = 500
    var cluster = Cluster(seed: 1)
    cluster.checkOnlyStampsAndLoad()
    cluster.startAcquainted(500, settings: settings)
    cluster.run(for: .seconds(6))
    cluster.perform(.pause(4))
    cluster.run(for: .seconds(3))
    let broken = cluster.violation?.rule
    #expect(broken == .loadIsBounded)
  }

  // MARK: Two liars

  private static let fakes = (1...110).map { Address(ipv4: 0xC612_0000 | $0, port: 53) }

  /// Makes two members tell a host of each fake, in a datagram of its own. There are more fakes than real members.
  private static func lie(to host: Int, in cluster: inout Cluster) {
    let destination = cluster.hosts[host].address
    for liar in [1, 2] {
      let source = cluster.hosts[liar].address
      var sender = Message.Sender(address: source, incarnation: cluster.invariants.incarnations.highest(of: source))
      sender.cookie = cluster.nodes[liar].cookie(for: destination)
      for fake in fakes {
        let record = Record(address: fake, incarnation: sender.incarnation, state: .alive, name: "fake", httpPort: 6379)
        let message = Message(sender: sender, stamp: .initial, digest: 0, body: .gossip, rumours: [record])
        cluster.transmit(Wire.encode(message, cluster: Hash.of("unum")), from: source, sender: nil, to: destination)
      }
    }
  }

  /// The rule `reachedBeforeUsed` also checks that a fake gets no notify, no connection, and few bytes.
  @Test func `fakes of two liars get only pings, are gone in seconds, and never keep a write from its majority`() throws
  {
    var settings = Experiment(hosts: 100).settings
    settings.size = 100
    var cluster = acquainted(100, settings, quiet: .zero)
    cluster.invariants.ignored = [
      // A large cluster lists a newcomer reported by two members, so two liars get fakes listed. We bound that below.
      .membersExist,
      // A listed fake has the incarnation that the liars made up, and no process that could have chosen it.
      .incarnationsAreOwn,
    ]
    cluster.run(for: .seconds(11))
    var kinds: Set<Message.Kind?> = []
    cluster.mutation = Mutation()
    cluster.mutation?.effects = { _, _, effects in
      for case .send(let bytes, let to) in effects where Self.fakes.contains(to) {
        kinds.insert(DatagramPreview(bytes)?.kind)
      }
      return effects
    }
    for host in 3..<100 { Self.lie(to: host, in: &cluster) }
    var listed: [Int] = []
    for value in 1...12 as ClosedRange<Int64> {
      cluster.run(for: .milliseconds(10))
      listed.append(cluster.nodes[50].activeMembers.count - 100)
      cluster.perform(.set(50, value))
      cluster.perform(.awaitCopies(50, .majority))
      cluster.run(for: .milliseconds(490))
      let receipt = cluster.lastReceipt
      #expect(receipt?.stamp.value == value)
      #expect(receipt?.outcome == .copied)
    }
    #expect(listed[0] > 0)
    #expect(listed.allSatisfy { $0 < 30 }, "\(listed)")
    let isClean = cluster.isAcquainted
    #expect(isClean, "\(listed)")
    cluster.run(for: .seconds(30))
    #expect(kinds == [.ping])
    try cluster.check()
  }
}
