// The lock of `unum lock`, as a lease: a timed write that its holder renews. The lease knows nothing of processes.
//
// Copies of each write go to one node after another until the voters respond. All copies are conditional on the same
// stamp, so at most one is ever applied, however late it arrives. If a response is lost, the next copy settles the
// outcome: either that copy is applied, or its refusal carries the current stamp. A read could not settle the outcome,
// because the write might still arrive after the read.

import NIOConcurrencyHelpers
import UnumClient

/// The part of `ClusterClient` that a lease needs, so that tests can decide what happens to each write.
protocol LeaseStore: Sendable {
  func hedge<Value: Sendable>(
    every interval: Duration, _ attempt: @escaping @Sendable (any ValueStore) async throws(StoreError) -> Value,
    onFailure: (_ error: StoreError, _ haveAllNodesFailed: Bool) throws -> Void
  ) async throws -> Value
}

extension ClusterClient: LeaseStore {}

/// One turn at the lock: take it, keep it, release it.
final class Lease: Sendable {
  typealias Instant = ContinuousClock.Instant

  /// What the holder's command may do.
  enum Permission { case mayRun, mustStop, mustBeKilled }

  private struct State {
    /// The stamp that we hold or, while we are taking the lock, the stamp of the free lock. Nil after a conflict.
    var confirmedStamp: Stamp?
    /// The stamp that our write in flight will produce if it is applied.
    var pendingStamp: Stamp?
    /// When we learnt that the lock was ours.
    var acquiredAt: Instant?
    /// When our last applied write was sent. The voters started its timer later, so deadlines that count from here are
    /// safe. If we do not know which copy was applied, this is the time of the first copy.
    var sentAt: Instant?
    /// Somebody else's stamp, if our last write found one.
    var conflictingStamp: Stamp?
    /// When to kill the command. Set once the lease is lost, which is final.
    var killTime: Instant?
    var lastFailure: StoreError?
    /// When `permission()` was last called. The holder calls it many times in each renewal interval.
    var checkedAt: Instant?
    /// For how long this process was suspended, if the lease ran out during the suspension.
    var suspension: Duration?

    var isLost: Bool { killTime != nil }

    /// Why the voters have not confirmed our write, without a full stop.
    var causeOfFailure: String {
      guard let failures = lastFailure?.failures, !failures.isEmpty else { return "no node answered" }
      return failures.formatted
    }
  }

  /// The voters' response to a conditional write.
  private struct Response {
    /// What happened to the copy of the write that got this response.
    enum Outcome: Equatable {
      case applied(sentAt: Instant)
      case refused
    }

    var stamp: Stamp
    var outcome: Outcome
    /// Whether there were other copies, one of which may have been applied.
    var hasOtherCopies = false
  }

  /// The lease's deadlines, as fractions of its duration after `State.sentAt`.
  private enum Fraction {
    /// When the lease is renewed.
    static let renewal = 0.2
    /// From this time on, the lease must be renewed before a command may start.
    static let latestStart = 0.4
    /// When the command is asked to stop, unless the lease has been renewed.
    static let stop = 0.6
    /// When the command is killed. We promise that it is gone by 90% of the lease, which gives a busy machine 10% to
    /// kill it. The final 10% is a margin for clock drift.
    static let kill = 0.8
  }

  /// The length of a round, as a fraction of the lease. In one round, every node gets a copy of a write. A write takes
  /// at most one round (10%) plus one node's response time (say 20%). So two writes in a row, the claim and its
  /// renewal, finish by `Fraction.stop` (60%).
  private static let roundFraction = 0.1
  /// After how much of the lease an unanswered renewal counts as failing. A sound node answers within this time, and as
  /// much is then left until the command must stop.
  private static let slowRenewalFraction = 0.2
  /// The longest timeout that a node accepts for waiting for the voters.
  private static let maximumTimeout: Duration = .seconds(120)
  /// The cap on one round of taking the lock, and on releasing it. Both keep a user or a standby waiting.
  private static let maximumWait: Duration = .seconds(10)
  /// The attempt of `take` at which we warn that writes are too slow for this duration.
  private static let attemptWithWarning = 3
  /// How many rounds fit into the timeout of a release.
  private static let roundsPerRelease = 4

  let duration: Duration
  private let store: any LeaseStore
  private let now: @Sendable () -> Instant
  private let sleep: @Sendable (Duration) async throws -> Void
  private let setStopTime: @Sendable (Instant?) -> Void
  private let report: @Sendable (String) -> Void
  private let state = NIOLockedValueBox(State())

  /// Takes a duration of whole milliseconds, and a clock (`now` and `sleep`) that runs on while the machine sleeps.
  /// - Parameter setStopTime: gets each new time at which the command must stop; nil if a rival took the lock first.
  init(
    for duration: Duration, in store: any LeaseStore, now: @escaping @Sendable () -> Instant = { .now },
    sleep: @escaping @Sendable (Duration) async throws -> Void = { try await Task.sleep(for: $0) },
    setStopTime: @escaping @Sendable (Instant?) -> Void, report: @escaping @Sendable (String) -> Void
  ) {
    self.duration = duration
    self.store = store
    self.now = now
    self.sleep = sleep
    self.setStopTime = setStopTime
    self.report = report
  }

  /// Tries to take the lock, given a stamp with the value 0. Call `release` afterwards even if this throws, because a
  /// copy of the write may still be in flight.
  /// - Returns: the current stamp, and whether we hold the lock. If we do, a command may start, with the stamp's
  ///   generation as its fencing token.
  func take(on free: Stamp) async throws -> (stamp: Stamp, isOurs: Bool) {
    // The random value tells our stamp from those of other contenders.
    let value = Int64.random(in: 1...Int64.max)
    let round = min(duration * Self.roundFraction, Self.maximumWait)
    let timeout = duration * Fraction.latestStart
    var stamp = free
    var attempt = 0
    // A slow claim uses up much of its own lease. If so, claim again, so that the command starts with enough time.
    repeat {
      attempt += 1
      if attempt == Self.attemptWithWarning {
        report("still trying to take the lock: writes are too slow for --for \(duration.formatted); raise it")
      }
      stamp = try await claim(value, on: stamp, every: round, timeout: { timeout }, onFailure: retryingIfRetryable())
    } while needsRenewalBeforeStart
    let time = now()
    let isOurs = state.withLockedValue { state in
      let isOurs = state.conflictingStamp == nil
      state.acquiredAt = isOurs ? time : nil
      return isOurs
    }
    if !isOurs { setStopTime(nil) }
    return (stamp, isOurs)
  }

  /// Keeps renewing the lease until the lock is lost or the task is cancelled.
  func keepRenewing() async throws {
    while permission() == .mayRun {
      guard let sentAt = state.withLockedValue({ $0.sentAt }) else { return }
      let renewalTime = sentAt + duration * Fraction.renewal
      try await sleep(max(renewalTime - now(), .zero))
      // This process may have been stopped for much longer.
      guard permission() == .mayRun else { return }
      try await renew()
    }
  }

  /// Renews the lease once, and returns when the voters have said whether the lock is still ours. It retries even
  /// permanent errors: a rejected API token, for example, may be replaced in its file meanwhile.
  func renew() async throws {
    let snapshot = state.withLockedValue { $0 }
    guard let stamp = snapshot.confirmedStamp, let sentAt = snapshot.sentAt else { return }
    let deadline = sentAt + duration * Fraction.stop
    let timeLeft = { @Sendable [now] in deadline - now() }
    let round = duration * Self.roundFraction
    let causes = NIOLockedValueBox(ReportedCauses())
    try await withThrowingDiscardingTaskGroup { tasks in
      defer { tasks.cancelAll() }
      // A request to a silent node fails only at the deadline, which is too late for a warning.
      tasks.addTask { [self] in
        guard (try? await sleep(duration * Self.slowRenewalFraction)) != nil else { return }
        if causes.withLockedValue({ $0.recordSilence() }) { reportFailingRenewal(timeLeft: timeLeft()) }
      }
      _ = try await claim(stamp.value, on: stamp, every: round, timeout: timeLeft) { error in
        if causes.withLockedValue({ $0.record(error) }) { reportFailingRenewal(timeLeft: timeLeft()) }
      }
    }
    let isStillOurs = state.withLockedValue { !$0.isLost && $0.conflictingStamp == nil }
    if isStillOurs, causes.withLockedValue({ !$0.isEmpty }) { report("renewed the lock, so the command goes on") }
  }

  /// Says nothing once the time is up, because the holder then reports the loss with its cause.
  private func reportFailingRenewal(timeLeft: Duration) {
    guard timeLeft > .zero else { return }
    let cause = state.withLockedValue { $0.causeOfFailure }
    report("cannot renew the lock, and will end the command in \(timeLeft.formatted) if that lasts: \(cause)")
  }

  /// What the command may do now. This depends only on the clock and on past responses, and never waits.
  func permission() -> Permission {
    let time = now()
    return state.withLockedValue { state in
      guard let sentAt = state.sentAt else { return .mustBeKilled }
      if !state.isLost { checkForLoss(&state, sentAt: sentAt, at: time) }
      state.checkedAt = time
      guard let killTime = state.killTime else { return .mayRun }
      return time < killTime ? .mustStop : .mustBeKilled
    }
  }

  /// Sets the kill time if the lease was not renewed in time, or if somebody else has written the value.
  private func checkForLoss(_ state: inout State, sentAt: Instant, at time: Instant) {
    let isOverdue = time >= sentAt + duration * Fraction.stop
    guard isOverdue || state.conflictingStamp != nil else { return }
    if isOverdue, let checkedAt = state.checkedAt {
      let timeSinceCheck = time - checkedAt
      // Checks are far more frequent than renewals, so a gap of a whole renewal interval means that we did not run.
      let wasSuspended = timeSinceCheck >= duration * Fraction.renewal
      if wasSuspended { state.suspension = timeSinceCheck }
    }
    let gracePeriod = duration * (Fraction.kill - Fraction.stop)
    let latestKillTime = sentAt + duration * Fraction.kill
    state.killTime = min(time + gracePeriod, latestKillTime)
  }

  /// Why the lock was lost, for messages.
  var causeOfLoss: String {
    state.withLockedValue { state in
      if let suspension = state.suspension {
        let roundedSuspension = Duration.milliseconds(Int(suspension / .milliseconds(1)))
        return "this machine slept, or this process was stopped, for \(roundedSuspension.formatted)"
      }
      if let stamp = state.conflictingStamp { return "the value has become \(stamp.value)" }
      return "it was not renewed in time, because \(state.causeOfFailure). Check the cluster with unum status"
    }
  }

  /// Frees the lock if it is ours. If a renewal in flight is applied first, the renewed lock is freed instead.
  /// - Parameter minimumHoldTime: the lock stays taken until this time has passed since `take`.
  /// - Returns: the current stamp, if the release proves that we had already lost the lock; otherwise nil.
  @discardableResult
  func release(after minimumHoldTime: Duration = .zero) async -> Stamp? {
    let snapshot = state.withLockedValue { $0 }
    guard let confirmedStamp = snapshot.confirmedStamp else { return nil }
    let latestStamp = snapshot.pendingStamp ?? confirmedStamp
    var timeToHold = Duration.zero
    if let acquiredAt = snapshot.acquiredAt { timeToHold = acquiredAt + minimumHoldTime - now() }
    var change = Write.Change.set(0)
    // To keep the lock for the remaining time, write a final timer. The shortest possible timer is one second.
    if timeToHold > .zero { change = .setTimed(latestStamp.value, for: max(timeToHold, .seconds(1)), then: 0) }

    guard let response = await sendRelease(change, on: confirmedStamp, orOn: latestStamp) else {
      let failure = timeToHold > .zero ? "could not keep the lock for --at-least" : "could not release the lock"
      if snapshot.acquiredAt != nil { report("\(failure); its timer of \(duration.formatted) will free it") }
      return nil
    }
    // A refusal proves a loss only if there was no other copy, which could have freed the lock first.
    let mayHaveReleased = response.outcome != .refused || response.hasOtherCopies
    if mayHaveReleased { return nil }
    return response.stamp
  }

  // MARK: Writing

  /// Sends a release, and sends it again if our pending write was applied first. Nil after a timeout or an error.
  private func sendRelease(_ change: Write.Change, on confirmedStamp: Stamp, orOn latestStamp: Stamp) async -> Response?
  {
    let timeout = min(max(duration * Fraction.latestStart, .seconds(1)), Self.maximumWait)
    let round = timeout / Self.roundsPerRelease
    @Sendable func attempt(on condition: Stamp) async throws -> Response {
      try await send(change, on: condition, every: round, timeout: { timeout }, onFailure: retryingIfRetryable())
    }
    return try? await Task.withTimeout(timeout, sleep: sleep) {
      let response = try await attempt(on: confirmedStamp)
      let hadPendingWrite = latestStamp != confirmedStamp
      if hadPendingWrite, response.stamp == latestStamp { return try await attempt(on: latestStamp) }
      return response
    }
  }

  /// Whether the lock is ours, but its confirmation took so long that it must be renewed first.
  private var needsRenewalBeforeStart: Bool {
    let snapshot = state.withLockedValue { $0 }
    guard snapshot.conflictingStamp == nil, let sentAt = snapshot.sentAt else { return false }
    return now() >= sentAt + duration * Fraction.latestStart
  }

  /// Writes the value with a new timer, records whether the write was applied, and returns the current stamp.
  private func claim(
    _ value: Int64, on condition: Stamp, every round: Duration, timeout: @escaping @Sendable () -> Duration,
    onFailure: (StoreError) throws -> Void
  ) async throws -> Stamp {
    let expectedStamp = Stamp(
      generation: condition.generation + 1, value: value, timer: .init(duration: duration, then: 0))
    let firstSentAt = now()
    state.withLockedValue { state in
      state.confirmedStamp = condition
      state.pendingStamp = expectedStamp
    }
    let response = try await send(
      .setTimed(value, for: duration, then: 0), on: condition, every: round, timeout: timeout, onFailure: onFailure)
    var appliedCopySentAt: Instant?
    switch response.outcome {
    case .applied(let sentAt): appliedCopySentAt = sentAt
    case .refused where response.stamp == expectedStamp:
      // The voters hold our stamp, so another copy was applied. To be safe, count the lease from the first copy.
      appliedCopySentAt = firstSentAt
    case .refused: break
    }
    state.withLockedValue { state in
      state.pendingStamp = nil
      if let appliedCopySentAt {
        state.confirmedStamp = response.stamp
        state.conflictingStamp = nil
        state.sentAt = appliedCopySentAt
      } else {
        state.confirmedStamp = nil
        state.conflictingStamp = response.stamp
      }
      // Once the lease is lost, `causeOfLoss` needs the failure.
      if !state.isLost { state.lastFailure = nil }
    }
    if let appliedCopySentAt { setStopTime(appliedCopySentAt + duration * Fraction.stop) }
    return response.stamp
  }

  /// A handler for the failures of one write, which gives up at a permanent error and reports the others.
  private func retryingIfRetryable() -> (StoreError) throws -> Void {
    var causes = ReportedCauses()
    return { [report] error in
      guard error.code.isRetryable else { throw error }
      causes.reportIfNew(error, outcome: "the voters have not confirmed a write to the lock", to: report)
    }
  }

  /// Sends copies of a conditional write until the voters apply or refuse one. Each copy gets a fresh `timeout()`.
  /// - Parameter onFailure: is called after a copy has failed, if all nodes have failed by then. It throws to give up.
  private func send(
    _ change: Write.Change, on condition: Stamp, every round: Duration, timeout: @escaping @Sendable () -> Duration,
    onFailure: (StoreError) throws -> Void
  ) async throws -> Response {
    let copies = NIOLockedValueBox(0)
    var response = try await store.hedge(every: round) { [now] node throws(StoreError) in
      copies.withLockedValue { $0 += 1 }
      let sentAt = now()
      let copyTimeout = min(max(timeout(), round), Self.maximumTimeout)
      do throws(StoreError) {
        let result = try await node.write(Write(change, ifCurrent: condition, timeout: copyTimeout))
        return Response(stamp: result.stamp, outcome: .applied(sentAt: sentAt))
      } catch {
        guard error.code == .conditionFailed, let current = error.current else { throw error }
        return Response(stamp: current, outcome: .refused)
      }
    } onFailure: { error, haveAllNodesFailed in
      state.withLockedValue { $0.lastFailure = error }
      // Failures of single nodes are routine.
      if haveAllNodesFailed { try onFailure(error) }
    }
    response.hasOtherCopies = copies.withLockedValue { $0 > 1 }
    return response
  }
}

/// The causes that have been reported while one request is retried, so that each is reported only once.
struct ReportedCauses {
  private enum Cause: Hashable {
    case silence
    case error(StoreError.Code, Set<NodeError.Signature>)
  }

  private var reported: Set<Cause> = []

  var isEmpty: Bool { reported.isEmpty }

  /// Returns whether the error's cause is new.
  mutating func record(_ error: StoreError) -> Bool {
    reported.insert(.error(error.code, Set(error.failures.map(\.signature)))).inserted
  }

  /// Returns whether the lack of a response is news, which it is not after an error.
  mutating func recordSilence() -> Bool { isEmpty && reported.insert(.silence).inserted }

  /// Reports the error, and in a second line what it means for the lock.
  mutating func reportIfNew(_ error: StoreError, outcome: String, to report: (String) -> Void) {
    guard record(error) else { return }
    report(error.description)
    report("\(outcome); still trying")
  }
}
