// Which of two claims about a member wins.

import Testing

@testable import UnumCore

struct RecordTests {
  private static let incarnations: [UInt64] = [1, 2, 1 << 40, (1 << 62) - 1, 1 << 62]
  private static let ascendingRecords = incarnations.flatMap { incarnation in
    Record.State.allCases.map { Peer(1).record($0, incarnation: incarnation) }
  }

  @Test func `claims are ordered by incarnation, then alive, suspect, dead, left`() {
    #expect(Record.State.allCases == [.alive, .suspect, .dead, .left])
    for (indexOfA, a) in Self.ascendingRecords.enumerated() {
      for (indexOfB, b) in Self.ascendingRecords.enumerated() { #expect(a.outranks(b) == (indexOfA > indexOfB)) }
    }
  }

  @Test func `accusers, names and ports do not affect the order of claims`() {
    for record in Self.ascendingRecords {
      var other = record
      other.accuser = Peer(7).address
      other.name = "another"
      other.httpPort = 1

      #expect(!other.outranks(record))
      #expect(!record.outranks(other))
    }
  }
}
