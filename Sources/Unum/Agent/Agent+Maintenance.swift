// A running node's periodic tasks outside the protocol: it logs dropped and refused datagrams, and checks its disk and its address.

import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import SystemPackage
import UnumCore

extension Agent {
  /// Runs on the loop.
  func beginMaintenance(at advertised: AdvertisedAddress, _ resolver: NameResolver) {
    summarise(since: Counters(), 0)
    checkDisk()
    checkSending(quietUntil: .now)
    checkLater(advertised, resolver)
  }

  /// Logs what was dropped since the last call in one line, and schedules itself again. Runs on the loop.
  private func summarise(since last: Counters, _ lastRebinds: UInt64) {
    guard !stopped.isOpen else { return }
    let counters = core.withLockedValue { $0.node?.counters } ?? Counters()
    let counts = datagrams.currentCounts
    if let line = LogText.dropped(counters, since: last, over: summaryInterval) { log.write(line) }
    if counts.rebinds > lastRebinds {
      log.logger.warning(
        "The datagram socket was lost and bound again (since the start: \(counts.rebinds))",
        metadata: ["event": "socket_rebound"])
    }
    loop.assumeIsolated().scheduleTask(in: .microseconds(summaryInterval.microseconds)) { [weak self] in
      self?.summarise(since: counters, counts.rebinds)
    }
  }

  /// Checks that the disk still has the stamp, stores the members' addresses there, and schedules itself again. Runs on
  /// the loop.
  private func checkDisk() {
    guard let disk, !stopped.isOpen else { return }
    // Even if nobody writes, this node keeps telling others that its stamp is on disk.
    disk.check { [weak self] in self?.handle(.storeFailed($0)) }
    disk.keep(core.withLockedValue { $0.node?.lastSeen } ?? [])
    // A crash loses the members that joined since then.
    loop.assumeIsolated().scheduleTask(in: .seconds(5)) { [weak self] in self?.checkDisk() }
  }

  /// Says that this machine has refused to send a datagram in the last ten seconds, as a clause; nil if it has not. A
  /// node that has met nobody asks its seeds more often than that.
  var sendingProblem: String? {
    guard let refusal = datagrams.currentCounts.lastRefusal, .now - refusal.time < .seconds(10) else { return nil }
    return "this machine refuses to send datagrams to \(refusal.target) (\(refusal.error)); check its firewall and "
      + "routes, and the address that the node binds"
  }

  /// Logs that problem, every ten minutes while it lasts, and schedules itself again. Runs on the loop.
  private func checkSending(quietUntil: ContinuousClock.Instant) {
    guard !stopped.isOpen else { return }
    let problem = quietUntil <= .now ? sendingProblem : nil
    if let problem { log.write(LogLine(.warning, "Cannot gossip: \(problem)").event("send_refused")) }
    loop.assumeIsolated().scheduleTask(in: .seconds(5)) { [weak self] in
      self?.checkSending(quietUntil: problem == nil ? quietUntil : .now + .seconds(600))
    }
  }

  /// The interval of the other periodic lines, or a minute if those are turned off.
  private var summaryInterval: Duration {
    let interval = configuration.settings.reportInterval
    return interval > .zero ? interval : .seconds(60)
  }
}

// MARK: Moving to another address
//
// A detected address is a guess, and machines change: a new DHCP lease, a network that comes late, a seed whose name
// resolves only after the node has settled for the default route. A move makes the node a new member, and the others
// declare the old one dead. So it moves only when its address is useless, and never just because there is a better one.
// Rejected: the kernel's notices of changes (netlink), which exist only on Linux and do not show that members cannot
// reach us.

extension Agent {
  /// A check reads the list of addresses and nothing else, so an idle node stays idle. The others take about as long to
  /// declare the old address dead.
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

  /// Where to move, and why; nil to stay. If the system gives no list, that does not mean that the address is gone.
  private func successor(of current: AdvertisedAddress, _ resolver: NameResolver)
    -> (address: AdvertisedAddress, reason: MoveReason)?
  {
    guard let machine = try? InterfaceAddress.all() else { return nil }
    let isRefused = if case .unreachable = published.readiness { true } else { false }
    guard let reason = AddressSelector.reasonToMove(from: current, on: machine, isRefused: isRefused) else {
      return nil
    }
    // Name servers shuffle their answers, and a node must not follow that. Its present family comes first.
    let rank = { (address: Address) in (address.isIPv4 == current.address.isIPv4 ? 0 : 1, address) }
    let inOrder = { (addresses: [Address]) in addresses.sorted { rank($0) < rank($1) } }
    let members = core.withLockedValue { $0.node?.lastSeen } ?? []
    let choice = AddressSelector(
      bound: datagramAddress, port: current.address.port, scope: current.source.scope,
      seeds: Array(zip(configuration.seeds, resolver.addresses.map(inOrder))), members: inOrder(members.map(\.address)))
    guard let next = choice.successor(of: current, on: machine, route: SocketCalls.source) else { return nil }
    encryption.addressesChanged()
    return (next, reason)
  }

  private func move(from old: Address, to new: AdvertisedAddress, because reason: MoveReason) {
    guard !isLeaving else { return }
    let identity = Identity(
      address: new.address, name: configuration.name, httpPort: new.httpPort(of: bindings.withLockedValue { $0.http }))
    bindings.withLockedValue { $0.identity = identity }
    log.use(new)
    log.write(LogText.moved(from: old, to: new, because: reason))
    handle(.moved(to: identity))
  }
}
