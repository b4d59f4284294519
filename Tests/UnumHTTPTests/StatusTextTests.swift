// The text of `/status` and `unum status`.

import Testing
import Unum
import UnumCore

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
    status.judge(sizeSetting: "--size")
    return StatusText.text(status).split(separator: "\n").map(String.init)
  }

  @Test mutating func `a healthy cluster takes six lines, with all that it may have`() {
    for index in members.indices { members[index].encryptionKey = KeyID(1) }
    let expected = [
      "Cluster demo is healthy.", "Value 5, generation 7: 9 of 9 hold it.", "Timer: 30s left, then 0.",
      "The voters are n1; all can vote; n1 proposes.", "Note: Too small.", "Keys: 9 active members use \(KeyID(1)).",
    ]
    #expect(lines(note: "Too small") == expected)
  }

  @Test mutating func `trouble comes first, and long lists are folded`() {
    for index in 1..<7 { members[index].alarms = ["cut_off"] }
    members[1].convergence = .behind
    members[7].convergence = .unheard
    members[8].status = .dead
    let expected = [
      "Cluster demo is NOT healthy.",
      "An unheard member has not answered this node. If it stays so, only other members reach it: let UDP pass between "
        + "the two, in both directions.",
      "Alarm cut_off on n1, n2, n3, n4, n5 and 2 more; n1 says: few.", "  Start them.",
      "Value 5, generation 7: 6 of 20 hold it; behind: n2; unheard: n8; dead: n9; 11 missing from the size.",
      "Timer: 30s left, then 0.", "The voters are n1; none can vote; the disk of n1 hangs; n1 proposes.",
    ]
    #expect(lines(size: 20, own: [Alarm(.cutOff, "few", remedy: "Start them")], voter: .diskHung) == expected)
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
    #expect(shown.count == 9)
    #expect(!shown.joined().contains("\u{1B}"))
  }
}
