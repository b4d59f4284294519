// The lock of `unum lock`, as a lease: a timed write that its holder renews. The lease knows nothing of processes.
//
// Every write is conditional, and copies of it go to one node after another until the voters answer. So at most one
// copy is ever applied, however late it arrives, and the stamp in a refusal shows whether one was. A read after a lost
// answer would not show that, because the write could still arrive after the read.

import NIOConcurrencyHelpers
import UnumClient

/// The part of `ClusterClient` that a lease needs, so that tests can decide what happens to each write.
protocol LeaseStore: Sendable {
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
    /// The stamps that a release may replace: the one we hold, or the condition and the result of a pending write.
    var stamps: [Stamp] = []
    /// When we learnt that the lock was ours.
    var taken: Instant?
    /// When our last applied write was sent, or earlier. The voters started its timer after this time.
    var sent: Instant?
    /// Somebody else's stamp, if our last write found one.
    var other: Stamp?
    /// When to kill the command. Set once the lease is lost, which is final.
    var killTime: Instant?
    var lastFailure: String?
    /// When the standing was last asked for, which the holder does many times in each renewal interval.
    var checked: Instant?
    /// How long this process did not run, if the lease ran out meanwhile.
    var pause: Duration?
  }

  /// The voters' answer to a conditional write.
  private struct Verdict {
    var stamp: Stamp
    /// When the answered copy was sent; nil unless that copy was applied.
    var sent: Instant?
    /// Whether there were other copies, one of which may have been applied.
    var hasOtherCopies = false
  }

  /// The lease's deadlines, as fractions of the duration after `State.sent`. We promise that the command is gone at
  /// 0.9. Killing at 0.8 leaves a margin for a busy machine, and the last tenth is a margin for clock drift.
  private static let renewal = 0.2
  private static let latestStart = 0.4
  private static let notice = 0.6
  private static let kill = 0.8
  /// The fraction of the duration within which every node gets a copy of a write. If one node answers within 0.2, a
  /// write takes 0.3 at most, so two writes in a row end before `notice`.
  private static let round = 0.1
  /// The longest timeout that a node accepts for waiting for the voters.
  private static let longestTimeout: Duration = .seconds(120)
  /// The cap on one round of taking the lock, and on releasing it. Both keep a user or a standby waiting.
  private static let longestWait: Duration = .seconds(10)

  let duration: Duration
  private let store: any LeaseStore
  private let now: @Sendable () -> Instant
  private let sleep: @Sendable (Duration) async throws -> Void
  private let report: @Sendable (String) -> Void
  private let state = NIOLockedValueBox(State())

  /// Takes a duration of whole milliseconds, and a clock (`now` and `sleep`) that also runs during suspend.
  init(
    for duration: Duration, in store: any LeaseStore, now: @escaping @Sendable () -> Instant = { .now },
    sleep: @escaping @Sendable (Duration) async throws -> Void = { try await Task.sleep(for: $0) },
    report: @escaping @Sendable (String) -> Void
  ) {
    self.duration = duration
    self.store = store
    self.now = now
    self.sleep = sleep
    self.report = report
  }

  /// Tries to take the lock, given a stamp with the value 0. Always call `release` afterwards: a copy may be in flight.
  /// - Returns: the current stamp. If ours, there is time to start a command, and its generation is the fencing token.
  func take(on free: Stamp) async throws -> (stamp: Stamp, isOurs: Bool) {
    let value = Int64.random(in: 1...Int64.max)
    let (round, timeout) = (min(duration * Self.round, Self.longestWait), duration * Self.latestStart)
    var (stamp, count) = (free, 0)
    repeat {
      count += 1
      if count == 3 {
        report("writes take too long for a lock of \(duration.inWords); raise --for; still trying")
      }
      stamp = try await claim(value, on: stamp, every: round, outlastsRefusals: false) { timeout }
    } while isTooLateToStart
    return state.withLockedValue { [time = now()] state in
      state.taken = state.other == nil ? time : nil
      return (stamp, state.other == nil)
    }
  }

  /// Keeps renewing the lease until the lock is lost or the task is cancelled.
  func keep() async throws {
    while standing() == .mayRun, let sent = state.withLockedValue({ $0.sent }) {
      try await sleep(max(sent + duration * Self.renewal - now(), .zero))
      try await renew()
    }
  }

  /// Renews the lease once, and returns when the voters have said whether the lock is still ours.
  func renew() async throws {
    guard let (held, sent) = state.withLockedValue({ state in state.stamps.first.map { ($0, state.sent) } }), let sent
    else { return }
    let deadline = sent + duration * Self.notice
    _ = try await claim(held.value, on: held, every: duration * Self.round, outlastsRefusals: true) { [now] in
      deadline - now()
    }
  }

  /// What the command may do now. This depends only on the clock and on past answers, and never waits.
  func standing() -> Standing {
    let time = now()
    return state.withLockedValue { state in
      guard let sent = state.sent else { return .mustBeKilled }
      let gap = time - (exchange(&state.checked, with: time) ?? time)
      if state.killTime == nil, state.other != nil || time >= sent + duration * Self.notice {
        if gap >= duration * Self.renewal, time >= sent + duration * Self.notice { state.pause = gap }
        state.killTime = min(time + duration * (Self.kill - Self.notice), sent + duration * Self.kill)
      }
      return state.killTime.map { time < $0 ? .mustStop : .mustBeKilled } ?? .mayRun
    }
  }

  /// Why the lock was lost, for messages.
  var causeOfLoss: String {
    state.withLockedValue { state in
      if let pause = state.pause {
        let seconds = Duration.milliseconds(Int(pause / .milliseconds(1))).inWords
        return "this machine slept, or this process was stopped, for \(seconds)"
      }
      return state.other.map { "the value has become \($0.value)" }
        ?? "it was not renewed in time (\(state.lastFailure ?? "no answer"))"
    }
  }

  /// Frees the lock if it is ours. A pending renewal then either fails its condition, or is released too.
  /// - Parameter least: the lock stays taken until this time has passed since `take`.
  /// - Returns: somebody else's stamp, if that has certainly replaced ours since the last renewal.
  @discardableResult
  func release(after least: Duration = .zero) async -> Stamp? {
    let (stamps, taken) = state.withLockedValue { ($0.stamps, $0.taken) }
    guard let first = stamps.first, let last = stamps.last else { return nil }
    let rest = taken.map { $0 + least - now() } ?? .zero
    let change: Write.Change = rest > .zero ? .setTimed(last.value, for: max(rest, .seconds(1)), then: 0) : .set(0)
    let limit = min(max(duration * Self.latestStart, .seconds(1)), Self.longestWait)
    let verdict = try? await Task.withTimeout(limit, sleep: sleep) { [self] in
      let release = { (condition: Stamp) in
        try await self.send(change, on: condition, every: limit / 4, outlastsRefusals: false) { limit }
      }
      let verdict = try await release(first)
      return verdict.stamp == last && first != last ? try await release(last) : verdict
    }
    if let verdict { return verdict.sent == nil && !verdict.hasOtherCopies ? verdict.stamp : nil }
    let failure = rest > .zero ? "could not keep the lock for --at-least" : "could not release the lock"
    if taken != nil { report("\(failure); its timer of \(duration.inWords) will free it") }
    return nil
  }

  // MARK: Writing

  /// Whether the lock is ours, but its confirmation took so long that it must be renewed first.
  private var isTooLateToStart: Bool {
    guard let sent = state.withLockedValue({ $0.other == nil ? $0.sent : nil }) else { return false }
    return now() >= sent + duration * Self.latestStart
  }

  /// Writes the value with a new timer, records whether the write was applied, and returns the current stamp.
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

  /// Sends copies of a conditional write until the voters apply or refuse one. Each copy waits for `timeout()`.
  /// - Parameter outlastsRefusals: whether to retry after errors such as a wrong token, whose file may be replaced.
  private func send(
    _ change: Write.Change, on condition: Stamp, every round: Duration, outlastsRefusals: Bool,
    timeout: @escaping @Sendable () -> Duration
  ) async throws -> Verdict {
    let copies = NIOLockedValueBox(0)
    var causes = ReportedCauses()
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
      // Failures of single nodes are routine.
      guard isFromAll else { return }
      guard outlastsRefusals || error.code.isRetryable else { throw error }
      if causes.insert(error) { report("\(error); still trying") }
    }
    verdict.hasOtherCopies = copies.withLockedValue { $0 > 1 }
    return verdict
  }
}

/// The causes that have been reported with "still trying", so that each is reported only once.
struct ReportedCauses {
  private var texts: Set<String> = []

  /// Returns whether the error has a new cause. Digits are ignored, because they may change from try to try.
  mutating func insert(_ error: StoreError) -> Bool { texts.insert(error.description.filter { !$0.isNumber }).inserted }
}
