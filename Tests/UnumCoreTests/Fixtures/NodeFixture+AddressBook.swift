// The steps and queries that tests of the address book share.

import Testing

@testable import UnumCore

extension NodeFixture {
  /// Makes the peer stop responding, and advances the time until the node lists it as dead.
  mutating func crashAndAwaitDeath(of peer: Peer, within limit: Duration) throws {
    silence(peer)
    indirectlyReachable.removeAll { $0 == peer }
    let hasDied = advance(atMost: limit) { $0.member(peer)?.status == .dead }
    try #require(hasDied)
  }
}

extension Effect {
  /// Whether the node asks for the addresses of a seed.
  var isLookUp: Bool {
    guard case .resolve = self else { return false }
    return true
  }
}

extension [Effect] {
  var lookUpCount: Int { count(where: \.isLookUp) }
}
