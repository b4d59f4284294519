// People see when the value was written, in the status, the members and the page. Voters count, so they show a number.

import Testing
import Unum
import UnumCore
import UnumText

@testable import UnumHTTP

struct WriteTimeTests {
  /// How the texts show one generation.
  struct Case {
    let generation: UInt64
    var hasVoters = false
    /// What follows the value in a sentence.
    let clause: String
    /// The members' column, and a cell of it; nil if that is empty.
    var heading = "Written"
    let cell: String?
  }

  private static let noon: UInt64 = 1_799_150_400_123_456
  private static let release: UInt64 = 1_795_219_200_000_000

  private static let cases = [
    Case(generation: noon, clause: "written 2027-01-05T12:00:00.123Z", cell: "2027-01-05T12:00:00.123Z"),
    Case(generation: release, clause: "written 2026-11-21T00:00:00.000Z", cell: "2026-11-21T00:00:00.000Z"),
    Case(generation: release - 1, clause: "generation 1795219199999999", cell: "1795219199999999"),
    Case(generation: 0, clause: "generation 0", cell: nil),
    Case(generation: 0, hasVoters: true, clause: "generation 0", heading: "Generation", cell: "0"),
    Case(generation: noon, hasVoters: true, clause: "generation \(noon)", heading: "Generation", cell: "\(noon)"),
  ]

  /// The status of a cluster of one node, which holds the value 1.
  private func status(_ example: Case) -> ClusterStatus {
    var member = Sample.member("n1", host: 1, isSelf: true)
    member.stamp = Stamp(generation: example.generation, value: 1)
    var status = ClusterStatus(
      cluster: "demo", size: 1, stamp: member.stamp, timeLeft: nil, members: [member], own: [],
      voters: example.hasVoters ? [VoterStatus(name: "n1", state: .voting)] : [], proposer: nil)
    status.judge(sizeSetting: "--size", list: UntrustedText.abbreviatedList)
    return status
  }

  @Test(arguments: cases) func `the status says when the value was written`(example: Case) {
    #expect(StatusText.text(status(example)).contains("\nValue 1, \(example.clause): on 1 of 1 "))
  }

  @Test(arguments: cases) func `the table of members says when each copy was written`(example: Case) throws {
    let text = MembersText.text(status(example))

    let rows = text.split(separator: "\n").dropFirst().map { $0.split(separator: /\s{2,}/).map(String.init) }
    let column = try #require(rows[0].firstIndex(of: example.heading.uppercased()))
    #expect(rows[1][column] == example.cell ?? "-")
    #expect(text.contains("\nValue 1, \(example.clause).\n"))
  }

  @Test(arguments: cases) func `the page says when the value was written`(example: Case) {
    let page = PageText.page(status(example), []).body

    let sentence = example.clause.prefix(1).uppercased() + example.clause.dropFirst()
    #expect(page.contains(#"<p id="origin">\#(sentence)</p>"#))
    #expect(page.contains(#"<th id="generation-heading" class="more">\#(example.heading)<"#))
    #expect(page.contains(#"class="more">\#(example.cell ?? "–")<"#))
  }

  @Test(arguments: cases) func `the overview for a terminal says when the value was written`(example: Case) {
    let overview = PageText.summary(status(example).stamp, timeLeft: nil, hasVoters: example.hasVoters).body

    #expect(overview.contains("one integer: 1 now, \(example.clause).\n"))
    #expect(overview.contains("/set/bit-3/on") == example.hasVoters)
  }
}
