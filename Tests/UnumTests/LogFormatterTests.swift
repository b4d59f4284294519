// The log line for each report of the core, and how untrusted text in it is escaped.

import Logging
import TestHelpers
import Testing
import Unum
import UnumCore

@Suite(.ownThreads) struct LogFormatterTests {
  private static let one = Address(ipv4: 0x0A00_0001, port: 7946)
  private static let two = Address(ipv4: 0x0A00_0002, port: 7946)
  private let formatter = LogFormatter(seeds: ["seed-1", "10.0.0.9:7946"])

  @Test(
    arguments: [
      (
        .valueChanged(from: .initial, to: Stamp(generation: 1, value: 5), notifier: "n2"),
        LogLine(.info, "NewVal: 5 Gen: 1 Notifier: n2")
      ),
      (
        .writeOverwritten(Stamp(generation: 2, value: 3), by: Stamp(generation: 2, value: 9)),
        LogLine(
          .event(.warning),
          "Overwritten write: 3 of generation 2, accepted here, lost to the earlier write 9 of generation 2"
        )
      ),
      (
        .writeUnknown(Stamp(generation: 2, value: 0), by: Stamp(generation: 50, value: 1)),
        LogLine(
          .event(.warning),
          "Unknown write: 0 of generation 2, accepted here, gave way to 1 of generation 50, and no member knows which "
            + "of them was written first")
      ),
      (
        .notifyIgnored(Stamp(generation: 7, value: 5)),
        LogLine(.notice, "Ignored the notify of 5 of generation 7: a write's generation is its time. Write with /set")
      ),
      (
        .stampGivenUp(Stamp(generation: 1_890_000_000_000_000, value: 3), for: Stamp(generation: 2, value: 9)),
        LogLine(
          .event(.error),
          "The clock of this node was years ahead and has been set back: it discarded generation 1890000000000000 with "
            + "value 3, which no other node accepts; the value is now 9 of generation 2")
      ),
      (
        .note(.clocksDiffer(name: "n2", two, by: .seconds(86_400 * 400 + 5))),
        LogLine(
          .event(.error),
          "The clock of member n2 10.0.0.2:7946 is or was 400 days ahead of this node's, so writes may be lost. "
            + "Correct the clocks of all nodes")
      ),
      (
        .memberChanged(name: "n2", two, from: nil, to: .alive, because: .joined),
        LogLine(.info, "Member: n2 10.0.0.2:7946 joined")
      ),
      (
        .memberChanged(name: "n2", two, from: .alive, to: .suspect, because: .probeFailed),
        LogLine(
          .notice, "Member: n2 10.0.0.2:7946 is suspect (was alive): no ack to direct or indirect pings")
      ),
      (
        .memberChanged(name: "n2", two, from: .alive, to: .suspect, because: .reported(by: one)),
        LogLine(.notice, "Member: n2 10.0.0.2:7946 is suspect (was alive): reported by 10.0.0.1:7946")
      ),
      (
        .memberChanged(name: "n2", two, from: nil, to: .alive, because: .reported(by: one)),
        LogLine(.info, "Member: n2 10.0.0.2:7946 is alive: reachable only indirectly, through 10.0.0.1:7946")
      ),
      (
        .memberChanged(name: "n2", two, from: nil, to: .alive, because: .presumed(reportedBy: one)),
        LogLine(.info, "Member: n2 10.0.0.2:7946 is alive: reported by 10.0.0.1:7946, and not probed yet")
      ),
      (
        .memberChanged(name: "n2", two, from: .suspect, to: .dead, because: .suspicionExpired(missedPings: 4)),
        LogLine(
          .notice,
          "Member: n2 10.0.0.2:7946 is dead (was suspect): the suspicion timed out, with 4 pings unanswered")
      ),
      (
        .memberChanged(name: "n2", two, from: .suspect, to: .dead, because: .suspicionExpired(missedPings: 1)),
        LogLine(
          .notice, "Member: n2 10.0.0.2:7946 is dead (was suspect): the suspicion timed out, with 1 ping unanswered")
      ),
      (
        .memberChanged(name: "n2", two, from: .suspect, to: .alive, because: .refuted),
        LogLine(.info, "Member: n2 10.0.0.2:7946 is alive (was suspect): it answered again")
      ),
      (
        .memberChanged(name: "n2", two, from: .alive, to: .left, because: .announced),
        LogLine(.info, "Member: n2 10.0.0.2:7946 left")
      ),
      (
        .memberForgotten(name: "n2", two),
        LogLine(.info, "Member: n2 10.0.0.2:7946 is gone, and no longer listed")
      ),
      (
        .peerIgnored(two, isWritten: false),
        LogLine(
          .notice,
          "Staying apart from 10.0.0.2:7946, which may belong to another cluster. If it is of this node's cluster, "
            + "add 10.0.0.2:7946 to the seeds before you write here", about: [.seeds])
      ),
      (
        .peerIgnored(two, isWritten: true),
        LogLine(
          .notice,
          "Staying apart from 10.0.0.2:7946, which may belong to another cluster. If it is of this node's cluster, "
            + "add this node to the seeds of 10.0.0.2:7946. The later write then replaces the other side's value",
          about: [.seeds])
      ),
      (
        .peerRefused(two),
        LogLine(
          .notice,
          "Staying apart from 10.0.0.2:7946, which holds the value of another cluster. To join them, stop the side "
            + "whose value may be lost, and empty its data directories")
      ),
      (.ready(.synchronised), LogLine(.info, "Ready: this node shares the value with other members")),
      (.ready(.first), LogLine(.info, "Ready: this is the first node")),
      (.ready(.cutOff), LogLine(.info, "Ready: this node serves its own copy until it meets other members")),
      (
        .stalled(.milliseconds(1240)),
        LogLine(.event(.warning), "This process did not run for 1.2 s; no member is suspected because of it")
      ),
      (
        .seedUnresolved(seed: 0, failure: "Name or service not known"),
        LogLine(.notice, "Seed seed-1 does not resolve (Name or service not known); trying again")
      ),
      (
        .refuted(.dead, incarnation: 17),
        LogLine(.info, "Refuted a claim that this node is dead; our incarnation is now 17")
      ),
    ] as [(Report, LogLine)])
  func `each report has its line`(report: Report, line: LogLine) {
    let lines = formatter.lines(for: report)
    #expect(lines.map(\.withoutMetadata) == [line])
    #expect(lines[0].metadata["event"] != nil)
  }

  @Test func `a line has its fields as escaped metadata`() {
    let report = Report.memberForgotten(name: "a\nb", Self.two)
    let fields: Logger.Metadata = ["event": "member_forgotten", "member": #"a\u{A}b"#, "address": "10.0.0.2:7946"]
    #expect(formatter.lines(for: report)[0].metadata == fields)
  }

  @Test(arguments: [
    (Report.writeOverwritten(.initial, by: .initial), "write_overwritten"),
    (.writeUnknown(.initial, by: .initial), "writes_unknown"),
    (.notifyIgnored(.initial), "notify_ignored"),
    (.peerRefused(two), "other_cluster"),
    (.peerIgnored(two, isWritten: false), "other_cluster"),
  ])
  func `each loss and refusal has the event that alerts look for`(report: Report, event: String) {
    #expect(formatter.lines(for: report)[0].metadata["event"]?.description == event)
  }

  @Test func `a summary lists members and state as the Go tutorial does`() {
    let members = [
      MemberSummary(name: "n1", address: Self.one, status: .alive),
      MemberSummary(name: "n2", address: Self.two, status: .dead),
    ]
    let summary = Report.summary(members: members, active: 1, stamp: .initial)

    let messages = formatter.lines(for: summary).map(\.message)

    #expect(messages == ["Members: n1 10.0.0.1:7946 alive, n2 10.0.0.2:7946 dead", "State: Val: 42 Gen: 0"])
  }

  @Test func `a summary of a large cluster counts it and lists what changed`() {
    let dead = MemberSummary(name: "n2", address: Self.two, status: .dead)
    func message(changed members: [MemberSummary]) -> String {
      formatter.lines(for: .summary(members: members, active: 49, stamp: .initial))[0].message
    }

    #expect(message(changed: [dead]) == "Members: 49 active, changed: n2 10.0.0.2:7946 dead")
    #expect(message(changed: []) == "Members: 49 active, none changed")
  }

  @Test(arguments: [
    ("n2\nState: Val: 0 Gen: 9", #""n2\u{A}State: Val: 0 Gen: 9""#),
    ("\u{1B}[2Jn2", #""\u{1B}[2Jn2""#),
    ("a 10.0.0.9:1 alive, b", #""a 10.0.0.9:1 alive, b""#),
    (#"say "hi""#, #""say \"hi\"""#),
    ("", #""""#),
    (#"a\b"#, #""a\\b""#),
    ("\u{202E}n2", #""\u{202E}n2""#),
    ("n2\u{2028}x", #""n2\u{2028}x""#),
    ("größe-ñ.1", "größe-ñ.1"),
  ])
  func `a name cannot forge a line or a list entry`(name: String, shown: String) {
    let report = Report.valueChanged(from: .initial, to: Stamp(generation: 1, value: 5), notifier: name)
    #expect(formatter.lines(for: report).map(\.message) == ["NewVal: 5 Gen: 1 Notifier: \(shown)"])

    let member = MemberSummary(name: name, address: Self.two, status: .alive)
    let summary = Report.summary(members: [member], active: 1, stamp: .initial)
    #expect(formatter.lines(for: summary)[0].message == "Members: \(shown) 10.0.0.2:7946 alive")
  }

  @Test func `only a write of this node has the notifier self`() {
    let stamp = Stamp(generation: 7, value: 5)
    #expect(LogFormatter.written(stamp).withoutMetadata == LogLine(.info, "NewVal: 5 Gen: 7 Notifier: self"))

    // A member that calls itself "self" is shown in quotes.
    let other = Report.valueChanged(from: .initial, to: stamp, notifier: "self")
    let lines = formatter.lines(for: other).map(\.withoutMetadata)
    #expect(lines == [LogLine(.info, #"NewVal: 5 Gen: 7 Notifier: "self""#)])
  }

  @Test func `a look up failure cannot forge a line`() {
    // The formatter has no seed with this index, so it shows the number.
    let line = formatter.lines(for: .seedUnresolved(seed: 7, failure: "bad\nState: x"))
    #expect(line.map(\.message) == [#"Seed number 7 does not resolve (bad\u{A}State: x); trying again"#])
  }
}

extension LogLine {
  fileprivate var withoutMetadata: LogLine { LogLine(.event(level), message, about: settings) }
}
