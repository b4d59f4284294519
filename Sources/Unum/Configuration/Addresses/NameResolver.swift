// Looks up the configured seeds when the node asks: all IPv4 and IPv6 addresses of each, off the event loops.
//
// Results are not cached, because nodes seldom ask, and seeds move. We do not use NIO's own resolver, because it gives
// only one address of each family. We need them all: in Docker Compose, or with a headless Kubernetes service, one name
// stands for all members.

import NIOConcurrencyHelpers
package import NIOCore
package import NIOPosix
import UnumSystem

package final class NameResolver: Sendable {
  /// Receives each result on the loop: the seed's number, and its addresses or why there are none.
  package typealias Receiver = @Sendable (_ seed: Int, _ addresses: [Address], _ failure: String?) -> Void

  private let seeds: [HostPort?]
  private let loop: any EventLoop
  private let threads: NIOThreadPool
  private let bound: Address
  private let receiver: Receiver
  private let state: NIOLockedValueBox<State>

  private struct State {
    var inFlight: [Bool]
    var addresses: [[Address]]
    var failures: UInt64 = 0
    var unresolved: [Int: String] = [:]
    var seedsInOtherFamily: Set<Int> = []
  }

  /// The limit for one name: as many addresses as a 64 KB response over TCP holds. The node gets them all and chooses
  /// which to contact, so the name server's ordering does not matter.
  private static let maximumAddresses = 4096

  /// Makes a resolver that leaves out the addresses to which a socket at `bound` cannot send.
  package init(
    seeds: [String], loop: any EventLoop, threads: NIOThreadPool = .singleton, bound: Address,
    receiver: @escaping Receiver
  ) {
    self.seeds = seeds.map { HostPort($0, defaultPort: DefaultPort.gossip) }
    self.loop = loop
    self.threads = threads
    self.bound = bound
    self.receiver = receiver
    state = NIOLockedValueBox(State(inFlight: seeds.map { _ in false }, addresses: seeds.map { _ in [] }))
  }

  /// How many look-ups gave no address.
  package var failures: UInt64 { state.withLockedValue { $0.failures } }

  /// Why each seed's last look-up gave no address, by seed number.
  package var unresolved: [Int: String] { state.withLockedValue { $0.unresolved } }

  /// The seeds whose last look-up gave only addresses of a family that the socket does not take.
  package var seedsInOtherFamily: Set<Int> { state.withLockedValue { $0.seedsInOtherFamily } }

  /// Each seed's addresses, from its last successful look-up.
  package var addresses: [[Address]] { state.withLockedValue { $0.addresses } }

  /// Looks up the seed, and later calls the receiver once. Does nothing while a look-up of the same seed is in
  /// progress, so that a resolver that hangs for half a minute cannot fill the thread pool with one name.
  package func resolve(seed: Int) {
    guard seeds.indices.contains(seed) else { return }
    guard let host = seeds[seed] else { return deliver(seed, .failure(LookupError("not a host or host:port"))) }
    if let numeric = Address(ip: host.host, port: host.port) { return deliver(seed, .success([numeric])) }
    let wasInFlight = state.withLockedValue { exchange(&$0.inFlight[seed], with: true) }
    guard !wasInFlight else { return }
    NameResolver.lookUp(host, on: loop, threads: threads).whenComplete { [self] result in
      state.withLockedValue { $0.inFlight[seed] = false }
      deliver(seed, result.mapError { $0 as? LookupError ?? LookupError("\($0)") })
    }
  }

  /// Calls the receiver, always from the loop and never from within `resolve`, so that the caller is not re-entered.
  private func deliver(_ seed: Int, _ result: Result<[Address], LookupError>) {
    loop.execute { [self] in
      recordFamily(of: seed, addresses: (try? result.get()) ?? [])
      switch result.flatMap(usable) {
      case .success(let addresses):
        state.withLockedValue {
          $0.unresolved[seed] = nil
          $0.addresses[seed] = addresses
        }
        receiver(seed, addresses, nil)
      case .failure(let failure):
        state.withLockedValue { state in
          state.failures += 1
          state.unresolved[seed] = failure.reason
        }
        receiver(seed, [], failure.reason)
      }
    }
  }

  private func recordFamily(of seed: Int, addresses: [Address]) {
    let destinations = addresses.filter(\.isValidDestination)
    let isInOtherFamily = !destinations.isEmpty && !destinations.contains(where: bound.canSend)
    state.withLockedValue { state in
      state.seedsInOtherFamily.remove(seed)
      if isInOtherFamily { state.seedsInOtherFamily.insert(seed) }
    }
  }

  private func usable(_ addresses: [Address]) -> Result<[Address], LookupError> {
    let usable = addresses.filter { bound.canSend(to: $0) && $0.isValidDestination }
    if usable.isEmpty, let other = addresses.first(where: \.isValidDestination) {
      let reason = "only to \(other.familyName), such as \(other), but this node is bound to \(bound)"
      return .failure(LookupError("\(reason): the bind address [::]:\(bound.port) takes both families"))
    }
    if usable.isEmpty, !addresses.isEmpty {
      return .failure(LookupError("no address that this socket can send to, only \(addresses[0])"))
    }
    return .success(Array(usable.prefix(NameResolver.maximumAddresses)))
  }

  /// Looks up all addresses of a host, in the system's order of preference. A numeric host is returned at once.
  package static func lookUp(_ host: HostPort, on loop: any EventLoop, threads: NIOThreadPool = .singleton)
    -> EventLoopFuture<[Address]>
  {
    if let numeric = Address(ip: host.host, port: host.port) { return loop.makeSucceededFuture([numeric]) }
    return threads.runIfActive(eventLoop: loop) {
      try NameLookup.addresses(of: host.host).compactMap { Address(ip: $0, port: host.port) }
    }
  }
}
