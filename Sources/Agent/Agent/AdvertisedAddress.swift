// Finds the address at which peers reach this node, if none was configured.
//
// A machine has many addresses, and only the routing table knows which of them others can reach. Connecting a UDP
// socket asks that table, and sends nothing. The route to the first seed is the best evidence, because that is where
// the cluster is. Rejected: the host name's address (on many systems 127.0.1.1) and the first interface as first choice
// (often a container bridge).
//
// A machine may also have no address yet: after a power cut the servers are up before the router. A node that settled
// for loopback then would stay alone, because it keeps its address for as long as it runs. So it waits for a while.
// Rejected: a new address for a running node, which all others would take for a new member while they declare the old
// one dead.

package import Gossip
package import NIOCore
import NIOPosix
import ServiceLifecycle

/// An address, and how it was found.
package struct AdvertisedAddress: Equatable, Sendable {
  package var address: Address
  package var source: Source

  package init(address: Address, source: Source) {
    self.address = address
    self.source = source
  }

  /// Where the address comes from; the best source first.
  package enum Source: Equatable, Sendable {
    case configured
    /// The socket is bound to this address, and sends from no other.
    case bound
    case route(seed: String)
    case defaultRoute
    case interface(String)
    /// There is only loopback: a cluster on one machine.
    case loopback

    /// The source in words, for the log.
    package var words: String {
      switch self {
      case .configured: "as configured"
      case .bound: "the bound address"
      case .route(let seed): "the address used towards seed \(ForeignText.host(seed))"
      case .defaultRoute: "the default route's address"
      case .interface(let name): "the address of \(ForeignText.host(name))"
      case .loopback: "loopback, as there is no other"
      }
    }
  }

  /// The port at which other nodes reach an HTTP socket with this address; 0 if they cannot. A socket bound to loopback
  /// serves only its own machine: if others knew its port, they would be refused, or reach another process on their own
  /// machine. A port mapping may lead to a socket on any other address.
  package func httpPort(of bound: Address) -> UInt16 { bound.isLoopback && !address.isLoopback ? 0 : bound.port }

  /// How to turn a host into addresses.
  package typealias LookUp = @Sendable (HostPort, any EventLoop) -> EventLoopFuture<[Address]>

  /// How long all seeds' names together may take. A node must start without its name server, and its supervisor must
  /// not kill it for being slow. Name servers in the same network answer in milliseconds, or after one retry.
  package static let lookUpTime: TimeAmount = .seconds(2)

  /// How long to wait for the machine's first address, if seeds are on other machines. A longer wait would cover slower
  /// routers, but a machine that never gets an address still has local clients, and systemd aborts a start after 90 s.
  package static let networkTime: Duration = .seconds(30)

  /// Checks the configured address, or finds one at which the bound socket can be reached.
  ///
  /// All waiting ends at once if the task is cancelled or a graceful shutdown begins.
  /// - Parameters:
  ///   - time: for all look-ups together.
  ///   - onWait: called if it has to wait for the machine's first address.
  package static func find(
    configured: Address?, bound: Address, seeds: [String], loop: any EventLoop, within time: TimeAmount = lookUpTime,
    lookUp: LookUp = { NameResolver.lookUp($0, on: $1) }, onWait: () -> Void = {}
  ) async throws -> AdvertisedAddress {
    if let configured {
      let address = configured.port == 0 ? configured.with(port: bound.port) : configured
      guard address.isReachable else { throw StartError.notReachable(address) }
      guard bound.isDualStack || address.isIPv4 == bound.isIPv4 else {
        throw StartError.otherFamily(advertised: address, bound: bound)
      }
      return AdvertisedAddress(address: address, source: .configured)
    }
    guard bound.isUnspecified else { return AdvertisedAddress(address: bound, source: .bound) }
    let hosts = seeds.compactMap { seed in
      HostPort(seed, defaultPort: DefaultPort.gossip).map { (seed: seed, host: $0) }
    }
    var found = await addresses(hosts.map { lookUp($0.host, loop) }, loop: loop, within: time)
    if let address = await onRoute(to: zip(hosts, found), bound: bound, loop: loop) { return address }
    let own = await ownAddress(bound: bound, loop: loop)
    // A name that does not resolve may well be another machine's: without a network none does.
    let hasOthers = found.contains { $0.isEmpty || !$0.allSatisfy(\.isLoopback) }
    guard own.source == .loopback, hasOthers else { return own }
    onWait()
    guard let first = await firstAddress(bound: bound, loop: loop) else { return own }
    // Routes and the name server are available now that the network is up.
    found = await addresses(hosts.map { lookUp($0.host, loop) }, loop: loop, within: time)
    return await onRoute(to: zip(hosts, found), bound: bound, loop: loop) ?? first
  }

  /// Our address on the route to the first seed that has one.
  private static func onRoute(
    to seeds: some Sequence<((seed: String, host: HostPort), [Address])>, bound: Address, loop: any EventLoop
  ) async -> AdvertisedAddress? {
    for (host, addresses) in seeds {
      if let address = await towards(host.host, addresses, bound: bound, loop: loop) {
        return AdvertisedAddress(address: address, source: .route(seed: host.seed))
      }
    }
    return nil
  }

  /// The first address of this machine that is not loopback; nil if none comes in time.
  private static func firstAddress(bound: Address, loop: any EventLoop) async -> AdvertisedAddress? {
    let deadline = ContinuousClock.now + networkTime
    return try? await cancelWhenGracefulShutdown {
      while .now < deadline {
        // Nobody notices half a second, and a check takes only a few system calls.
        try await Task.sleep(for: .milliseconds(500))
        let own = await ownAddress(bound: bound, loop: loop)
        if own.source != .loopback { return own }
      }
      return nil
    }
  }

  /// The best address that can be found without seeds.
  private static func ownAddress(bound: Address, loop: any EventLoop) async -> AdvertisedAddress {
    for witness in [Address(ipv4: 0xCB00_7101, port: 9), Address(high: 0x2001_0DB8_0000_0000, low: 1, port: 9)]
    where bound.canSend(to: witness) {
      // 203.0.113.1 and 2001:db8::1 are for documentation (RFC 5737, RFC 3849): only the default route leads there.
      guard let local = await localAddress(towards: witness, loop: loop), !local.isLoopback else { continue }
      return AdvertisedAddress(address: local.with(port: bound.port), source: .defaultRoute)
    }
    return firstInterface(bound: bound)
  }

  /// The result of each look-up; empty for a look-up that is not done in time.
  private static func addresses(
    _ lookUps: [EventLoopFuture<[Address]>], loop: any EventLoop, within time: TimeAmount
  ) async -> [[Address]] {
    // A promise may be completed twice; the second time does nothing.
    let promises = lookUps.map { _ in loop.makePromise(of: [Address].self) }
    let giveUp: @Sendable () -> Void = { for promise in promises { promise.succeed([]) } }
    for (lookUp, promise) in zip(lookUps, promises) { promise.completeWith(lookUp) }
    let bound = loop.scheduleTask(in: time, giveUp)
    defer { bound.cancel() }
    return await withTaskCancellationOrGracefulShutdownHandler {
      var found: [[Address]] = []
      for promise in promises { found.append((try? await promise.futureResult.get()) ?? []) }
      return found
    } onCancelOrGracefulShutdown: {
      giveUp()
    }
  }

  /// Our address on the route to a seed with these addresses.
  private static func towards(
    _ host: HostPort, _ addresses: [Address], bound: Address, loop: any EventLoop
  ) async -> Address? {
    let isNumeric = Address(ip: host.host, port: host.port) != nil
    for address in addresses where bound.canSend(to: address) {
      guard let local = await localAddress(towards: address, loop: loop) else { continue }
      // Many systems list their own name as a loopback address. If all nodes share a list of seeds, it names us too,
      // but that is no reason to advertise an address that only we can reach. Loopback must be explicit.
      guard !local.isLoopback || isNumeric || host.host == "localhost" else { continue }
      return local.with(port: bound.port)
    }
    return nil
  }

  /// The address from which a datagram to `target` would be sent. Nothing is sent.
  private static func localAddress(towards target: Address, loop: any EventLoop) async -> Address? {
    guard let socket = try? SocketAddress(target) else { return nil }
    guard let channel = try? await DatagramBootstrap(group: loop).connect(to: socket).get() else { return nil }
    let local = channel.localAddress.flatMap { Address($0) }
    _ = try? await channel.close()
    return local.flatMap { $0.with(port: 1).isReachable ? $0 : nil }
  }

  private static func firstInterface(bound: Address) -> AdvertisedAddress {
    let devices = (try? System.enumerateDevices()) ?? []
    for device in devices {
      guard let address = device.address.flatMap({ Address($0) })?.with(port: bound.port) else { continue }
      guard address.isReachable, !address.isLoopback, !address.isLinkLocal, bound.canSend(to: address) else { continue }
      return AdvertisedAddress(address: address, source: .interface(device.name))
    }
    return AdvertisedAddress(address: Address(ipv4: 0x7F00_0001, port: bound.port), source: .loopback)
  }
}

extension Address {
  /// Whether a socket bound to this address can send to that one.
  fileprivate func canSend(to target: Address) -> Bool { isDualStack || isIPv4 == target.isIPv4 }

  /// 169.254.0.0/16 or fe80::/10, which are useful only together with an interface's name.
  fileprivate var isLinkLocal: Bool { isIPv4 ? (low >> 16) & 0xFFFF == 0xA9FE : high >> 54 == 0xFE80 >> 6 }
}
