// Moves a running node to another address when the one that it detected turns out to be wrong.
//
// A detected address is a guess, and machines change: a new DHCP lease, a network that comes late, a seed whose name
// resolves only after the node has settled for the default route. A move makes the node a new member, and the others
// declare the old one dead. So it moves only when its address is useless, and never just because there is a better one.
// Rejected: the kernel's notices of changes (netlink), which exist only on Linux and do not say that members complain.

import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import UnumCore

/// Looks at the machine's addresses now and then, until the node stops.
struct AddressWatcher: Sendable {
  weak var agent: Agent?
  let resolver: NameResolver

  /// A look reads the list of addresses and nothing else, so an idle node stays idle. The others take about as long to
  /// declare the old address dead.
  private static let interval: TimeAmount = .seconds(2)

  /// Schedules the next look, unless the operator has fixed the address.
  func watch(_ current: AdvertisedAddress) {
    guard let loop = agent?.loop, current.source != .configured, current.source != .bound else { return }
    loop.scheduleTask(in: AddressWatcher.interval) {
      guard let agent, !agent.isLeaving else { return }
      // The kernel may hold back the list for seconds while it removes a container's network.
      agent.threads.runIfActive(eventLoop: loop) { look(from: current) }.whenSuccess { next in
        if let next { move(from: current.address, to: next.address, because: next.reason) }
        watch(next?.address ?? current)
      }
    }
  }

  /// Where to move, and why; nil to stay. If the system gives no list, that does not mean that the address is gone.
  private func look(from current: AdvertisedAddress) -> (address: AdvertisedAddress, reason: MoveReason)? {
    guard let agent, let machine = try? InterfaceAddress.all() else { return nil }
    let isRefused = if case .unreachable = agent.shown.readiness { true } else { false }
    guard let reason = AddressChoice.reasonToMove(from: current, on: machine, isRefused: isRefused) else { return nil }
    // Name servers shuffle their answers, and a node must not follow that. Its present family comes first.
    let rank = { (address: Address) in (address.isIPv4 == current.address.isIPv4 ? 0 : 1, address) }
    let inOrder = { (addresses: [Address]) in addresses.sorted { rank($0) < rank($1) } }
    let members = agent.core.withLockedValue { $0.node?.lastSeen } ?? []
    let choice = AddressChoice(
      bound: agent.datagramAddress, port: current.address.port, scope: current.source.scope,
      seeds: Array(zip(agent.configuration.seeds, resolver.addresses.map(inOrder))),
      members: inOrder(members.map(\.address)))
    guard let next = choice.successor(of: current, on: machine, route: Sockets.source) else { return nil }
    agent.seal.addressesChanged()
    return (next, reason)
  }

  private func move(from old: Address, to new: AdvertisedAddress, because reason: MoveReason) {
    guard let agent, !agent.isLeaving else { return }
    let identity = Identity(
      address: new.address, name: agent.configuration.name,
      httpPort: new.httpPort(of: agent.bindings.withLockedValue { $0.http }))
    agent.bindings.withLockedValue { $0.identity = identity }
    agent.eventLog.use(new)
    agent.log(LogLines.moved(from: old, to: new, because: reason))
    agent.handle(.moved(to: identity))
  }
}
