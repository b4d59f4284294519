// Waits until the lock is free, and takes it.
//
// A watch reports a release within milliseconds, but is only a hint: the nodes that it follows may be cut off.
// So the waiter also polls the voters, whose answer is authoritative.

import NIOConcurrencyHelpers
import UnumClient

final class LockWaiter: Sendable {
  /// The longest time between polls of the voters. A free lock is then taken within 15 s, even if a connection hangs.
  private static let pollInterval: Duration = .seconds(5)
  /// The time after which a silent node is asked again.
  private static let readRound: Duration = .seconds(3)
  /// How long a node waits for the voters. On disks that sync for seconds, a read may need two syncs.
  private static let readTimeout: Duration = .seconds(8)

  private let client: ClusterClient
  private let lease: Lease
  private let waits: Bool
  private let isQuiet: Bool
  private let isClusterStated: Bool
  private let obstacle = NIOLockedValueBox<Obstacle?>(nil)
  private let backoff = NIOLockedValueBox(ContentionBackoff())
  /// The last stamp that the watch has reported.
  private let latestHint = NIOLockedValueBox<Stamp?>(nil)

  /// A value that is not a free lock.
  private enum Obstacle: Equatable {
    case holder
    case valueWithoutTimer(Int64)
    case timer(then: Int64)
  }

  init(for lease: Lease, with client: ClusterClient, waits: Bool, isQuiet: Bool) {
    self.client = client
    self.lease = lease
    self.waits = waits
    self.isQuiet = isQuiet
    isClusterStated = client.cluster != nil
  }

  /// Takes the lock, and returns the fencing token. Always release the lease afterwards.
  /// - Returns: nil if the time is up, or if the lock is not free and `waits` is false. The reason has been printed.
  func acquire(within limit: Duration?) async throws -> UInt64? {
    // The limit of `--no-wait` applies to the nodes. The first DNS lookup has its own timeout.
    if !waits { try await client.chooseCluster() }
    let deadline = limit.map { ContinuousClock.now + $0 }
    let token = try await Task.withTimeout(limit) { try await self.contend() } ?? nil
    if let token, deadline.map({ .now < $0 }) ?? true { return token }
    let obstacle = obstacle.withLockedValue { $0 }
    if obstacle == nil { Terminal.printError("the voters, or the name servers, have not answered") }
    guard obstacle != .holder || !isQuiet else { return nil }
    let time = waits ? limit.map { " within \($0.inWords)" } : nil
    Terminal.printError("did not get the lock\(time ?? ""), so the command has not run")
    return nil
  }

  private func contend() async throws -> UInt64? {
    if waits { try await client.chooseCluster() }
    // If no node answers at the start, the address may be wrong.
    let first = try await read { [waits] in waits && $0.code.isRetryable && $0.failures.contains(where: \.isFromNode) }
    if let token = try await attempt(on: first) { return token }
    guard waits else { return nil }
    let (stamps, news) = AsyncThrowingStream.makeStream(of: (stamp: Stamp, isHint: Bool).self)
    return try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask { try await self.watch { news.yield(($0, true)) } }
      tasks.addTask {
        do { try await self.poll(after: first) { news.yield(($0, false)) } } catch { news.finish(throwing: error) }
      }
      defer { tasks.cancelAll() }
      for try await (stamp, isHint) in stamps {
        if isHint, stamp.value == 0, try await !isCurrentAfterBackoff(stamp) { continue }
        if let token = try await attempt(on: stamp) { return token }
      }
      throw CancellationError()
    }
  }

  /// Gives other waiters a head start, and returns whether the watch has reported nothing since this stamp.
  private func isCurrentAfterBackoff(_ hint: Stamp) async throws -> Bool {
    let isCurrent = { self.latestHint.withLockedValue { $0 == hint } }
    let delay = backoff.withLockedValue { $0.delay() }
    if delay > .zero, isCurrent() { try await Task.sleep(for: delay) }
    return isCurrent()
  }

  /// Takes the lock if this stamp says that it is free. If the stamp is stale, the refusal carries the current one.
  private func attempt(on stamp: Stamp) async throws -> UInt64? {
    if !isClusterStated, let address = client.addressInOtherCluster {
      throw StoreError(
        .refused,
        "\(address) belongs to another cluster than '\(client.cluster ?? "")', so it is unclear which lock is meant; "
          + "name the cluster with --cluster")
    }
    guard stamp.value == 0 else {
      report(stamp.timer.map { $0.then == 0 ? .holder : .timer(then: $0.then) } ?? .valueWithoutTimer(stamp.value))
      return nil
    }
    let began = ContinuousClock.now
    let (present, isOurs) = try await lease.take(on: stamp)
    if isOurs { return present.generation }
    backoff.withLockedValue { $0.recordLoss(after: ContinuousClock.now - began) }
    return try await attempt(on: present)
  }

  private func report(_ new: Obstacle) {
    guard obstacle.exchange(new) != new else { return }
    let advice = "(if nothing else uses the value, free it with unum set 0)"
    let text =
      switch new {
      case .holder: "another command holds the lock"
      case .valueWithoutTimer(let value): "the value \(value) has no timer, so it is not a lock that will end \(advice)"
      case .timer(let then): "the value's timer ends in \(then) and not in 0, so it will not free the lock \(advice)"
      }
    if new != .holder || !isQuiet { Terminal.printError(text + (waits ? "; waiting" : "")) }
  }

  /// Passes on the stamps that the nodes announce. Errors are ignored, because the polls report them.
  private func watch(_ take: (Stamp) -> Void) async throws {
    var watch = client.watchWithWarnings()
    watch.retriesAtStart = true
    for try await event in watch {
      guard case .value(let stamp) = event else { continue }
      latestHint.withLockedValue { $0 = stamp }
      take(stamp)
    }
  }

  /// Reads the voters' stamp regularly, and also when its timer should have ended.
  private func poll(after first: Stamp, _ take: (Stamp) -> Void) async throws {
    var (stamp, since) = (first, ContinuousClock.now)
    while true {
      let timeLeft = stamp.timer.map { since + $0.duration - .now } ?? Self.pollInterval
      // The end of a timer is a write, and the voters may take a moment for it.
      try await Task.sleep(for: min(max(timeLeft, .milliseconds(250)), Self.pollInterval))
      // Keep trying: the nodes will come back, and they may get a new token before we do.
      let present = try await read { $0.code.isRetryable || [401, 403].contains($0.refusal?.status) }
      if present != stamp { (stamp, since) = (present, .now) }
      take(present)
    }
  }

  /// Reads the voters' stamp, which also shows whether there are voters. Retries after errors that satisfy `goesOn`.
  private func read(goesOn: (StoreError) -> Bool) async throws -> Stamp {
    var causes = ReportedCauses()
    return try await client.hedge(every: Self.readRound) { node throws(StoreError) in
      try await node.readLinearizable(timeout: Self.readTimeout)
    } onFailure: { error, isFromAll in
      guard isFromAll else { return }
      guard goesOn(error) else { throw error }
      if causes.insert(error) { Terminal.printError("\(error); still trying") }
      // The last line printed is now this error, so report the lock's state again once the nodes answer.
      obstacle.withLockedValue { $0 = nil }
    }
  }
}
