// Voters on sites at a distance: the proposer's role goes to a voter that is near a quorum, and comes to rest there.

import Testing
import UnumCore

@testable import UnumSimulation

/// Five voters and a follower, with clients that each write in a loop.
private struct Sites {
  static let follower = 5
  var cluster: Cluster
  /// The voters that have proposed a round during the last call of `write`.
  private(set) var proposers: Set<Int> = []

  /// - Parameter places: the site of each host, in milliseconds one way.
  init(seed: UInt64, _ places: [Int]) {
    var configuration = ClusterConfiguration(seed: seed, hosts: 6)
    configuration.roles = ConsensusRoles(voters: Array(0..<5), hosts: 6)
    configuration.conditions.sites = places.map { .milliseconds($0) }
    cluster = Cluster(configuration)
    cluster.run(for: .seconds(8))
  }

  var takeovers: Int { cluster.invariants.voting?.ledger.takeovers ?? 0 }
  var proposer: Int? { (0..<5).first { Host.name($0) == cluster.status(of: 0).consensus?.proposer } }

  /// Lets a client on each of these hosts write for so long, and returns the mean time of the first host's writes.
  @discardableResult
  mutating func write(on hosts: [Int], for duration: Duration) throws -> Duration {
    let end = cluster.time + duration
    var writes = 0
    proposers = []
    while cluster.time < end {
      for host in hosts where !cluster.invariants.hasPendingRequest(on: host) {
        cluster.perform(.operate(host, .add(1), if: nil, within: .seconds(60)))
        if host == hosts[0] { writes += 1 }
      }
      cluster.run(until: end) { cluster in hosts.contains { !cluster.invariants.hasPendingRequest(on: $0) } }
      try cluster.check()
      if let ballot = cluster.votes(on: 2)?.accepted { proposers.insert(ballot.seat) }
    }
    return duration / writes
  }

  /// Gives the role to voter 3, by pausing whichever other voter proposes while only voter 3 has a client.
  mutating func makeProposerFar() throws {
    try write(on: [3], for: .seconds(1))
    for _ in 0..<5 {
      guard let proposer, proposer != 3 else { break }
      cluster.perform(.pause(proposer))
      try write(on: [3], for: .seconds(2))
      cluster.perform(.resume(proposer))
      try write(on: [3], for: .seconds(2))
    }
    cluster.run(for: .seconds(10))
    try #require(proposer == 3)
  }
}

@Suite(.simulationThreads) struct SitesTests {
  private static let twoSites = [0, 0, 0, 40, 40, 0]

  @Test(arguments: [0, Sites.follower], 1...3 as ClosedRange<UInt64>)
  func `the first near write takes the role from a far proposer`(host: Int, seed: UInt64) throws {
    var sites = Sites(seed: seed, Self.twoSites)
    try sites.makeProposerFar()
    try sites.write(on: [host], for: .milliseconds(50))
    #expect(try #require(sites.proposer) < 3)
    #expect(try sites.write(on: [host], for: .milliseconds(500)) < .milliseconds(20))
  }

  @Test func `a near voter without clients leaves a far proposer alone`() throws {
    var sites = Sites(seed: 1, Self.twoSites)
    try sites.makeProposerFar()
    try sites.write(on: [3, 4], for: .seconds(5))
    #expect(sites.proposer == 3)
  }

  @Test(arguments: [
    (places: twoSites, sync: 20), (twoSites, 300), ([0, 0, 10, 80, 80, 0], 20), ([0, 30, 60, 90, 120, 0], 20),
  ])
  func `with clients on all sites the role comes to rest`(places: [Int], sync: Int) throws {
    var sites = Sites(seed: 1, places)
    try sites.makeProposerFar()
    for voter in 0..<5 { sites.cluster.perform(.slowDisk(voter, .milliseconds(sync))) }
    try sites.write(on: Array(0..<6), for: .seconds(15))
    let takeovers = sites.takeovers
    try sites.write(on: Array(0..<6), for: .seconds(25))
    // One sync in a hundred takes up to 300 ms more, and a voter that is just as near a quorum may take over then.
    #expect(sites.takeovers - takeovers <= 5)
    #expect(sites.proposers.isSubset(of: places[1] == 0 ? [0, 1, 2] : [1, 2, 3]))
  }

  @Test(arguments: 1...3 as ClosedRange<UInt64>)
  func `a far voter's first write does not take the role`(seed: UInt64) throws {
    var sites = Sites(seed: seed, Self.twoSites)
    try sites.write(on: [0], for: .milliseconds(100))
    for action in [.crash(4), .start(4)] as [Action] { sites.cluster.perform(action) }
    sites.cluster.run(for: .seconds(5))
    let takeovers = sites.takeovers
    try sites.write(on: [4, 3], for: .seconds(1))
    #expect(sites.takeovers == takeovers)
  }

  @Test func `a busy follower returns to a near voter`() throws {
    var sites = Sites(seed: 1, Self.twoSites)
    sites.cluster.perform(.impair(FaultID(1), Impairment.partition([[Sites.follower], [0, 1, 2]])))
    try #require(try sites.write(on: [Sites.follower], for: .milliseconds(900)) > .milliseconds(80))
    sites.cluster.perform(.end(FaultID(1)))
    try sites.write(on: [Sites.follower], for: .seconds(3))
    #expect(try sites.write(on: [Sites.follower], for: .seconds(1)) < .milliseconds(20))
  }
}
