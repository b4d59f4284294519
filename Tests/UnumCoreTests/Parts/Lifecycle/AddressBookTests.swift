import Testing

@testable import UnumCore

struct AddressBookTests {
  private static let settings = Settings()
  private func at(_ seconds: Int64) -> Instant { Instant(microseconds: seconds * 1_000_000) }

  @Test func `the book holds 64 entries, seeds first, and evicts the member that was lost first`() {
    var book = AddressBook(seeds: 4, at: at(0))
    for number in 1...100 {
      book.add(Peer(number).address, at: at(Int64(number) * 100), Self.settings)
    }
    #expect(book.count == 64)
    #expect(book.lostMembers.map(\.address) == (41...100).map { Peer($0).address })
    book.add(Peer(50).address, at: at(20_000), Self.settings)
    #expect(book.lostMembers.last?.address == Peer(50).address)
    #expect(book.count == 64)
    book.remove(Peer(50).address)
    #expect(book.count == 63)
    var full = AddressBook(seeds: 64, at: at(0))
    full.add(Peer(1).address, at: at(0), Self.settings)
    #expect(full.lostMembers.isEmpty)
  }

  @Test func `each entry gets its turn, and members lost an hour ago get a tenth as many`() {
    var generator = Generator(seed: 1)
    var drawn = [Address: Int]()
    var seeds = 0
    var book = AddressBook(seeds: 1, at: at(0))
    book.add(Peer(1).address, at: at(0), Self.settings)
    book.add(Peer(2).address, at: at(7_200), Self.settings)
    for _ in 0..<3_000 {
      switch book.draw(at: at(7_201), among: 1, Self.settings, using: &generator) {
      case .seed: seeds += 1
      case .member(let gone): drawn[gone.address, default: 0] += 1
      case nil: break
      }
    }
    #expect((900...1_100).contains(seeds))
    // Nearly half, as if the other member were not in the book.
    #expect((1_350...1_550).contains(drawn[Peer(2).address] ?? 0))
    #expect((70...130).contains(drawn[Peer(1).address] ?? 0))
  }

  /// In 6,400 turns, an equal share is 100.
  @Test(arguments: [(3, 1_900...2_400), (3_000, 70...140)])
  func `the member that was lost last gets a third of the turns, unless many others contact it`(
    others: Int, turns: ClosedRange<Int>
  ) {
    var generator = Generator(seed: 1)
    var book = AddressBook(seeds: 0, at: at(0))
    for number in 1...64 { book.add(Peer(number).address, at: at(0), Self.settings) }
    var drawn = [Address: Int]()
    for _ in 0..<6_400 {
      guard case .member(let gone) = book.draw(at: at(1), among: others, Self.settings, using: &generator) else {
        continue
      }
      drawn[gone.address, default: 0] += 1
    }
    #expect(turns.contains(drawn[Peer(64).address] ?? 0))
    #expect(drawn.values.count { $0 >= 10 } == 64)
  }

  private static func resolves(_ line: [(at: Int, effect: Effect)]) -> [Int] {
    line.compactMap { if case .resolve = $0.effect { $0.at } else { nil } }
  }

  @Test(arguments: [[], ["gone"]])
  func `a node looks for the members of its last run, with or without seeds`(seeds: [String]) {
    var fixture = NodeFixture(lastSeen: [RememberedMember(address: Peer(3).address, lost: nil)]) { $0.seeds = seeds }
    #expect(!fixture.advance(by: .seconds(10)).sent(.join, to: Peer(3).address).isEmpty)
  }

  @Test func `a failed first join is retried for ever, after 0.1 to 1 s`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    #expect(Self.resolves(fixture.timeline(.milliseconds(4_600))) == [100, 300, 700, 1200, 1700, 2200, 2700, 3700])
    let later = fixture.advance(by: .seconds(3_600)).count { if case .resolve = $0 { true } else { false } }
    #expect(later == 3_600)
  }

  @Test func `seeds count as silent after 3 s, until a member arrives`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    fixture.advance(by: .seconds(3))
    #expect(!fixture.node.health.areSeedsSilent)
    fixture.advance(by: .seconds(1))
    #expect(fixture.node.health.areSeedsSilent)
    fixture.join([Peer(1)])
    #expect(!fixture.node.health.areSeedsSilent)
  }

  @Test func `a node is not one of its own silent seeds`() {
    var fixture = NodeFixture { $0.seeds = ["self", "other", "unresolved"] }
    for seed in 0...1 { _ = fixture.handle(.resolved(seed: seed, [Peer(seed).address], failure: nil)) }
    fixture.advance(by: .seconds(4))
    #expect(fixture.node.health.reachedSeeds == [0])
  }

  @Test func `a seed that does not resolve is reported more and more rarely, and never given up`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    var told = 0
    for _ in 0..<64 {
      let effects = fixture.handle(.resolved(seed: 0, [], failure: "no such host"))
      told += effects.reports.count { $0 == .seedUnresolved(seed: 0, failure: "no such host") }
    }
    #expect(told == 7)
    #expect(!Self.resolves(fixture.timeline(.seconds(2))).isEmpty)
  }

  @Test func `a seed is known by the process that responds, not by the address that was configured`() throws {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    let service = Address(ipv4: 0x0A63_0001, port: 7946)
    let contact = try #require(fixture.handle(.resolved(seed: 0, [service], failure: nil)).sent(.join).first)
    let effects = fixture.receive(
      .ack, from: Peer(1), source: service, nonce: contact.message.nonce, rumours: [Peer(1).record()])
    // What it says from another address is not first-hand, so the node asks it at its own address.
    #expect(fixture.status.members.count == 1)
    let ping = try #require(effects.sent(.ping, to: Peer(1).address).first)
    fixture.receive(.ack, from: Peer(1), nonce: ping.message.nonce, rumours: [Peer(1).record()])
    #expect(fixture.status.members.map(\.address) == [Peer(0).address, Peer(1).address])
  }

  @Test func `a member that died is contacted for ever, one that left is not`() {
    var fixture = NodeFixture { $0.tombstoneLifetime = .seconds(60) }
    fixture.join((1...3).map { Peer($0) })
    fixture.advance(by: .seconds(2))
    fixture.responding.removeAll { $0 == Peer(1) }
    #expect(fixture.advance(atMost: .seconds(10)) { $0.member(Peer(1))?.status == .dead })
    #expect(fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)]).changes(of: Peer(2)) == [.left])
    fixture.responding.removeAll { $0 == Peer(2) }
    let times = (0..<3).map { _ in fixture.advance(by: .seconds(15)).sent(.join).map(\.to) }
    #expect(times.allSatisfy { $0.contains(Peer(1).address) && !$0.contains(Peer(2).address) })
    // It is forgotten but not given up. That is what heals a partition that lasts longer than any memory.
    fixture.advance(by: .seconds(60))
    #expect(fixture.member(Peer(1)) == nil)
    #expect(fixture.advance(by: .seconds(15)).sent(.join).contains { $0.to == Peer(1).address })
  }

  @Test func `a large cluster contacts a long book no more often than a small one`() {
    for (peers, seconds, expected) in [(3, 100, 99...101), (20, 500, 75...125)] {
      var fixture = NodeFixture()
      fixture.join((1...peers + 1).map { Peer($0) })
      fixture.responding.removeAll { $0 == Peer(1) }
      #expect(fixture.advance(atMost: .seconds(60)) { $0.member(Peer(1))?.status == .dead })
      let contacts = fixture.advance(by: .seconds(Int64(seconds))).sent(.join, to: Peer(1).address).count
      // Each second, with a chance of 4 * entries / alive.
      #expect(expected.contains(contacts), "\(contacts) with \(peers)")
    }
  }

  @Test func `a seed whose addresses are all active members is still looked up now and then`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    let contact = fixture.handle(.resolved(seed: 0, [Peer(1).address], failure: nil)).sent(.join)
    fixture.responding = [Peer(1)]
    fixture.receive(.ack, from: Peer(1), nonce: contact[0].message.nonce, rumours: [Peer(1).record()])
    let resolves = fixture.advance(by: .seconds(200)).count { if case .resolve = $0 { true } else { false } }
    #expect((8...35).contains(resolves), "\(resolves) in 200 s")
  }

  /// A seed that restarts may know nobody, and takes writes after 1.5 s.
  @Test func `a missing seed is contacted every second, however long the book is`() {
    let lost = (10..<60).map { RememberedMember(address: Peer($0).address, lost: nil) }
    var fixture = NodeFixture(lastSeen: lost) { $0.seeds = ["seed"] }
    fixture.join([Peer(2), Peer(3)])
    _ = fixture.handle(.resolved(seed: 0, [Peer(1).address], failure: nil))
    fixture.advance(by: .seconds(2))
    for _ in 0..<20 { #expect(fixture.advance(by: .seconds(1)).sent(.join, to: Peer(1).address).count == 1) }
  }

  @Test func `an address that a seed's name no longer has is no missing seed`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    fixture.join([Peer(2)])
    for (listed, isMissing) in [([Peer(1), Peer(2)], true), ([Peer(2)], false)] {
      _ = fixture.handle(.resolved(seed: 0, listed.map(\.address), failure: nil))
      fixture.advance(by: .seconds(1))
      #expect(fixture.node.lifecycle.book.hasMissingNodes(fixture.node.context) == isMissing)
    }
  }

  @Test func `another address of an active member is no missing seed, until that member dies`() throws {
    let lost = (10..<60).map { RememberedMember(address: Peer($0).address, lost: nil) }
    var fixture = NodeFixture(lastSeen: lost) { $0.seeds = ["service"] }
    fixture.join([Peer(1), Peer(2)])
    fixture.advance(by: .seconds(2))
    let alias = Peer(77).address
    let contact = try #require(fixture.handle(.resolved(seed: 0, [alias], failure: nil)).sent(.join, to: alias).first)
    fixture.receive(.ack, from: Peer(1), source: alias, nonce: contact.message.nonce)
    // It only has its turn, as one entry in 51.
    #expect(fixture.advance(by: .seconds(10)).sent(.join, to: alias).count <= 2)
    fixture.responding = [Peer(2)]
    #expect(fixture.advance(atMost: .seconds(20)) { $0.member(Peer(1))?.status == .dead })
    #expect(fixture.advance(by: .seconds(10)).sent(.join, to: alias).count >= 10)
  }

  @Test func `a member that dies before it has acknowledged a probe is contacted, too`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1)])
    fixture.indirectlyReachable = [Peer(2)]
    fixture.receive(from: Peer(1), rumours: [Peer(2).record()])
    #expect(fixture.advance(atMost: .seconds(20)) { $0.member(Peer(2)) != nil })
    fixture.indirectlyReachable = []
    #expect(fixture.advance(atMost: .seconds(60)) { $0.member(Peer(2))?.status == .dead })
    #expect(fixture.advance(by: .seconds(5)).sent(.join, to: Peer(2).address).count == 5)
  }

  @Test func `a node contacts no unusable seed address, nor itself once it has joined`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    fixture.join([Peer(2)])
    let addresses = [
      Peer(0).address, Address(ipv4: 0, port: 7946), Address(ipv4: 0xE000_0001, port: 7946),
      Peer(1).address.with(port: 0),
    ]
    #expect(fixture.handle(.resolved(seed: 0, addresses, failure: nil)).sent.isEmpty)
    #expect(fixture.handle(.resolved(seed: 7, [Peer(1).address], failure: nil)).sent.isEmpty)
  }

  @Test func `a seed address that once led back to this node is still contacted for ever`() throws {
    var fixture = NodeFixture { $0.seeds = ["balancer"] }
    let balancer = Peer(77).address
    let first = try #require(fixture.handle(.resolved(seed: 0, [balancer], failure: nil)).sent(.join).first)
    // It comes back to us, from the balancer.
    _ = fixture.handle(.received(Wire.encode(first.message, cluster: NodeFixture.cluster), from: balancer))
    fixture.advance(by: .seconds(30))
    #expect(fixture.status.state == .ready(.first))
    let again = fixture.handle(.resolved(seed: 0, [balancer], failure: nil)).sent(.join, to: balancer)
    #expect(again.count == 1)
    let nonce = try #require(again.first).message.nonce
    let met = fixture.receive(.ack, from: Peer(3), source: balancer, nonce: nonce, rumours: [Peer(3).record()])
    let asked = try #require(met.sent(.ping, to: Peer(3).address).first)
    fixture.receive(.ack, from: Peer(3), nonce: asked.message.nonce, rumours: [Peer(3).record()])
    #expect(fixture.member(Peer(3))?.status == .alive)
  }

  @Test func `members of the last run are restored in the order they were lost, active ones last`() {
    let members = [(9, 500), (2, nil), (7, 100), (1, 300)].map { (peer: Int, lost: UInt64?) in
      RememberedMember(address: Peer(peer).address, lost: lost)
    }
    let now = Now(monotonic: at(0), wall: 1_000)
    for first in members.indices {
      var book = AddressBook(seeds: 0, at: at(0))
      let turned = Array(members[first...] + members[..<first])
      for list in [turned, turned.reversed()] {
        book.restore(list, except: Peer(0).address, at: now, Self.settings)
        #expect(book.lostMembers.map(\.address) == [7, 1, 9, 2].map { Peer($0).address })
      }
    }
  }

  @Test func `a restored member keeps its age, which is zero if the clock has been set back`() {
    var book = AddressBook(seeds: 0, at: at(0))
    let members = [
      RememberedMember(address: Peer(1).address, lost: 2_000_000),
      RememberedMember(address: Peer(2).address, lost: 9_000_000),
    ]
    book.restore(members, except: Peer(0).address, at: Now(monotonic: at(100), wall: 5_000_000), Self.settings)
    #expect(book.lostMembers.map(\.since) == [at(97), at(100)])
  }

  @Test func `a node with a disk remembers where each of many members was`() {
    var fixture = NodeFixture()
    fixture.join((1...40).map { Peer($0) })
    #expect(Set(fixture.node.lastSeen.map(\.address)) == Set((1...40).map { Peer($0).address }))
  }

  @Test func `a lost member that responds leaves the address book`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.responding.removeAll { $0 == Peer(1) }
    #expect(fixture.advance(atMost: .seconds(20)) { $0.member(Peer(1))?.status == .dead })
    #expect(fixture.node.lifecycle.book.lostMembers.map(\.address) == [Peer(1).address])
    var returned = Peer(1)
    returned.incarnation += 1_000
    returned.cookie += 1_000
    fixture.join([returned])
    fixture.advance(by: .seconds(3))
    #expect(fixture.member(returned)?.status == .alive)
    #expect(fixture.node.lifecycle.book.lostMembers.isEmpty)
  }

  /// A node that joins again knows only Peer(1)'s address, and hears of it from a member. Peer(1) never responds.
  @Test func `a node that is only reported as alive is not listed, and stays in the address book`() throws {
    var fixture = NodeFixture.settled(peers: 2) { $0.tombstoneLifetime = .seconds(600) }
    fixture.responding = []
    fixture.time += 700_000_000
    _ = fixture.handle(.timePassed)
    fixture.join([Peer(2)])
    #expect(fixture.receive(from: Peer(2), rumours: [Peer(1).record()]).sent(.ping, to: Peer(1).address).count == 1)
    let effects = fixture.advance(by: .seconds(30))
    #expect(fixture.member(Peer(1)) == nil)
    #expect(!effects.sent(.join, to: Peer(1).address).isEmpty)
  }

  @Test func `a seed that we cannot read is contacted once a second`() {
    var book = AddressBook(seeds: 1, at: start)
    #expect(
      [0, 999, 1000].map { book.allowJoinAfterKeyMismatch(at: start + .milliseconds($0)) } == [true, false, true])
  }
}
