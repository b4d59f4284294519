// Seeded runs with voters. `UNUM_SEED=n` repeats one and prints it.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct VoterTrialTests {
  @Test func `voters keep their promises through ten seconds of everything, and have a hard time`() async {
    let trials = (replayed.map { [$0] } ?? Array(1...24)).map { TrialTotals.trialWithVoters($0, faults: .seconds(10)) }
    let sweeps = await Parallel.map(trials) { trial in
      var sweep = TrialTotals()
      sweep.run(trial)
      return sweep
    }
    for (trial, sweep) in zip(trials, sweeps) where !sweep.broken.isEmpty || replayed != nil { expectHolds(trial) }
    guard replayed == nil else { return }
    // Rules excuse a lost majority, so the voters must not lose one by themselves. Faults that spare it one by one
    // still add up to a loss in one seed of a few thousand, but in none of these.
    #expect(zip(trials, sweeps).allSatisfy { $1.tally.majoritiesLost == 0 || $0.roles?.sparesMajority == false })
    var all = TrialTotals()
    for sweep in sweeps { all.add(sweep) }
    let tally = all.tally
    #expect(tally.done > 1000 && tally.refused > 100 && tally.notApplied > 100 && tally.unknown > 100, "\(tally)")
    #expect(tally.takeovers > 50 && tally.reconfigurations > 20 && tally.majoritiesLost < 8, "\(tally)")
  }

  @Test(arguments: 1...4 as ClosedRange<UInt64>)
  func `full batches are applied once and in order, although datagrams get lost, come twice or must be small`(
    seed: UInt64
  ) {
    var trial = TrialTotals.trialWithVoters(seed, faults: .seconds(20))
    trial.kinds = [.fullBatches, .loss, .duplication, .smallPaths]
    let summary = trial.run()
    #expect(summary.violation == nil)
    #expect(summary.tally.done > 50)
  }

  @Test func `seeds give one, three and five voters, other nodes beside them, and other first stamps`() {
    let roles = (1...100).compactMap { TrialTotals.trialWithVoters($0).roles }
    #expect(Set(roles.map(\.voters.count)) == [1, 3, 5])
    #expect(roles.allSatisfy { !$0.followers.isEmpty })
    #expect(Set(roles.map { $0.initial.generation > 0 }) == [true, false])
    #expect((1...20).allSatisfy { TrialTotals.trialWithVoters($0, hosts: 2).roles?.voters.count == 1 })
  }

  @Test(arguments: 1...4 as ClosedRange<UInt64>)
  func `clones of one directory bootstrap and replace voters, but only with identities of their own`(seed: UInt64) {
    let trial = VoterBugs.keptIdentity.trial(seed)
    expectHolds(trial)
    #expect(trial.run(mutation: VoterBugs.keptIdentity.make()).violation != nil)
  }

  @Test func `the goodbye of the only voter is no lost majority`() {
    #expect(TrialTotals.trialWithVoters(4355, faults: .seconds(10)).untimed.run().tally.majoritiesLost == 0)
  }

  /// A node got its own name back, and a voter kept listing it as its namesake, which kept that voter from its seat.
  @Test func `a duplicate name that was corrected is forgotten`() {
    expectHolds(TrialTotals.trialWithVoters(529, faults: .seconds(10)).untimed)
  }

  /// A member that a node only presumed got a ping for each round of a wait for copies, for each ping request, and
  /// for the consensus messages on top of a suspect's pings.
  @Test(arguments: [6060, 7303, 15599, 47584])
  func `an address that has never responded is spared`(seed: UInt64) {
    expectHolds(TrialTotals.trialWithVoters(seed, faults: .seconds(10)).untimed)
  }

  /// The rules knew neither that disks have the first stamp, nor that late acks slow probes down.
  @Test(arguments: [7782, 13802]) func `the rules raise no false alarm`(seed: UInt64) {
    expectHolds(TrialTotals.trialWithVoters(seed, faults: .seconds(10)).untimed)
  }

  /// A node listed the only voter without its name, had given up asking for it, and refused writes for ever.
  @Test func `a voter whose name was never heard is found`() {
    expectHolds(TrialTotals.trialWithVoters(16958, faults: .seconds(10)).untimed)
  }

  /// Each batch expired before its voter's takeover timeout ended, and the next began the wait anew.
  @Test func `a voter takes over although its batches expire first`() {
    expectHolds(TrialTotals.trialWithVoters(304, faults: .seconds(10)).untimed)
  }

  /// A voter had lost its seat while it was cut off. Nobody wrote, so it never heard of that, and reported no problem.
  @Test func `an idle voter that has missed a round catches up`() {
    expectHolds(TrialTotals.trialWithVoters(192, faults: .seconds(10)).untimed)
  }

  /// Only the proposer knew that too many disks were lost, and followers preferred a voter that reported no problem.
  @Test(arguments: [546, 584]) func `every voter reports an impasse`(seed: UInt64) {
    expectHolds(TrialTotals.trialWithVoters(seed, faults: .seconds(10)).untimed)
  }

  /// Each of two voters that were cut off together showed the other as voting.
  @Test(arguments: [11, 130, 162]) func `no voter of a minority is shown as voting`(seed: UInt64) {
    expectHolds(TrialTotals.trialWithVoters(seed, faults: .seconds(10)).untimed)
  }

  /// A voter sent each round to a member that it had only been told about.
  @Test func `an address that has never responded gets no rounds, whatever its name`() {
    expectHolds(TrialTotals.trialWithVoters(86, faults: .seconds(10)).untimed)
  }
}
