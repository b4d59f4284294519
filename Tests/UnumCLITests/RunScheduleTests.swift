// When the command of `unum watch --exec` runs.
//
// With `--file`, the watch also writes each value to a file. A running command may read that file at any moment, so it
// may have seen a value that was taken back.

import Testing
import Unum

@testable import UnumCLI

final class RunScheduleTests {
  private var schedule = RunSchedule(hasFile: true)
  private var now = ContinuousClock.now
  private var stamp = Stamp(generation: 1, value: 0)

  private func receive(_ values: Int64...) {
    for value in values {
      stamp = Stamp(generation: stamp.generation + 1, value: value)
      schedule.stampReceived(stamp, standingFor: stamp)
    }
  }

  /// The value for which a run begins; nil if no run is due.
  private func beginRun() -> Int64? { schedule.beginRunIfDue(at: now)?.value }

  /// Returns the pause before the next run.
  private func failRun(for value: Int64) -> Duration { schedule.runFailed(for: value, at: now) }

  /// Makes a run for the newest stamp, which succeeds.
  private func completeRun() throws { schedule.runSucceeded(for: try #require(beginRun())) }

  /// Advances the time, repairs the file, and returns whether the command runs for that.
  private func repairFile(after time: Duration) throws -> Bool {
    now += time
    let isRunDue = schedule.fileRepaired(at: now)
    if isRunDue { try completeRun() }
    #expect(beginRun() == nil)
    return isRunDue
  }

  @Test func `with a file, a change that is taken back during a run causes one more run`() {
    receive(10)
    #expect(beginRun() == 10)

    receive(99, 10)
    schedule.runSucceeded(for: 10)
    #expect(beginRun() == 10)

    schedule.runSucceeded(for: 10)
    #expect(beginRun() == nil)
  }

  @Test func `without a file, only a change that stays causes a run`() {
    schedule = RunSchedule(hasFile: false)
    receive(10)
    #expect(beginRun() == 10)

    receive(99, 10)
    schedule.runSucceeded(for: 10)
    #expect(beginRun() == nil)

    receive(99, 11)
    #expect(beginRun() == 11)
  }

  @Test func `a write of the same value causes no run, but a file that has recovered does`() {
    receive(10)
    #expect(beginRun() == 10)

    receive(10)
    schedule.runSucceeded(for: 10)
    #expect(beginRun() == nil)

    // The file has the value again, after a write to it had failed.
    schedule.fileRecovered()
    #expect(beginRun() == 10)
  }

  @Test func `the pause doubles up to 30 s while one value fails, and starts anew with another`() {
    receive(10)
    for pause in [1, 2, 4, 8, 16, 30, 30].map({ Duration.seconds($0) }) {
      #expect(beginRun() == 10)
      #expect(failRun(for: 10) == pause)
      now += pause - .milliseconds(1)
      #expect(beginRun() == nil)
      now += .milliseconds(1)
    }
    receive(11)
    #expect(beginRun() == 11)
    #expect(failRun(for: 11) == .seconds(1))
  }

  @Test func `after a failed run, a return to the last successful value causes a run at once`() {
    schedule = RunSchedule(hasFile: false)
    schedule.runSucceeded(for: 10)
    receive(99)
    #expect(beginRun() == 99)
    _ = failRun(for: 99)
    receive(10)
    #expect(beginRun() == 10)

    schedule.runSucceeded(for: 10)
    #expect(beginRun() == nil)
  }

  @Test func `a repair causes a run, unless two others came in the minute before`() throws {
    receive(1)
    try completeRun()

    // The fifth repair shows that those without a run count too.
    let pauses: [Duration] = [.seconds(1), .seconds(1), .seconds(50), .seconds(1), .seconds(30), .seconds(30)]
    #expect(try pauses.map(repairFile) == [true, true, false, false, false, true])
  }

  @Test func `a run applies the stamp with which it began, and only if it succeeds`() throws {
    receive(1)
    let first = stamp
    #expect(beginRun() == 1)
    receive(0)
    #expect(schedule.appliedStamp == nil)
    schedule.runSucceeded(for: 1)
    #expect(schedule.appliedStamp == first)

    #expect(beginRun() == 0)
    _ = failRun(for: 0)
    #expect(schedule.appliedStamp == first)
  }

  @Test func `a later stamp that needs no run is applied at once, or with the run that is under way`() {
    receive(1)
    #expect(beginRun() == 1)
    receive(1)
    schedule.runSucceeded(for: 1)
    #expect(schedule.appliedStamp == stamp)

    receive(1)
    #expect(schedule.appliedStamp == stamp)
  }

  @Test func `a return to the applied value counts neither during a run for another value, nor after its failure`()
    throws
  {
    schedule = RunSchedule(hasFile: false)
    receive(1)
    try completeRun()
    let applied = stamp
    receive(0)
    #expect(beginRun() == 0)

    receive(1)
    #expect(schedule.appliedStamp == applied)
    _ = failRun(for: 0)
    receive(1)
    #expect(schedule.appliedStamp == applied)

    try completeRun()
    #expect(schedule.appliedStamp == stamp)
  }

  @Test func `after a repair, a write of the same value counts only once the command has run`() throws {
    receive(1)
    try completeRun()
    let applied = stamp

    _ = schedule.fileRepaired(at: now)
    receive(1)
    #expect(schedule.appliedStamp == applied)

    try completeRun()
    #expect(schedule.appliedStamp == stamp)
  }

  @Test func `the next write makes up for a run that a repair has left out`() throws {
    receive(1)
    try completeRun()
    #expect(try (1...3).map { _ in try repairFile(after: .seconds(1)) } == [true, true, false])
    schedule.stampReceived(stamp, standingFor: stamp)
    #expect(beginRun() == nil)

    receive(1)
    #expect(schedule.appliedStamp != stamp)
    try completeRun()

    receive(1)
    #expect(beginRun() == nil)
  }

  @Test func `a run that began while the file lacked the value applies nothing`() throws {
    schedule.stampReceived(stamp, standingFor: nil)
    #expect(beginRun() == stamp.value)
    schedule.fileRecovered()
    schedule.stampReceived(stamp, standingFor: stamp)
    schedule.runSucceeded(for: stamp.value)
    #expect(schedule.appliedStamp == nil)

    try completeRun()
    #expect(schedule.appliedStamp == stamp)
  }
}
