// Moves a node to another address when its own has become useless.
//
// A detected address can go out of date: DHCP assigns a new one, the network comes up late, or a seed's name resolves
// only after the node has chosen the default route's address. A node that moves becomes a new member, and the others
// declare the old member dead. So a node moves only when its address is useless, and never just because there is a
// better one.
//
// The monitor polls. The kernel's change notifications (netlink) exist only on Linux, and would not tell us that
// members cannot reach the address.

import NIOCore
import NIOPosix
import UnumCore

struct AddressMonitor: Sendable {
  let current: AdvertisedAddress
  let resolver: NameResolver

  /// How often to check the address: about the time that others take to declare the old one dead. A check only reads
  /// the list of addresses, so an idle node stays idle.
  private static let interval: TimeAmount = .seconds(2)

  /// Schedules the next check, unless the operator has fixed the address.
  func checkLater(_ agent: Agent) {
    guard current.source != .configured, current.source != .bound else { return }
    agent.loop.scheduleTask(in: Self.interval) { [weak agent] in
      guard let agent, !agent.isLeaving else { return }
      // The kernel may block this call for seconds while it removes a container's network.
      let check = agent.threads.runIfActive(eventLoop: agent.loop) { prepareMove(for: agent) }
      check.whenSuccess { next in
        if let next { agent.move(from: current.address, to: next.address, because: next.reason) }
        AddressMonitor(current: next?.address ?? current, resolver: resolver).checkLater(agent)
      }
    }
  }

  /// Returns where to move, and why; nil if the node should stay, or if the addresses cannot be listed.
  private func prepareMove(for agent: Agent) -> (address: AdvertisedAddress, reason: MoveReason)? {
    guard let localAddresses = try? InterfaceAddress.all() else { return nil }
    let isRefused = agent.published.node.addressComplaint != nil
    guard let reason = AddressSelector.reasonToMove(from: current, on: localAddresses, isRefused: isRefused) else {
      return nil
    }
    let members = agent.read { $0.node?.lastSeen } ?? []
    let selector = AddressSelector(
      bound: agent.datagramAddress, port: current.address.port, scope: current.source.scope,
      seeds: Array(zip(agent.configuration.seeds, resolver.addresses.map(inPreferredOrder))),
      members: inPreferredOrder(members.map(\.address)))
    guard let next = selector.successor(of: current, on: localAddresses, route: SocketCalls.source) else { return nil }
    // Reload here, on the thread pool, because listing the addresses may block.
    agent.encryption.addressesChanged()
    return (next, reason)
  }

  /// Sorts addresses, with the node's current address family first. Name servers shuffle their responses, and our
  /// choice of address must not depend on that order.
  private func inPreferredOrder(_ addresses: [Address]) -> [Address] {
    let sameFamily = addresses.filter { $0.isIPv4 == current.address.isIPv4 }
    let otherFamily = addresses.filter { $0.isIPv4 != current.address.isIPv4 }
    return sameFamily.sorted() + otherFamily.sorted()
  }
}
