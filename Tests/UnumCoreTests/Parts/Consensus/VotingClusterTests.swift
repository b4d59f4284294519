// Whole nodes with voters, on a perfect network: the pieces fit together. Faults at random belong to the simulation.

import Testing

@testable import UnumCore

struct VotingClusterTests {
  /// These voters and the follower f, three seconds after their start.
  private func cluster(_ voters: [String] = ["a", "b", "c"], initial: Stamp = .initial) -> Harness {
    var harness = Harness()
    harness.configure = { $0.voters = VoterSet(voters, initial: initial) }
    for name in voters + ["f"] { harness.start(name, seeds: name == "a" ? [] : ["a"]) }
    harness.run(.seconds(3))
    return harness
  }

  /// Adds 1 at each of these nodes at the same moment, and returns all that happens until all have completed.
  private func add(at names: String..., in harness: inout Harness) -> [Effect] {
    let start = harness.log.count
    let effects = { (harness: Harness) in harness.log[start...].map(\.effect) }
    for (number, name) in names.enumerated() {
      harness.handle(name, .operationRequested(ConsensusOperation(.add(1)), RequestID(UInt64(start + number))))
    }
    #expect(harness.run(atMost: .seconds(3)) { effects($0).results.count == names.count })
    return effects(harness)
  }

  private func done(_ generation: UInt64) -> RequestResult {
    .done(Stamp(generation: generation, value: 42 + Int64(generation)))
  }

  @Test(arguments: [["a"], ["a", "b", "c"], ["a", "b", "c", "d", "e"]])
  func `additions at the same moment each get a number of their own, and all nodes show the last`(voters: [String]) {
    var harness = cluster(voters)
    let outcomes = add(at: "a", "f", voters[voters.count / 2], "f", voters[voters.count - 1], in: &harness).results
    #expect((1...5).allSatisfy { outcomes.contains(done($0)) })
    harness.run(.milliseconds(50))
    #expect(harness.hosts.allSatisfy { $0.node.stamp.value == 47 && $0.node.consensusStatus?.problem == nil })
  }

  @Test func `the voters begin with the stamp that they were given`() {
    var harness = cluster(initial: Stamp(generation: 1000, value: -5))
    #expect(add(at: "f", in: &harness).results == [.done(Stamp(generation: 1001, value: -4))])
  }

  @Test func `a write costs each voter one sync, and the last stamp reaches every disk`() {
    var harness = cluster()
    let start = harness.log.count
    for _ in 0..<50 { _ = add(at: "b", in: &harness) }
    harness.run(.seconds(1))
    for host in harness.hosts.prefix(3) {
      let effects = harness.log[start...].filter { $0.name == host.name }.map(\.effect)
      #expect(effects.storedVotes.count == 51)
      #expect(effects.prepares.isEmpty)
      #expect(host.disk?.stamp.value == 92)
    }
  }

  @Test func `when the proposer vanishes, the next write takes less than 50 ms`() throws {
    var harness = cluster()
    let proposer = try #require(harness["a"].consensusStatus?.proposer)
    harness.crash(proposer)
    let start = harness.time
    #expect(add(at: proposer == "a" ? "b" : "a", in: &harness).results == [done(1)])
    #expect(harness.time - start < 50_000)
  }

  @Test func `a write survives a power cut of all nodes, and is shown without another`() {
    var harness = cluster()
    #expect(add(at: "b", in: &harness).results == [done(1)])
    for host in harness.hosts { harness.crash(host.name) }
    #expect(harness.hosts.allSatisfy { $0.disk?.stamp ?? .initial == .initial })
    for host in harness.hosts { harness.start(host.name, seeds: host.seeds) }
    harness.run(.seconds(3))
    #expect(harness.hosts.allSatisfy { $0.node.stamp.value == 43 })
  }

  @Test func `all disks can be replaced, one after the other`() {
    var harness = cluster()
    for (number, name) in ["a", "b", "c"].enumerated() {
      harness.wipe(name)
      harness.start(name, seeds: ["f"])
      harness.run(.seconds(2))
      #expect(add(at: name, in: &harness).results == [done(UInt64(number) + 1)])
    }
  }

  @Test func `with two of three disks gone nothing is written, until one of them is back`() {
    var harness = cluster()
    _ = add(at: "a", in: &harness)
    let disk = harness.hosts[1].disk
    for name in ["b", "c"] {
      harness.wipe(name)
      harness.start(name, seeds: ["f"])
    }
    harness.run(.seconds(5))
    #expect(add(at: "b", "c", in: &harness).results == [.notApplied(.disksLost), .notApplied(.disksLost)])
    harness.mount(disk, on: "b")
    harness.start("b", seeds: ["f"])
    harness.run(.seconds(5))
    #expect(add(at: "c", in: &harness).results == [done(2)])
    #expect(add(at: "f", in: &harness).results == [done(3)])
  }

  @Test func `reads at any node cause no sync, nor does a voter's restart`() {
    var harness = cluster()
    _ = add(at: "a", in: &harness)
    harness.run(.seconds(1))
    let start = harness.log.count
    harness.start("b", seeds: ["a"])
    harness.run(.seconds(1))
    for (number, name) in ["a", "b", "c", "f"].enumerated() {
      harness.handle(name, .operationRequested(ConsensusOperation(.read), RequestID(UInt64(number))))
    }
    harness.run(.seconds(5))
    let effects = harness.log[start...].map(\.effect)
    #expect(effects.results == Array(repeating: done(1), count: 4))
    #expect(effects.storedVotes.isEmpty)
  }

  @Test func `voters that are cut off from each other are known as such everywhere within ten idle seconds`() {
    var harness = cluster()
    harness.link(["a"], ["b", "c"], isCut: true)
    harness.run(.seconds(10))
    for name in ["b", "c", "f"] {
      #expect(harness[name].consensusStatus?.voters.map(\.state) == [.cutOff, .voting, .voting])
    }
    #expect(add(at: "a", in: &harness).results == [.notApplied(.noMajority)])
    #expect(add(at: "f", in: &harness).results == [done(1)])
    harness.link(["b"], ["c"], isCut: true)
    harness.run(.seconds(10))
    for host in harness.hosts {
      #expect(host.node.consensusStatus?.problem == .noMajority)
      #expect(host.node.consensusStatus?.proposer == nil)
      #expect(
        host.node.consensusStatus?.voters.map(\.state) == [.cutOff, .cutOff, .cutOff]
          && host.node.activeMembers.count == 4)
    }
  }

  @Test func `one start on an empty directory does not stop two good disks`() {
    var harness = cluster()
    harness.crash("c")
    harness.run(.seconds(3))
    _ = add(at: "a", in: &harness)
    let disk = harness.hosts[1].disk
    for mounted in [nil, disk] {
      harness.mount(mounted, on: "b")
      harness.start("b", seeds: ["f"])
      harness.run(.seconds(5))
    }
    #expect(add(at: "b", in: &harness).results == [done(2)])
  }

  @Test func `a restored disk stops the writes instead of issuing numbers again, until the newest state is back`() {
    var harness = cluster()
    let copy = harness.hosts[1].disk
    harness.crash("c")
    for _ in 0..<3 { _ = add(at: "a", in: &harness) }
    harness.run(.seconds(1))
    harness.crash("a")
    harness.mount(copy, on: "b")
    for name in ["b", "c"] { harness.start(name, seeds: ["f"]) }
    harness.run(.seconds(5))
    #expect(add(at: "b", "c", "f", in: &harness).results == Array(repeating: .notApplied(.belowKnown), count: 3))
    harness.start("a", seeds: ["f"])
    harness.run(.seconds(3))
    #expect(add(at: "b", in: &harness).results == [done(4)])
  }

  @Test func `a new disk is ready only with its seat, and tells others the value meanwhile`() {
    var harness = cluster()
    _ = add(at: "a", in: &harness)
    for name in ["a", "c"] { harness.crash(name) }
    harness.wipe("b")
    harness.start("b", seeds: ["f"])
    harness.run(.seconds(5))
    harness.crash("f")
    harness.start("g", seeds: ["b"])
    harness.run(.milliseconds(100))
    #expect(harness["b"].state.awaitsSeat && harness["b"].state.isCutOff)
    #expect(harness["g"].state == .ready(.alone) && harness["g"].stamp.value == 43)
    for name in ["a", "c"] { harness.start(name, seeds: ["b"]) }
    #expect(harness.run(atMost: .seconds(5)) { $0["b"].state == .ready(.synchronised) })
    #expect(harness["b"].consensusStatus?.voters[1].state == .voting)
  }

  @Test func `no disk promises anything before all voters have met`() {
    var harness = Harness()
    harness.configure = { $0.voters = VoterSet(["a", "b", "c"]) }
    harness.start("a")
    harness.start("b", seeds: ["a"])
    harness.run(.seconds(10))
    #expect(harness.hosts.allSatisfy { $0.disk?.votes.promised.counter ?? 0 == 0 })
    harness.start("c", seeds: ["a"])
    harness.run(.seconds(3))
    #expect(harness.hosts.allSatisfy { $0.disk?.votes.state.round ?? 0 > 0 })
  }

  @Test func `readiness needs neither the bootstrap nor a quorum`() {
    var harness = Harness()
    harness.configure = { $0.voters = VoterSet(["a", "b", "c"]) }
    harness.start("a")
    harness.run(.seconds(3))
    #expect(harness["a"].state == .ready(.alone))
    harness = cluster()
    for host in harness.hosts { harness.crash(host.name) }
    harness.start("a")
    harness.run(.seconds(2))
    #expect(harness["a"].state == .ready(.alone))
  }

  @Test func `nodes with other voters, or another first stamp, are another cluster`() {
    let initials = ["0.42", "7.1", "7.1.1000.0", "7.1.2000.0", "7.1.1000.5"].map { Stamp(text: $0)! }
    let sets: [VoterSet?] = [nil, VoterSet(["b"])] + initials.map { VoterSet(["a"], initial: $0) }
    let identities = sets.map { voters in
      var settings = Settings()
      settings.voters = voters
      return settings.clusterIdentity
    }
    #expect(Set(identities).count == sets.count && identities[0] == Settings().cluster)
    #expect(VoterSet(["c", "a", "b"]) == VoterSet(["a", "b", "c"]))
  }
}
