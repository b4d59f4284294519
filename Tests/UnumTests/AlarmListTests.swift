// When a fault becomes an alarm, what the log says of it, and that members see it.

import Logging
import NIOConcurrencyHelpers
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct AlarmListTests {
  private func at(_ milliseconds: Int64) -> Instant { Instant(microseconds: milliseconds * 1000) }

  @Test func `an alarm is logged once when it begins, and once when it ends`() {
    var list = AlarmList()
    let fault = Alarm(.diskFailed, "no room", remedy: "Make room")
    var lines = list.update([fault], at: at(0))
    #expect(list.raised == [fault])
    lines += list.update([fault], at: at(60_000))
    for time: Int64 in [60_001, 60_002] { lines += list.update([], at: at(time)) }
    #expect(lines.map(\.message) == ["Alarm disk_failed: no room. Make room", "Alarm disk_failed has ended"])
    #expect(lines.map(\.level) == [.critical, .notice])
    #expect(list.raised.isEmpty)
    #expect(lines.last?.loggerLevel == .warning)
    #expect(lines.map { $0.metadata["event"]?.description } == ["alarm_raised", "alarm_ended"])
  }

  @Test(arguments: [Alarm.Kind.cutOff, .noQuorum, .noSeat, .sendRefused, .duplicateVoter])
  func `a fault that a normal start shows must last five seconds without a gap`(kind: Alarm.Kind) {
    var list = AlarmList()
    let fault = Alarm(kind, "facts")
    for (time, faults) in [(0, [fault]), (4_000, []), (5_000, [fault]), (9_999, [fault])] as [(Int64, [Alarm])] {
      let lines = list.update(faults, at: at(time))
      #expect(lines.isEmpty)
      #expect(list.raised.isEmpty)
    }
    let changed = Alarm(kind, "other facts")
    let lines = list.update([changed], at: at(10_000))
    #expect(lines.count == 1)
    #expect(list.raised == [changed])
  }

  @Test func `an alarm that has just ended needs its five seconds again`() {
    var list = AlarmList()
    let raised = (0...12 as ClosedRange<Int64>).filter { second in
      _ = list.update(second == 6 ? [] : [Alarm(.cutOff, "facts")], at: at(second * 1000))
      return !list.raised.isEmpty
    }
    #expect(raised == [5, 12])
  }

  @Test func `new facts show at once, and are logged every five seconds at most`() {
    var list = AlarmList()
    let logged = (0...12 as ClosedRange<Int64>).filter {
      !list.update([Alarm(.watchFailing, "\($0)")], at: at($0 * 1000)).isEmpty
    }
    #expect(logged == [0, 5, 10])
    #expect(list.raised.map(\.detail) == ["12"])
  }

  @Test func `an alarm that flaps does not flood the log`() {
    var list = AlarmList()
    let logged = (0...9 as ClosedRange<Int64>).filter {
      !list.update($0 % 2 == 0 ? [Alarm(.watchFailing, "facts")] : [], at: at($0 * 1000)).isEmpty
    }
    #expect(logged == [0, 1, 6, 7])
  }

  @Test func `another member sees an alarm begin and end`() async throws {
    let (one, two) = try await TestNode.pair()
    let fault = NIOLockedValueBox<Alarm?>(nil)
    two.node.addAlarmSource { _ in fault.withLockedValue { $0 } }
    for alarms in [[Alarm(.watchFailing, "facts")], []] {
      fault.withLockedValue { $0 = alarms.first }
      try await eventually("the member shows \(alarms)") {
        let member = await one.node.agent?.pollMembers()?.members.first { !$0.isSelf }
        return member?.convergence == .current && member?.alarms == alarms.map(\.name)
      }
      #expect(two.node.alarms == alarms)
    }
    try await two.stop()
    try await one.stop()
    #expect(await one.node.agent?.pollMembers() == nil)
  }
}
