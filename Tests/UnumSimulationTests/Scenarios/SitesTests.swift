// Voters on distant sites. The proposer's role moves to a voter that is near a quorum, and stays there.

import Testing
import UnumCore

@testable import UnumSimulation

/// Five voters and a follower, with clients that each write in a loop.
private struct Sites {
  static let voters = Array(0..<5)
  static let farVoter = 3
  static let follower = 5
  var cluster: Cluster
  /// The voters that have proposed a round during the last call of `write`.
  private(set) var proposers: Set<Int> = []

  /// - Parameter positions: each host's position on a line. The distance is the one-way delay in milliseconds.
  init(seed: UInt64, positions: [Int]) {
    var configuration = ClusterConfiguration(seed: seed, hosts: 6)
    configuration.roles = ConsensusRoles(voters: Sites.voters, hosts: 6)
    configuration.conditions.sites = positions.map { .milliseconds($0) }
    cluster = Cluster(configuration)
    cluster.run(for: .seconds(8))
  }

  var takeovers: Int { cluster.invariants.voting?.ledger.takeovers ?? 0 }

  var proposer: Int? {
    let name = cluster.status(of: 0).consensus?.proposer
    return Sites.voters.first { Host.name($0) == name }
  }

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
      // Run until one of the clients has its result.
      cluster.run(until: end) { cluster in hosts.contains { !cluster.invariants.hasPendingRequest(on: $0) } }
      try cluster.check()
      // The ballot that a voter has accepted names the proposer's seat. We sample voter 2.
      if let ballot = cluster.votes(on: 2)?.accepted { proposers.insert(ballot.seat) }
    }
    return duration / writes
  }

  /// Gives the role to the far voter: only that voter gets a client, and any other proposer is paused for a while.
  mutating func makeProposerFar() throws {
    try write(on: [Sites.farVoter], for: .seconds(1))
    for _ in 0..<5 {
      guard let proposer, proposer != Sites.farVoter else { break }
      cluster.perform(.pause(proposer))
      try write(on: [Sites.farVoter], for: .seconds(2))
      cluster.perform(.resume(proposer))
      try write(on: [Sites.farVoter], for: .seconds(2))
    }
    cluster.run(for: .seconds(10))
    try #require(proposer == Sites.farVoter)
  }
}

@Suite(.simulationThreads) struct SitesTests {
  /// Voters 0 to 2 and the follower share a site. Voters 3 and 4 are 40 ms away.
  private static let twoSites = [0, 0, 0, 40, 40, 0]
  private static let nearVoters = [0, 1, 2]

  @Test(arguments: [0, Sites.follower], 1...3 as ClosedRange<UInt64>)
  func `the first near write takes the role from a far proposer`(host: Int, seed: UInt64) throws {
    var sites = Sites(seed: seed, positions: Self.twoSites)
    try sites.makeProposerFar()

    try sites.write(on: [host], for: .milliseconds(50))

    let proposer = try #require(sites.proposer)
    #expect(Self.nearVoters.contains(proposer))
    let latency = try sites.write(on: [host], for: .milliseconds(500))
    #expect(latency < .milliseconds(20))
  }

  @Test func `a near voter without clients leaves a far proposer alone`() throws {
    var sites = Sites(seed: 1, positions: Self.twoSites)
    try sites.makeProposerFar()

    try sites.write(on: [3, 4], for: .seconds(5))

    #expect(sites.proposer == Sites.farVoter)
  }

  @Test(arguments: [
    (positions: twoSites, syncMilliseconds: 20, bestProposers: [0, 1, 2]),
    (positions: twoSites, syncMilliseconds: 300, bestProposers: [0, 1, 2]),
    (positions: [0, 0, 10, 80, 80, 0], syncMilliseconds: 20, bestProposers: [0, 1, 2]),
    (positions: [0, 30, 60, 90, 120, 0], syncMilliseconds: 20, bestProposers: [1, 2, 3]),
  ])
  func `with clients on all sites the role stays near a quorum`(
    positions: [Int], syncMilliseconds: Int, bestProposers: [Int]
  ) throws {
    var sites = Sites(seed: 1, positions: positions)
    try sites.makeProposerFar()
    for voter in Sites.voters { sites.cluster.perform(.slowDisk(voter, .milliseconds(syncMilliseconds))) }
    try sites.write(on: Array(0..<6), for: .seconds(15))
    let takeoversBefore = sites.takeovers

    try sites.write(on: Array(0..<6), for: .seconds(25))

    // One sync in a hundred takes up to 300 ms more, and a voter that is just as near a quorum may take over then.
    #expect(sites.takeovers - takeoversBefore <= 5)
    #expect(sites.proposers.isSubset(of: bestProposers))
  }

  @Test(arguments: 1...3 as ClosedRange<UInt64>)
  func `a far voter's first write does not take the role`(seed: UInt64) throws {
    var sites = Sites(seed: seed, positions: Self.twoSites)
    try sites.write(on: [0], for: .milliseconds(100))
    // Of the two far voters, one has just restarted and the other has run all along.
    sites.cluster.perform(.crash(4))
    sites.cluster.perform(.start(4))
    sites.cluster.run(for: .seconds(5))
    let takeoversBefore = sites.takeovers

    try sites.write(on: [4, 3], for: .seconds(1))

    #expect(sites.takeovers == takeoversBefore)
  }

  @Test func `a busy follower returns to a near voter`() throws {
    var sites = Sites(seed: 1, positions: Self.twoSites)
    sites.cluster.partition([Sites.follower], Self.nearVoters)
    let farLatency = try sites.write(on: [Sites.follower], for: .milliseconds(900))
    // The follower must use a far voter, which is a round trip of 80 ms away.
    try #require(farLatency > .milliseconds(80))

    sites.cluster.heal()
    try sites.write(on: [Sites.follower], for: .seconds(3))

    let latency = try sites.write(on: [Sites.follower], for: .seconds(1))
    #expect(latency < .milliseconds(20))
  }
}
