// Generation 0 is a node's own setting: it never spreads, and members that differ in it say so.

import Testing

@testable import UnumCore

@Suite struct InitialValueTests {
  private static let zero = Stamp(generation: 0, value: 0)

  /// What a node that holds one stamp reports in ten seconds beside a member that holds another.
  private func reports(ours: Stamp, theirs: Stamp) -> (reports: [Report], held: Stamp) {
    var (fixture, peer) = (NodeFixture(restored: ours), Peer(1))
    peer.stamp = theirs
    let effects = fixture.join([peer]) + fixture.pass(.seconds(10))
    return (effects.reports.filter { if case .initialValuesDiffer = $0 { true } else { false } }, fixture.node.stamp)
  }

  @Test func `a greater initial value is reported once, and not adopted`() {
    let (reports, held) = reports(ours: Self.zero, theirs: .initial)
    #expect(reports == [.initialValuesDiffer(name: "p1", Peer(1).address, theirs: 42, ours: 0)] && held == Self.zero)
  }

  @Test func `nothing is reported if the values agree, or once somebody has written`() {
    let written = Stamp(generation: 1, value: -5)
    for (ours, theirs) in [(Self.zero, Self.zero), (Self.zero, written), (written, Self.zero)] {
      let (reports, held) = reports(ours: ours, theirs: theirs)
      #expect(reports.isEmpty && held == max(ours, theirs))
    }
  }
}
