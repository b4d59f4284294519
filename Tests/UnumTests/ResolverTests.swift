// How seeds are resolved to addresses, with the system's resolver.
//
// `resolve(seed:)` takes an index into the list of seeds. A seed without a port gets the default, 7946.

import NIOCore
import NIOPosix
import TestHelpers
import Testing
import Unum
import UnumCore

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ResolverTests {
  private struct LookUp {
    let seed: Int
    let addresses: [Address]
    let failure: String?
  }

  private let loop = Loopback.group.next()
  private let results = Collected<LookUp>()

  private func makeResolver(seeds: [String], bound: String = "0.0.0.0") -> NameResolver {
    NameResolver(seeds: seeds, loop: loop, bound: Address(ip: bound, port: 7000)!) { seed, addresses, failure in
      results.add(LookUp(seed: seed, addresses: addresses, failure: failure))
    }
  }

  private func firstResult() async throws -> LookUp {
    try await waitFor("the look-up ends") { results.all.first }
  }

  @Test(arguments: [
    ("10.0.0.1", "10.0.0.1:7946"),
    ("10.0.0.1:99", "10.0.0.1:99"),
    ("[fd00::1]:99", "[fd00::1]:99"),
    ("fd00::1", "[fd00::1]:7946"),
    ("::ffff:10.0.0.1", "10.0.0.1:7946"),
  ])
  func `a numeric seed resolves to itself`(seed: String, address: String) async throws {
    let resolver = makeResolver(seeds: [seed], bound: "::")

    resolver.resolve(seed: 0)

    let result = try await firstResult()
    #expect(result.addresses.map { $0.description } == [address])
    #expect(result.failure == nil)
  }

  @Test func `a name resolves to its addresses, with the seed's port`() async throws {
    let resolver = makeResolver(seeds: ["10.0.0.1", "localhost:4711"])

    resolver.resolve(seed: 1)

    let result = try await firstResult()
    #expect(result.seed == 1)
    #expect(result.addresses.contains(Address(ipv4: 0x7F00_0001, port: 4711)))
    #expect(result.addresses.allSatisfy { $0.isIPv4 }, "the socket takes no IPv6")
  }

  @Test func `a name that does not exist fails with the system's reason`() async throws {
    let resolver = makeResolver(seeds: ["no-such-host.invalid"])

    resolver.resolve(seed: 0)

    let result = try await firstResult()
    #expect(result.addresses.isEmpty)
    #expect(result.failure?.isEmpty == false)
    #expect(resolver.failures == 1)
  }

  @Test func `a seed that failed is looked up again`() async throws {
    let resolver = makeResolver(seeds: ["no-such-host.invalid"])

    for round in 1...2 {
      resolver.resolve(seed: 0)
      try await eventually("the look-up ends") { results.all.count == round }
    }

    #expect(resolver.failures == 2)
  }

  @Test(arguments: [("[fd00::1]:7946", "0.0.0.0"), ("10.0.0.1:7946", "fd00::2")])
  func `a seed of the other address family fails, with advice on the bind address`(seed: String, bound: String)
    async throws
  {
    let resolver = makeResolver(seeds: [seed], bound: bound)

    resolver.resolve(seed: 0)

    let result = try await firstResult()
    #expect(result.failure?.contains(seed) == true)
    #expect(result.failure?.contains("bind address [::]:7000") == true)
    #expect(resolver.seedsInOtherFamily == [0])
  }

  @Test func `a seed that is being looked up is not looked up twice`() async throws {
    let resolver = makeResolver(seeds: ["localhost"])

    // No result arrives while this task occupies the loop, so all 50 calls overlap the first look-up.
    try await loop.submit { for _ in 0..<50 { resolver.resolve(seed: 0) } }.get()
    try await eventually("the look-up ends") { !results.all.isEmpty }
    resolver.resolve(seed: 0)
    try await eventually("the second look-up ends") { results.all.count > 1 }

    #expect(results.all.count == 2)
  }
}
