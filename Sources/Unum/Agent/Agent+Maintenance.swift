// A node's periodic tasks outside the protocol: logging dropped datagrams, and checking disk and address.

import Logging
import NIOCore
import SystemPackage
import UnumCore

extension Agent {
  /// Starts the periodic tasks. Each runs on the loop and schedules itself again. Call it on the loop.
  func beginMaintenance(at advertised: AdvertisedAddress, _ resolver: NameResolver) {
    logDrops(since: Counters(), lastRebinds: 0)
    checkDisk()
    logSuppressedValue()
    checkAlarms()
    AddressMonitor(current: advertised, resolver: resolver).checkLater(self)
  }

  /// Logs the datagrams and the log lines dropped since the last call, and whether the socket was bound again.
  private func logDrops(since last: Counters, lastRebinds: UInt64) {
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
      self?.logDrops(since: counters, lastRebinds: counts.rebinds)
    }
  }

  /// Checks that the disk still has the stamp and takes writes, and stores the members and the history.
  private func checkDisk() {
    guard let disk, !stopped.isOpen else { return }
    // Check even if nobody writes, because this node keeps telling others that its stamp is on disk.
    disk.check { [weak self] failure in self?.handle(.storeFailed(failure.description)) }
    storeMembers()
    // Do not write after the node has ended: `stop` then saves the history itself, and unlocks the directory.
    let hasEnded = read { $0.hasEnded }
    if !hasEnded {
      historyFile?.saveIfDue(currentHistory, at: .sinceBoot)
      disk.probe.startIfDue(at: .sinceBoot)
    }
    let interval = TimeAmount(configuration.given.diskCheckInterval)
    loop.assumeIsolated().scheduleTask(in: interval) { [weak self] in self?.checkDisk() }
  }

  /// How long after a change the members are stored, so that a burst of changes costs one write.
  private static let memberStoreDelay: TimeAmount = .milliseconds(100)

  /// Has the members stored after a change. A node that is killed needs them to find the others, if its seeds are gone.
  func storeMembersSoon() {
    guard disk != nil else { return }
    let wasScheduled = isMemberStoreScheduled.withLockedValue { exchange(&$0, with: true) }
    guard !wasScheduled else { return }
    loop.scheduleTask(in: Agent.memberStoreDelay) { [weak self] in
      self?.isMemberStoreScheduled.withLockedValue { $0 = false }
      self?.storeMembers()
    }
  }

  /// Stores the members and their names, unless the node has ended, and may have released the directory.
  func storeMembers() {
    guard let disk else { return }
    let lists = read { core in core.hasEnded ? nil : core.node.map { ($0.expectedMembers, $0.lastSeen) } }
    guard let (expected, lastSeen) = lists else { return }
    disk.storeNames(expected)
    disk.storeMembers(lastSeen)
  }

  /// Logs the last value of a burst, if the rate limit has suppressed its line.
  private func logSuppressedValue() {
    guard !stopped.isOpen else { return }
    log.writeUnloggedValue()
    loop.assumeIsolated().scheduleTask(in: .seconds(5)) { [weak self] in self?.logSuppressedValue() }
  }

  /// How often to log drops: at the report interval, or every minute if reports are turned off.
  private var summaryInterval: Duration {
    let interval = configuration.settings.reportInterval
    return interval > .zero ? interval : .seconds(60)
  }
}
