// The lock of `unum lock`, as a lease: a timed write that its holder renews. It knows nothing of processes.
//
// Every write has a condition, and copies of it go to one node after the other until the voters answer. So at most one
// copy is ever applied, however late it arrives, and the stamp in a refusal shows whether one was. Rejected: a read
// after a lost answer. The write could still arrive after that read.

import NIOConcurrencyHelpers
import UnumClient

/// What a lease needs of a `ClusterClient`, so that tests can decide what becomes of each write.
protocol LeaseStore: Sendable {
  /// As `ClusterClient.hedge(every:_:onFailure:)`.
  func hedge<Value: Sendable>(
    every interval: Duration, _ attempt: @escaping @Sendable (any ValueStore) async throws(StoreError) -> Value,
    onFailure: (_ error: StoreError, _ isFromAll: Bool) throws -> Void
  ) async throws -> Value
}

extension ClusterClient: LeaseStore {}

/// One turn at the lock: take it, keep it, release it.
final class Lease: Sendable {
  typealias Instant = ContinuousClock.Instant

  /// What the holder's command may do.
  enum Standing { case mayRun, mustStop, mustBeKilled }

  private struct State {
    /// The stamps that a release may replace: the one that we hold, or the condition and the result of an open write.
    var stamps: [Stamp] = []
    /// When we learnt that the lock was ours.
    var taken: Instant?
    /// No later than the sending of our last write that was applied. The voters began to count after it.
    var sent: Instant?
    /// Somebody else's stamp, which our last write has found.
    var other: Stamp?
    /// Set once the lease is lost, which is final.
    var killTime: Instant?
    var lastFailure: String?
  }

  /// What the voters have said to a conditional write.
  private struct Verdict {
    /// The present stamp.
    var stamp: Stamp
    /// When the copy was sent that got this verdict, if that copy was applied.
    var sent: Instant?
    /// Whether there were other copies, one of which may have been applied.
    var hasOtherCopies = false
  }

  /// Shares of the duration, counted from `State.sent`. The kill leaves a tenth for a busy machine before the nine
  /// tenths that we promise. The last tenth is for clocks that drift.
  private static let renewal = 0.2
  private static let latestStart = 0.4
  private static let notice = 0.6
  private static let kill = 0.8
  /// The share in which all nodes get a copy. If one of them answers within two tenths, a write takes three tenths at
  /// most, and so two writes in a row end before the notice.
  private static let round = 0.1
  /// The longest time for which a node waits for the voters.
  private static let longestTimeout: Duration = .seconds(120)
  /// The longest round of taking the lock, and the longest wait for a release. People and standbys wait for both.
  private static let longestWait: Duration = .seconds(10)

  let duration: Duration
  private let store: any LeaseStore
  private let now: @Sendable () -> Instant
  private let report: @Sendable (String) -> Void
  private let state = NIOLockedValueBox(State())

  /// - Parameters:
  ///   - duration: whole milliseconds.
  ///   - now: a clock that also runs in suspend.
  init(
    for duration: Duration, in store: any LeaseStore, now: @escaping @Sendable () -> Instant = { .now },
    report: @escaping @Sendable (String) -> Void
  ) {
    self.duration = duration
    self.store = store
    self.now = now
    self.report = report
  }

  /// Tries to take the lock. Call `release` afterwards in any case, because a copy may be on its way.
  /// - Parameter free: a stamp with the value 0.
  /// - Returns: the present stamp. If that is ours, enough of its time is left to start a command, and its generation
  ///   is the fencing token.
  func take(on free: Stamp) async throws -> (stamp: Stamp, isOurs: Bool) {
    let value = Int64.random(in: 1...Int64.max)
    let (round, timeout) = (min(duration * Self.round, Self.longestWait), duration * Self.latestStart)
    var (stamp, count) = (free, 0)
    repeat {
      count += 1
      if count == 3 {
        report("writes take too long for a lock of \(Quantity.seconds(duration)); raise --for; still trying")
      }
      stamp = try await claim(value, on: stamp, every: round, outlastsRefusals: false) { timeout }
    } while isTooLateToStart
    return state.withLockedValue { [time = now()] state in
      state.taken = state.other == nil ? time : nil
      return (stamp, state.other == nil)
    }
  }

  /// Renews until the lock is lost, or the task is cancelled.
  func keep() async throws {
    while standing() == .mayRun, let sent = state.withLockedValue({ $0.sent }) {
      try await Task.sleep(for: max(sent + duration * Self.renewal - now(), .zero))
      try await renew()
    }
  }

  /// Returns once the voters have said whether the lock is still ours.
  func renew() async throws {
    guard let (held, sent) = state.withLockedValue({ state in state.stamps.first.map { ($0, state.sent) } }), let sent
    else { return }
    let deadline = sent + duration * Self.notice
    _ = try await claim(held.value, on: held, every: duration * Self.round, outlastsRefusals: true) { [now] in
      deadline - now()
    }
  }

  /// It depends only on the clock and on past answers, and never waits.
  func standing() -> Standing {
    let time = now()
    return state.withLockedValue { state in
      guard let sent = state.sent else { return .mustBeKilled }
      if state.killTime == nil, state.other != nil || time >= sent + duration * Self.notice {
        state.killTime = min(time + duration * (Self.kill - Self.notice), sent + duration * Self.kill)
      }
      return state.killTime.map { time < $0 ? .mustStop : .mustBeKilled } ?? .mayRun
    }
  }

  /// Why the lock was lost, for people.
  var causeOfLoss: String {
    state.withLockedValue { state in
      state.other.map { "the value has become \($0.value)" }
        ?? "it was not renewed in time (\(state.lastFailure ?? "no answer"))"
    }
  }

  /// Frees the lock if it is ours. If a write is open, this either comes first and voids it, or finds its result.
  /// - Parameter least: the lock stays taken until this time has passed since `take`.
  /// - Returns: somebody else's stamp, if that has certainly replaced ours since the last renewal.
  @discardableResult
  func release(after least: Duration = .zero) async -> Stamp? {
    let (stamps, taken) = state.withLockedValue { ($0.stamps, $0.taken) }
    guard let first = stamps.first, let last = stamps.last else { return nil }
    let rest = taken.map { $0 + least - now() } ?? .zero
    let change: Write.Change = rest > .zero ? .setTimed(last.value, for: max(rest, .seconds(1)), then: 0) : .set(0)
    let limit = min(max(duration * Self.latestStart, .seconds(1)), Self.longestWait)
    let verdict = try? await withTimeout(limit) { [self] in
      let release = { (condition: Stamp) in
        try await self.send(change, on: condition, every: limit / 4, outlastsRefusals: false) { limit }
      }
      let verdict = try await release(first)
      return verdict.stamp == last && first != last ? try await release(last) : verdict
    }
    if let verdict { return verdict.sent == nil && !verdict.hasOtherCopies ? verdict.stamp : nil }
    let failure = rest > .zero ? "could not keep the lock for --at-least" : "could not release the lock"
    if taken != nil { report("\(failure); its timer of \(Quantity.seconds(duration)) will free it") }
    return nil
  }

  // MARK: Writing

  /// Whether the lock is ours, but its confirmation took so long that it must be renewed first.
  private var isTooLateToStart: Bool {
    guard let sent = state.withLockedValue({ $0.other == nil ? $0.sent : nil }) else { return false }
    return now() >= sent + duration * Self.latestStart
  }

  /// Writes the value with a new timer, notes whether that was applied, and returns the present stamp.
  private func claim(
    _ value: Int64, on condition: Stamp, every round: Duration, outlastsRefusals: Bool,
    timeout: @escaping @Sendable () -> Duration
  ) async throws -> Stamp {
    let result = Stamp(generation: condition.generation + 1, value: value, timer: .init(duration: duration, then: 0))
    let firstSent = now()
    state.withLockedValue { $0.stamps = [condition, result] }
    let verdict = try await send(
      .setTimed(value, for: duration, then: 0), on: condition, every: round, outlastsRefusals: outlastsRefusals,
      timeout: timeout)
    // If a refusal shows our own stamp, any of the other copies may have made it.
    let sent = verdict.sent ?? (verdict.stamp == result ? firstSent : nil)
    state.withLockedValue { state in
      state.stamps = sent == nil ? [] : [verdict.stamp]
      state.other = sent == nil ? verdict.stamp : nil
      state.sent = sent ?? state.sent
      if state.killTime == nil { state.lastFailure = nil }
    }
    return verdict.stamp
  }

  /// Sends copies of a conditional write until the voters apply or refuse one.
  /// - Parameters:
  ///   - outlastsRefusals: whether to go on after an error such as a wrong token, whose file may be replaced.
  ///   - timeout: how long a copy that is sent now may wait for the voters.
  private func send(
    _ change: Write.Change, on condition: Stamp, every round: Duration, outlastsRefusals: Bool,
    timeout: @escaping @Sendable () -> Duration
  ) async throws -> Verdict {
    let copies = NIOLockedValueBox(0)
    var hasReported = false
    var verdict = try await store.hedge(every: round) { [now] node throws(StoreError) in
      copies.withLockedValue { $0 += 1 }
      let (sent, timeout) = (now(), min(max(timeout(), round), Self.longestTimeout))
      do throws(StoreError) {
        return Verdict(
          stamp: try await node.write(Write(change, ifCurrent: condition, timeout: timeout)).stamp, sent: sent)
      } catch {
        guard error.code == .conditionFailed, let current = error.current else { throw error }
        return Verdict(stamp: current)
      }
    } onFailure: { error, isFromAll in
      state.withLockedValue { $0.lastFailure = error.description }
      // One or two nodes that fail are routine.
      guard isFromAll else { return }
      guard outlastsRefusals || error.code.isRetryable else { throw error }
      if !hasReported { report("\(error); still trying") }
      hasReported = true
    }
    verdict.hasOtherCopies = copies.withLockedValue { $0 > 1 }
    return verdict
  }
}

/// The result of the work; nil if it had to be cancelled after this time.
func withTimeout<Value: Sendable>(_ time: Duration?, _ work: @escaping @Sendable () async throws -> Value) async throws
  -> Value?
{
  try await withThrowingTaskGroup(of: Value?.self) { tasks in
    tasks.addTask { try await work() }
    if let time {
      tasks.addTask {
        try await Task.sleep(for: time)
        return nil
      }
    }
    defer { tasks.cancelAll() }
    return try await tasks.next() ?? nil
  }
}
