// How a node joins through its seeds, and which lost members it remembers.
//
// The *address book* lists the seeds and the lost members, which the node keeps sending joins to. Seeds are numbered
// from 0, in the order of the settings. Peer 0 is the node itself.

import Testing

@testable import UnumCore

struct AddressBookTests {
  private let settings = Settings()
  private let ownAddress = Peer(0).address

  private func addresses(ofPeers numbers: some Sequence<Int>) -> [Address] { numbers.map { Peer($0).address } }

  // MARK: Joining

  @Test(arguments: [[], ["gone"]])
  func `a node contacts the members of its last run, with or without seeds`(seeds: [String]) {
    let member = RememberedMember(address: Peer(3).address, lost: nil)
    var fixture = NodeFixture(lastSeen: [member]) { $0.seeds = seeds }

    let effects = fixture.advance(by: .seconds(10))

    #expect(!effects.sent(.join, to: member.address).isEmpty)
  }

  @Test func `a failed first join is retried for ever, after 0.1 to 1 s`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }

    let firstSeconds = fixture.timeline(.milliseconds(4_600))
    let lookUpMilliseconds = firstSeconds.filter(\.effect.isLookUp).map(\.at)
    #expect(lookUpMilliseconds == [100, 300, 700, 1200, 1700, 2200, 2700, 3700])

    let nextHour = fixture.advance(by: .seconds(3_600))
    #expect(nextHour.lookUpCount == 3_600)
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

  @Test func `a seed that is the node itself counts as reached`() {
    var fixture = NodeFixture { $0.seeds = ["self", "other", "unresolved"] }
    fixture.resolveSeed(0, to: [ownAddress])
    fixture.resolveSeed(1, to: [Peer(1).address])

    fixture.advance(by: .seconds(4))

    #expect(fixture.node.health.reachedSeeds == [0])
  }

  @Test func `a seed that does not resolve is reported more and more rarely, and never given up`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    var reportedFailures: [Int] = []

    for failure in 1...64 {
      let reports = fixture.handle(.resolved(seed: 0, [], failure: "no such host")).reports
      for report in reports where report == .seedUnresolved(seed: 0, failure: "no such host") {
        reportedFailures.append(failure)
      }
    }
    let afterwards = fixture.advance(by: .seconds(2))

    #expect(reportedFailures == [1, 2, 4, 8, 16, 32, 64])
    #expect(afterwards.lookUpCount > 0)
  }

  @Test func `a seed is listed at its own address, not at the address that was configured`() throws {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    let service = Address(ipv4: 0x0A63_0001, port: 7946)
    let seed = Peer(1)
    let joins = fixture.resolveSeed(to: [service]).sent(.join)
    let join = try #require(joins.first)

    // An ack from the service's address does not verify the seed's own address, so the node pings that one.
    let effects = fixture.receive(
      .ack, from: seed, source: service, nonce: join.message.nonce, rumours: [seed.record()])
    #expect(fixture.status.members.map(\.address) == [ownAddress])
    let ping = try #require(effects.sent(.ping, to: seed.address).first)

    fixture.receive(.ack, from: seed, nonce: ping.message.nonce, rumours: [seed.record()])
    #expect(fixture.status.members.map(\.address) == [ownAddress, seed.address])
  }

  @Test func `a seed is no longer missing once its name has only addresses of active members`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    let absent = Peer(1)
    let active = Peer(2)
    fixture.join([active])

    fixture.resolveSeed(to: [absent.address, active.address])
    fixture.advance(by: .seconds(1))
    #expect(fixture.node.lifecycle.book.hasMissingNodes(fixture.node.context))

    fixture.resolveSeed(to: [active.address])
    fixture.advance(by: .seconds(1))
    #expect(!fixture.node.lifecycle.book.hasMissingNodes(fixture.node.context))
  }

  @Test func `a node contacts no unusable seed address, nor itself once it has joined`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    fixture.join([Peer(2)])
    let unspecified = Address(ipv4: 0, port: 7946)
    let multicast = Address(ipv4: 0xE000_0001, port: 7946)
    let withoutPort = Peer(1).address.with(port: 0)

    let forUnusableAddresses = fixture.resolveSeed(to: [ownAddress, unspecified, multicast, withoutPort])
    let forUnknownSeed = fixture.resolveSeed(7, to: [Peer(1).address])

    #expect(forUnusableAddresses.sent.isEmpty)
    #expect(forUnknownSeed.sent.isEmpty)
  }

  @Test func `a seed address that once led back to this node is still contacted for ever`() throws {
    var fixture = NodeFixture { $0.seeds = ["balancer"] }
    let balancer = Peer(77).address
    let peer = Peer(3)

    // The balancer passes the first join back to the node, which then starts alone.
    let firstJoins = fixture.resolveSeed(to: [balancer]).sent(.join)
    let firstJoin = try #require(firstJoins.first)
    _ = fixture.handle(.received(Wire.encode(firstJoin.message, cluster: NodeFixture.cluster), from: balancer))
    fixture.advance(by: .seconds(30))
    #expect(fixture.status.state == .ready(.first))

    // The balancer passes a later join to the peer.
    let laterJoins = fixture.resolveSeed(to: [balancer]).sent(.join, to: balancer)
    try #require(laterJoins.count == 1)
    let nonce = laterJoins[0].message.nonce
    let effects = fixture.receive(.ack, from: peer, source: balancer, nonce: nonce, rumours: [peer.record()])
    let ping = try #require(effects.sent(.ping, to: peer.address).first)
    fixture.receive(.ack, from: peer, nonce: ping.message.nonce, rumours: [peer.record()])
    #expect(fixture.member(peer)?.status == .alive)
  }

  @Test func `a seed with another key gets at most one join a second in reply`() {
    var book = AddressBook(seeds: 1, at: start)

    let allowsFirst = book.allowJoinAfterKeyMismatch(at: start)
    let allowsWithinSecond = book.allowJoinAfterKeyMismatch(at: start + .milliseconds(999))
    let allowsAfterSecond = book.allowJoinAfterKeyMismatch(at: start + .seconds(1))

    #expect(allowsFirst)
    #expect(!allowsWithinSecond)
    #expect(allowsAfterSecond)
  }

  // MARK: Lost members

  @Test func `the book holds 64 entries, and evicts the member that was lost first`() {
    var book = AddressBook(seeds: 4, at: start)

    for number in 1...100 { book.add(Peer(number).address, at: start + .seconds(number), settings) }
    #expect(book.count == 64)
    #expect(book.lostMembers.map(\.address) == addresses(ofPeers: 41...100), "the seeds take four entries")

    // A member that is lost again moves to the end.
    book.add(Peer(50).address, at: start + .seconds(200), settings)
    #expect(book.lostMembers.last?.address == Peer(50).address)
    #expect(book.count == 64)

    book.remove(Peer(50).address)
    #expect(book.count == 63)
  }

  @Test func `a book that is full of seeds takes no lost member`() {
    var book = AddressBook(seeds: 64, at: start)

    book.add(Peer(1).address, at: start, settings)

    #expect(book.lostMembers.isEmpty)
  }

  @Test func `members of the last run are restored in the order they were lost, active ones last`() {
    let members = [
      // `lost` is the wall-clock time of the loss, or nil for a member that was still active.
      RememberedMember(address: Peer(9).address, lost: 500),
      RememberedMember(address: Peer(2).address, lost: nil),
      RememberedMember(address: Peer(7).address, lost: 100),
      RememberedMember(address: Peer(1).address, lost: 300),
    ]
    let now = Now(monotonic: start, wall: 1_000)

    for first in members.indices {
      var book = AddressBook(seeds: 0, at: start)
      let rotated = Array(members[first...] + members[..<first])
      for storedOrder in [rotated, rotated.reversed()] {
        book.restore(storedOrder, except: ownAddress, at: now, settings)
        #expect(book.lostMembers.map(\.address) == addresses(ofPeers: [7, 1, 9, 2]))
      }
    }
  }

  @Test func `a restored member keeps its age, which is zero if the clock has been set back`() {
    var book = AddressBook(seeds: 0, at: start)
    let now = Now(monotonic: start + .seconds(100), wall: 5_000_000)
    let lostThreeSecondsAgo = RememberedMember(address: Peer(1).address, lost: now.wall - 3_000_000)
    let lostInTheFuture = RememberedMember(address: Peer(2).address, lost: now.wall + 4_000_000)

    book.restore([lostThreeSecondsAgo, lostInTheFuture], except: ownAddress, at: now, settings)

    let ages = book.lostMembers.map { now.monotonic - $0.since }
    #expect(ages == [.seconds(3), .zero])
  }

  @Test func `the list for the disk has the address of each of many members`() {
    var fixture = NodeFixture()

    fixture.join((1...40).map { Peer($0) })

    #expect(fixture.node.lastSeen.map(\.address).sorted() == addresses(ofPeers: 1...40))
  }

  @Test func `a lost member that responds leaves the address book`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    try fixture.crashAndAwaitDeath(of: Peer(1), within: .seconds(20))
    #expect(fixture.node.lifecycle.book.lostMembers.map(\.address) == [Peer(1).address])
    var restarted = Peer(1)
    restarted.incarnation += 1_000
    restarted.cookie += 1_000

    fixture.join([restarted])
    fixture.advance(by: .seconds(3))

    #expect(fixture.member(restarted)?.status == .alive)
    #expect(fixture.node.lifecycle.book.lostMembers.isEmpty)
  }

  @Test func `a node that is only reported as alive is not listed, and stays in the address book`() {
    let silent = Peer(1)
    let reporter = Peer(2)
    var fixture = NodeFixture.settled(peers: 2) { $0.tombstoneLifetime = .seconds(600) }
    // After a stall that outlasts the tombstones, the node keeps only the members' addresses, and joins again.
    fixture.responding = []
    fixture.skipTime(.seconds(700))
    _ = fixture.handle(.timePassed)
    fixture.join([reporter])

    let onRumour = fixture.receive(from: reporter, rumours: [silent.record()])
    let afterwards = fixture.advance(by: .seconds(30))

    #expect(onRumour.sent(.ping, to: silent.address).count == 1)
    #expect(fixture.member(silent) == nil)
    #expect(!afterwards.sent(.join, to: silent.address).isEmpty)
  }
}
