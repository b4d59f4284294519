// Seeded runs with voters. `UNUM_SEED=n` repeats one and prints it.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct VoterTrialTests {
  @Test func `voters keep all rules through ten seconds of all kinds of fault`() async {
    if let replaySeed {
      expectRulesHold(in: TrialTotals.trialWithVoters(replaySeed, faults: .seconds(10)))
      return
    }
    let trials = (1...24).map { TrialTotals.trialWithVoters($0, faults: .seconds(10)) }

    let results = await Parallel.map(trials) { trial in
      var result = TrialTotals()
      result.run(trial)
      return result
    }

    var totals = TrialTotals()
    for (trial, result) in zip(trials, results) {
      totals.add(result)
      // Run a failed trial again, to print its trace.
      if !result.broken.isEmpty { expectRulesHold(in: trial) }
      // The rules excuse failures once a majority of the voters' disks is lost, so a bug must not cause that loss. In
      // these seeds, only trials whose faults may destroy the majority lose it.
      if result.tally.majoritiesLost > 0 { #expect(trial.roles?.sparesMajority == false, "seed \(trial.seed)") }
    }
    expectWideCoverage(totals.tally)
  }

  /// Passing trials prove little unless the faults caused every kind of result, takeovers and reconfigurations.
  private func expectWideCoverage(_ tally: VotingTally) {
    #expect(tally.done > 1000)
    #expect(tally.refused > 100)
    #expect(tally.notApplied > 100)
    #expect(tally.unknown > 100)
    #expect(tally.takeovers > 50)
    #expect(tally.reconfigurations > 20)
    // A trial tests little once it has lost its majority, so most of the 24 must keep it.
    #expect(tally.majoritiesLost < 8)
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

  @Test func `trials have one, three or five voters, followers, and varying initial stamps`() {
    let roles = (1...100).compactMap { TrialTotals.trialWithVoters($0).roles }

    #expect(Set(roles.map(\.voters.count)) == [1, 3, 5])
    #expect(roles.allSatisfy { !$0.followers.isEmpty })
    #expect(roles.contains { $0.initial.generation == 0 })
    #expect(roles.contains { $0.initial.generation > 0 })
  }

  @Test func `a trial of two hosts has one voter`() {
    for seed: UInt64 in 1...20 {
      #expect(TrialTotals.trialWithVoters(seed, hosts: 2).roles?.voters.count == 1)
    }
  }

  @Test(arguments: 1...4 as ClosedRange<UInt64>)
  func `cloned disks are safe only because each gets a new identity`(seed: UInt64) {
    let trial = VoterBugs.keptIdentity.trial(seed)
    expectRulesHold(in: trial)

    let runWithKeptIdentity = trial.run(mutation: VoterBugs.keptIdentity.makeMutation())
    #expect(runWithKeptIdentity.violation != nil)
  }

  // MARK: Seeds of rare situations

  /// `untimed` leaves out timed and forced writes, writes of single bits, and full batches.
  private func regressionTrial(seed: UInt64) -> Trial {
    TrialTotals.trialWithVoters(seed, faults: .seconds(10)).untimed
  }

  @Test func `the leave of the only voter does not count as a lost majority`() {
    let summary = regressionTrial(seed: 4355).run()
    #expect(summary.tally.majoritiesLost == 0)
  }

  /// A node runs under a voter's name, and then gets its own back. If the voter kept listing the duplicate, it could
  /// not take its seat.
  @Test func `a duplicate name that was corrected is forgotten`() {
    expectRulesHold(in: regressionTrial(seed: 529))
  }

  /// A member that is known only second-hand must get no extra pings for the rounds of a wait for copies, for ping
  /// requests, or for consensus messages.
  @Test(arguments: [6060, 7303, 15599, 47584])
  func `an address that has never responded gets few pings`(seed: UInt64) {
    expectRulesHold(in: regressionTrial(seed: seed))
  }

  /// The rules must take into account that disks hold the initial stamp, and that late acks slow probes down.
  @Test(arguments: [7782, 13802]) func `the rules raise no false alarm`(seed: UInt64) {
    expectRulesHold(in: regressionTrial(seed: seed))
  }

  /// A node lists the only voter without its name. If it gave up asking for the name, it would refuse writes for ever.
  @Test func `a voter whose name was never received is found`() {
    expectRulesHold(in: regressionTrial(seed: 16958))
  }

  /// Each batch expires before its voter's takeover timeout, so the next batch must not restart that timeout.
  @Test func `a voter takes over although its batches expire first`() {
    expectRulesHold(in: regressionTrial(seed: 304))
  }

  /// A voter loses its seat while it is cut off. It must find that out although nobody writes.
  @Test func `an idle voter that has missed a round catches up`() {
    expectRulesHold(in: regressionTrial(seed: 192))
  }

  /// Followers prefer a voter that reports no problem, so it is not enough that the proposer knows of the lost disks.
  @Test(arguments: [546, 584]) func `every voter reports that too many disks are lost`(seed: UInt64) {
    expectRulesHold(in: regressionTrial(seed: seed))
  }

  /// Two voters that are cut off together must not show each other as voting.
  @Test(arguments: [11, 130, 162]) func `no voter of a minority is shown as voting`(seed: UInt64) {
    expectRulesHold(in: regressionTrial(seed: seed))
  }

  /// A voter must not send rounds to a member that it has only been told about.
  @Test func `an address that has never responded gets no rounds, whatever its name`() {
    expectRulesHold(in: regressionTrial(seed: 86))
  }
}
