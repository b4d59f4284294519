// Resolves a client's addresses to the nodes behind them. A name may stand for many, as that of a headless
// service does, and the HTTP client alone would always take the first that accepts a connection.

import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

/// Looks up the names among a client's addresses.
final class EndpointResolver: Sendable {
  /// How long an answer is used. Kubernetes' name server allows the same.
  private static let lifetime: TimeAmount = .seconds(5)
  /// How long to wait for the name server. After that, the previous answer is used.
  private static let lookupTimeout: TimeAmount = .seconds(2)

  let given: [Endpoint]
  private let connections: ConnectionPool
  private let loop: any EventLoop
  /// The last look-up of all addresses, with the nodes of each, and its result once that has come.
  private let last = NIOLockedValueBox<(nodes: EventLoopFuture<[[Endpoint]]>, began: NIODeadline)?>(nil)
  private let result = NIOLockedValueBox<(nodes: [Endpoint], until: NIODeadline)?>(nil)

  init(_ given: [Endpoint], connections: ConnectionPool, on loop: any EventLoop) {
    self.given = given
    self.connections = connections
    self.loop = loop
  }

  /// The same as ``nodes()``, without a turn of the event loop; nil if names have to be looked up first.
  var knownNodes: [Endpoint]? { result.withLockedValue { $0.flatMap { .now() < $0.until ? $0.nodes : nil } } }

  /// Every node, in the order of the addresses. It never fails: a name that does not resolve stays as it is.
  func nodes() -> EventLoopFuture<[Endpoint]> {
    let (lookup, began) = last.withLockedValue { last in
      if let last, .now() < last.began + Self.lifetime { return last }
      let nodes = (last?.nodes ?? loop.makeSucceededFuture(given.map { [$0] })).flatMap { [self] known in
        EventLoopFuture.whenAllSucceed(zip(given, known).map(nodes(at:known:)), on: loop)
      }
      last = (nodes, .now())
      return (nodes, .now())
    }
    return lookup.map { [result] groups in
      let nodes = Array(groups.joined())
      result.withLockedValue { $0 = (nodes, began + Self.lifetime) }
      return nodes
    }
  }

  private func nodes(at address: Endpoint, known: [Endpoint]) -> EventLoopFuture<[Endpoint]> {
    guard let host = address.hostToResolve, connections.resolves(host) else { return loop.makeSucceededFuture(known) }
    return lookUp(host).map { self.nodes(at: address, host: host, ips: $0, known: known) }.recover { _ in known }
  }

  private func nodes(at address: Endpoint, host: String, ips: [String], known: [Endpoint]) -> [Endpoint] {
    // One address of each family is one machine, such as localhost.
    let countOfIPv6 = ips.count { $0.contains(":") }
    guard countOfIPv6 > 1 || ips.count - countOfIPv6 > 1 else { return [address] }
    return ips.map { ip in
      known.first { $0.pin?.ip == ip } ?? address.pinned(to: ip, with: connections.pinning(host, to: ip))
    }
  }

  /// All addresses of a host, in random order, so that clients spread over the nodes.
  private func lookUp(_ host: String) -> EventLoopFuture<[String]> {
    let resolver = NIORandomizedDNSResolver(loop: loop)
    let result = loop.makePromise(of: [String].self)
    let timer = loop.scheduleTask(in: Self.lookupTimeout) {
      result.fail(ChannelError.connectTimeout(Self.lookupTimeout))
    }
    resolver.initiateAQuery(host: host, port: 0).and(resolver.initiateAAAAQuery(host: host, port: 0))
      .map { ipv4, ipv6 in (ipv4 + ipv6).compactMap(\.ipAddress) }
      .always { _ in timer.cancel() }
      .cascade(to: result)
    return result.futureResult
  }
}
