// Waits until the lock is free, and takes it.
//
// A watch reports a release within milliseconds, but is only a hint: the nodes that it follows may be cut off.
// So the waiter also polls the voters, whose response is authoritative.

import NIOConcurrencyHelpers
import UnumClient

final class LockWaiter: Sendable {
  /// The longest time between polls of the voters. A free lock is then taken within 15 s, even if a connection hangs.
  private static let maximumPollInterval: Duration = .seconds(5)
  /// The shortest time between polls. It prevents a busy loop in the moment when a lock's timer has run out, but the
  /// voters have not yet written the 0.
  private static let minimumPollInterval: Duration = .milliseconds(250)
  /// The time after which a node that has not responded is asked again.
  private static let readRound: Duration = .seconds(3)
  /// How long a node waits for the voters. On disks that sync for seconds, a read may need two syncs.
  private static let readTimeout: Duration = .seconds(8)

  private let client: ClusterClient
  private let lease: Lease
  private let waits: Bool
  private let isQuiet: Bool
  private let hasExplicitCluster: Bool
  /// The last reason that the lock was not free; nil until the voters respond.
  private let lastReason = NIOLockedValueBox<BusyReason?>(nil)
  private let backoff = NIOLockedValueBox(ContentionBackoff())
  /// The last stamp that the watch has reported.
  private let latestHint = NIOLockedValueBox<Stamp?>(nil)

  private enum Outcome {
    case acquired(token: UInt64)
    case busy
  }

  /// Why the lock is not free.
  private enum BusyReason: Equatable {
    case heldByOther
    case valueWithoutTimer(Int64)
    case timer(then: Int64)

    init(_ stamp: Stamp) {
      switch stamp.timer {
      case nil: self = .valueWithoutTimer(stamp.value)
      case let timer? where timer.then == 0: self = .heldByOther
      case let timer?: self = .timer(then: timer.then)
      }
    }
  }

  init(for lease: Lease, with client: ClusterClient, waits: Bool, isQuiet: Bool) {
    self.client = client
    self.lease = lease
    self.waits = waits
    self.isQuiet = isQuiet
    hasExplicitCluster = client.cluster != nil
  }

  /// Takes the lock, and returns the fencing token. Always release the lease afterwards.
  /// - Returns: nil if the time is up, or if the lock is not free and `waits` is false. The reason has been printed.
  func acquire(within limit: Duration?) async throws -> UInt64? {
    // `chooseCluster` waits for DNS, among other things. That counts against the limit, except with `--no-wait`.
    let limitIncludesLookup = waits
    if !limitIncludesLookup { try await client.chooseCluster() }
    let startedAt = ContinuousClock.now
    let result = try await Task.withTimeout(limit) { [self] in
      if limitIncludesLookup { try await client.chooseCluster() }
      return try await contend()
    }
    // A lock that was acquired after the limit must not start the command.
    var isInTime = true
    if let limit { isInTime = .now < startedAt + limit }
    if isInTime, case .acquired(let token) = result { return token }
    reportGivingUp(after: limit)
    return nil
  }

  private func reportGivingUp(after limit: Duration?) {
    let reason = lastReason.withLockedValue { $0 }
    if isQuiet, reason == .heldByOther { return }
    var failure = "did not get the lock"
    if waits, let limit { failure += " within \(limit.formatted)" }
    failure += ", so the command has not run"
    let haveVotersResponded = reason != nil
    if !haveVotersResponded { failure += ": the voters have not answered; check them with unum status" }
    Terminal.printError(failure)
  }

  private func contend() async throws -> Outcome {
    // If no node responds at the start, do not retry: the address may be wrong.
    let initialStamp = try await read(retryingIf: { error in waits && error.code.isRetryable && error.hasNodeResponse })
    if let token = try await takeIfFree(given: initialStamp) { return .acquired(token: token) }
    guard waits else { return .busy }
    let (stamps, continuation) = AsyncThrowingStream.makeStream(of: (stamp: Stamp, isHint: Bool).self)
    return try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask {
        try await self.watch { continuation.yield((stamp: $0, isHint: true)) }
      }
      tasks.addTask {
        do {
          try await self.poll(after: initialStamp) { continuation.yield((stamp: $0, isHint: false)) }
        } catch {
          continuation.finish(throwing: error)
        }
      }
      defer { tasks.cancelAll() }
      for try await (stamp, isHint) in stamps {
        let isNewsOfRelease = isHint && stamp.value == 0
        if isNewsOfRelease {
          try await backOff(after: stamp)
          guard isLatestHint(stamp) else { continue }
        }
        if let token = try await takeIfFree(given: stamp) { return .acquired(token: token) }
      }
      throw CancellationError()
    }
  }

  /// Gives other waiters a head start, unless the watch has already reported a later stamp.
  private func backOff(after hint: Stamp) async throws {
    let delay = backoff.withLockedValue { $0.delay() }
    if delay > .zero, isLatestHint(hint) { try await Task.sleep(for: delay) }
  }

  private func isLatestHint(_ stamp: Stamp) -> Bool {
    latestHint.withLockedValue { $0 == stamp }
  }

  /// Takes the lock if this stamp says that it is free. If the stamp proves stale, tries the current one.
  /// - Returns: the fencing token, or nil if the lock is busy.
  private func takeIfFree(given stamp: Stamp) async throws -> UInt64? {
    if !hasExplicitCluster, let address = client.addressInOtherCluster {
      throw StoreError(
        .refused,
        "did not get the lock: \(address) belongs to another cluster than '\(client.cluster ?? "")'; "
          + "choose one with --cluster")
    }
    guard stamp.value == 0 else {
      report(BusyReason(stamp))
      return nil
    }
    let startedAt = ContinuousClock.now
    let (currentStamp, isOurs) = try await lease.take(on: stamp)
    if isOurs { return currentStamp.generation }
    backoff.withLockedValue { $0.recordLoss(after: ContinuousClock.now - startedAt) }
    return try await takeIfFree(given: currentStamp)
  }

  private func report(_ reason: BusyReason) {
    let previousReason = lastReason.exchange(reason)
    guard reason != previousReason else { return }
    if isQuiet, reason == .heldByOther { return }
    let advice = "(if nothing else uses the value, free it with unum set 0)"
    var text =
      switch reason {
      case .heldByOther: "another command holds the lock"
      case .valueWithoutTimer(let value): "the lock is blocked: the value \(value) has no timer \(advice)"
      case .timer(let then): "the lock is blocked: the value's timer ends in \(then), not in 0 \(advice)"
      }
    if waits { text += "; waiting" }
    Terminal.printError(text)
  }

  /// Passes on the stamps that the nodes announce. Errors are ignored, because the polls report them.
  private func watch(_ onStamp: (Stamp) -> Void) async throws {
    var watch = client.watchWithWarnings()
    watch.retriesAtStart = true
    for try await event in watch {
      guard case .value(let stamp) = event else { continue }
      latestHint.withLockedValue { $0 = stamp }
      onStamp(stamp)
    }
  }

  /// Reads the voters' stamp regularly, and also when its timer should have ended.
  private func poll(after initialStamp: Stamp, _ onStamp: (Stamp) -> Void) async throws {
    var stamp = initialStamp
    var firstSeenAt = ContinuousClock.now
    while true {
      var delay = Self.maximumPollInterval
      if let timer = stamp.timer {
        let timeLeft = firstSeenAt + timer.duration - .now
        delay = min(delay, timeLeft)
      }
      try await Task.sleep(for: max(delay, Self.minimumPollInterval))
      // Keep trying, because the nodes will come back. Also retry a denial: during a rotation, the nodes may get the
      // new API token before we do.
      let currentStamp = try await read(retryingIf: { error in
        error.code.isRetryable || error.failures.contains { $0.verdict == .denied }
      })
      if currentStamp != stamp {
        stamp = currentStamp
        firstSeenAt = .now
      }
      onStamp(currentStamp)
    }
  }

  /// Reads the voters' stamp, or throws if the cluster has no voters.
  private func read(retryingIf shouldRetry: (StoreError) -> Bool) async throws -> Stamp {
    var causes = ReportedCauses()
    return try await client.hedge(every: Self.readRound) { node throws(StoreError) in
      try await node.readLinearizable(timeout: Self.readTimeout)
    } onFailure: { error, haveAllNodesFailed in
      guard haveAllNodesFailed else { return }
      guard shouldRetry(error) else { throw error }
      causes.reportIfNew(error, outcome: "cannot tell whether the lock is free") { Terminal.printError($0) }
      // The last line printed is now this error, so report the lock's state again once the nodes respond.
      lastReason.withLockedValue { $0 = nil }
    }
  }
}
