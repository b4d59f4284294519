import NIOConcurrencyHelpers
import TestHelpers
import Testing

@testable import UnumCLI
@testable import UnumClient

/// Voters whose next writes go wrong as a test says, and a clock that moves only then.
private final class FakeVoters: ValueStore, LeaseStore {
  enum Fault {
    /// The write is applied, and after this time its outcome is reported as unknown.
    case responseLost(after: Duration)
    /// The outcome is unknown, and the write arrives just before the next one.
    case arrivesLate
    /// The write is applied, and confirmed after this time.
    case slow(Duration)
    case refused(StoreError.Code)
    /// No response comes. The write is applied or not.
    case hangs(applied: Bool)
  }

  struct State {
    var stamp: Stamp
    var faults: [Fault] = []
    var late: Write?
    var time = ContinuousClock.now
    /// The round and the timeout of the last copy.
    var timing: [Duration?] = []
  }

  let state: NIOLockedValueBox<State>
  /// Has an element for each write that hangs.
  let events = AsyncStream.makeStream(of: Void.self)

  /// What the leases have told their user, and the sleeps that they have begun.
  let reports = Collected<String>()
  let sleeps = Collected<Duration>()

  init(_ stamp: Stamp = Stamp(generation: 1, value: 0)) { state = NIOLockedValueBox(State(stamp: stamp)) }

  var stamp: Stamp { state.withLockedValue { $0.stamp } }

  func lease(for seconds: Int = 100) -> Lease {
    Lease(
      for: .seconds(seconds), in: self, now: { self.now }, sleep: { try await self.sleep(for: $0) }, report: reports.add
    )
  }

  private var now: ContinuousClock.Instant { state.withLockedValue { $0.time } }

  /// Returns once the test has advanced the clock by this time.
  private func sleep(for time: Duration) async throws {
    let end = now + time
    sleeps.add(time)
    try await eventually("the clock advances", within: .unreached) { now >= end }
  }

  func fail(_ faults: Fault...) { state.withLockedValue { $0.faults = faults } }
  func advance(_ time: Duration) { state.withLockedValue { $0.time += time } }
  func nextEvent() async { for await _ in events.stream { return } }

  func replace(with value: Int64) {
    state.withLockedValue { $0.stamp = Stamp(generation: $0.stamp.generation + 1, value: value) }
  }

  var current: Stamp? { stamp }
  func read() -> Stamp { stamp }
  func readLinearizable(timeout: Duration?) -> Stamp { stamp }
  func watch() -> StampSequence { StampSequence(AsyncStream { nil }) }

  func hedge<Value: Sendable>(
    every interval: Duration, _ attempt: @escaping @Sendable (any ValueStore) async throws(StoreError) -> Value,
    onFailure: (StoreError, Bool) throws -> Void
  ) async throws -> Value {
    while true {
      try Task.checkCancellation()
      state.withLockedValue { $0.timing = [interval] }
      do { return try await attempt(self) } catch {
        try onFailure(error.code == .unknown ? StoreError(.unavailable, "no node answered") : error, true)
      }
    }
  }

  func write(_ write: Write) async throws(StoreError) -> WriteResult {
    state.withLockedValue { $0.timing.append(write.timeout) }
    if let late = state.withLockedValue({ $0.late.take() }) { _ = try? apply(late) }
    switch state.withLockedValue({ $0.faults.isEmpty ? nil : $0.faults.removeFirst() }) {
    case nil: return try apply(write)
    case .refused(let code): throw StoreError(code, "refused")
    case .slow(let time):
      advance(time)
      return try apply(write)
    case .responseLost(let time):
      _ = try? apply(write)
      advance(time)
    case .arrivesLate: state.withLockedValue { $0.late = write }
    case .hangs(let applied):
      if applied { _ = try? apply(write) } else { state.withLockedValue { $0.late = write } }
      events.continuation.yield()
      try? await Task.sleep(for: .unreached)
    }
    throw StoreError(.unknown, "unknown")
  }

  func apply(_ write: Write) throws(StoreError) -> WriteResult {
    guard write.condition == stamp else { throw StoreError(.conditionFailed, "no", current: stamp) }
    var next = Stamp(generation: stamp.generation + 1, value: 0)
    if case .set(let value) = write.change { next.value = value }
    if case .setTimed(let value, let duration, let then) = write.change {
      next.value = value
      next.timer = Stamp.Timer(duration: duration, then: then ?? -1)
    }
    state.withLockedValue { $0.stamp = next }
    return WriteResult(stamp: next)
  }
}

@Suite(.timeLimit(.minutes(20))) struct LeaseTests {
  private let voters = FakeVoters()

  private func held() async throws -> Lease {
    let lease = voters.lease()
    try #require(try await lease.take(on: voters.stamp).isOurs)
    return lease
  }

  @Test func `each holder writes a timer that ends in 0, and gets a greater token`() async throws {
    for token: UInt64 in [2, 4] {
      let lease = voters.lease()
      let free = voters.stamp
      #expect(try await lease.take(on: free).stamp.generation == token)
      #expect(voters.stamp.value != 0)
      #expect(voters.stamp.timer == Stamp.Timer(duration: .seconds(100), then: 0))
      #expect(try await voters.lease().take(on: free) == (voters.stamp, false))
      await lease.release()
      #expect(voters.stamp == Stamp(generation: token + 1, value: 0))
    }
  }

  @Test func `the time counts from the sending, with notice before the kill`() async throws {
    voters.fail(.slow(.seconds(30)))
    let lease = try await held()
    for (seconds, standing) in [(29, Lease.Permission.mayRun), (1, .mustStop), (19, .mustStop), (1, .mustBeKilled)] {
      voters.advance(.seconds(seconds))
      #expect(lease.permission() == standing)
    }
    try await lease.renew()
    #expect(lease.permission() == .mustBeKilled)
  }

  @Test(arguments: [1, 60]) func `a pause is the cause of a loss, only if the lease ran out in it`(step: Int)
    async throws
  {
    let lease = try await held()
    for seconds in [0, 30] {
      voters.advance(.seconds(seconds))
      #expect(lease.permission() == .mayRun)
    }
    try await lease.renew()
    while lease.permission() == .mayRun { voters.advance(.seconds(step)) }
    #expect(lease.causeOfLoss.contains(step == 1 ? "no node answered" : "slept, or this process was stopped, for 60"))
  }

  @Test func `a node's error gets a line of its own`() async throws {
    let lease = try await held()
    voters.fail(.refused(.noMajority))
    try await lease.renew()
    #expect(voters.reports.all == ["refused", "the voters have not confirmed a write to the lock; still trying"])
  }

  @Test func `a holder that was paused gets no more time before the kill`() async throws {
    let lease = try await held()
    voters.advance(.seconds(79))
    #expect(lease.permission() == .mustStop)
    voters.advance(.seconds(1))
    #expect(lease.permission() == .mustBeKilled)
  }

  @Test func `a copy of a renewal may take all the time that is left, and nodes are asked again after a tenth`()
    async throws
  {
    let lease = try await held()
    voters.advance(.seconds(20))
    voters.fail(.responseLost(after: .seconds(7)))
    try await lease.renew()
    #expect(voters.state.withLockedValue { $0.timing } == [.seconds(10), .seconds(33)])
  }

  @Test func `no copy asks a node to wait for more than two minutes`() async throws {
    let lease = voters.lease(for: 3600)
    _ = try await lease.take(on: voters.stamp)
    try await lease.renew()
    #expect(voters.state.withLockedValue { $0.timing } == [.seconds(360), .seconds(120)])
  }

  @Test(arguments: [10, 100, 300, 3600])
  func `a copy times out before dead connections use up the attempts of a node`(seconds: Int) async throws {
    func attemptsUntilTimeout() throws -> Int {
      let timing = voters.state.withLockedValue { $0.timing }
      let round = try #require(timing[0])
      let timeout = try #require(timing[1]) + ClusterClient.Configuration(addresses: []).timeout
      return Int((timeout / round).rounded(.up))
    }
    let lease = voters.lease(for: seconds)
    _ = try await lease.take(on: voters.stamp)
    #expect(try attemptsUntilTimeout() <= HedgeSchedule.maximumOpenAttempts)
    try await lease.renew()
    #expect(try attemptsUntilTimeout() <= HedgeSchedule.maximumOpenAttempts)
  }

  @Test func `a renewal that is found applied counts from its first copy`() async throws {
    let lease = try await held()
    voters.advance(.seconds(20))
    voters.fail(.responseLost(after: .seconds(30)))
    try await lease.renew()
    voters.advance(.seconds(29))
    #expect(lease.permission() == .mayRun)
    #expect(voters.stamp.generation == 3)
    voters.advance(.seconds(1))
    #expect(lease.permission() == .mustStop)
  }

  @Test func `an attempt that arrives late is recognised, and failed renewals lose nothing`() async throws {
    voters.fail(.arrivesLate)
    let lease = try await held()
    #expect(voters.stamp.generation == 2)
    voters.advance(.seconds(50))
    voters.fail(.refused(.noMajority), .refused(.refused), .arrivesLate)
    try await lease.renew()
    voters.advance(.seconds(50))
    #expect(lease.permission() == .mayRun)
    #expect(voters.stamp.generation == 3)
  }

  @Test func `an attempt that is confirmed late is renewed before it counts`() async throws {
    voters.fail(.responseLost(after: .seconds(95)))
    let lease = try await held()
    #expect(lease.permission() == .mayRun)
    #expect(voters.stamp.generation == 3)
  }

  @Test func `a refusal ends an attempt`() async throws {
    voters.fail(.refused(.refused))
    await #expect(throws: StoreError.self) { try await voters.lease().take(on: voters.stamp) }
  }

  @Test(arguments: [(10_000, 20_000), (29_900, 1000), (30_000, nil)] as [(Int, Int?)])
  func `a release keeps the lock for the rest of the least time, and for a second at least`(ran: Int, rest: Int?)
    async throws
  {
    let lease = try await held()
    let value = voters.stamp.value
    voters.advance(.milliseconds(ran))
    try await lease.renew()
    await lease.release(after: .seconds(30))
    let timer = rest.flatMap { Stamp.Timer(duration: .milliseconds($0), then: 0) }
    #expect(voters.stamp == Stamp(generation: 4, value: rest == nil ? 0 : value, timer: timer))
  }

  @Test(arguments: [true, false])
  func `an attempt that is open when the wait is cancelled leaves no lock`(applied: Bool) async throws {
    voters.fail(.hangs(applied: applied))
    let lease = voters.lease()
    let waiting = Task { try await lease.take(on: voters.stamp) }
    await voters.nextEvent()
    waiting.cancel()
    _ = await waiting.result
    let late = voters.state.withLockedValue { $0.late.take() }
    await lease.release()
    if let late { _ = try? voters.apply(late) }
    #expect(voters.stamp == Stamp(generation: applied ? 3 : 2, value: 0))
  }

  @Test(arguments: [true, false])
  func `a release never frees somebody else's lock`(renews: Bool) async throws {
    let lease = try await held()
    voters.replace(with: 7)
    if renews { try await lease.renew() }
    #expect(lease.permission() == (renews ? .mustStop : .mayRun))
    #expect(await lease.release()?.value == (renews ? nil : 7))
    #expect(voters.stamp.value == 7)
  }

  @Test func `a holder renews after each fifth of the lease`() async throws {
    let lease = try await held()
    async let _ = lease.keepRenewing()
    let pause = try await waitFor("the holder sleeps") { voters.sleeps.all.first }
    voters.advance(pause)
    try await eventually("the holder sleeps again") { voters.sleeps.all.count == 2 }
    #expect(voters.sleeps.all == [.seconds(20), .seconds(20)])
    #expect(voters.stamp.generation == 3)
  }

  @Test func `a release gives up after ten seconds, and says so`() async throws {
    let lease = try await held()
    voters.fail(.hangs(applied: false))
    async let other = lease.release()
    let timeout = try await waitFor("the release waits") { voters.sleeps.all.first }
    #expect(timeout == .seconds(10))
    voters.advance(timeout)
    #expect(await other == nil)
    #expect(voters.reports.all.last?.hasPrefix("could not release the lock") == true)
  }

  @Test func `a release whose response is lost is not taken for somebody else's write`() async throws {
    let lease = try await held()
    voters.fail(.responseLost(after: .zero))
    #expect(await lease.release() == nil)
    #expect(voters.stamp == Stamp(generation: 3, value: 0))
  }
}
