// A fake node, for tests of the HTTP server.

import NIOConcurrencyHelpers
import NIOCore

@testable import Unum
@testable import UnumCore

/// A node that does what it is asked, at once or when told.
final class FakeBackend: Backend {
  struct State {
    var stamp = Stamp.initial
    var readiness = ReadinessState.ready(.first)
    /// The answer to writes and notifies, if they are not to be accepted.
    var answer: Answer?
    var size: Int? = 5
    var isHolding = false
    var held: [@Sendable () -> Void] = []
    var notified: [(Stamp, String)] = []
    var members: [Member] = []
    var shell: [Metric] = []
    var lines: [LoggedLine] = []
    var losses: [LostWrite] = []
    var contestedWrites = 0
    var unknownWrites: UInt64 = 0
    var addressProblem: RefusedAddress?
    var listeners: [@Sendable () -> Void] = []
    /// What writers were promised, and how they are answered.
    var copies: [(goal: CopyGoal, time: Duration)] = []
    var receipt: Receipt?
    var withdrawn = 0
    /// What `/trace` asked for, and its answer.
    var replayed: [ReplayWanted] = []
    var replay = ReplayAnswer.off
  }

  let cluster = "unum"
  let state = NIOLockedValueBox(State())

  var published: Stamp { state.withLockedValue { $0.stamp } }

  var readiness: ReadinessState { state.withLockedValue { $0.readiness } }

  var size: Int? { state.withLockedValue { $0.size } }

  func set(_ value: Int64, completion: @escaping @Sendable (Answer) -> Void) {
    whenReleased {
      let answer = self.state.withLockedValue { state in
        if let answer = state.answer { return answer }
        state.stamp = Stamp(generation: state.stamp.generation + 1, value: value)
        return .accepted(state.stamp)
      }
      self.change { _ in }
      completion(answer)
    }
  }

  func notify(
    _ stamp: Stamp, _ lineage: Lineage, by notifier: String, completion: @escaping @Sendable (Answer) -> Void
  ) {
    whenReleased {
      let answer = self.state.withLockedValue { state in
        state.notified.append((stamp, notifier))
        if let answer = state.answer { return answer }
        state.stamp = max(state.stamp, stamp)
        return .accepted(state.stamp)
      }
      self.change { _ in }
      completion(answer)
    }
  }

  func waitForCopies(
    of stamp: Stamp, _ goal: CopyGoal, within time: Duration, until withdrawal: Withdrawal,
    completion: @escaping @Sendable (Answer) -> Void
  ) {
    let receipt = state.withLockedValue { state in
      state.copies.append((goal, time))
      return state.receipt
    }
    if let receipt { return completion(.copied(receipt)) }
    withdrawal.whenWithdrawn { self.state.withLockedValue { $0.withdrawn += 1 } }
  }

  func atNextChange(_ wake: @escaping @Sendable () -> Void) { state.withLockedValue { $0.listeners.append(wake) } }

  /// Changes something that others may watch, and tells them.
  func change(_ change: (inout State) -> Void) {
    let listeners = state.withLockedValue { state in
      change(&state)
      defer { state.listeners = [] }
      return state.listeners
    }
    for wake in listeners { wake() }
  }

  func status() -> StatusSnapshot {
    let now = state.withLockedValue { $0 }
    var convergence = ConvergenceCount()
    for member in now.members {
      switch member.convergence {
      case .current: convergence.current += 1
      case .behind: convergence.behind += 1
      case .unheard: convergence.unheard += 1
      case nil: break
      }
    }
    return StatusSnapshot(
      stamp: now.stamp, readiness: .first, addressProblem: now.addressProblem, isLeaving: false, members: now.members,
      convergence: convergence, sets: 7,
      contestedWrites: now.contestedWrites,
      lostWrites: UInt64(now.losses.count), restoredWrites: 0, unknownWrites: now.unknownWrites,
      recentLosses: now.losses, clocksAhead: 0, retractions: 0, localHealth: 2,
      counters: Counters())
  }

  func replay(_ wanted: ReplayWanted, completion: @escaping @Sendable (ReplayAnswer) -> Void) {
    let answer = state.withLockedValue { state in
      state.replayed.append(wanted)
      return state.replay
    }
    completion(answer)
  }

  func recentLines() -> [LoggedLine] { state.withLockedValue { $0.lines } }

  func metrics() -> [Metric] { state.withLockedValue { $0.shell } }

  /// Answers the held writes, in order.
  func release() {
    let held = state.withLockedValue { state in
      defer { state.held = [] }
      return state.held
    }
    for action in held { action() }
  }

  private func whenReleased(_ action: @escaping @Sendable () -> Void) {
    let isHeld = state.withLockedValue { state in
      if state.isHolding { state.held.append(action) }
      return state.isHolding
    }
    if !isHeld { action() }
  }

  static func member(_ name: String, _ last: UInt32, status: MemberStatus = .alive, isSelf: Bool = false) -> Member {
    Member(
      name: name, address: Address(ipv4: 0x0A00_0000 + last, port: 7946), httpPort: 8080, status: status,
      incarnation: 1_795_219_200_000_000, stamp: Stamp(generation: 3, value: -5), lastHeard: .milliseconds(250),
      roundTrip: .microseconds(1204), convergence: isSelf ? nil : .current, isSelf: isSelf)
  }
}
