// What people and programs see: the list of members, as a table and as JSON.
//
// A `Sample` node holds the value 42. Each `Sample.member` runs version 0.1.0, holds the value -5 of generation 3, has
// a round trip of 1.204 ms, and was last heard 250 ms ago.

import Foundation
import TestHelpers
import Testing
import Unum
import UnumText

@testable import UnumCore
@testable import UnumHTTP

@Suite(.ownThreads) struct MembersTextTests {
  @Test func `the list of members is JSON with exact integers`() throws {
    var sample = Sample()
    sample.stamp = Stamp(generation: 3, value: .min)
    sample.members = [Sample.member("a\"\n", host: 1, isSelf: true), Sample.member("b", host: 2, status: .suspect)]
    sample.members[1].stamp = nil
    sample.members[1].httpPort = nil
    sample.members[1].roundTrip = nil
    sample.members[1].lastHeard = nil
    sample.members[1].version = nil
    sample.overwrittenWrites = 1

    let text = JSON.text(JSON.Status(status: sample.report()))

    #expect(text.contains(#""stamp":{"generation":3,"text":"-9223372036854775808","value":-9223372036854775808}"#))
    let json = try #require(try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any])
    let members = try #require(json["members"] as? [[String: Any]])
    #expect(members.map { $0["name"] as? String } == ["a\"\n", "b"])
    #expect(members.map { $0["status"] as? String } == ["alive", "suspect"])
    #expect(members.map { $0["address"] as? String } == ["10.0.0.1:7946", "10.0.0.2:7946"])
    #expect(members.map { $0["self"] as? Bool } == [true, false])
    #expect(members[0]["rtt_ms"] as? Double == 1.204)
    #expect(members[0]["last_heard_ms"] as? Double == 250)
    #expect(members[0]["generation"] as? Int == 3)
    #expect(members[0]["version"] as? String == "0.1.0")
    #expect(members[1]["version"] is NSNull)
    #expect(members[0]["http_port"] as? Int == 8080)
    #expect(members[1]["http_port"] is NSNull)
    #expect(members[1]["generation"] is NSNull)
    #expect(members[1]["rtt_ms"] is NSNull)
    #expect(json["healthy"] == nil, "the list of members does not judge the cluster's health")
    let node = try #require(json["node"] as? [String: Int])
    #expect(node["overwritten_writes"] == 1)
  }

  private func text(of sample: Sample) -> String { MembersText.text(sample.report()) }

  /// The lines of a table that show a member.
  private func memberRows(in text: String) -> [Substring] {
    text.split(separator: "\n").filter { $0.contains(":7946") }
  }

  private func statusColumn(of text: String) -> [String] {
    let statusIndex = 3
    return memberRows(in: text).map { row in String(row.split(separator: " ")[statusIndex]) }
  }

  @Test func `the table of members is aligned and ends with the value, without a count`() {
    var sample = Sample()
    sample.members = [Sample.member("a\nb", host: 1, isSelf: true), Sample.member("longer-name", host: 200)]
    sample.members[1].version = nil

    let lines = text(of: sample).components(separatedBy: "\n")

    let titleLineCount = 2
    let expected = [
      "NAME         ADDRESS          HTTP  STATUS  VERSION  WRITTEN  VALUE  RTT       COPY",
      "\"a\\u{A}b\"    10.0.0.1:7946    8080  alive   0.1.0    3        -5     1.204 ms  this node",
      "longer-name  10.0.0.200:7946  8080  alive   unknown  3        -5     1.204 ms  current",
      "",
      "Value 42, generation 0.",
      "",
    ]
    #expect(Array(lines.dropFirst(titleLineCount)) == expected)
  }

  @Test func `the last line names a key only if all active members use it`() {
    // The active members are this node (index 0) and the alive one (index 1).
    var sample = sample([.alive, .dead])
    sample.members[0].encryptionKey = KeyID(1)
    #expect(!text(of: sample).contains("Keys:"))

    sample.members[1].encryptionKey = KeyID(1)
    #expect(text(of: sample).hasSuffix("\nKeys: 2 active members use \(KeyID(1)).\n"))
  }

  @Test func `an unheard or dead member is shown without its old value`() {
    var sample = sample([.alive, .alive, .dead])
    sample.members[1].convergence = .behind
    sample.members[2].convergence = .unheard

    let rows = memberRows(in: text(of: sample))

    let showsValue = rows.map { $0.contains(" -5 ") }
    // The rows are this node, and the members that are behind, unheard and dead.
    #expect(showsValue == [true, true, false, false])
  }

  @Test func `a long table has the active members first, and the others only on request`() {
    // With this node there are 21 members, one more than a short table has.
    let statuses: [MemberStatus] = [.dead, .left, .dead, .suspect] + Array(repeating: .alive, count: 16)
    let active = ["alive", "suspect"] + Array(repeating: "alive", count: 16)

    let folded = text(of: sample(statuses))
    #expect(statusColumn(of: folded) == active)
    #expect(folded.contains("\nNot shown: 2 dead, 1 left. "))

    let all = MembersText.text(sample(statuses).report(), showsAll: true)
    #expect(statusColumn(of: all) == active + ["dead", "left", "dead"])
    #expect(!all.contains("Not shown"))

    // With one member fewer, the table is complete and keeps its order. This node comes first.
    let fewer = Array(statuses.dropLast())
    let short = text(of: sample(fewer))
    #expect(statusColumn(of: short) == ["alive"] + fewer.map(\.rawValue))
  }

  /// This node, and one other member for each status.
  private func sample(_ statuses: [MemberStatus]) -> Sample {
    var sample = Sample()
    sample.members = [Sample.member("a", host: 1, isSelf: true)]
    for (number, status) in zip(UInt32(2)..., statuses) {
      var member = Sample.member("m\(number)", host: number, status: status)
      if !member.isActive { member.convergence = nil }
      sample.members.append(member)
    }
    return sample
  }

  /// The last two have letters of Hangul that look like spaces, and a quote with an invisible mark behind it.
  @Test(arguments: [
    ("a  10.0.0.1:7946  8080  alive", "\"a  10.0.0.1:7946  8080  alive\""),
    ("", "\"\""),
    ("a\"  b", "\"a\\\"  b\""),
    ("größe-1", "größe-1"),
    ("a\u{3164}\u{3164}b", #""a\u{3164}\u{3164}b""#),
    ("a\"\u{FE0F}  x", #""a\"\u{FE0F}  x""#),
  ])
  func `a name cannot forge a column of the table of members`(name: String, shown: String) {
    var sample = Sample()
    sample.members = [Sample.member(name, host: 2), Sample.member("b", host: 3)]

    // Without the title, the lines are the heading and the two members.
    let lines = Array(text(of: sample).split(separator: "\n").dropFirst())

    #expect(lines[1].hasPrefix("\(shown)  "))
    // In each line, the address begins two spaces after the widest name or the heading.
    let width = max("NAME".count, shown.count) + 2
    #expect(lines[0].dropFirst(width).hasPrefix("ADDRESS"))
    #expect(lines[1].dropFirst(width).hasPrefix("10.0.0.2:7946"))
    #expect(lines[2].dropFirst(width).hasPrefix("10.0.0.3:7946"))
  }

  @Test(arguments: [(0, "0.000"), (1, "0.001"), (1204, "1.204"), (60_000_000, "60000.000")])
  func `milliseconds have three decimals`(microseconds: Int, text: String) {
    #expect(Duration.microseconds(microseconds).inMilliseconds == text)
  }
}
