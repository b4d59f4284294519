// Decides when a node may leave a working address for the one that a new route to its seeds selects.
//
// A route alone proves nothing. On a routed network, the route to a dead seed is withdrawn, and the default route takes
// over. So the route must be steady, and a seed must acknowledge a join that was sent over it. All such joins have one
// nonce, which each new route draws anew. No other datagram's ack can pass for theirs.
//
// Rejected: watching the core's joins. The core sends none to a seed that is an active member.

import UnumCore

struct RouteVerifier: Sendable {
  private struct Route {
    /// The address that the route selects.
    let address: Address
    let nonce = UInt64.random(in: 1...UInt64.max)
    /// How many checks in a row have found this route.
    var checkCount = 0
    var isAcknowledged = false
  }

  /// The hash of the cluster's name and voters.
  private let cluster: UInt64
  private var route: Route?

  /// Six checks span 10 s, in which a tunnel can set up its routes. More would keep a node outside it for longer.
  private static let requiredChecks = 6
  /// A seed sends no more bytes than it got, so a join needs padding. One more byte would make the join an
  /// introduction, which asks the seed to list us.
  private static let joinSize = Wire.introductionSize - 1
  /// How many members of a large cluster send a join to a missing seed in each check, on average. More would only add
  /// load at an address that probably does not answer.
  private static let joinsPerMissingSeed = 8

  init(cluster: UInt64) { self.cluster = cluster }

  var isVerified: Bool {
    guard let route else { return false }
    return route.isAcknowledged && route.checkCount >= Self.requiredChecks
  }

  /// Records the address that the routes to all seeds select in this check; nil if there is no such new address.
  mutating func record(_ address: Address?) {
    if address != route?.address { route = address.map { Route(address: $0) } }
    route?.checkCount += 1
  }

  /// The joins to send after a check; none once a seed has acknowledged one. They carry no stamp and no record.
  /// - Parameters:
  ///   - sender: the address that the node advertises now.
  ///   - seeds: the addresses whose routes the check has seen.
  ///   - peers: the other active members.
  func joins(from sender: Address, to seeds: [Address], among peers: Set<Address>) -> [(bytes: [UInt8], to: Address)] {
    guard let route, !route.isAcknowledged else { return [] }
    var join = Message(
      sender: Message.Sender(address: sender, incarnation: 1, isAuthoritative: false), stamp: .minimum, digest: 0,
      nonce: route.nonce, body: .join)
    join.paddedSize = Self.joinSize
    let bytes = Wire.encode(join, cluster: cluster)
    let contactsMissingSeeds = Int.random(in: 0...peers.count) < Self.joinsPerMissingSeed
    let targets = contactsMissingSeeds ? seeds : seeds.filter(peers.contains)
    return targets.map { (bytes, $0) }
  }

  /// Takes a decrypted datagram, and returns whether it belongs to one of the joins, and so is not for the core.
  mutating func consume(_ bytes: [UInt8]) -> Bool {
    guard let nonce = route?.nonce else { return false }
    guard let message = try? Wire.decode(bytes, cluster: cluster), message.nonce == nonce else { return false }
    // A load balancer may send our own join back to us, which proves nothing.
    if message.body == .ack { route?.isAcknowledged = true }
    return true
  }
}
