// Finds the address to advertise at the start. `AddressSelector` picks it, and the agent rechecks it periodically.
//
// A machine may have no address yet: after a power cut the servers are up before the router. A node that started then
// would give up waiting for its seeds, and serve a value that is not the cluster's. So the start waits for a while.

package import NIOCore
import NIOPosix
import ServiceLifecycle
import SystemPackage
import UnumText

extension AdvertisedAddress {
  package typealias LookUp = @Sendable (HostPort, any EventLoop) -> EventLoopFuture<[Address]>

  /// The timeout for looking up all seeds. If the name server is down, the node must still start before its supervisor
  /// kills it for being slow. Name servers in the same network respond in milliseconds, or after one retry.
  package static let lookupTimeout: TimeAmount = .seconds(2)

  /// How long to wait for an address that leads to seeds on other machines. A longer wait would cover slower routers.
  /// But it would also delay the local clients of a machine that never gets an address, and systemd aborts a start
  /// after 90 s.
  package static let networkTimeout: Duration = .seconds(30)

  /// Checks the configured address, or finds one at which the bound socket can be reached. All waiting ends at once if
  /// the task is cancelled or a graceful shutdown begins.
  /// - Parameter onWait: called before waiting for the machine's first address.
  package static func find(
    configured: ConfiguredAddress?, bound: Address, seeds: [String], loop: any EventLoop,
    within time: TimeAmount = lookupTimeout, lookUp: LookUp = { NameResolver.lookUp($0, on: $1) },
    onWait: () -> Void = {}
  ) async throws -> AdvertisedAddress {
    // Looks up the seeds. Port 0 stands for the bound port.
    func makeSelector(_ scope: InterfaceFilter? = nil, port: UInt16 = 0) async -> AddressSelector {
      let lookUps = seeds.map { seed -> EventLoopFuture<[Address]> in
        guard let host = HostPort(seed, defaultPort: DefaultPort.gossip) else { return loop.makeSucceededFuture([]) }
        return lookUp(host, loop)
      }
      let found = await results(of: lookUps, loop: loop, within: time)
      let advertisedPort = port == 0 ? bound.port : port
      return AddressSelector(bound: bound, port: advertisedPort, scope: scope, seeds: Array(zip(seeds, found)))
    }
    func bestAddress(in scope: InterfaceFilter, port: UInt16) async throws -> AdvertisedAddress {
      if let found = best(await makeSelector(scope, port: port)) { return found }
      // List only a few addresses: a container host has hundreds, and the error must fit in one line.
      let others = interfaceAddresses.filter { !$0.address.isLoopback }.prefix(8)
      throw StartError.nothingToAdvertise(
        in: scope.description, bound: bound,
        others: others.map { "\($0.address.host) on \(UntrustedText.host($0.interface))" })
    }
    switch configured {
    case .literal(let address): return try checked(address, bound: bound)
    case .network(let network, let port): return try await bestAddress(in: .network(network), port: port)
    case .name(let name) where interfaceAddresses.contains(where: { $0.interface == name.host }):
      return try await bestAddress(in: .interface(name.host), port: name.port)
    case .name(let name):
      let found = await results(of: [lookUp(name, loop)], loop: loop, within: max(time, ownNameTimeout))
      let resolved = try address(of: name, among: Array(found.joined()), bound: bound)
      return try checked(resolved, bound: bound)
    case nil:
      guard bound.isUnspecified else { return AdvertisedAddress(address: bound, source: .bound) }
      var selector = await makeSelector()
      if selector.isPremature(best(selector)) {
        onWait()
        await waitForNetwork(selector)
        // The name server may be available now.
        selector = await makeSelector()
      }
      return best(selector) ?? AdvertisedAddress(address: .ipv4Loopback(port: bound.port), source: .loopback)
    }
  }

  /// The timeout for looking up the advertised host name. The node cannot start without the result, so we allow the
  /// system's resolver two retries.
  private static let ownNameTimeout: TimeAmount = .seconds(15)

  private static var interfaceAddresses: [InterfaceAddress] { (try? InterfaceAddress.all()) ?? [] }

  private static func best(_ selector: AddressSelector) -> AdvertisedAddress? {
    selector.best(of: interfaceAddresses, route: SocketCalls.source)
  }

  private static func checked(_ configured: Address, bound: Address) throws(StartError) -> AdvertisedAddress {
    var address = configured
    if address.port == 0 { address = address.with(port: bound.port) }
    guard address.isValidDestination else { throw .notReachable(address) }
    guard bound.canSend(to: address) else { throw .otherFamily(advertised: address, bound: bound) }
    return AdvertisedAddress(address: address, source: .configured)
  }

  /// Picks one of a host name's addresses, preferably an address of this machine. Any other presumably belongs to a
  /// gateway that forwards to us.
  private static func address(of name: HostPort, among resolved: [Address], bound: Address) throws(StartError)
    -> Address
  {
    let candidates = resolved.filter { !$0.isLoopback || name.host == "localhost" }
    let usable = candidates.filter(bound.canSend)
    let localAddresses = interfaceAddresses.map(\.address)
    if let local = usable.first(where: { localAddresses.contains($0.with(port: 0)) }) { return local }
    // An address of the wrong family is returned too, so that `checked` can explain the problem.
    if let address = usable.first ?? candidates.first { return address }
    guard let loopback = resolved.first else { throw .unknownName(name.host, reason: "it does not resolve") }
    throw .unknownName(name.host, reason: "it resolves to \(loopback.host), which only this machine reaches")
  }

  /// Returns when the machine has a usable address, or when the time is up.
  private static func waitForNetwork(_ selector: AddressSelector) async {
    let deadline = ContinuousClock.now + networkTimeout
    try? await cancelWhenGracefulShutdown {
      // A delay of half a second goes unnoticed, and a check takes only a few system calls.
      while .now < deadline, selector.isPremature(best(selector)) { try await Task.sleep(for: .milliseconds(500)) }
    }
  }

  /// The result of each look-up; empty for a look-up that is not done in time.
  private static func results(
    of lookUps: [EventLoopFuture<[Address]>], loop: any EventLoop, within time: TimeAmount
  ) async -> [[Address]] {
    // Each look-up races with `giveUp` to complete its promise. NIO ignores whichever comes second.
    let promises = lookUps.map { _ in loop.makePromise(of: [Address].self) }
    let giveUp: @Sendable () -> Void = { for promise in promises { promise.succeed([]) } }
    for (lookUp, promise) in zip(lookUps, promises) { promise.completeWith(lookUp) }
    let timeout = loop.scheduleTask(in: time, giveUp)
    defer { timeout.cancel() }
    return await withTaskCancellationOrGracefulShutdownHandler {
      var found: [[Address]] = []
      for promise in promises {
        let addresses = try? await promise.futureResult.get()
        found.append(addresses ?? [])
      }
      return found
    } onCancelOrGracefulShutdown: {
      giveUp()
    }
  }
}
