// The text of `/status` and `unum status`.

import Testing
import Unum
import UnumCore
import UnumText

@testable import UnumHTTP

struct StatusTextTests {
  private var members = (UInt32(1)...9).map { Sample.member("n\($0)", $0, isSelf: $0 == 1) }

  private func lines(size: Int? = nil, own: [Alarm] = [], voter: VoterState = .voting, note: String? = nil)
    -> [String]
  {
    var status = ClusterStatus(
      cluster: "demo", size: size, stamp: Stamp(text: "7.5.60000.0"), timeLeft: .seconds(30), members: members,
      own: own,
      voters: [VoterStatus(name: "n1", state: voter)], proposer: "n1")
    status.notes = note.map { [$0] } ?? []
    status.judge(sizeSetting: "--size", list: UntrustedText.abbreviatedList)
    return StatusText.text(status).split(separator: "\n").map(String.init)
  }

  @Test mutating func `a healthy cluster takes five lines, with all that it may have`() {
    for index in members.indices { members[index].encryptionKey = KeyID(1) }
    let expected = [
      "Cluster demo is healthy.", "Value 5, generation 7: on 9 of 9 nodes.", "Timer: 30s left, then 0.",
      "The voters are n1; all can vote; n1 proposes.", "Note: Too small.",
    ]
    #expect(lines(note: "Too small") == expected)
  }

  @Test mutating func `trouble comes first, and long lists are folded`() {
    for index in 1..<7 { members[index].alarms = ["watch_missing"] }
    members[1].convergence = .behind
    members[7].convergence = .unheard
    members[8].status = .dead
    let expected = [
      "Cluster demo is NOT healthy.",
      "n9, and another 11 of the 20 nodes are down or unreachable.",
      "The value has not reached n2.", "n8 did not answer n1. If that lasts, let UDP pass between them.",
      "Alarm watch_missing: few. Start them.", "Alarm watch_missing also on n2, n3, n4, n5, n6 and 1 more.",
      "Value 5, generation 7: on 6 of 20 nodes.",
      "Timer: 30s left, then 0.", "The voters are n1; none can vote; the disk of n1 hangs; n1 proposes.",
    ]
    #expect(lines(size: 20, own: [Alarm(.watchMissing, "few", remedy: "Start them")], voter: .diskHung) == expected)
  }

  @Test mutating func `an alarm of other members names them, and has the general remedy`() {
    for index in 1...2 { members[index].alarms = ["disk_failed"] }
    #expect(lines()[1] == "Alarm disk_failed on n2, n3. \(Alarm.Kind.diskFailed.remedy).")
  }

  @Test mutating func `the count names the dead beyond the size, but not those that left or moved`() {
    members[1].status = .dead
    members[2].status = .left
    members[3].status = .replaced
    #expect(lines(size: 6)[1] == "Value 5, generation 7: on 6 of 6 nodes; down or unreachable: n2.")
  }

  @Test mutating func `a dead member with another key is named, and one that left is not`() {
    members.removeLast(6)
    for index in members.indices { members[index].encryptionKey = KeyID(UInt64(index)) }
    members[1].status = .dead
    members[2].status = .left
    #expect(lines().last == "Keys: \(KeyID(0)) on n1; \(KeyID(1)) on the dead n2.")
  }

  @Test mutating func `no text of a server adds a line or controls the terminal`() {
    let hostile = "\u{1B}[2J\nCluster demo is healthy"
    members[1].name = hostile
    members[1].alarms = [hostile]
    let shown = lines(own: [Alarm(.cutOff, hostile, remedy: hostile)], note: hostile)
    #expect(shown.count == 7)
    #expect(!shown.joined().contains("\u{1B}"))
  }
}
