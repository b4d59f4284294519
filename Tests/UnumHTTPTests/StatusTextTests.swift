// The text of `/status` and `unum status`.

import Testing
import Unum
import UnumCore
import UnumText

@testable import UnumHTTP

struct StatusTextTests {
  /// The members n1 to n9, of which n1 is this node.
  private var members = (UInt32(1)...9).map { number in
    Sample.member("n\(number)", host: number, isSelf: number == 1)
  }

  private subscript(name: String) -> Member {
    get { members[index(of: name)] }
    set { members[index(of: name)] = newValue }
  }

  private func index(of name: String) -> Int { members.firstIndex { $0.name == name }! }

  private func lines(size: Int? = nil, ownAlarms: [Alarm] = [], voter: VoterState = .voting, note: String? = nil)
    -> [String]
  {
    // The stamp is generation 7 with the value 5, for 60,000 ms, then 0.
    var status = ClusterStatus(
      cluster: "demo", size: size, stamp: Stamp(text: "7.5.60000.0"), timeLeft: .seconds(30), members: members,
      own: ownAlarms, voters: [VoterStatus(name: "n1", state: voter)], proposer: "n1")
    if let note { status.notes = [note] }
    // This finds the problems that the text lists.
    status.judge(sizeSetting: "--size", list: UntrustedText.abbreviatedList)
    return StatusText.text(status).split(separator: "\n").map(String.init)
  }

  @Test mutating func `a healthy cluster takes five lines, even with keys, a timer, voters and a note`() {
    for index in members.indices { members[index].encryptionKey = KeyID(1) }

    let expected = [
      "Cluster demo is healthy.",
      "Value 5, generation 7: on 9 of 9 nodes.",
      "Timer: 30s left, then 0.",
      "The voters are n1; all can vote; n1 proposes.",
      "Note: Too small.",
    ]
    #expect(lines(note: "Too small") == expected)
  }

  @Test mutating func `trouble comes first, and long lists are folded`() {
    for number in 2...7 { self["n\(number)"].alarms = ["watch_missing"] }
    self["n2"].convergence = .behind
    self["n8"].convergence = .unheard
    self["n9"].status = .dead
    // Of the 20 expected nodes, 11 are not members. Of the 9 members, all but n2, n8 and n9 have the value.
    let alarm = Alarm(.watchMissing, "few", remedy: "Start them")

    let expected = [
      "Cluster demo is NOT healthy.",
      "n9, and another 11 of the 20 nodes are down or unreachable.",
      "The value has not reached n2.",
      "n8 did not answer n1. If that lasts, let UDP pass between them.",
      "Alarm watch_missing: few. Start them.",
      "Alarm watch_missing also on n2, n3, n4, n5, n6 and 1 more.",
      "Value 5, generation 7: on 6 of 20 nodes.",
      "Timer: 30s left, then 0.",
      "The voters are n1; none can vote; the disk of n1 hangs; n1 proposes.",
    ]
    #expect(lines(size: 20, ownAlarms: [alarm], voter: .diskHung) == expected)
  }

  @Test mutating func `members with different sizes are named`() {
    for name in ["n1", "n3"] { self[name].clusterSize = 9 }
    self["n2"].clusterSize = 5

    let expected = [
      "Cluster demo is NOT healthy.",
      "Members state different cluster sizes: 5 on n2; 9 on n1, n3. Give all nodes the same size.",
    ]
    #expect(Array(lines(size: 9).prefix(2)) == expected)
  }

  @Test mutating func `a member that has left, or has no size, differs from nobody`() {
    self["n1"].clusterSize = 8
    self["n2"].clusterSize = 9
    self["n2"].status = .left

    #expect(lines(size: 8)[0] == "Cluster demo is healthy.")
  }

  @Test mutating func `an alarm of other members names them, and has the general remedy`() {
    for name in ["n2", "n3"] { self[name].alarms = ["disk_failed"] }

    #expect(lines()[1] == "Alarm disk_failed on n2, n3. \(Alarm.Kind.diskFailed.remedy).")
  }

  @Test mutating func `a cluster at its full size still names dead members, but not those that left or were replaced`()
  {
    self["n2"].status = .dead
    self["n3"].status = .left
    self["n4"].status = .replaced

    #expect(lines(size: 6)[1] == "Value 5, generation 7: on 6 of 6 nodes; down or unreachable: n2.")
  }

  @Test mutating func `a dead member with another key is named, and one that left is not`() {
    members = Array(members.prefix(3))
    for index in members.indices { members[index].encryptionKey = KeyID(UInt64(index)) }
    self["n2"].status = .dead
    self["n3"].status = .left

    #expect(lines().last == "Keys: \(KeyID(0)) on n1; \(KeyID(1)) on the dead n2.")
  }

  @Test(arguments: [(convergence: Convergence.current, isNamed: true), (convergence: .unheard, isNamed: false)])
  mutating func `only a member that has answered is said to have no key`(convergence: Convergence, isNamed: Bool) {
    members = Array(members.prefix(2))
    self["n1"].encryptionKey = KeyID(1)
    self["n2"].convergence = convergence

    #expect(lines().joined().contains("none on n2") == isNamed)
  }

  @Test mutating func `text from a server cannot add a line or control the terminal`() {
    let hostile = "\u{1B}[2J\nCluster demo is healthy"
    self["n2"].alarms = [hostile]
    self["n2"].name = hostile

    let shown = lines(ownAlarms: [Alarm(.cutOff, hostile, remedy: hostile)], note: hostile)

    // The five lines of a healthy cluster, and one for each alarm.
    #expect(shown.count == 7)
    #expect(!shown.joined().contains("\u{1B}"))
  }
}
