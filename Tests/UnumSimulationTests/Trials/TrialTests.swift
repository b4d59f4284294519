// Seeded runs. Every test run has a few, and `unum-sim trials` runs thousands. `UNUM_SEED=n` repeats one and prints it
// (with `UNUM_DETAIL=1`, all of it).

import Foundation
import TestHelpers
import Testing
import Unum
import UnumCore
import UnumSimulation

/// The seed to replay, if one is given.
let replayed = TestVariable.text("UNUM_SEED").flatMap(UInt64.init)

/// The seeds of the widest trials.
let sweep: [UInt64] = {
  let bounds = TestVariable.text("UNUM_SWEEP")?.split(separator: "-").compactMap { UInt64($0) } ?? []
  return bounds.count == 2 ? Array(bounds[0]...max(bounds[0], bounds[1])) : Array(1...5)
}()

/// Runs a trial, and prints everything about it if it fails or is the one to replay.
func expectHolds(_ trial: Trial, sourceLocation: SourceLocation = #_sourceLocation) {
  let outcome = trial.run()
  guard outcome.violation != nil || replayed != nil else { return }
  let isFull = TestVariable.isOn("UNUM_DETAIL")
  let traced = trial.run(tracing: Trace.Options(isWhole: isFull, log: logLines))
  let lines = replayed == nil ? traced.trace.lines.suffix(40) : traced.trace.lines[...]
  print(lines.joined(separator: "\n"))
  let what =
    "seed \(trial.seed), \(trial.hosts) hosts, \(trial.faults.inSeconds) s of \(trial.kinds.count) kinds of fault"
  print("\(what): settled after \(traced.settling.map { "\($0.inSeconds) s" } ?? "never")")
  if let violation = outcome.violation {
    Issue.record("\(what): \(violation)", sourceLocation: sourceLocation)
  }
}

/// A report in the words of the log.
@Sendable private func logLines(_ report: Report, seeds: [String]) -> [String] {
  LogFormatter(seeds: seeds).lines(for: report).map(\.message)
}

@Suite(.simulationThreads) struct TrialTests {
  /// `UNUM_SWEEP=1-1000` runs that range, with every kind of fault and three to twenty hosts.
  @Test(arguments: replayed.map { [$0] } ?? sweep)
  func `a cluster comes together after everything at once`(seed: UInt64) {
    expectHolds(TrialTotals.trial(seed))
  }

  @Test func `leaving out one kind of fault keeps the schedule of the others`() {
    let start = Instant(microseconds: 0)
    let all = Schedule(seed: 5, hosts: 5, kinds: [.loss, .crash, .pause], start: start, duration: .seconds(60))
    let some = Schedule(seed: 5, hosts: 5, kinds: [.loss, .pause], start: start, duration: .seconds(60))
    #expect(some.planned.count < all.planned.count)
    for (time, action) in some.planned { #expect(all.planned.contains { $0.time == time && $0.action == action }) }
  }

  @Test func `each seed has a rate of its own for each kind`() {
    let counts = (1...40 as ClosedRange<UInt64>).map { seed in
      let start = Instant(microseconds: 0)
      let schedule = Schedule(
        seed: seed, hosts: 5, kinds: [.writes, .loss], start: start, duration: .seconds(3600), drawsRates: true)
      return schedule.counts.map(\.episodes)
    }
    // A write takes a second, and its gap 0.75 to 6 s on average.
    let writes = counts.map { $0[0] }
    #expect((writes.min() ?? 0) < 700 && (writes.max() ?? 0) > 1500, "\(writes)")
    // A trial with many writes does not have many losses because of that.
    let order = { (kind: Int) in counts.indices.sorted { counts[$0][kind] < counts[$1][kind] } }
    #expect(order(0) != order(1))
  }

  @Test func `a few hundred seeds give clusters of every size, most of them small`() {
    let sizes = (1...256 as ClosedRange<UInt64>).map { TrialTotals.trial($0).hosts }
    #expect(Set(sizes) == Set(TrialTotals.sizes))
    #expect(sizes.count { $0 > 7 } == 16)
  }

  @Test func `the same seed gives the same run, and another seed a different one`() {
    let first = Trial(seed: 7, faults: .seconds(20)).run()
    #expect(first.trace.hash == Trial(seed: 7, faults: .seconds(20)).run().trace.hash)
    #expect(first.trace.hash != Trial(seed: 8, faults: .seconds(20)).run().trace.hash)
  }
}
