// Integration tests of whole nodes with voters, on a perfect network. Random faults belong to the simulation.

import Testing

@testable import UnumCore

extension Harness {
  /// Adds 1 at each of these nodes at the same moment, and returns all effects until the last addition has completed.
  @discardableResult
  fileprivate mutating func increment(at names: String...) -> [Effect] {
    let logStart = log.count
    for (number, name) in names.enumerated() {
      let uniqueID = RequestID(UInt64(logStart + number))
      handle(name, .writeRequested(Write(.add(1)), uniqueID))
    }
    let didComplete = run(atMost: .seconds(3)) { $0.effects(since: logStart).results.count == names.count }
    #expect(didComplete)
    return effects(since: logStart)
  }
}

struct VotingClusterTests {
  /// These voters and the follower f, three seconds after their start.
  private func cluster(_ voters: [String] = ["a", "b", "c"], initial: Stamp = .initial) -> Harness {
    var harness = Harness()
    harness.configure = { $0.voters = VoterSet(voters, initial: initial) }
    harness.startCluster(voters + ["f"])
    harness.run(.seconds(3))
    return harness
  }

  /// The result of the cluster's nth increment. The initial value is 42.
  private func done(increment count: UInt64) -> RequestResult {
    .done(Stamp(generation: count, value: Stamp.initial.value + Int64(count)))
  }

  @Test(arguments: [["a"], ["a", "b", "c"], ["a", "b", "c", "d", "e"]])
  func `additions at the same moment each get a number of their own, and all nodes show the last`(voters: [String]) {
    var harness = cluster(voters)
    let middleVoter = voters[voters.count / 2]
    let lastVoter = voters[voters.count - 1]

    let results = harness.increment(at: "a", "f", middleVoter, "f", lastVoter).results
    #expect((1...5).allSatisfy { results.contains(done(increment: $0)) })

    harness.run(.milliseconds(50))
    #expect(harness.hosts.allSatisfy { $0.node.stamp.value == Stamp.initial.value + 5 })
    #expect(harness.hosts.allSatisfy { $0.node.consensusStatus?.problem == nil })
  }

  @Test func `the voters begin with the stamp that they were given`() {
    var harness = cluster(initial: Stamp(generation: 1000, value: -5))

    let effects = harness.increment(at: "f")

    #expect(effects.results == [.done(Stamp(generation: 1001, value: -4))])
  }

  @Test func `a write costs each voter one sync, and the last stamp reaches every disk`() {
    var harness = cluster()
    let logStart = harness.log.count
    for _ in 0..<50 { harness.increment(at: "b") }
    harness.run(.seconds(1))
    for name in ["a", "b", "c"] {
      let effects = harness.log[logStart...].filter { $0.name == name }.map(\.effect)
      #expect(effects.storedVotes.count == 51, "one sync for each write, and one for the last stamp")
      #expect(effects.prepares.isEmpty)
      #expect(harness.disk(of: name)?.stamp.value == Stamp.initial.value + 50)
    }
  }

  @Test func `when the proposer vanishes, the next write takes less than 50 ms`() throws {
    var harness = cluster()
    let proposer = try #require(harness["a"].consensusStatus?.proposer)
    harness.crash(proposer)
    let start = harness.time
    let survivor = proposer == "a" ? "b" : "a"

    let effects = harness.increment(at: survivor)

    #expect(effects.results == [done(increment: 1)])
    #expect(Duration.microseconds(harness.time - start) < .milliseconds(50))
  }

  @Test func `a write survives a power cut of all nodes, and is shown without a further write`() {
    var harness = cluster()

    let effects = harness.increment(at: "b")
    #expect(effects.results == [done(increment: 1)])

    for host in harness.hosts { harness.crash(host.name) }
    let disks = harness.hosts.compactMap(\.disk)
    #expect(disks.allSatisfy { $0.stamp == .initial }, "only the votes have the write so far")

    for host in harness.hosts { harness.start(host.name, seeds: host.seeds) }
    harness.run(.seconds(3))
    #expect(harness.hosts.allSatisfy { $0.node.stamp.value == Stamp.initial.value + 1 })
  }

  @Test func `all disks can be replaced, one after the other`() {
    var harness = cluster()
    for (number, name) in ["a", "b", "c"].enumerated() {
      harness.wipe(name)
      harness.start(name, seeds: ["f"])
      harness.run(.seconds(2))
      let effects = harness.increment(at: name)
      #expect(effects.results == [done(increment: UInt64(number) + 1)])
    }
  }

  @Test func `with two of three disks gone nothing is written, until one of them is back`() {
    var harness = cluster()
    harness.increment(at: "a")
    let disk = harness.disk(of: "b")
    for name in ["b", "c"] {
      harness.wipe(name)
      harness.start(name, seeds: ["f"])
    }
    harness.run(.seconds(5))

    var effects = harness.increment(at: "b", "c")
    #expect(effects.results == [.notApplied(.disksLost), .notApplied(.disksLost)])

    harness.mount(disk, on: "b")
    harness.start("b", seeds: ["f"])
    harness.run(.seconds(5))
    effects = harness.increment(at: "c")
    #expect(effects.results == [done(increment: 2)])

    effects = harness.increment(at: "f")
    #expect(effects.results == [done(increment: 3)])
  }

  @Test func `reads at any node cause no sync, nor does a voter's restart`() {
    var harness = cluster()
    harness.increment(at: "a")
    harness.run(.seconds(1))
    let logStart = harness.log.count
    harness.start("b", seeds: ["a"])
    harness.run(.seconds(1))
    for (number, name) in ["a", "b", "c", "f"].enumerated() {
      harness.handle(name, .readRequested(RequestID(UInt64(number))))
    }
    harness.run(.seconds(5))
    let effects = harness.effects(since: logStart)

    #expect(effects.results == Array(repeating: done(increment: 1), count: 4))
    #expect(effects.storedVotes.isEmpty)
  }

  @Test func `voters that are cut off from each other are known as such everywhere within ten idle seconds`() {
    var harness = cluster()
    harness.link(["a"], ["b", "c"], isCut: true)
    harness.run(.seconds(10))
    for name in ["b", "c", "f"] {
      #expect(harness[name].consensusStatus?.voters.map(\.state) == [.cutOff, .voting, .voting])
    }

    var effects = harness.increment(at: "a")
    #expect(effects.results == [.notApplied(.noQuorum)])

    effects = harness.increment(at: "f")
    #expect(effects.results == [done(increment: 1)])

    harness.link(["b"], ["c"], isCut: true)
    harness.run(.seconds(10))
    for host in harness.hosts {
      #expect(host.node.consensusStatus?.problem == .noQuorum)
      #expect(host.node.consensusStatus?.proposer == nil)
      #expect(host.node.consensusStatus?.voters.map(\.state) == [.cutOff, .cutOff, .cutOff])
      #expect(host.node.activeMembers.count == 4, "the voters still reach each other indirectly, through f")
    }
  }

  @Test func `one start on an empty directory does not stop two good disks`() {
    var harness = cluster()
    harness.crash("c")
    harness.run(.seconds(3))
    harness.increment(at: "a")
    let disk = harness.disk(of: "b")

    harness.wipe("b")
    harness.start("b", seeds: ["f"])
    harness.run(.seconds(5))

    harness.mount(disk, on: "b")
    harness.start("b", seeds: ["f"])
    harness.run(.seconds(5))
    let effects = harness.increment(at: "b")

    #expect(effects.results == [done(increment: 2)])
  }

  @Test func `a restored disk stops the writes instead of reusing generations, until the newest state is back`() {
    var harness = cluster()
    let backup = harness.disk(of: "b")
    harness.crash("c")
    for _ in 0..<3 { harness.increment(at: "a") }
    harness.run(.seconds(1))

    // Now no running voter has the three writes on its disk, but the follower still gossips their stamp.
    harness.crash("a")
    harness.mount(backup, on: "b")
    for name in ["b", "c"] { harness.start(name, seeds: ["f"]) }
    harness.run(.seconds(5))
    var effects = harness.increment(at: "b", "c", "f")
    #expect(effects.results == Array(repeating: .notApplied(.belowKnown), count: 3))

    harness.start("a", seeds: ["f"])
    harness.run(.seconds(3))
    effects = harness.increment(at: "b")
    #expect(effects.results == [done(increment: 4)])
  }

  @Test func `a new disk is ready only with its seat, and passes on the value meanwhile without vouching for it`() {
    var harness = cluster()
    harness.increment(at: "a")
    for name in ["a", "c"] { harness.crash(name) }
    harness.wipe("b")
    harness.start("b", seeds: ["f"])
    harness.run(.seconds(5))

    // The newcomer g can get the value only from b.
    harness.crash("f")
    harness.start("g", seeds: ["b"])
    harness.run(.milliseconds(100))
    #expect(harness["b"].state.awaitsSeat)
    #expect(harness["b"].state.isCutOff)
    #expect(harness["g"].stamp.value == Stamp.initial.value + 1)
    #expect(harness["g"].state.unreadyReason == .starting)

    // g waits to the end, and is then `.cutOff` because most voters are down.
    harness.run(.seconds(3))
    #expect(harness["g"].state == .ready(.cutOff))

    for name in ["a", "c"] { harness.start(name, seeds: ["b"]) }
    let becameReady = harness.run(atMost: .seconds(5)) { $0["b"].state == .ready(.synchronised) }
    #expect(becameReady)
    #expect(harness["b"].consensusStatus?.voters[1].state == .voting)
  }

  @Test func `no disk promises anything before all voters have met`() throws {
    var harness = Harness()
    harness.configure = { $0.voters = VoterSet(["a", "b", "c"]) }
    harness.start("a")
    harness.start("b", seeds: ["a"])
    harness.run(.seconds(10))
    let disks = harness.hosts.compactMap(\.disk)
    #expect(disks.allSatisfy { $0.votes.promised.counter == 0 })

    harness.start("c", seeds: ["a"])
    harness.run(.seconds(3))
    for host in harness.hosts {
      let disk = try #require(host.disk)
      #expect(disk.votes.state.round > 0)
    }
  }

  @Test func `a voter is ready before the bootstrap`() {
    var harness = Harness()
    harness.configure = { $0.voters = VoterSet(["a", "b", "c"]) }
    harness.start("a")
    harness.run(.seconds(3))

    #expect(harness["a"].state == .ready(.cutOff))
  }

  @Test func `a restarted voter is ready without a quorum`() {
    var harness = cluster()
    for host in harness.hosts { harness.crash(host.name) }
    harness.start("a")
    harness.run(.seconds(2))

    #expect(harness["a"].state == .ready(.cutOff))
  }

  @Test func `nodes with other voters, or another first stamp, are another cluster`() {
    let initials: [Stamp] = [
      .initial,
      Stamp(generation: 7, value: 1),
      .timed(generation: 7, value: 1, seconds: 1, then: 0),
      .timed(generation: 7, value: 1, seconds: 2, then: 0),
      .timed(generation: 7, value: 1, seconds: 1, then: 5),
    ]
    let sets: [VoterSet?] = [nil, VoterSet(["b"])] + initials.map { VoterSet(["a"], initial: $0) }
    let identities = sets.map { voters in
      var settings = Settings()
      settings.voters = voters
      return settings.clusterIdentity
    }

    #expect(Set(identities).count == sets.count)
    #expect(identities[0] == Settings().cluster, "without voters, the identity is the cluster's name")
    #expect(VoterSet(["c", "a", "b"]) == VoterSet(["a", "b", "c"]))
  }
}
