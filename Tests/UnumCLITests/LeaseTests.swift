import NIOConcurrencyHelpers
import Testing
import UnumClient

@testable import UnumCLI

/// Voters whose next writes go wrong as a test says, and a clock that moves only then.
private final class FakeVoters: ValueStore {
  enum Fault {
    /// The write is applied, and after this time its outcome is reported as unknown.
    case answerLost(after: Duration)
    /// The outcome is unknown, and the write arrives just before the next one.
    case arrivesLate
    /// The write is applied, and confirmed after this time.
    case slow(Duration)
    case refused(StoreError.Code)
    /// No answer comes. The write is applied or not.
    case hangs(applied: Bool)
  }

  struct State {
    var stamp: Stamp
    var faults: [Fault] = []
    var late: Write?
    var time = ContinuousClock.now
    var reports: [String] = []
  }

  let state: NIOLockedValueBox<State>
  let changes = AsyncStream.makeStream(of: Stamp.self)
  /// Has an element for each report, and for each write that hangs.
  let events = AsyncStream.makeStream(of: Void.self)

  init(_ stamp: Stamp = Stamp(generation: 1, value: 0)) { state = NIOLockedValueBox(State(stamp: stamp)) }

  var stamp: Stamp { state.withLockedValue { $0.stamp } }

  func lease() -> Lease {
    Lease(for: .seconds(100), in: self, nodes: { [self] }, now: { self.state.withLockedValue { $0.time } }) { text in
      self.state.withLockedValue { $0.reports.append(text) }
      self.events.continuation.yield()
    }
  }

  func fail(_ faults: Fault...) { state.withLockedValue { $0.faults = faults } }
  func advance(_ time: Duration) { state.withLockedValue { $0.time += time } }
  func nextEvent() async { for await _ in events.stream { return } }

  func replace(with value: Int64) {
    state.withLockedValue { $0.stamp = Stamp(generation: $0.stamp.generation + 1, value: value) }
    changes.continuation.yield(stamp)
  }

  func read() -> Stamp { stamp }
  func readLinearizable(timeout: Duration?) -> Stamp { stamp }
  func watch() -> StampSequence { StampSequence(changes.stream) }

  func write(_ write: Write) async throws(StoreError) -> WriteResult {
    if let late = state.withLockedValue({ $0.late.take() }) { _ = try? apply(late) }
    switch state.withLockedValue({ $0.faults.isEmpty ? nil : $0.faults.removeFirst() }) {
    case nil: return try apply(write)
    case .refused(let code): throw StoreError(code, "refused")
    case .slow(let time):
      advance(time)
      return try apply(write)
    case .answerLost(let time):
      _ = try? apply(write)
      advance(time)
    case .arrivesLate: state.withLockedValue { $0.late = write }
    case .hangs(let applied):
      if applied { _ = try? apply(write) } else { state.withLockedValue { $0.late = write } }
      events.continuation.yield()
      try? await Task.sleep(for: .seconds(3600))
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

@Suite(.timeLimit(.minutes(1))) struct LeaseTests {
  private let voters = FakeVoters()

  private func held() async throws -> Lease {
    let lease = voters.lease()
    _ = try #require(try await lease.acquire(waits: false, within: nil))
    return lease
  }

  @Test func `each holder writes a timer that ends in 0, and gets a greater token`() async throws {
    for token: UInt64 in [2, 4] {
      let lease = voters.lease()
      #expect(try await lease.acquire(waits: false, within: nil) == token)
      #expect(voters.stamp.value != 0 && voters.stamp.timer == Stamp.Timer(duration: .seconds(100), then: 0))
      #expect(try await voters.lease().acquire(waits: false, within: nil) == nil)
      await lease.release()
      #expect(voters.stamp == Stamp(generation: token + 1, value: 0))
    }
  }

  @Test func `the time counts from the sending, with notice before the kill`() async throws {
    voters.fail(.slow(.seconds(30)))
    let lease = try await held()
    for (seconds, standing) in [(29, Lease.Standing.mayRun), (1, .mustStop), (19, .mustStop), (1, .mustBeKilled)] {
      voters.advance(.seconds(seconds))
      #expect(lease.standing() == standing)
    }
    try await lease.renew()
    #expect(lease.standing() == .mustBeKilled)
  }

  @Test func `a holder that was paused gets no more time before the kill`() async throws {
    let lease = try await held()
    voters.advance(.seconds(79))
    #expect(lease.standing() == .mustStop)
    voters.advance(.seconds(1))
    #expect(lease.standing() == .mustBeKilled)
  }

  @Test func `after a failure the next node gets the write`() async throws {
    let nodes = [voters, FakeVoters()]
    for node in nodes { node.fail(.refused(.unavailable)) }
    let lease = Lease(for: .seconds(3600), in: voters, nodes: { nodes }, report: { _ in })
    #expect(try await lease.acquire(waits: false, within: nil) == 2)
    let unusedFaults = nodes.flatMap { node in node.state.withLockedValue { $0.faults } }
    #expect(unusedFaults.isEmpty)
  }

  @Test func `a renewal that is found applied counts from its first copy`() async throws {
    let lease = try await held()
    voters.advance(.seconds(20))
    voters.fail(.answerLost(after: .seconds(30)))
    try await lease.renew()
    voters.advance(.seconds(29))
    #expect(lease.standing() == .mayRun && voters.stamp.generation == 3)
    voters.advance(.seconds(1))
    #expect(lease.standing() == .mustStop)
  }

  @Test func `an attempt that arrives late is recognised, and failed renewals lose nothing`() async throws {
    voters.fail(.arrivesLate)
    let lease = try await held()
    #expect(voters.stamp.generation == 2)
    voters.advance(.seconds(50))
    voters.fail(.refused(.noMajority), .refused(.refused), .arrivesLate)
    try await lease.renew()
    voters.advance(.seconds(50))
    #expect(lease.standing() == .mayRun && voters.stamp.generation == 3)
  }

  @Test func `an attempt that is confirmed late is renewed before it counts`() async throws {
    voters.fail(.answerLost(after: .seconds(95)))
    let lease = try await held()
    #expect(lease.standing() == .mayRun && voters.stamp.generation == 3)
  }

  @Test func `a lock that is confirmed after the wait has run out is given back`() async throws {
    voters.fail(.slow(.seconds(31)))
    let lease = voters.lease()
    #expect(try await lease.acquire(waits: true, within: .seconds(30)) == nil)
    await lease.release()
    #expect(voters.stamp == Stamp(generation: 3, value: 0))
  }

  @Test(arguments: [true, false])
  func `an attempt that is open when the wait is cancelled leaves no lock`(applied: Bool) async throws {
    voters.fail(.hangs(applied: applied))
    let lease = voters.lease()
    let waiting = Task { try await lease.acquire(waits: true, within: nil) }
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
    #expect(lease.standing() == (renews ? .mustStop : .mayRun))
    #expect(await lease.release()?.value == (renews ? nil : 7))
    #expect(voters.stamp.value == 7)
  }

  @Test func `a release whose answer is lost is not taken for somebody else's write`() async throws {
    let lease = try await held()
    voters.fail(.answerLost(after: .zero))
    #expect(await lease.release() == nil)
    #expect(voters.stamp == Stamp(generation: 3, value: 0))
  }

  @Test(arguments: [(nil, "has no timer"), (5, "ends in 5"), (0, "holds the lock")] as [(Int64?, String)])
  func `a waiter says what it waits for, and takes the lock when it sees 0`(then: Int64?, words: String) async throws {
    let timer = then.flatMap { Stamp.Timer(duration: .seconds(5), then: $0) }
    let voters = FakeVoters(Stamp(generation: 1, value: 42, timer: timer))
    async let token = voters.lease().acquire(waits: true, within: nil)
    await voters.nextEvent()
    voters.replace(with: 0)
    #expect(try await token == 3)
    #expect(voters.state.withLockedValue { $0.reports }.map { $0.contains(words) } == [true])
  }
}
