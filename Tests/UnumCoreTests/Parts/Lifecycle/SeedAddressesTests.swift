// Names with many addresses: over time all are tried, few at once, and a failed look-up gives none up.

import Testing

@testable import UnumCore

struct SeedAddressesTests {
  private func addresses(_ numbers: ClosedRange<Int>) -> [Address] { numbers.map { Peer($0).address } }

  @Test func `every address is tried once before any is tried again, in shuffled order`() {
    var generator = Generator(seed: 1)
    var seed = SeedAddresses()
    seed.replaceAddresses(with: addresses(1...40), using: &generator)
    let rounds = (0..<3).map { _ in (0..<10).flatMap { _ in seed.next(4, using: &generator) { _ in true } } }
    for round in rounds { #expect(round.sorted() == addresses(1...40)) }
    #expect(rounds[0] != rounds[1] && rounds[0] != addresses(1...40))
    // An unwanted address costs no other its turn, and no address is tried twice at a time.
    #expect(seed.next(4, using: &generator) { $0 == Peer(7).address } == [Peer(7).address])
    #expect(seed.next(50, using: &generator) { _ in true }.sorted() == addresses(1...40))
  }

  @Test func `an address that is learnt during a round is tried in that round`() {
    var generator = Generator(seed: 1)
    var seed = SeedAddresses()
    seed.replaceAddresses(with: addresses(1...20), using: &generator)
    let before = seed.next(10, using: &generator) { _ in true }
    seed.replaceAddresses(with: addresses(15...30), using: &generator)
    let waiting = addresses(15...30).filter { !before.contains($0) }
    #expect(seed.next(waiting.count, using: &generator) { _ in true }.sorted() == waiting)
  }

  @Test func `a look-up keeps who has responded at an address`() {
    var generator = Generator(seed: 1)
    var seed = SeedAddresses()
    seed.replaceAddresses(with: addresses(8...9), using: &generator)
    seed.recordResponder(Peer(1).address, at: Peer(8).address)
    seed.replaceAddresses(with: addresses(8...9), using: &generator)
    #expect(seed.missingAddresses(Context.withPeers(1)) == [Peer(9).address])
  }

  @Test func `all of a name's thousands of addresses are tried in the end`() {
    var generator = Generator(seed: 1)
    var seed = SeedAddresses()
    let all = addresses(1...1500)
    var tried: Set<Address> = []
    for _ in 0..<1200 {
      seed.replaceAddresses(with: all, using: &generator)
      tried.formUnion(seed.next(16, using: &generator) { _ in true })
    }
    #expect(tried.count == all.count)
  }

  // MARK: In a node

  private func contacts(_ effects: [Effect]) -> [Address] { effects.sent(.join).map(\.to) }

  @Test func `one look-up never sends more than a few datagrams, however many addresses it gives`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    let joining = contacts(fixture.handle(.resolved(seed: 0, addresses(1...500), failure: nil)))
    #expect(joining.count == 16)
    #expect(Set(joining).count == 16)
    fixture.join([Peer(900)])
    let joined = contacts(fixture.handle(.resolved(seed: 0, addresses(1...500), failure: nil)))
    // Many have not had a turn yet.
    #expect(joined.count == 16)
  }

  @Test func `a name with many addresses does not speed up the contacts with another seed`() {
    var fixture = NodeFixture { $0.seeds = ["service", "single"] }
    fixture.join([Peer(900)])
    _ = fixture.handle(.resolved(seed: 0, addresses(1...250), failure: nil))
    _ = fixture.handle(.resolved(seed: 1, [Peer(800).address], failure: nil))
    let tried = contacts(fixture.advance(by: .seconds(1)))
    #expect(tried.count >= 160)
    #expect(tried.count { $0 == Peer(800).address } <= 2)
  }

  @Test func `all addresses of a name are tried soon after the start, and then a few at a time`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    fixture.join([Peer(900)])
    var tried = contacts(fixture.handle(.resolved(seed: 0, addresses(1...250), failure: nil)))
    for _ in 0..<15 {
      let more = contacts(fixture.advance(by: .milliseconds(100)))
      // Its own timer, the seed's turn, and the responses to both.
      #expect(more.count <= 16 + 16 + 4)
      tried += more
    }
    #expect(Set(tried).isSuperset(of: addresses(1...250)))
    // If a name server lists different addresses each time, the node still tries only as many in a row as there is room
    // for. After that it tries four at each look-up, at each turn, and each second because they are missing.
    for round in 1...50 {
      let others = addresses(round * 1000...round * 1000 + 250)
      tried += contacts(fixture.handle(.resolved(seed: 0, others, failure: nil)) + fixture.advance(by: .seconds(2)))
    }
    #expect(tried.count > 1000 && tried.count < 1024 + 16 + 50 * 5 * 4, "\(tried.count)")
    #expect(contacts(fixture.handle(.resolved(seed: 0, addresses(1...250), failure: nil))).count == 4)
  }

  @Test func `a node whose seed resolves to 40 addresses eventually tries the last one`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    fixture.join((1...20).map { Peer($0) })
    var tried: Set<Address> = []
    for _ in 0..<5 {
      tried.formUnion(contacts(fixture.handle(.resolved(seed: 0, addresses(1...40), failure: nil))))
    }
    #expect(tried == Set(addresses(21...40)))
  }

  @Test func `a failed look-up contacts the last known addresses`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    #expect(contacts(fixture.handle(.resolved(seed: 0, [], failure: "no such host"))).isEmpty)
    #expect(contacts(fixture.handle(.resolved(seed: 0, addresses(1...3), failure: nil))).count == 3)
    #expect(contacts(fixture.handle(.resolved(seed: 0, [], failure: "no such host"))).sorted() == addresses(1...3))
    // Nor do addresses at which nobody can be reached.
    let impossible = [Address(ipv4: 0xE000_0001, port: 7946)]
    #expect(contacts(fixture.handle(.resolved(seed: 0, impossible, failure: nil))).sorted() == addresses(1...3))
  }

  @Test func `a name that resolves to new addresses is tried only at those`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    _ = fixture.handle(.resolved(seed: 0, addresses(1...3), failure: nil))
    let new = contacts(fixture.handle(.resolved(seed: 0, addresses(4...6), failure: nil)))
    #expect(new.sorted() == addresses(4...6))
  }

  @Test func `while a look-up hangs the last known addresses are contacted`() {
    var fixture = NodeFixture { $0.seeds = ["service"] }
    fixture.advance(by: .milliseconds(10))
    _ = fixture.handle(.resolved(seed: 0, addresses(1...3), failure: nil))
    // The next one is requested at 100 ms and never gets a response; the one after at 300 ms.
    #expect(contacts(fixture.advance(by: .milliseconds(280))).isEmpty)
    #expect(contacts(fixture.advance(by: .milliseconds(20))).sorted() == addresses(1...3))
  }

  @Test func `a node is the first only if every address of its seed leads back to itself`() {
    for others in [0, 1] {
      var fixture = NodeFixture { $0.seeds = ["service"] }
      let own = addresses(1...40)
      let met = contacts(fixture.handle(.resolved(seed: 0, own + addresses(50...50).prefix(others), failure: nil)))
      #expect(met.count == 16)
      for _ in 0..<6 {
        for contact in fixture.handle(.resolved(seed: 0, [], failure: "no answer")).sent(.join)
        where contact.to != Peer(50).address {
          _ = fixture.handle(.received(Wire.encode(contact.message, cluster: NodeFixture.cluster), from: contact.to))
        }
      }
      fixture.advance(by: .seconds(3))
      #expect(fixture.status.state == .ready(others == 0 ? .first : .alone))
    }
  }
}
