import NIOConcurrencyHelpers
import TestHelpers

@testable import UnumCLI
@testable import UnumClient

/// Voters whose next writes go wrong as a test says, and a clock that only the test and these faults advance.
final class FakeVoters: ValueStore, LeaseStore {
  enum Fault {
    /// The write is applied, and after this time its outcome is reported as unknown.
    case responseLost(after: Duration)
    /// The outcome is unknown, and the write arrives just before the next one.
    case arrivesLate
    /// The write is applied, and confirmed after this time.
    case slow(Duration)
    case refused(StoreError.Code)
    /// The connection is refused after a second.
    case unreachable
    /// No response comes. The write is applied or not.
    case hangs(applied: Bool)
  }

  private struct State {
    var stamp = Stamp(generation: 1, value: 0)
    var faults: ArraySlice<Fault> = []
    var delayedWrite: Write?
    var time = ContinuousClock.now
    var hedgeInterval: Duration?
    var writeTimeout: Duration?
  }

  private let state = NIOLockedValueBox(State())
  /// Has an element for each write that hangs.
  private let hungWrites = AsyncStream.makeStream(of: Void.self)

  /// What the leases have told their user.
  let reports = Collected<String>()
  /// Each stop time that the leases have set, as the time that was then left.
  let stopTimes = Collected<Duration?>()
  /// The duration of each sleep that the leases have begun.
  let sleeps = Collected<Duration>()

  var stamp: Stamp { state.withLockedValue { $0.stamp } }
  /// The time after which the last request would have been sent again.
  var lastHedgeInterval: Duration? { state.withLockedValue { $0.hedgeInterval } }
  var lastWriteTimeout: Duration? { state.withLockedValue { $0.writeTimeout } }

  func lease(seconds: Int = 100) -> Lease {
    Lease(
      for: .seconds(seconds), in: self, now: { self.now }, sleep: { try await self.sleep(for: $0) },
      setStopTime: { time in self.stopTimes.add(time.map { $0 - self.now }) }, report: reports.add)
  }

  private var now: ContinuousClock.Instant { state.withLockedValue { $0.time } }

  /// Returns once the test has advanced the clock by this time.
  private func sleep(for time: Duration) async throws {
    let end = now + time
    sleeps.add(time)
    try await eventually("the clock advances", within: .longerThanAnyTest) { now >= end }
  }

  func failNextWrites(_ faults: Fault...) { state.withLockedValue { $0.faults = faults[...] } }
  func advance(by time: Duration) { state.withLockedValue { $0.time += time } }
  func waitForHungWrite() async { for await _ in hungWrites.stream { return } }

  /// Writes a value, as another client would.
  func overwrite(with value: Int64) {
    state.withLockedValue { $0.stamp = Stamp(generation: $0.stamp.generation + 1, value: value) }
  }

  var current: Stamp? { stamp }
  func read() -> Stamp { stamp }
  func readLinearizable(timeout: Duration?) -> Stamp { stamp }
  func watch() -> StampSequence { StampSequence(AsyncStream { nil }) }

  /// Repeats the attempt at once until it succeeds, as if the cluster had one node. The interval is only recorded.
  func hedge<Value: Sendable>(
    every interval: Duration, _ attempt: @escaping @Sendable (any ValueStore) async throws(StoreError) -> Value,
    onFailure: (StoreError, Bool) throws -> Void
  ) async throws -> Value {
    while true {
      try Task.checkCancellation()
      state.withLockedValue { $0.hedgeInterval = interval }
      do {
        return try await attempt(self)
      } catch {
        let reported = error.code == .unknown ? StoreError(.unavailable, "no node answered") : error
        let haveAllNodesFailed = true
        try onFailure(reported, haveAllNodesFailed)
      }
    }
  }

  func write(_ write: Write) async throws(StoreError) -> WriteResult {
    state.withLockedValue { $0.writeTimeout = write.timeout }
    if let delayed = takeDelayedWrite() { _ = try? apply(delayed) }
    let fault = state.withLockedValue { $0.faults.popFirst() }
    switch fault {
    case nil: return try apply(write)
    case .refused(let code): throw StoreError(code, "refused")
    case .unreachable:
      advance(by: .seconds(1))
      throw StoreError(afterAll: [NodeError(try Endpoint("n1"), .nobodyListens)])
    case .slow(let time):
      advance(by: time)
      return try apply(write)
    case .responseLost(let time):
      _ = try? apply(write)
      advance(by: time)
    case .arrivesLate: state.withLockedValue { $0.delayedWrite = write }
    case .hangs(let applied):
      if applied { _ = try? apply(write) } else { state.withLockedValue { $0.delayedWrite = write } }
      hungWrites.continuation.yield()
      try? await Task.sleep(for: .longerThanAnyTest)
    }
    // In the last three cases, the caller gets no response.
    throw StoreError(.unknown, "unknown")
  }

  func takeDelayedWrite() -> Write? { state.withLockedValue { $0.delayedWrite.take() } }

  /// Applies a write if its condition is the current stamp.
  func apply(_ write: Write) throws(StoreError) -> WriteResult {
    guard write.condition == stamp else { throw StoreError(.conditionFailed, "no", current: stamp) }
    var next = Stamp(generation: stamp.generation + 1, value: 0)
    if case .set(let value) = write.change { next.value = value }
    if case .setTimed(let value, let duration, let then) = write.change {
      next.value = value
      // A lease must name what follows. If it does not, -1 makes a test fail.
      next.timer = Stamp.Timer(duration: duration, then: then ?? -1)
    }
    state.withLockedValue { $0.stamp = next }
    return WriteResult(stamp: next)
  }
}
