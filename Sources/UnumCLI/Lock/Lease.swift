// The lock of `unum lock`, as a lease: a timed write that its holder renews. It knows nothing of processes.
//
// Every write has a condition, and is repeated with the same one until the voters answer. So at most one of its copies
// is ever applied, however late it arrives, and the stamp in a refusal shows whether one was. Rejected: a read after a
// lost answer. The write could still arrive after that read.

import NIOConcurrencyHelpers
import UnumClient

/// One turn at the lock: acquire it, keep it, release it.
final class Lease: Sendable {
  typealias Instant = ContinuousClock.Instant

  /// What the holder's command may do.
  enum Standing { case mayRun, mustStop, mustBeKilled }

  private struct State {
    /// The stamps that a release may replace: the one that we hold, or the condition and the result of an open write.
    var stamps: [Stamp] = []
    /// No later than the sending of our last write that was applied. The voters began to count after it.
    var sent: Instant?
    /// Somebody else's stamp, which our last write has found.
    var other: Stamp?
    /// Set once the lease is lost, which is final.
    var killTime: Instant?
    var nodes: [any ValueStore] = []
    var lastFailure = "no answer"
  }

  /// What the voters have said to a conditional write.
  private struct Answer {
    /// The present stamp.
    var stamp: Stamp
    /// When the last copy was sent, if that one was applied.
    var sent: Instant?
    /// Whether there were earlier copies, one of which may have been applied.
    var isRepeated: Bool
  }

  /// Shares of the duration, counted from `State.sent`. From 2 s on, three tries of a renewal fit before the notice.
  /// The kill leaves a tenth for a busy machine before the nine tenths that we promise. The last tenth is for clocks
  /// that drift.
  private static let renewal = 0.2
  private static let latestStart = 0.4
  private static let notice = 0.6
  private static let kill = 0.8

  let duration: Duration
  private let store: any ValueStore
  private let findNodes: @Sendable () async -> [any ValueStore]
  private let now: @Sendable () -> Instant
  private let report: @Sendable (String) -> Void
  private let state = NIOLockedValueBox(State())

  /// - Parameters:
  ///   - duration: whole milliseconds.
  ///   - nodes: each node by itself. A client of all would wait for a silent one for longer than a lease may last.
  ///   - now: a clock that also runs in suspend.
  init(
    for duration: Duration, in store: any ValueStore, nodes: @escaping @Sendable () async -> [any ValueStore],
    now: @escaping @Sendable () -> Instant = { .now }, report: @escaping @Sendable (String) -> Void
  ) {
    self.duration = duration
    self.store = store
    findNodes = nodes
    self.now = now
    self.report = report
  }

  /// How long one node may take. The bounds allow for a distant node, and for a node's own wait of 2 s for the voters.
  private var requestLimit: Duration { min(max(duration / 8, .milliseconds(250)), .seconds(3)) }

  /// Takes the lock. Call `release` afterwards in any case, because an attempt may be open.
  /// - Returns: the fencing token; nil if the time is up, or if the lock is taken and `waits` is false.
  func acquire(waits: Bool, within limit: Duration?) async throws -> UInt64? {
    let deadline = limit.map { now() + $0 }
    let token = try await Self.within(limit) { try await self.contend(waits: waits) } ?? nil
    if token == nil, state.withLockedValue({ $0.nodes.isEmpty }) { report("the voters have not answered") }
    return deadline.map { now() < $0 } ?? true ? token : nil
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
    guard let held = state.withLockedValue({ $0.stamps.first }) else { return }
    _ = try await claim(held.value, on: held, outlastsRefusals: true)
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
      state.other.map { "the value has become \($0.value)" } ?? "it was not renewed in time (\(state.lastFailure))"
    }
  }

  /// Frees the lock if it is ours. If a write is open, this either comes first and voids it, or finds its result.
  /// - Returns: somebody else's stamp, if that has certainly replaced ours since the last renewal.
  @discardableResult
  func release() async -> Stamp? {
    let stamps = state.withLockedValue { $0.stamps }
    guard let first = stamps.first else { return nil }
    let answer = try? await Self.within(requestLimit * 3) {
      let answer = try await self.send(Write(.set(0), ifCurrent: first), outlastsRefusals: false)
      guard stamps.dropFirst().contains(answer.stamp) else { return answer }
      return try await self.send(Write(.set(0), ifCurrent: answer.stamp), outlastsRefusals: false)
    }
    if let answer { return answer.sent == nil && !answer.isRepeated ? answer.stamp : nil }
    if state.withLockedValue({ $0.sent != nil }) {
      report("could not release the lock; its timer of \(Quantity.seconds(duration)) will")
    }
    return nil
  }

  // MARK: Waiting

  private func contend(waits: Bool) async throws -> UInt64? {
    var stamp = try await firstStamp(waits: waits)
    var changes: StampSequence.Iterator?
    var said: String?
    while true {
      if stamp.value == 0 {
        stamp = try await attempt(on: stamp)
        if state.withLockedValue({ $0.other == nil }) { return stamp.generation }
        continue
      }
      let obstacle = Self.obstacle(stamp, waits: waits)
      if obstacle != said { report(obstacle) }
      said = obstacle
      guard waits else { return nil }
      if changes == nil { changes = store.watch().makeAsyncIterator() }
      guard let next = try await changes?.next() else { throw CancellationError() }
      stamp = next
    }
  }

  /// A linearizable read also shows whether there are voters. If no node answers at all, the address may be wrong.
  private func firstStamp(waits: Bool) async throws -> Stamp {
    var hasReported = false
    while true {
      do {
        return try await readFromQuickestNode()
      } catch let error as StoreError {
        guard waits, error.code.isRetryable, error.failures.contains(where: \.isFromNode) else { throw error }
        if !hasReported { report("\(error); still trying") }
        hasReported = true
      }
      try await Task.sleep(for: requestLimit / 4)
    }
  }

  /// Asks all nodes at once, so that a silent one costs no time. The node that answers gets the writes first.
  /// - Throws: a node's own error if there is one, which says more than that another node cannot be reached.
  private func readFromQuickestNode() async throws -> Stamp {
    let found = await findNodes()
    let nodes = found.isEmpty ? [store] : found
    return try await withThrowingTaskGroup(of: (index: Int, stamp: Stamp).self) { tasks in
      for (index, node) in nodes.enumerated() { tasks.addTask { (index, try await node.readLinearizable()) } }
      defer { tasks.cancelAll() }
      var errors: [StoreError] = []
      while let result = await tasks.nextResult() {
        do {
          let (index, stamp) = try result.get()
          state.withLockedValue { $0.nodes = Array(nodes[index...] + nodes[..<index]) }
          return stamp
        } catch let error as StoreError { errors.append(error) }
      }
      throw errors.first { $0.failures.contains(where: \.isFromNode) } ?? errors[0]
    }
  }

  private static func obstacle(_ stamp: Stamp, waits: Bool) -> String {
    let advice = "if nothing else uses the value, free it with unum set 0"
    let ending = waits ? "; waiting" : ""
    guard let timer = stamp.timer else {
      return "the value \(stamp.value) has no timer, so it is not a lock that will end (\(advice))\(ending)"
    }
    guard timer.then != 0 else { return "another command holds the lock\(ending)" }
    return "the value's timer ends in \(timer.then) and not in 0, so it will not free the lock (\(advice))\(ending)"
  }

  // MARK: Writing

  /// Returns the present stamp. If that is ours, enough of its time is left to start a command.
  private func attempt(on free: Stamp) async throws -> Stamp {
    let value = Int64.random(in: 1...Int64.max)
    var stamp = free
    repeat {
      stamp = try await claim(value, on: stamp, outlastsRefusals: false)
    } while isTooLateToStart
    return stamp
  }

  /// Whether the lock is ours, but its confirmation took so long that it must be renewed first.
  private var isTooLateToStart: Bool {
    guard let sent = state.withLockedValue({ $0.other == nil ? $0.sent : nil }) else { return false }
    return now() >= sent + duration * Self.latestStart
  }

  /// Writes the value with a new timer, notes whether that was applied, and returns the present stamp.
  private func claim(_ value: Int64, on condition: Stamp, outlastsRefusals: Bool) async throws -> Stamp {
    let result = Stamp(generation: condition.generation + 1, value: value, timer: .init(duration: duration, then: 0))
    let write = Write(.setTimed(value, for: duration, then: 0), ifCurrent: condition)
    let firstSent = now()
    state.withLockedValue { $0.stamps = [condition, result] }
    let answer = try await send(write, outlastsRefusals: outlastsRefusals)
    // If a refusal shows our own stamp, any of the earlier copies may have made it.
    let sent = answer.sent ?? (answer.stamp == result ? firstSent : nil)
    state.withLockedValue { state in
      state.stamps = sent == nil ? [] : [answer.stamp]
      state.other = sent == nil ? answer.stamp : nil
      state.sent = sent ?? state.sent
    }
    return answer.stamp
  }

  /// Repeats a conditional write until the voters apply or refuse it.
  /// - Parameter outlastsRefusals: whether to go on after an error such as a wrong token, whose file may be replaced.
  private func send(_ write: Write, outlastsRefusals: Bool) async throws -> Answer {
    var failures = 0
    while true {
      try Task.checkCancellation()
      let sent = now()
      do {
        return Answer(stamp: try await sendToOneNode(write), sent: sent, isRepeated: failures > 0)
      } catch let error as StoreError {
        if error.code == .conditionFailed, let current = error.current {
          return Answer(stamp: current, sent: nil, isRepeated: failures > 0)
        }
        guard outlastsRefusals || error.code.isRetryable || error.code == .unknown else { throw error }
        try Task.checkCancellation()
        state.withLockedValue { $0.lastFailure = error.description }
        failures += 1
        // One or two nodes that fail are routine.
        if failures == 3 { report("\(error); still trying") }
      }
      try await Task.sleep(for: min(.milliseconds(10) * failures, requestLimit / 4))
    }
  }

  /// Asks the node that answered last. After a failure it is the next one's turn.
  private func sendToOneNode(_ write: Write) async throws -> Stamp {
    let known = state.withLockedValue { $0.nodes }
    let nodes = known.isEmpty ? await findNodes() : known
    let node = nodes.first ?? store
    state.withLockedValue { $0.nodes = nodes }
    do {
      if let stamp = try await Self.within(requestLimit, { try await node.write(write).stamp }) { return stamp }
      throw StoreError(.unknown, "a node did not answer within \(Quantity.seconds(requestLimit))")
    } catch let error as StoreError where error.code != .conditionFailed && !Task.isCancelled {
      state.withLockedValue { $0.nodes = Array(nodes.dropFirst()) }
      throw error
    }
  }

  /// The result of the work; nil if it had to be cancelled after this time.
  private static func within<Value: Sendable>(
    _ time: Duration?, _ work: @escaping @Sendable () async throws -> Value
  ) async throws -> Value? {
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
}
