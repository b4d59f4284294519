// How `unum lock` takes, renews and releases its lease, while writes to the voters fail or come late.
//
// A lease lasts 100 s here. After 60 s without a renewal the command must stop, and after 80 s it must be killed.
//
// The lock is free while the value is 0, and a holder writes a random value. The voters begin at generation 1, and each
// applied write adds one: taking the lock makes it 2, and the first renewal 3. The generation at which the lock was
// taken is the holder's fencing token.

import TestHelpers
import Testing

@testable import UnumCLI
@testable import UnumClient

@Suite(.timeLimit(.minutes(20))) struct LeaseTests {
  private let voters = FakeVoters()

  private func heldLease() async throws -> Lease {
    let lease = voters.lease()
    let attempt = try await lease.take(on: voters.stamp)
    try #require(attempt.isOurs)
    return lease
  }

  @Test func `each holder writes a timer that ends in 0, and gets a greater token`() async throws {
    for token: UInt64 in [2, 4] {
      let lease = voters.lease()
      let free = voters.stamp
      let attempt = try await lease.take(on: free)
      #expect(attempt.stamp.generation == token)
      #expect(voters.stamp.value != 0)
      #expect(voters.stamp.timer == Stamp.Timer(duration: .seconds(100), then: 0))

      let rivalAttempt = try await voters.lease().take(on: free)
      #expect(!rivalAttempt.isOurs)
      #expect(rivalAttempt.stamp == voters.stamp)

      await lease.release()
      #expect(voters.stamp == Stamp(generation: token + 1, value: 0))
    }
  }

  @Test func `the lease counts from the sending of its write, and the command must stop before it is killed`()
    async throws
  {
    voters.failNextWrites(.slow(.seconds(30)))
    let lease = try await heldLease()

    // The write took 30 s, so the checks below are at 59, 60, 79 and 80 s.
    voters.advance(by: .seconds(29))
    #expect(lease.permission() == .mayRun)
    voters.advance(by: .seconds(1))
    #expect(lease.permission() == .mustStop)
    voters.advance(by: .seconds(19))
    #expect(lease.permission() == .mustStop)
    voters.advance(by: .seconds(1))
    #expect(lease.permission() == .mustBeKilled)

    // A renewal now comes too late.
    try await lease.renew()
    #expect(lease.permission() == .mustBeKilled)
  }

  @Test(arguments: [
    (secondsBetweenChecks: 1, cause: "no node answered"),
    (secondsBetweenChecks: 60, cause: "slept, or this process was stopped, for 60"),
  ])
  func `a loss is blamed on a pause only if the lease ran out in that pause`(secondsBetweenChecks: Int, cause: String)
    async throws
  {
    // The lease survives a first pause, and is renewed.
    let lease = try await heldLease()
    #expect(lease.permission() == .mayRun)
    voters.advance(by: .seconds(30))
    #expect(lease.permission() == .mayRun)
    try await lease.renew()

    while lease.permission() == .mayRun { voters.advance(by: .seconds(secondsBetweenChecks)) }

    #expect(lease.causeOfLoss.contains(cause))
  }

  @Test func `a node's error gets a line of its own`() async throws {
    voters.failNextWrites(.refused(.noQuorum))
    _ = try await heldLease()
    #expect(voters.reports.all == ["refused", "the voters have not confirmed a write to the lock; still trying"])
  }

  @Test func `a failing renewal has one line with its cause and the time left, and one when it recovers`() async throws
  {
    let lease = try await heldLease()
    voters.advance(by: .seconds(20))
    voters.failNextWrites(.unreachable, .unreachable, .unreachable)

    try await lease.renew()
    try await lease.renew()

    let failure = "cannot renew the lock, and will end the command in 39 s if that lasts: nobody listens at n1:8080"
    #expect(voters.reports.all == [failure, "renewed the lock, so the command goes on"])
  }

  @Test func `a renewal without a response counts as failing after a fifth of the lease`() async throws {
    let lease = try await heldLease()
    voters.failNextWrites(.hangs(applied: false))
    async let _ = lease.renew()
    let patience = try await waitFor("the renewal waits") { voters.sleeps.all.first }
    await voters.waitForHungWrite()

    voters.advance(by: patience)

    let report = try await waitFor("the holder warns") { voters.reports.all.first }
    #expect(report == "cannot renew the lock, and will end the command in 40 s if that lasts: no node answered")
  }

  @Test func `a failing renewal that finds somebody else's write reports no recovery`() async throws {
    let lease = try await heldLease()
    voters.failNextWrites(.unreachable)
    voters.overwrite(with: 7)

    try await lease.renew()

    #expect(voters.reports.all.count == 1)
  }

  @Test func `taking and renewing the lock set the stop time, and a lost race clears it`() async throws {
    let free = voters.stamp
    voters.failNextWrites(.slow(.seconds(5)))
    let lease = try await heldLease()
    try await lease.renew()
    _ = try await voters.lease().take(on: free)

    #expect(voters.stopTimes.all == [.seconds(55), .seconds(60), nil])
  }

  @Test func `a holder that wakes at its stop time does not renew`() async throws {
    let lease = try await heldLease()
    async let renewals: Void = lease.keepRenewing()
    try await eventually("the holder sleeps") { !voters.sleeps.all.isEmpty }

    voters.advance(by: .seconds(60))

    try await eventually("the holder has woken") {
      voters.stamp.generation == 3 || lease.causeOfLoss.contains("stopped")
    }
    try #require(voters.stamp.generation == 2)
    try await renewals
  }

  @Test func `a holder that was paused gets no more time before the kill`() async throws {
    let lease = try await heldLease()
    voters.advance(by: .seconds(79))
    #expect(lease.permission() == .mustStop)
    voters.advance(by: .seconds(1))
    #expect(lease.permission() == .mustBeKilled)
  }

  @Test func `a renewal may take all the time that is left, and is sent again after a tenth of the lease`()
    async throws
  {
    let lease = try await heldLease()
    voters.advance(by: .seconds(20))
    voters.failNextWrites(.responseLost(after: .seconds(7)))
    try await lease.renew()

    #expect(voters.lastHedgeInterval == .seconds(10))
    // Of the 60 s until the command must stop, 20 s passed before the renewal and 7 s in its first attempt.
    #expect(voters.lastWriteTimeout == .seconds(60 - 20 - 7))
  }

  @Test func `no renewal asks a node to wait for more than two minutes`() async throws {
    let lease = voters.lease(seconds: 3600)
    _ = try await lease.take(on: voters.stamp)
    try await lease.renew()

    #expect(voters.lastHedgeInterval == .seconds(360), "a tenth of the lease")
    #expect(voters.lastWriteTimeout == .seconds(120))
  }

  @Test(arguments: [10, 100, 300, 3600])
  func `a write times out before its repetitions reach the limit of open attempts`(seconds: Int) async throws {
    func attemptsUntilTimeout() throws -> Int {
      let interval = try #require(voters.lastHedgeInterval)
      let writeTimeout = try #require(voters.lastWriteTimeout)
      let clientTimeout = ClusterClient.Configuration(addresses: []).timeout
      let attempts = (writeTimeout + clientTimeout) / interval
      return Int(attempts.rounded(.up))
    }
    let lease = voters.lease(seconds: seconds)
    _ = try await lease.take(on: voters.stamp)
    #expect(try attemptsUntilTimeout() <= HedgeSchedule.maximumOpenAttempts)
    try await lease.renew()
    #expect(try attemptsUntilTimeout() <= HedgeSchedule.maximumOpenAttempts)
  }

  /// The renewal is first sent at 20 s and confirmed at 50 s, so the command must stop at 80 s.
  @Test func `a renewal whose response was lost counts from its first sending`() async throws {
    let lease = try await heldLease()
    voters.advance(by: .seconds(20))
    voters.failNextWrites(.responseLost(after: .seconds(30)))
    try await lease.renew()
    voters.advance(by: .seconds(29))
    #expect(lease.permission() == .mayRun)
    #expect(voters.stamp.generation == 3)
    voters.advance(by: .seconds(1))
    #expect(lease.permission() == .mustStop)
  }

  @Test func `an attempt that arrives late is recognised, and failed renewals lose nothing`() async throws {
    voters.failNextWrites(.arrivesLate)
    let lease = try await heldLease()
    #expect(voters.stamp.generation == 2)
    voters.advance(by: .seconds(50))
    voters.failNextWrites(.refused(.noQuorum), .refused(.refused), .arrivesLate)
    try await lease.renew()
    voters.advance(by: .seconds(50))
    #expect(lease.permission() == .mayRun)
    #expect(voters.stamp.generation == 3)
  }

  @Test func `an attempt that is confirmed late is renewed before it counts`() async throws {
    voters.failNextWrites(.responseLost(after: .seconds(95)))
    let lease = try await heldLease()
    #expect(lease.permission() == .mayRun)
    #expect(voters.stamp.generation == 3)
  }

  @Test func `a refusal ends an attempt`() async throws {
    voters.failNextWrites(.refused(.refused))
    await #expect(throws: StoreError.self) { try await voters.lease().take(on: voters.stamp) }
  }

  @Test(arguments: [
    (runTime: Duration.seconds(10), keptFor: Duration.seconds(20)),
    (runTime: .milliseconds(29_900), keptFor: .seconds(1)),
  ])
  func `a release keeps the lock for the rest of its minimum time, and for a second at least`(
    runTime: Duration, keptFor: Duration
  ) async throws {
    let lease = try await heldLease()
    let holder = voters.stamp.value
    voters.advance(by: runTime)
    try await lease.renew()

    // The minimum time is 30 s, counted from taking the lock.
    await lease.release(after: .seconds(30))

    #expect(voters.stamp == Stamp(generation: 4, value: holder, timer: Stamp.Timer(duration: keptFor, then: 0)))
  }

  @Test func `a release frees the lock once its minimum time is over`() async throws {
    let lease = try await heldLease()
    voters.advance(by: .seconds(30))
    try await lease.renew()

    await lease.release(after: .seconds(30))

    #expect(voters.stamp == Stamp(generation: 4, value: 0))
  }

  /// The release writes in either case. Its new generation makes the condition of a delayed attempt fail.
  @Test(arguments: [(applied: true, finalGeneration: 3), (applied: false, finalGeneration: 2)])
  func `an attempt that is open when the wait is cancelled leaves no lock`(applied: Bool, finalGeneration: UInt64)
    async throws
  {
    voters.failNextWrites(.hangs(applied: applied))
    let lease = voters.lease()
    let waiting = Task { try await lease.take(on: voters.stamp) }
    await voters.waitForHungWrite()
    waiting.cancel()
    _ = await waiting.result

    // A write that is still under way arrives only after the release.
    let delayed = voters.takeDelayedWrite()
    await lease.release()
    if let delayed { _ = try? voters.apply(delayed) }

    #expect(voters.stamp == Stamp(generation: finalGeneration, value: 0))
  }

  @Test func `a release that finds somebody else's write returns it, and leaves it in place`() async throws {
    let lease = try await heldLease()
    voters.overwrite(with: 7)
    #expect(lease.permission() == .mayRun)

    let foreignStamp = await lease.release()

    #expect(foreignStamp?.value == 7)
    #expect(voters.stamp.value == 7)
  }

  @Test func `a renewal that finds somebody else's write loses the lock, and the release then does nothing`()
    async throws
  {
    let lease = try await heldLease()
    voters.overwrite(with: 7)

    try await lease.renew()
    #expect(lease.permission() == .mustStop)

    let foreignStamp = await lease.release()
    #expect(foreignStamp == nil)
    #expect(voters.stamp.value == 7)
  }

  @Test func `a holder renews after each fifth of the lease`() async throws {
    let lease = try await heldLease()
    async let _ = lease.keepRenewing()
    let pause = try await waitFor("the holder sleeps") { voters.sleeps.all.first }
    voters.advance(by: pause)
    // The second sleep is the renewal's wait for its response.
    try await eventually("the holder sleeps again") { voters.sleeps.all.count == 3 }
    #expect(voters.sleeps.all == [.seconds(20), .seconds(20), .seconds(20)])
    #expect(voters.stamp.generation == 3)
  }

  @Test func `a release gives up after ten seconds, and says so`() async throws {
    let lease = try await heldLease()
    voters.failNextWrites(.hangs(applied: false))
    async let foreignStamp = lease.release()
    let timeout = try await waitFor("the release waits") { voters.sleeps.all.first }
    #expect(timeout == .seconds(10))
    voters.advance(by: timeout)
    #expect(await foreignStamp == nil)
    #expect(voters.reports.all.last?.hasPrefix("could not release the lock") == true)
  }

  @Test func `a release whose response is lost is not taken for somebody else's write`() async throws {
    let lease = try await heldLease()
    voters.failNextWrites(.responseLost(after: .zero))

    let foreignStamp = await lease.release()

    #expect(foreignStamp == nil)
    #expect(voters.stamp == Stamp(generation: 3, value: 0))
  }
}
