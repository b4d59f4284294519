// Large clusters, small enough to test on every change. The nightly checks run the same situations with thousands.
//
// `isAcquainted` means that each node lists exactly the running nodes as active.
// The tests copy a property into a constant before `#expect`, so that a failure does not print the whole cluster.

import Testing
import UnumCore

@testable import UnumSimulation

@Suite(.long, .simulationThreads) struct FleetTests {
  @Test func `in a mass start the seed handles a few datagrams for each node`() throws {
    let result = try Fleet(nodes: 600).play(.start)

    #expect(result.duration < .seconds(5))
    // `datagrams` is what an average node sends, and a load also counts what it receives. The busiest node is the seed.
    let meanLoad = result.datagrams * 2
    let seedLoad = result.busiestOverMean * meanLoad
    #expect(seedLoad / Double(result.nodes) < 13)
  }

  @Test func `all list a newcomer long before each has had its turn to ping it`() throws {
    let result = try Fleet(nodes: 1000).play(.join)
    #expect(result.duration < .seconds(1))
  }

  @Test func `a status poll asks 512 members at once, and then 400 a second`() throws {
    let result = try Fleet(nodes: 1000).play(.status)
    // The other 487 members take 1.22 s.
    #expect(result.duration >= .milliseconds(1200))
    #expect(result.duration <= .milliseconds(1300))
  }

  @Test func `a status after a mass start is complete, although most members have not verified each other`() throws {
    var cluster = Cluster(seed: 1)
    cluster.checkOnlyStampsAndLoad()
    // Host 0 polls the status, so it must not be the seed, which verifies everybody.
    for _ in 0..<300 { cluster.addHost(seeds: .hosts(299)) }
    cluster.startProcesses(on: (0..<300).reversed())
    cluster.run(for: .seconds(6))
    let isAcquainted = cluster.isAcquainted
    #expect(isAcquainted)

    StatusCheck.run(on: &cluster)
    try cluster.check()
  }

  @Test func `a partition heals with fewer than two false suspicions per node`() throws {
    let result = try Fleet(nodes: 200).play(.heal)
    #expect(result.falseSuspicions < 2)
    #expect(result.duration >= .milliseconds(100))
    #expect(result.duration <= .seconds(4))
  }

  /// In a large cluster, a few members (the witnesses) ping a suspect at once. The others take turns, 2 ms apart.
  @Test func `a dead host gets 500 pings a second from members that take turns, and a few from witnesses`() throws {
    let result = try Fleet(nodes: 1000).play(.kill)
    #expect((450...700).contains(result.peakToDeadHost))
  }

  /// The load rule must hold although members both verify the newcomer and suspect it.
  @Test func `a newcomer that dies at once is not overloaded with pings`() throws {
    var cluster = Cluster.large(hosts: 1000)
    let newcomer = cluster.addHost(seeds: .hosts(0), settings: .withoutReports)

    cluster.perform(.start(newcomer))
    cluster.run(for: .milliseconds(500))
    cluster.perform(.crash(newcomer))
    cluster.run(for: .seconds(8))

    let isAcquainted = cluster.isAcquainted
    #expect(isAcquainted)
    try cluster.check()
  }

  @Test func `the load rule is still checked when the pairwise rules are off`() {
    var settings = Settings.withoutReports
    // Overload a suspect on purpose: up to this size, every member pings it. `Cluster.large` turns off the rules that
    // track each node's view of each member.
    settings.smallCluster = 500
    var cluster = Cluster.large(hosts: 500, settings: settings, warmUp: .seconds(6))

    cluster.perform(.pause(4))
    cluster.run(for: .seconds(3))

    let brokenRule = cluster.violation?.rule
    #expect(brokenRule == .loadIsBounded)
  }

  // MARK: Two liars

  /// Addresses in 198.18.0.0/24, where no host exists. The fakes name the ports of other services, DNS and Redis.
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
        let packet = Packet(bytes: Wire.encode(message, cluster: Hash.of("unum")), source: source)
        cluster.transmit(packet, sender: nil, to: destination)
      }
    }
  }

  private static func clusterThatAllowsFakes(members: Int) -> Cluster {
    var settings = Settings.withoutReports
    settings.size = members
    var cluster = Cluster.acquainted(hosts: members, settings: settings, warmUp: .zero)
    cluster.invariants.ignored = [
      // A large cluster lists a newcomer reported by two members, so two liars get fakes listed. We bound that below.
      .membersExist,
      // A listed fake has the incarnation that the liars made up, and no process that could have chosen it.
      .incarnationsAreOwn,
    ]
    // Wait until the members no longer count as new.
    cluster.run(for: .seconds(11))
    return cluster
  }

  /// The rule `reachedBeforeUsed` also checks that a fake gets no notify, no connection, and few bytes.
  @Test func `fake members get only pings, are gone in seconds, and never block a majority`() throws {
    let members = 100
    let writer = 50
    var cluster = Self.clusterThatAllowsFakes(members: members)
    var kindsSentToFakes: Set<Message.Kind?> = []
    cluster.observeDatagrams { _, kind, destination in
      if Self.fakes.contains(destination) { kindsSentToFakes.insert(kind) }
    }

    // Hosts 1 and 2 are the liars.
    for host in 3..<members { Self.lie(to: host, in: &cluster) }

    // For six seconds, count the fakes that the writer lists, and check that its writes reach a majority.
    var fakeCounts: [Int] = []
    for value: Int64 in 1...12 {
      cluster.run(for: .milliseconds(10))
      fakeCounts.append(cluster.nodes[writer].activeMembers.count - members)
      cluster.perform(.write(writer, Write(.set(value)).waiting(for: .majority)))
      cluster.run(for: .milliseconds(490))
      let receipt = cluster.lastReceipt
      #expect(receipt?.stamp.value == value)
      #expect(receipt?.outcome == .copied)
    }
    #expect(fakeCounts[0] > 0)
    #expect(fakeCounts.allSatisfy { $0 < 30 }, "\(fakeCounts)")
    let areFakesGone = cluster.isAcquainted
    #expect(areFakesGone, "\(fakeCounts)")

    cluster.run(for: .seconds(30))
    #expect(kindsSentToFakes == [.ping])
    try cluster.check()
  }
}
