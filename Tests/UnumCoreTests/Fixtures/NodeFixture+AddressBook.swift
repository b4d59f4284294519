// Steps that fill a node's address book: look-ups of seeds, and deaths of members.

import Testing

@testable import UnumCore

extension NodeFixture {
  /// Gives the node the addresses of a seed's name.
  @discardableResult
  mutating func finishLookUp(ofSeed seed: Int = 0, with addresses: [Address]) -> [Effect] {
    handle(.resolved(seed: seed, addresses, failure: nil))
  }

  /// Makes the peer stop responding, and advances the time until the node lists it as dead.
  mutating func crashAndAwaitDeath(of peer: Peer, within limit: Duration) throws {
    responding.removeAll { $0 == peer }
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
