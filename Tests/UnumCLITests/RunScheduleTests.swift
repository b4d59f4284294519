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
      schedule.stampReceived(stamp)
    }
  }

  /// The value for which a run begins; nil if no run is due.
  private func beginRun() -> Int64? { schedule.beginRunIfDue(at: now)?.value }

  /// Returns the pause before the next run.
  private func failRun(for value: Int64) -> Duration { schedule.runFailed(for: value, at: now) }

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
}
