// Seeded runs. Every test run has a few, and `unum-sim trials` runs thousands. `UNUM_SEED=n` repeats one and prints it
// (with `UNUM_DETAIL=1`, all of it).

import Foundation
import TestHelpers
import Testing
import Unum
import UnumCore

@testable import UnumSimulation

/// The seed to replay, if one is given.
let replaySeed = TestVariable.text("UNUM_SEED").flatMap(UInt64.init)

/// The seed to replay, or the range in `UNUM_SWEEP`, or the first five.
private let trialSeeds: [UInt64] = {
  if let replaySeed { return [replaySeed] }
  let range = TestVariable.text("UNUM_SWEEP") ?? ""
  let bounds = range.split(separator: "-").compactMap { UInt64($0) }
  guard bounds.count == 2, let first = bounds.first, let last = bounds.last else { return Array(1...5) }
  return Array(first...max(first, last))
}()

/// Runs a trial. Prints the end of its trace if it breaks a rule, and all of the trace in a replay.
func expectRulesHold(in trial: Trial, sourceLocation: SourceLocation = #_sourceLocation) {
  let violation = trial.run().violation
  let isReplay = replaySeed != nil
  guard violation != nil || isReplay else { return }

  let traced = trial.run(tracing: Trace.Options(isWhole: TestVariable.isOn("UNUM_DETAIL"), log: logLines))
  let lines = isReplay ? traced.trace.lines : Array(traced.trace.lines.suffix(40))
  print(lines.joined(separator: "\n"))
  let label =
    "seed \(trial.seed), \(trial.hosts) hosts, \(trial.faults.inSeconds) s of \(trial.kinds.count) kinds of fault"
  let settlingTime = traced.settling.map { "\($0.inSeconds) s" } ?? "never"
  print("\(label): settled after \(settlingTime)")
  if let violation { Issue.record("\(label): \(violation)", sourceLocation: sourceLocation) }
}

/// Formats a report as a real node's log would.
@Sendable private func logLines(_ report: Report, seeds: [String]) -> [String] {
  LogFormatter(seeds: seeds).lines(for: report).map(\.message)
}

@Suite(.simulationThreads) struct TrialTests {
  /// `UNUM_SWEEP=1-1000` runs that range, with every kind of fault and three to twenty hosts.
  @Test(arguments: trialSeeds)
  func `a cluster converges after all kinds of fault at once`(seed: UInt64) {
    expectRulesHold(in: TrialTotals.trial(seed))
  }

  @Test func `leaving out one kind of fault keeps the schedule of the others`() {
    let start = Instant(microseconds: 0)
    let all = Schedule(seed: 5, hosts: 5, kinds: [.loss, .crash, .pause], start: start, duration: .seconds(60))
    let some = Schedule(seed: 5, hosts: 5, kinds: [.loss, .pause], start: start, duration: .seconds(60))

    #expect(some.planned.count < all.planned.count)
    for (time, action) in some.planned {
      let actionsAtThatTime = all.planned.filter { $0.time == time }.map(\.action)
      #expect(actionsAtThatTime.contains(action))
    }
  }

  @Test func `each seed draws its own rate for each kind of fault`() {
    let start = Instant(microseconds: 0)
    var writes: [Int] = []
    var losses: [Int] = []
    for seed: UInt64 in 1...40 {
      let schedule = Schedule(
        seed: seed, hosts: 5, kinds: [.writes, .loss], start: start, duration: .seconds(3600), drawsRates: true)
      writes += schedule.counts.filter { $0.kind == .writes }.map(\.episodes)
      losses += schedule.counts.filter { $0.kind == .loss }.map(\.episodes)
    }

    // An episode of writes takes a second. The seed draws a mean gap of 0.75 to 6 s, so an hour has from about 500 to
    // 2,000 episodes. Both ends of that range must occur.
    #expect(writes.min()! < 700)
    #expect(writes.max()! > 1500)
    // The two rates are independent, so they rank the seeds differently.
    let rankedByWrites = writes.indices.sorted { writes[$0] < writes[$1] }
    let rankedByLosses = losses.indices.sorted { losses[$0] < losses[$1] }
    #expect(rankedByWrites != rankedByLosses)
  }

  @Test func `a few hundred seeds give clusters of every size, most of them small`() {
    let sizes = (1...256 as ClosedRange<UInt64>).map { TrialTotals.trial($0).hosts }

    #expect(Set(sizes) == Set(TrialTotals.sizes))
    // Every sixteenth seed gives more than seven hosts.
    #expect(sizes.count { $0 > 7 } == 16)
  }

  @Test(arguments: [false, true]) func `a good share of the trials write only a switch's values`(hasVoters: Bool) {
    let trials = (1...100 as ClosedRange<UInt64>).map {
      hasVoters ? TrialTotals.trialWithVoters($0) : TrialTotals.trial($0)
    }
    let switchTrials = trials.filter(\.writesSwitch)

    let actions = switchTrials.flatMap { $0.schedule(from: Instant(microseconds: 0)).planned.map(\.action) }
    let values = actions.compactMap { action -> Int64? in
      switch action {
      case .set(_, let value), .operate(_, .set(let value), _, _): value
      case .write(_, let write): if case .set(let value) = write.change { value } else { nil }
      default: nil
      }
    }

    #expect(switchTrials.count > 20)
    #expect(Set(values) == [0, 1])
  }

  /// The rules about order pass for free unless nodes write without the last write, and some writes really lose.
  @Test func `trials compare writes across partitions, and have waits that succeed and waits that lose`() async {
    let summaries = await Parallel.map(Array(1...40 as ClosedRange<UInt64>)) { seed in
      var trial = TrialTotals.trial(seed, hosts: 3, faults: .seconds(30))
      trial.kinds.removeAll { ![.splitWrites, .writes, .copies, .clockSkew, .unsetClock].contains($0) }
      return trial.run()
    }

    #expect(summaries.compactMap(\.violation) == [])
    #expect(summaries.count { $0.orderedWrites.uninformed > 0 } >= 10)
    #expect(summaries.count { $0.waits.confirmed > 0 } >= 30)
    #expect(summaries.count { $0.waits.overwritten > 0 } >= 3)
  }

  @Test func `the same seed gives the same run, and another seed a different one`() {
    let first = Trial(seed: 7, faults: .seconds(20)).run()
    let repeated = Trial(seed: 7, faults: .seconds(20)).run()
    let other = Trial(seed: 8, faults: .seconds(20)).run()

    #expect(repeated.trace.hash == first.trace.hash)
    #expect(other.trace.hash != first.trace.hash)
  }
}
