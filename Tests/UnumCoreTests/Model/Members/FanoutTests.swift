// How members are drawn at random, for pushes and as helpers. A draw finds as many active members as it needs,
// however many tombstones the list holds, and each member has the same chance.
//
// `Peer(0)` is the node itself. `start` is time zero.

import Testing

@testable import UnumCore

struct FanoutTests {
  /// A list with ourselves and members in these states.
  private static func list(_ states: [Record.State]) -> Membership {
    var list = Membership(localMember: MemberEntry(record: Peer(0).record(), since: start))
    for (number, state) in states.enumerated() {
      _ = list.insert(MemberEntry(record: Peer(number + 1).record(state), since: start))
    }
    return list
  }

  /// The states of so many members, of which every `spacing`th is alive and the others have left.
  private static func states(count: Int, aliveEvery spacing: Int) -> [Record.State] {
    (0..<count).map { $0.isMultiple(of: spacing) ? .alive : .left }
  }

  /// What a rollout leaves behind: 20 active members, spread among 200 that left.
  private static let rollout = states(count: 220, aliveEvery: 11)

  /// A node that has seen the rollout, and has passed on all news of it.
  private static func fixtureAfterRollout() -> NodeFixture {
    // A writer in a small cluster sends to every member. A size limit of 0 makes the node draw its receivers.
    var fixture = NodeFixture.preloaded(peers: rollout.count) { $0.smallCluster = 0 }
    let records = zip(fixture.responding, rollout).map { peer, state in peer.record(state) }
    // The first record is that of peer 1, which reports the others' goodbyes.
    let recordsPerDatagram = 20
    for first in stride(from: 1, to: records.count, by: recordsPerDatagram) {
      let batch = records[first...].prefix(recordsPerDatagram)
      fixture.receive(from: Peer(1), rumours: batch.filter { $0.state == .left })
    }
    fixture.responding = records.filter { $0.state == .alive }.map { Peer(at: $0.address) }
    let isQuiet = fixture.advance(atMost: .seconds(120)) { $0.node.gossip.rumours.count == 0 }
    #expect(isQuiet)
    return fixture
  }

  /// Silences all peers until the node has asked helpers, and returns the helpers.
  private static func helpersOfNextProbe(_ fixture: inout NodeFixture) -> Set<Address> {
    let responding = fixture.responding
    fixture.responding = []
    var helpers: [Address] = []
    let deadline = fixture.elapsed + .milliseconds(700)
    while helpers.count < 3, fixture.elapsed < deadline {
      helpers += fixture.advance(by: .milliseconds(1)).sent(.pingRequest).map(\.to)
    }

    // Let the probe end, and undo any suspicion that the silence has caused.
    fixture.responding = responding
    fixture.advance(by: Settings().period)
    fixture.node.detector.suspicions.removeAll()
    return Set(helpers)
  }

  @Test func `after a rollout a write goes to four members, and a probe has three helpers`() {
    var fixture = Self.fixtureAfterRollout()
    #expect(fixture.node.context.members.activeCount == 21)
    #expect(fixture.node.context.members.count == 221)

    for value in 0..<40 {
      let receivers = fixture.requestSet(Int64(value), id: UInt64(value)).sent.map(\.to)
      #expect(Set(receivers).count == 4)
      fixture.advance(by: .milliseconds(500))
    }

    for _ in 0..<20 {
      fixture.advance(by: .seconds(1))
      let helpers = Self.helpersOfNextProbe(&fixture)
      #expect(helpers.count == 3)
    }
  }

  @Test(arguments: [1, 3, 4, 20, 21])
  func `as many active members are found as are wanted, however many tombstones lie between them`(wanted: Int) {
    let list = Self.list(Self.rollout)
    let activePeers = 20
    var generator = Generator(seed: 1)
    for _ in 0..<500 {
      let chosen = list.random(wanted, using: &generator) { $0.address != Peer(0).address }
      #expect(Set(chosen).count == min(wanted, activePeers))
      #expect(chosen.allSatisfy { list[list.index(of: $0)!].isActive })
    }
  }

  @Test func `in a long list the few that qualify are found as well`() {
    let list = Self.list(Array(repeating: .alive, count: 2000))
    var generator = Generator(seed: 2)
    let few = Set([3, 4, 5, 1000, 1999].map { Peer($0).address })

    for _ in 0..<50 {
      let chosen = list.random(4, using: &generator) { few.contains($0.address) }
      #expect(chosen.count == 4)
      #expect(few.isSuperset(of: chosen))
    }
  }

  /// A chi-square test, which a fair choice passes with 99.9 % of all seeds.
  @Test(arguments: [
    (members: 220, spacing: 11),
    (members: 220, spacing: 2),
    (members: 1000, spacing: 90),
    (members: 40, spacing: 1),
  ])
  func `every eligible member, and every pair of them, is chosen equally often`(members: Int, spacing: Int) {
    let states = Self.states(count: members, aliveEvery: spacing)
    let aliveIndices = states.indices.filter { states[$0] == .alive }
    let eligible = Set(aliveIndices.map { $0 + 1 })  // Peers are numbered from 1.
    let pairCount = eligible.count * (eligible.count - 1) / 2

    // The other members are either tombstones, or alive and excluded only by the filter.
    let withTombstones = Self.list(states)
    let allAlive = Self.list(Array(repeating: .alive, count: members))

    for list in [withTombstones, allAlive] {
      var generator = Generator(seed: 3)
      var drawsByMember: [Int: Int] = [:]
      var drawsByPair: [[Int]: Int] = [:]
      for _ in 0..<200 * eligible.count {
        let addresses = list.random(3, using: &generator) { eligible.contains($0.address.peerNumber) }
        let chosen = addresses.map(\.peerNumber)
        for one in chosen {
          drawsByMember[one, default: 0] += 1
          for other in chosen where one < other { drawsByPair[[one, other], default: 0] += 1 }
        }
      }

      Self.expectUniform(drawsByMember.values, cells: eligible.count)
      Self.expectUniform(drawsByPair.values, cells: pairCount)
    }
  }

  private static func expectUniform(_ nonzeroCounts: some Collection<Int>, cells: Int) {
    let statistic = chiSquare(nonzeroCounts, cells: cells)
    let limit = maximumChiSquare(degrees: cells - 1)
    #expect(statistic < limit, "\(cells) cells")
  }

  /// The chi-square statistic against a uniform distribution over so many cells.
  private static func chiSquare(_ nonzeroCounts: some Collection<Int>, cells: Int) -> Double {
    let counts = Array(nonzeroCounts) + Array(repeating: 0, count: cells - nonzeroCounts.count)
    let expected = Double(counts.reduce(0, +)) / Double(cells)
    let deviations = counts.map { Double($0) - expected }
    return deviations.map { $0 * $0 / expected }.reduce(0, +)
  }

  /// The 99.9 % point of chi-square, by the approximation of Wilson and Hilferty.
  private static func maximumChiSquare(degrees: Int) -> Double {
    let normalQuantile = 3.09
    let variance = 2 / (9 * Double(degrees))
    let root = 1 - variance + normalQuantile * variance.squareRoot()
    return Double(degrees) * root * root * root
  }

  @Test func `the index of active members agrees with a scan after any changes to the list`() throws {
    var generator = Generator(seed: 4)
    var list = Self.list([])
    for step in 0..<2000 {
      // The list grows and shrinks by turns, for 200 steps each.
      let isGrowthPhase = (step / 200).isMultiple(of: 2)
      Self.changeAtRandom(&list, growthChanceInTen: isGrowthPhase ? 7 : 3, using: &generator)

      let entries = (0..<list.count).map { list[$0] }
      let active = entries.filter(\.isActive).map(\.address)
      try #require(list.activeCount == active.count, "step \(step)")
      try #require(list.tombstoneCount == list.count - active.count, "step \(step)")
      try #require(active.indices.map { list.active($0) } == active, "step \(step)")

      let origin = list[generator.below(list.count)].address
      let expected = Self.member(atOffset: step, after: origin, among: active)
      try #require(list.activeMember(atOffset: UInt64(step), after: origin) == expected, "step \(step)")
    }
  }

  /// Inserts, updates or removes one of 90 peers.
  private static func changeAtRandom(_ list: inout Membership, growthChanceInTen: Int, using generator: inout Generator)
  {
    let grows = generator.below(10) < growthChanceInTen
    let peer = Peer(1 + generator.below(90))
    let record = peer.record(Record.State.allCases[generator.below(4)])
    guard let index = list.index(of: peer.address) else {
      if grows { _ = list.insert(MemberEntry(record: record, since: start)) }
      return
    }
    // A step that may shrink the list removes the peer one time in three. All other steps update its state.
    if !grows, generator.below(3) == 0 {
      list.remove(at: index)
    } else {
      list.update(at: index, to: record, since: start)
    }
  }

  /// What `Membership.activeMember(atOffset:after:)` should return, found without an index.
  private static func member(atOffset offset: Int, after origin: Address, among active: [Address]) -> Address? {
    guard active.count > 1 else { return nil }
    let ring = active.filter { $0 > origin } + active.filter { $0 < origin }
    // Offsets wrap at the number of peers that an active member has. If the origin is a tombstone, the ring is one
    // longer than that, and its last member is never reached.
    return ring[offset % (active.count - 1)]
  }
}
