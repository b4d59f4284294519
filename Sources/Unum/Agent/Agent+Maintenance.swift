// A node's periodic tasks outside the protocol: logging dropped datagrams, and checking disk and address.

import Logging
import NIOCore
import NIOPosix
import SystemPackage
import UnumCore

extension Agent {
  /// Starts the periodic tasks. Each runs on the loop and schedules itself again. Call it on the loop.
  func beginMaintenance(at advertised: AdvertisedAddress, _ resolver: NameResolver) {
    summarise(since: Counters(), 0)
    checkDisk()
    completeLog()
    checkAlarms()
    checkLater(advertised, resolver)
  }

  /// Logs the datagrams and the log lines dropped since the last call, and whether the socket was bound again.
  private func summarise(since last: Counters, _ lastRebinds: UInt64) {
    guard !stopped.isOpen else { return }
    let counters = read { $0.node?.counters } ?? Counters()
    let counts = datagrams.currentCounts
    if let line = LogFormatter.dropped(counters, since: last, over: summaryInterval) { log.write(line) }
    log.writeDroppedCounts()
    if counts.rebinds > lastRebinds {
      log.logger.warning(
        "The datagram socket was lost and bound again (since the start: \(counts.rebinds))",
        metadata: ["event": "socket_rebound"])
    }
    loop.assumeIsolated().scheduleTask(in: .microseconds(summaryInterval.microseconds)) { [weak self] in
      self?.summarise(since: counters, counts.rebinds)
    }
  }

  /// Checks that the disk still has the stamp, and stores the members' addresses there.
  private func checkDisk() {
    guard let disk, !stopped.isOpen else { return }
    // Check even if nobody writes, because this node keeps telling others that its stamp is on disk.
    disk.check { [weak self] in self?.handle(.storeFailed($0)) }
    disk.keep(read { $0.node?.lastSeen } ?? [])
    // After a crash, the stored list lacks the members that joined within this interval.
    loop.assumeIsolated().scheduleTask(in: .seconds(5)) { [weak self] in self?.checkDisk() }
  }

  /// Logs the last value of a burst.
  private func completeLog() {
    guard !stopped.isOpen else { return }
    log.writeUnloggedValue()
    loop.assumeIsolated().scheduleTask(in: .seconds(5)) { [weak self] in self?.completeLog() }
  }

  /// How often to log drops: at the report interval, or every minute if reports are turned off.
  private var summaryInterval: Duration {
    let interval = configuration.settings.reportInterval
    return interval > .zero ? interval : .seconds(60)
  }
}

// MARK: Moving to another address
//
// A detected address can go out of date: a new DHCP lease, a network that comes late, a seed whose name resolves only
// after the node has settled for the default route. A move makes the node a new member, and the others declare the old
// one dead. So a node moves only when its address is useless, and never just because there is a better one. It polls,
// because the kernel's notices (netlink) exist only on Linux and do not show that members cannot reach us.

extension Agent {
  /// How often to check the address: about the time that others take to declare the old one dead. A check only reads
  /// the list of addresses, so an idle node stays idle.
  private static let addressInterval: TimeAmount = .seconds(2)

  /// Schedules the next check, unless the operator has fixed the address.
  private func checkLater(_ current: AdvertisedAddress, _ resolver: NameResolver) {
    guard current.source != .configured, current.source != .bound else { return }
    loop.scheduleTask(in: Agent.addressInterval) { [weak self] in
      guard let self, !isLeaving else { return }
      // The kernel may block this call for seconds while it removes a container's network.
      threads.runIfActive(eventLoop: loop) { self.successor(of: current, resolver) }.whenSuccess { next in
        if let next { self.move(from: current.address, to: next.address, because: next.reason) }
        self.checkLater(next?.address ?? current, resolver)
      }
    }
  }

  /// Where to move, and why; nil to stay, also if the system fails to list its addresses.
  private func successor(of current: AdvertisedAddress, _ resolver: NameResolver)
    -> (address: AdvertisedAddress, reason: MoveReason)?
  {
    guard let machine = try? InterfaceAddress.all() else { return nil }
    let isRefused = if case .unreachable = published.readiness { true } else { false }
    guard let reason = AddressSelector.reasonToMove(from: current, on: machine, isRefused: isRefused) else {
      return nil
    }
    // Sort, because name servers shuffle their answers. The node's current address family comes first.
    let rank = { (address: Address) in (address.isIPv4 == current.address.isIPv4 ? 0 : 1, address) }
    let inOrder = { (addresses: [Address]) in addresses.sorted { rank($0) < rank($1) } }
    let members = read { $0.node?.lastSeen } ?? []
    let choice = AddressSelector(
      bound: datagramAddress, port: current.address.port, scope: current.source.scope,
      seeds: Array(zip(configuration.seeds, resolver.addresses.map(inOrder))), members: inOrder(members.map(\.address)))
    guard let next = choice.successor(of: current, on: machine, route: SocketCalls.source) else { return nil }
    encryption.addressesChanged()
    return (next, reason)
  }
}
