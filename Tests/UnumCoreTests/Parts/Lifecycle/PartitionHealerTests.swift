// How often a node that has joined still contacts each entry of its address book.
//
// The book lists the seeds and the lost members. Each second the node *draws* one entry at random, and sends it a join.
// A seed is *missing* while one of its addresses leads to no active member, and then gets extra joins.

import Testing

@testable import UnumCore

struct PartitionHealerTests {
  private struct DrawCounts {
    var seeds = 0
    var members: [Address: Int] = [:]
  }

  /// Enough entries that the random draw seldom chooses a given one.
  private let fiftyLostMembers = (10..<60).map { RememberedMember(address: Peer($0).address, lost: nil) }

  private func draw(_ count: Int, from healer: PartitionHealer, at now: Instant, activePeers: Int) -> DrawCounts {
    var generator = Generator(seed: 1)
    var counts = DrawCounts()
    for _ in 0..<count {
      switch healer.draw(at: now, among: activePeers, Settings(), using: &generator) {
      case .seed: counts.seeds += 1
      case .member(let member): counts.members[member.address, default: 0] += 1
      case nil: break
      }
    }
    return counts
  }

  // MARK: Lost members

  @Test func `a member that was lost over an hour ago is drawn a tenth as often as a seed`() {
    let now = start + .seconds(7_201)
    let longGone = AddressBook.LostMember(address: Peer(1).address, since: start)
    let recent = AddressBook.LostMember(address: Peer(2).address, since: now - .seconds(1))
    let healer = PartitionHealer(seeds: [SeedAddresses()], lostMembers: [longGone, recent])

    let counts = draw(3_000, from: healer, at: now, activePeers: 1)

    // The seed is one of three entries, so it gets a third of the draws.
    #expect((900...1_100).contains(counts.seeds))
    #expect((70...130).contains(counts.members[longGone.address, default: 0]))
    // The recent member gets nearly half of the draws, as if the other member were not in the book.
    #expect((1_350...1_550).contains(counts.members[recent.address, default: 0]))
  }

  /// With 64 members and 6,400 draws, an equal share is 100.
  @Test(arguments: [(activePeers: 3, expectedDraws: 1_900...2_400), (activePeers: 3_000, expectedDraws: 70...140)])
  func `the member that was lost last gets a third of the draws, unless many peers contact it too`(
    activePeers: Int, expectedDraws: ClosedRange<Int>
  ) {
    let members = (1...64).map { AddressBook.LostMember(address: Peer($0).address, since: start) }
    let healer = PartitionHealer(seeds: [], lostMembers: members)

    let counts = draw(6_400, from: healer, at: start + .seconds(1), activePeers: activePeers)

    #expect(expectedDraws.contains(counts.members[Peer(64).address, default: 0]))
    let neglectedMembers = members.filter { counts.members[$0.address, default: 0] < 10 }
    #expect(neglectedMembers == [])
  }

  @Test func `a member that died is contacted for ever, one that left is not`() throws {
    let crashed = Peer(1)
    let leaver = Peer(2)
    var fixture = NodeFixture { $0.tombstoneLifetime = .seconds(60) }
    fixture.join([crashed, leaver, Peer(3)])
    fixture.advance(by: .seconds(2))
    try fixture.crashAndAwaitDeath(of: crashed, within: .seconds(10))
    let onLeave = fixture.receive(from: leaver, rumours: [leaver.record(.left)])
    #expect(onLeave.changes(of: leaver) == [.left])
    fixture.responding.removeAll { $0 == leaver }

    for _ in 1...3 {
      let contacted = fixture.advance(by: .seconds(15)).sent(.join).map(\.to)
      #expect(contacted.contains(crashed.address))
      #expect(!contacted.contains(leaver.address))
    }

    // The contacts go on after the tombstone has expired, so that a longer partition heals too.
    fixture.advance(by: .seconds(60))
    #expect(fixture.member(crashed) == nil)
    let lateJoins = fixture.advance(by: .seconds(15)).sent(.join, to: crashed.address)
    #expect(!lateJoins.isEmpty)
  }

  /// The whole cluster should send four joins a second, so each of 20 peers sends one every five seconds. No node sends
  /// more than one a second.
  @Test(arguments: [
    (activePeers: 3, seconds: 100, expectedJoins: 99...101),
    (activePeers: 20, seconds: 500, expectedJoins: 75...125),
  ])
  func `each node of a larger cluster contacts a lost member less often`(
    activePeers: Int, seconds: Int, expectedJoins: ClosedRange<Int>
  ) throws {
    let crashed = Peer(1)
    let survivors = (1...activePeers).map { Peer($0 + 1) }
    var fixture = NodeFixture()
    fixture.join([crashed] + survivors)
    try fixture.crashAndAwaitDeath(of: crashed, within: .seconds(60))

    let joins = fixture.advance(by: .seconds(seconds)).sent(.join, to: crashed.address)

    #expect(expectedJoins.contains(joins.count))
  }

  @Test func `a member that dies before it has acknowledged a direct ping is contacted too`() throws {
    let helper = Peer(1)
    let member = Peer(2)
    var fixture = NodeFixture()
    fixture.join([helper])
    fixture.indirectlyReachable = [member]
    fixture.receive(from: helper, rumours: [member.record()])
    let isListed = fixture.advance(atMost: .seconds(20)) { $0.member(member) != nil }
    try #require(isListed)
    try fixture.crashAndAwaitDeath(of: member, within: .seconds(60))

    let joins = fixture.advance(by: .seconds(5)).sent(.join, to: member.address)

    #expect(joins.count == 5, "one join a second")
  }

  // MARK: Seeds

  @Test func `a seed whose addresses are all active members is looked up about every ten seconds`() {
    let seed = Peer(1)
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    let joins = fixture.resolveSeed(to: [seed.address]).sent(.join)
    fixture.responding = [seed]
    fixture.receive(.ack, from: seed, nonce: joins[0].message.nonce, rumours: [seed.record()])

    let effects = fixture.advance(by: .seconds(200))

    #expect((8...35).contains(effects.lookUpCount), "20 on average")
  }

  @Test func `with a long book, a missing seed is looked up each second, but an unchanged result seldom causes a join`()
  {
    let seed = Peer(1)
    var fixture = NodeFixture(lastSeen: fiftyLostMembers) { $0.seeds = ["seed"] }
    fixture.join([Peer(2), Peer(3)])
    fixture.advance(by: .seconds(2))
    fixture.resolveSeed(to: [seed.address])
    var joinsAfterLookUps = 0

    for _ in 0..<20 {
      let effects = fixture.advance(by: .seconds(1))
      #expect(effects.lookUpCount == 1)
      joinsAfterLookUps += fixture.resolveSeed(to: [seed.address]).sent(.join).count
    }

    // A join follows only if the random draw has chosen the seed, as one entry in 51.
    #expect(joinsAfterLookUps <= 3)
  }

  /// A seed that restarts may know nobody, and takes writes after 1.5 s. It must hear the value before that.
  @Test func `a missing seed is contacted every second, however long the book is`() {
    let seed = Peer(1)
    var fixture = NodeFixture(lastSeen: fiftyLostMembers) { $0.seeds = ["seed"] }
    fixture.join([Peer(2), Peer(3)])
    fixture.resolveSeed(to: [seed.address])
    fixture.advance(by: .seconds(2))

    for _ in 0..<20 {
      let joins = fixture.advance(by: .seconds(1)).sent(.join, to: seed.address)
      #expect(joins.count == 1)
    }
  }

  @Test func `a seed that is another address of a member counts as missing only once that member dies`() throws {
    let member = Peer(1)
    let alias = Peer(77).address
    var fixture = NodeFixture(lastSeen: fiftyLostMembers) { $0.seeds = ["service"] }
    fixture.join([member, Peer(2)])
    fixture.advance(by: .seconds(2))
    let joins = fixture.resolveSeed(to: [alias]).sent(.join, to: alias)
    let join = try #require(joins.first)
    fixture.receive(.ack, from: member, source: alias, nonce: join.message.nonce)

    // Only the random draw can choose the alias, as one entry in 51.
    let joinsWhileAlive = fixture.advance(by: .seconds(10)).sent(.join, to: alias)
    #expect(joinsWhileAlive.count <= 2)

    try fixture.crashAndAwaitDeath(of: member, within: .seconds(20))
    let joinsWhileDead = fixture.advance(by: .seconds(10)).sent(.join, to: alias)
    #expect(joinsWhileDead.count >= 10)
  }
}
