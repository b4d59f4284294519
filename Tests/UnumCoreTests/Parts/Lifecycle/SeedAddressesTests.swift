// Seeds whose names resolve to many addresses. A node tries all of them, a few at a time, and keeps them if a later
// look-up fails.
//
// A *round* tries each address once. A node sends joins in batches of 16 while it is joining, and every 100 ms while
// addresses are untried. Later batches have 4.

import Testing

@testable import UnumCore

struct SeedAddressesTests {
  private func addresses(_ numbers: ClosedRange<Int>) -> [Address] { numbers.map { Peer($0).address } }

  @Test func `every address is tried once before any is tried again, in shuffled order`() {
    var generator = Generator(seed: 1)
    var seed = SeedAddresses()
    seed.replaceAddresses(with: addresses(1...40), using: &generator)

    func nextRound() -> [Address] { (0..<10).flatMap { _ in seed.next(4, using: &generator) } }

    let rounds = [nextRound(), nextRound(), nextRound()]
    for round in rounds { #expect(round.sorted() == addresses(1...40)) }
    #expect(rounds[0] != rounds[1])
    #expect(rounds[0] != addresses(1...40))

    // Addresses that the filter rejects do not count towards the limit.
    let filtered = seed.next(4, using: &generator) { $0 == Peer(7).address }
    #expect(filtered == [Peer(7).address])

    // One call returns no address twice.
    let all = seed.next(50, using: &generator)
    #expect(all.sorted() == addresses(1...40))
  }

  @Test func `an address that is learnt during a round is tried in that round`() {
    var generator = Generator(seed: 1)
    var seed = SeedAddresses()
    seed.replaceAddresses(with: addresses(1...20), using: &generator)
    let before = seed.next(10, using: &generator)
    seed.replaceAddresses(with: addresses(15...30), using: &generator)
    let waiting = addresses(15...30).filter { !before.contains($0) }

    let restOfRound = seed.next(waiting.count, using: &generator)

    #expect(restOfRound.sorted() == waiting)
  }

  @Test func `a look-up keeps who has responded at an address`() {
    var generator = Generator(seed: 1)
    var seed = SeedAddresses()
    seed.replaceAddresses(with: addresses(8...9), using: &generator)
    seed.recordResponder(Peer(1).address, at: Peer(8).address)

    seed.replaceAddresses(with: addresses(8...9), using: &generator)

    // Peer 1 is an active member, so the address at which it has responded is not missing.
    #expect(seed.missingAddresses(Context.withPeers(1)) == [Peer(9).address])
  }

  @Test func `all of a name's thousands of addresses are tried in the end`() {
    var generator = Generator(seed: 1)
    var seed = SeedAddresses()
    let all = addresses(1...1500)

    var tried: Set<Address> = []
    // Each look-up keeps a random sample of 1,024 addresses, so it takes many look-ups to try all.
    for _ in 0..<1200 {
      seed.replaceAddresses(with: all, using: &generator)
      tried.formUnion(seed.next(16, using: &generator))
    }

    #expect(tried.count == all.count)
  }

  // MARK: In a node

  @Test func `one look-up never sends more than a few datagrams, however many addresses it gives`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }

    let joining = fixture.resolveSeed(to: addresses(1...500)).joinTargets
    #expect(joining.count == 16)
    #expect(Set(joining).count == 16)

    fixture.join([Peer(900)])
    let joined = fixture.resolveSeed(to: addresses(1...500)).joinTargets
    // The node has joined, but many addresses have not been tried yet.
    #expect(joined.count == 16)
  }

  @Test func `a name with many addresses does not speed up the contacts with another seed`() {
    var fixture = NodeFixture { $0.seeds = ["service", "single"] }
    fixture.join([Peer(900)])
    fixture.resolveSeed(to: addresses(1...250))

    fixture.resolveSeed(1, to: [Peer(800).address])
    let tried = fixture.advance(by: .seconds(1)).joinTargets

    #expect(tried.count >= 160, "ten batches of 16")
    #expect(tried.count { $0 == Peer(800).address } <= 2)
  }

  @Test func `all addresses of a name are tried soon after the start, and then a few at a time`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    fixture.join([Peer(900)])

    var tried = fixture.resolveSeed(to: addresses(1...250)).joinTargets
    for _ in 0..<15 {
      let more = fixture.advance(by: .milliseconds(100)).joinTargets
      // At most two batches of 16 untried addresses, and one ordinary batch of 4.
      #expect(more.count <= 16 + 16 + 4)
      tried += more
    }
    #expect(Set(tried).isSuperset(of: addresses(1...250)))

    // If each look-up gives new addresses, the node tries only about 1,024 of them quickly. After that it tries four
    // addresses at each look-up, at each of the seed's turns, and each second: five batches in a round of this loop.
    let rounds = 50
    for round in 1...rounds {
      let first = round * 1000
      tried += fixture.resolveSeed(to: addresses(first...first + 250)).joinTargets
      tried += fixture.advance(by: .seconds(2)).joinTargets
    }
    let maximumQuickJoins = 1024 + 16
    let maximumSlowJoins = rounds * 5 * 4
    #expect(tried.count > 1000)
    #expect(tried.count < maximumQuickJoins + maximumSlowJoins)

    let lastLookUp = fixture.resolveSeed(to: addresses(1...250))
    #expect(lastLookUp.joinTargets.count == 4)
  }

  @Test func `a node whose seed resolves to 40 addresses eventually tries the last one`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    fixture.join(Peer.numbered(1...20))

    var tried: Set<Address> = []
    for _ in 0..<5 {
      let effects = fixture.resolveSeed(to: addresses(1...40))
      tried.formUnion(effects.joinTargets)
    }

    #expect(tried == Set(addresses(21...40)), "the first 20 are members already")
  }

  @Test func `a failed look-up contacts the last known addresses`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }

    let firstFailure = fixture.handle(.resolved(seed: 0, [], failure: "no such host"))
    #expect(firstFailure.joinTargets.isEmpty)

    let success = fixture.resolveSeed(to: addresses(1...3))
    #expect(success.joinTargets.count == 3)

    let laterFailure = fixture.handle(.resolved(seed: 0, [], failure: "no such host"))
    #expect(laterFailure.joinTargets.sorted() == addresses(1...3))

    // A look-up that gives only unusable addresses counts as failed.
    let multicast = [Address(ipv4: 0xE000_0001, port: 7946)]
    let unusable = fixture.resolveSeed(to: multicast)
    #expect(unusable.joinTargets.sorted() == addresses(1...3))
  }

  @Test func `a name that resolves to new addresses is tried only at those`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    fixture.resolveSeed(to: addresses(1...3))

    let new = fixture.resolveSeed(to: addresses(4...6)).joinTargets

    #expect(new.sorted() == addresses(4...6))
  }

  @Test func `while a look-up hangs the last known addresses are contacted`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    fixture.advance(by: .milliseconds(10))
    fixture.resolveSeed(to: addresses(1...3))

    // The next look-up starts at 100 ms and hangs. The one after it is due at 300 ms.
    let whileWaiting = fixture.advance(by: .milliseconds(280))
    #expect(whileWaiting.joinTargets.isEmpty)

    let atNextLookUp = fixture.advance(by: .milliseconds(20))
    #expect(atNextLookUp.joinTargets.sorted() == addresses(1...3))
  }

  @Test(arguments: [
    (silentAddresses: [], connectivity: Connectivity.first),
    (silentAddresses: [Peer(50).address], connectivity: .cutOff),
  ])
  func `a node is the first only if every address of its seed leads back to itself`(
    silentAddresses: [Address], connectivity: Connectivity
  ) {
    // Without a value, the node would go on waiting for a silent address.
    var fixture = NodeFixture(restored: .earlierWrite) { $0.seeds = ["service"] }
    let ownAddresses = addresses(1...40)

    let firstLookUp = fixture.resolveSeed(to: ownAddresses + silentAddresses)
    #expect(firstLookUp.joinTargets.count == 16)

    // Each failed look-up tries another batch of the known addresses. Joins to our own addresses come back.
    for _ in 0..<6 {
      let joins = fixture.handle(.resolved(seed: 0, [], failure: "no answer")).sent(.join)
      for join in joins where ownAddresses.contains(join.to) { fixture.receive(message: join.message, source: join.to) }
    }
    fixture.advance(by: .seconds(3))

    #expect(fixture.status.state == .ready(connectivity))
  }
}

extension SeedAddresses {
  /// The next addresses, without a filter.
  fileprivate mutating func next(_ count: Int, using generator: inout Generator) -> [Address] {
    next(count, using: &generator) { _ in true }
  }
}

extension [Effect] {
  fileprivate var joinTargets: [Address] { sent(.join).map(\.to) }
}
