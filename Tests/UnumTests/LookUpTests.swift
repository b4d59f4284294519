// A start must not hang if its name server hangs.

import NIOCore
import NIOPosix
import TestHelpers
import Testing
import Unum
import UnumCore

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct LookUpTests {
  private let anyIPv4 = Address(ipv4: 0, port: 7000)
  private let loop = Loopback.group.next()
  private let seeds = (0..<100).map { "seed-\($0)" }

  /// Finds an address while the look-up of every name hangs.
  private func find(_ seeds: [String], within time: TimeAmount) async throws -> AdvertisedAddress {
    let hangingLookUp = loop.makePromise(of: [Address].self)
    defer { hangingLookUp.succeed([]) }
    return try await AdvertisedAddress.find(
      configured: nil, bound: anyIPv4, seeds: seeds, loop: loop, within: time
    ) { host, loop in
      if let numeric = Address(ip: host.host, port: host.port) { return loop.makeSucceededFuture([numeric]) }
      return hangingLookUp.futureResult
    }
  }

  @Test func `all look-ups share one timeout, and a seed that resolves is still used`() async throws {
    let results = Collected<AdvertisedAddress>()
    async let _ = results.add(find(seeds + ["127.0.0.1"], within: .seconds(2)))

    // One after another they would take 200 s, which is longer than this wait.
    let found = try await waitFor("all look-ups have timed out") { results.all.first }
    #expect(found.source == .route(seed: "127.0.0.1"))
  }

  @Test func `stopping a node that is starting does not wait for its name server`() async throws {
    let finding = Task { try await find(seeds, within: .longerThanAnyTest) }

    finding.cancel()
    // Without the cancellation, this would wait for the hanging look-ups.
    let found = try await finding.value
    #expect(found.address.port == anyIPv4.port)
  }
}
