// The addresses that a port serves while it has no secret, as in Redis's protected mode. Otherwise a node on a host
// with a public address would let the whole internet read, write and join.
//
// This file has the networks: private ones, those that the operator trusts, and the machine's own subnets. The hosts of
// seeds and members are nearby too (see `Node.knowsHost`).
//
// Rejected: listening on loopback by default, where no container could be reached.

import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import UnumCore

final class NearbyAddresses: Sendable {
  private struct State {
    var ownSubnets: [Subnet] = []
    /// The last listing of `ownSubnets`, and until when it is fresh.
    var listing: (done: EventLoopFuture<Void>, expiry: Instant)?
    /// The refusals that have been logged in the present interval.
    var logged: [Refusal] = []
    var intervalEnd = Instant(microseconds: 0)
  }

  struct Refusal: Equatable {
    let host: Address
    let isOfDatagram: Bool
  }

  /// Whether everybody is nearby, even a client whose address is unknown.
  let trustsAnybody: Bool
  private let networks: [Subnet]
  private let loop: any EventLoop
  private let threads: NIOThreadPool
  private let state = NIOLockedValueBox(State())

  /// The word that trusts all addresses.
  static let anybody = "any"
  /// Loopback, private (RFC 1918), shared (RFC 6598), link-local and reserved addresses, which some clusters give to
  /// pods; and their kin in IPv6. The internet routes none of them.
  private static let privateNetworks = [
    "127.0.0.0/8", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16", "240.0.0.0/4",
    "::1", "fc00::/7", "fe80::/10",
  ]
  /// How long a listing of the machine's subnets is fresh, so that strangers cause at most one a second.
  private static let listingLifetime: Duration = .seconds(1)
  /// A host is logged once in this interval, and only so many hosts are. Scanners would fill the log otherwise.
  private static let logInterval: Duration = .seconds(60)
  private static let maximumLogged = 8

  /// Takes `NodeConfiguration.trustedNetworks`, whose invalid entries keep the node from starting.
  init(trusting trusted: [String], loop: any EventLoop, threads: NIOThreadPool) {
    trustsAnybody = trusted.contains(Self.anybody)
    networks = (Self.privateNetworks + trusted).compactMap(Subnet.init(text:))
    self.loop = loop
    self.threads = threads
  }

  /// Whether the address is nearby. Never blocks, so a subnet that the machine has just gained may be missing.
  func contains(_ address: Address, isKnownHost: () -> Bool) -> Bool {
    if trustsAnybody || networks.contains(where: { $0.contains(address) }) || isKnownHost() { return true }
    _ = listOwnSubnets()
    return state.withLockedValue { state in state.ownSubnets.contains { $0.contains(address) } }
  }

  /// Lists the machine's subnets on the thread pool, unless the last listing is fresh. An error keeps the old ones.
  func listOwnSubnets() -> EventLoopFuture<Void> {
    let now = Instant.sinceBoot
    return state.withLockedValue { state in
      if let listing = state.listing, now < listing.expiry { return listing.done }
      let done = threads.runIfActive(eventLoop: loop) { [self] in
        let subnets = try InterfaceAddress.all().compactMap(\.subnet)
        self.state.withLockedValue { $0.ownSubnets = subnets }
      }
      state.listing = (done, now + Self.listingLifetime)
      return done
    }
  }

  /// Whether to log this refusal. If so, it counts as logged.
  func takeLogTurn(for refusal: Refusal, at now: Instant) -> Bool {
    state.withLockedValue { state in
      if state.intervalEnd <= now {
        state.logged = []
        state.intervalEnd = now + Self.logInterval
      }
      guard state.logged.count < Self.maximumLogged, !state.logged.contains(refusal) else { return false }
      state.logged.append(refusal)
      return true
    }
  }
}

extension Subnet {
  /// Parses a network, or a single IP address.
  init?(text: String) {
    let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
    guard let base = Address(ip: parts[0], port: 0) else { return nil }
    guard let length = parts.count == 1 ? base.bitWidth : Int(parts[1]) else { return nil }
    self.init(base, length: length)
  }
}
