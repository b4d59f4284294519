// The lines that `unum top` shows.

import Foundation
import Testing
import UnumCore

@testable import UnumCLI
@testable import UnumClient

struct TopTests {
  private func member(_ name: String, _ number: Int, _ status: String, _ copy: String) -> String {
    """
    {"name":"\(name)","address":"10.0.0.\(number):7946","http_port":8080,"status":"\(status)","incarnation":1,"generation":7,\
    "value":5,"text":"5","last_heard_ms":12.000,"rtt_ms":\(number).040,"convergence":"\(copy)","self":false}
    """
  }

  private func status(of list: MemberList, size: Int? = nil) -> ClusterStatus {
    ClusterStatus(
      cluster: list.cluster, size: size, stamp: list.stamp, timeLeft: list.reading?.timeLeft, members: list.members,
      own: [],
      voters: list.consensus?.voters ?? [], proposer: list.consensus?.proposer, warning: nil)
  }

  private func picture(_ members: [String], size: Int? = nil, more: String = "") throws -> TopView {
    var picture = TopView(of: "node", at: .now)
    let rest =
      #""stamp":{"value":5,"generation":7,"text":"5"},"sets":3,"overwritten_writes":1,"unknown_writes":2,"local_health":2"#
    let list = "{\"cluster\":\"demo\",\"members\":[\(members.joined(separator: ","))],\(rest)\(more)}"
    let decoded = try JSONDecoder().decode(MemberList.self, from: Data(list.utf8))
    picture.take(decoded, metrics: "", at: .now)
    picture.take(status(of: decoded, size: size), at: .now)
    for second in 10...30 {
      let reason =
        "Member: n7 10.0.0.7:7946 is dead (was suspect): its port refuses connections, and it "
        + "did not answer 4 pings"
      let data = "{\"time\":\"2026-12-21T10:00:\(second).000Z\",\"level\":\"notice\",\"message\":\"\(reason)\"}"
      picture.take(try JSONDecoder().decode(NodeEvent.LogLine.self, from: Data(data.utf8)))
    }
    return picture
  }

  @Test func `among fifty members the unhealthy ones get a line, and the log shows its last lines`() throws {
    let names = (1...50).map { member("n\($0)", $0, $0 == 41 ? "suspect" : "alive", $0 == 44 ? "behind" : "current") }
    let lines = try picture(names).lines(rows: 24, columns: 80, at: .now)
    #expect(lines.count == 23 && lines.allSatisfy { $0.count <= 80 })
    #expect(lines[1] == "Value 5, generation 7")
    #expect(lines[2] == "49 of 50 hold it; behind: n44")
    #expect(lines.contains { $0.hasSuffix("1 to 3 of 3") })
    #expect(
      lines.contains { $0.hasPrefix("n41 ") && $0.contains(" suspect ") && $0.contains(" 41 ms ") })
    #expect(lines.contains { $0.hasPrefix("n44 ") && $0.hasSuffix("behind") }, "\(lines)")
    #expect(lines.contains("and 43 more, all alive"), "\(lines)")
    // The newest line, and its reason to the last word.
    let start = lines.firstIndex { $0.hasPrefix("10:00:30 Member: n7 ") } ?? 0
    #expect(start > 0 && start <= 18 && lines[start + 1].hasSuffix("did not answer 4 pings"), "\(lines)")
  }

  @Test func `whatever the size, and whatever a member's name, lines fit and the copy is there`() throws {
    let long = String(repeating: "long-", count: 12)
    let members = [member(long, 1, "alive", "current"), member("\\u001b[2J", 2, "dead", "unheard")]
    for columns in [20, 60, 80, 200] {
      for rows in [1, 5, 10, 24, 60] {
        let lines = try picture(members).lines(rows: rows, columns: columns, at: .now)
        #expect(lines.count <= max(rows - 1, 1) && lines.allSatisfy { $0.count <= columns && !$0.contains("\u{1B}") })
        if rows >= 24, columns >= 60 { #expect(lines.contains { $0.hasSuffix("ms  current") }, "\(lines)") }
      }
    }
  }

  @Test func `with voters, members have roles, and the head has their states`() throws {
    let members = [("a", "proposer"), ("b", "voter"), ("x", "follower")].enumerated().map { number, pair in
      member(pair.0, number + 1, "alive", "current").replacing("{", with: "{\"role\":\"\(pair.1)\",")
    }
    let consensus =
      #","consensus":{"voters":[{"name":"a","state":"voting"},{"name":"b","state":"voting"},"#
      + #"{"name":"c","state":"disk_hung"}],"duplicated":["b"],"proposer":"a","problem":"no_seat"}"#
    let lines = try picture(members, more: consensus).lines(rows: 24, columns: 80, at: .now)
    #expect(
      lines[3...4] == [
        "Voters: a (proposes), b (voting), c (disk hung)", "Several members are named b",
      ])
    for (name, role) in [("NAME", "ROLE"), ("a", "proposer"), ("b", "voter"), ("x", "follower")] {
      #expect(lines.contains { $0.hasPrefix("\(name) ") && $0.contains(" \(role) ") }, "\(lines)")
    }
    let plain = try picture([member("a", 1, "alive", "current")]).lines(rows: 24, columns: 80, at: .now)
    #expect(!plain.contains { $0.contains("ROLE") || $0.contains("Voters") })
  }

  @Test func `a timed write counts down, and each answer corrects the count`() throws {
    let start = ContinuousClock.now
    var picture = TopView(of: "node", at: start)
    func take(_ stamp: String) throws {
      let rest = #""cluster":"demo","members":[],"sets":0,"overwritten_writes":0,"unknown_writes":0,"local_health":0"#
      let list = Data(#"{"stamp":{\#(stamp)},\#(rest)}"#.utf8)
      picture.take(status(of: try JSONDecoder().decode(MemberList.self, from: list)), at: start)
    }
    func line(after seconds: Int) -> String { picture.lines(rows: 24, columns: 80, at: start + .seconds(seconds))[2] }
    let timed = #""generation":7,"value":1,"timer":{"for_ms":172800000,"then":0}"#
    try take(timed + #","left_ms":90000500"#)
    #expect(line(after: 0) == "Ends in 1d 1h 0m 1s; 0 follows")
    try take(timed + #","left_ms":61000"#)
    #expect(line(after: 2) == "Ends in 59s; 0 follows")
    #expect(line(after: 61) == "Its time is up; 0 follows")
    try take(#""generation":8,"value":0"#)
    #expect(line(after: 0) == "0 of 0 hold it")
  }

  @Test func `alarms come first, the count has the size, and old values are not shown`() throws {
    let alarmed = member("a", 1, "alive", "current").replacing("{", with: #"{"alarms":["no_seat"],"#)
    let members = [alarmed, member("b", 2, "alive", "unheard"), member("c", 3, "dead", "")]
    let lines = try picture(members, size: 4).lines(rows: 24, columns: 80, at: .now)
    #expect(lines[1] == "Alarm no_seat on a")
    #expect(lines[3] == "1 of 4 hold it; unheard: b; dead: c; 1 missing from the size")
    #expect(lines.filter { $0.contains("  10.0.0.") }.map { $0.contains(" 5 ") } == [true, false, false])
  }

  @Test func `a count from before the last write does not pass for the present one`() throws {
    var picture = try picture([member("a", 1, "alive", "current")])
    var event = NodeEvent()
    for line in ["event: value", #"data: {"generation":8,"value":6}"#] { _ = event.add(line) }
    picture.take(event, at: .now)
    let lines = picture.lines(rows: 24, columns: 80, at: .now)
    #expect(lines[1...2] == ["Value 6, generation 8", "Generation 7: 1 of 1 hold it"])
    #expect(lines.contains { $0.hasSuffix("unheard") && !$0.contains(" 5 ") })
  }

  @Test func `a node that no longer answers is out of date`() throws {
    let lines = try picture([]).lines(rows: 24, columns: 80, at: .now + .seconds(60))
    #expect(lines[0].contains("OUT OF DATE: no answer for "))
  }
}
