import NIOCore
import NIOPosix
import TestHelpers
import Testing
import Unum
import UnumCore

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ResolverTests {
  private typealias Results = Collected<(seed: Int, addresses: [Address], failure: String?)>

  private let loop = Loopback.group.next()

  private func make(_ seeds: [String], bound: Address = Address(ipv4: 0, port: 7000)) -> (NameResolver, Results) {
    let results = Results()
    let resolver = NameResolver(seeds: seeds, loop: loop, bound: bound) {
      results.add(($0, $1, $2))
    }
    return (resolver, results)
  }

  @Test(arguments: [
    ("10.0.0.1", "10.0.0.1:7946"), ("10.0.0.1:99", "10.0.0.1:99"), ("[fd00::1]:99", "[fd00::1]:99"),
    ("fd00::1", "[fd00::1]:7946"), ("::ffff:10.0.0.1", "10.0.0.1:7946"),
  ])
  func aNumericSeedIsItsOwnResult(seed: String, address: String) async throws {
    let (resolver, results) = make([seed], bound: Address(high: 0, low: 0, port: 7000))
    resolver.resolve(seed: 0)
    try await eventually("the look-up ends") { !results.all.isEmpty }
    #expect(results.all[0].addresses.map { $0.description } == [address])
    #expect(results.all[0].failure == nil)
  }

  @Test func aNameGivesItsAddressesWithTheSeedsPort() async throws {
    let (resolver, results) = make(["10.0.0.1", "localhost:4711"])
    resolver.resolve(seed: 1)
    try await eventually("the look-up ends") { !results.all.isEmpty }
    #expect(results.all[0].seed == 1)
    #expect(results.all[0].addresses.contains(Address(ipv4: 0x7F00_0001, port: 4711)))
    #expect(results.all[0].addresses.allSatisfy { $0.isIPv4 }, "the socket takes no IPv6")
  }

  @Test func aNameThatDoesNotExistFailsWithTheSystemsReason() async throws {
    let (resolver, results) = make(["no-such-host.invalid"])
    resolver.resolve(seed: 0)
    try await eventually("the look-up ends") { !results.all.isEmpty }
    #expect(results.all[0].addresses.isEmpty)
    #expect(results.all[0].failure?.isEmpty == false)
    #expect(resolver.failures == 1)
  }

  @Test func aSeedThatFailedIsLookedUpAgain() async throws {
    let (resolver, results) = make(["no-such-host.invalid"])
    for round in 1...2 {
      resolver.resolve(seed: 0)
      try await eventually("the look-up ends") { results.all.count == round }
    }
    #expect(resolver.failures == 2)
  }

  @Test(arguments: [("[fd00::1]:7946", "0.0.0.0"), ("10.0.0.1:7946", "fd00::2")])
  func aSeedOfTheOtherFamilyOnlyIsAFailureThatNamesTheCure(seed: String, bound: String) async throws {
    let (resolver, results) = make([seed], bound: try #require(Address(ip: bound, port: 7000)))
    resolver.resolve(seed: 0)
    try await eventually("the look-up ends") { !results.all.isEmpty }
    #expect(results.all[0].failure?.contains(seed) == true)
    #expect(results.all[0].failure?.contains("bind address [::]:7000") == true)
  }

  @Test func aSeedThatIsBeingLookedUpIsNotLookedUpTwice() async throws {
    let (resolver, results) = make(["localhost"])
    // No result can come in while its loop is blocked, so all of these are asked while the first is in progress.
    try await loop.submit { for _ in 0..<50 { resolver.resolve(seed: 0) } }.get()
    try await eventually("the look-up ends") { !results.all.isEmpty }
    resolver.resolve(seed: 0)
    try await eventually("it can be asked again") { results.all.count > 1 }
    #expect(results.all.count == 2)
  }
}
