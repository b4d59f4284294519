// When a fault becomes an alarm, how alarms are logged, and that other members see them.

import Logging
import NIOConcurrencyHelpers
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct AlarmListTests {
  private let start = Instant(microseconds: 0)

  @Test func `an alarm is logged once when it begins, and once when it ends`() {
    var list = AlarmList()
    let fault = Alarm(.diskFailed, "no room", remedy: "Make room")

    var lines = list.update([fault], at: start)
    #expect(list.raised == [fault])
    lines += list.update([fault], at: start + .milliseconds(60_000))
    lines += list.update([], at: start + .milliseconds(60_001))
    lines += list.update([], at: start + .milliseconds(60_002))

    #expect(lines.map(\.message) == ["Alarm disk_failed: no room. Make room", "Alarm disk_failed has ended"])
    #expect(lines.map(\.level) == [.critical, .notice])
    #expect(list.raised.isEmpty)
    #expect(lines.last?.loggerLevel == .warning)
    #expect(lines.map { $0.metadata["event"]?.description } == ["alarm_raised", "alarm_ended"])
  }

  @Test(arguments: [Alarm.Kind.cutOff, .noQuorum, .noSeat, .sendRefused, .duplicateVoter])
  func `a fault that also occurs in a normal start becomes an alarm after five seconds without a gap`(kind: Alarm.Kind)
  {
    var list = AlarmList()
    let fault = Alarm(kind, "facts")
    // The gap at 4 s restarts the count, so the five seconds run from 5 s to 10 s.
    let updates: [(milliseconds: Int, faults: [Alarm])] = [
      (0, [fault]), (4_000, []), (5_000, [fault]), (9_999, [fault]),
    ]
    for update in updates {
      let lines = list.update(update.faults, at: start + .milliseconds(update.milliseconds))
      #expect(lines.isEmpty)
      #expect(list.raised.isEmpty)
    }

    let changed = Alarm(kind, "other facts")
    let lines = list.update([changed], at: start + .milliseconds(10_000))

    #expect(lines.count == 1)
    #expect(list.raised == [changed])
  }

  @Test func `an alarm that has just ended needs its five seconds again`() {
    var list = AlarmList()
    let healthySecond = 6
    var secondsWithAlarm: [Int] = []

    for second in 0...12 {
      let faults = second == healthySecond ? [] : [Alarm(.cutOff, "facts")]
      _ = list.update(faults, at: start + .seconds(second))
      if !list.raised.isEmpty { secondsWithAlarm.append(second) }
    }

    // The fault begins at seconds 0 and 7.
    #expect(secondsWithAlarm == [5, 12])
  }

  @Test func `a changed detail shows at once, and is logged at most every five seconds`() {
    var list = AlarmList()
    var loggedSeconds: [Int] = []

    for second in 0...12 {
      let lines = list.update([Alarm(.watchFailing, "\(second)")], at: start + .seconds(second))
      if !lines.isEmpty { loggedSeconds.append(second) }
    }

    #expect(loggedSeconds == [0, 5, 10])
    #expect(list.raised.map(\.detail) == ["12"])
  }

  @Test func `an alarm that flaps does not flood the log`() {
    var list = AlarmList()
    var loggedSeconds: [Int] = []

    for second in 0...9 {
      let faults = second.isMultiple(of: 2) ? [Alarm(.watchFailing, "facts")] : []
      let lines = list.update(faults, at: start + .seconds(second))
      if !lines.isEmpty { loggedSeconds.append(second) }
    }

    // A beginning is logged at most every five seconds (0 and 6), and its end at once (1 and 7).
    #expect(loggedSeconds == [0, 1, 6, 7])
  }

  @Test func `another member sees an alarm begin and end`() async throws {
    let (one, two) = try await TestNode.pair()
    let fault = NIOLockedValueBox<Alarm?>(nil)
    two.node.addAlarmSource { _ in fault.withLockedValue { $0 } }
    func expectBothNodesShow(_ alarms: [Alarm]) async throws {
      try await eventually("the member shows \(alarms)") {
        let status = await one.node.agent?.pollMembers()
        let member = status?.members.first { !$0.isSelf }
        return member?.convergence == .current && member?.alarms == alarms.map(\.name)
      }
      #expect(two.node.alarms == alarms)
    }

    let alarm = Alarm(.watchFailing, "facts")
    fault.withLockedValue { $0 = alarm }
    try await expectBothNodesShow([alarm])

    fault.withLockedValue { $0 = nil }
    try await expectBothNodesShow([])

    try await two.stop()
    try await one.stop()
    #expect(await one.node.agent?.pollMembers() == nil, "a stopped node polls nobody")
  }
}
