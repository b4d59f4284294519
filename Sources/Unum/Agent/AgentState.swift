// The node, and the state that shares its lock.

import UnumCore

/// Gets the result of a request, once and on any thread. A read or a merge gets its stamp in the same form as a write.
package typealias WriteCompletion = @Sendable (Result<WriteResult, StoreError>) -> Void

/// Everything that the node's lock guards.
struct AgentState {
  /// What is left to do after the lock is released.
  struct PendingWork {
    var effects: [Effect] = []
    /// The subscribers to wake for what has just been published.
    var wakeups: [ChangeSubscription.Wakeup] = []
    /// Whether the timer would fire too late for the new deadline, or much too early.
    var mustArm = false

    /// Removes the answer to this request from the effects, if it is among them.
    mutating func takeAnswer(to request: RequestID) -> Answer? {
      for index in effects.indices {
        guard case .answer(request, let answer) = effects[index] else { continue }
        effects.remove(at: index)
        return answer
      }
      return nil
    }
  }

  /// What a client waits for. It determines how the core's answer is interpreted.
  enum Request: Equatable {
    /// A write without voters, or a merge.
    case write
    case agreedWrite
    /// A linearizable read.
    case read
    case copies(of: Stamp)
  }

  /// A client that waits for an answer.
  struct Client: Sendable {
    let request: Request
    /// Who writes, if this is a write. The log and the history then show an accepted stamp as written here.
    var writer: History.Source?
    let completion: WriteCompletion
  }

  /// What clients see. We change it under the node's lock, so they see changes in the order in which they happened.
  let published: StatePublisher
  /// The node; nil before the start.
  var node: Node?
  /// Whether the node has ended. It then handles no more events, but can still be queried.
  var isOver = false
  /// When the timer fires, or will fire once it is set.
  var armed = Instant.distantFuture
  var lastRequest: UInt64 = 0
  var recorder: Recorder
  /// Requests that are not answered yet.
  var waiting: [RequestID: Client] = [:]

  /// A copy of the node and its recorded events, for a replay. Nil before the node exists, or if nothing is recorded.
  mutating func copy(at now: Instant) -> (node: Node, past: Recorder)? {
    guard recorder.isOn, let node else { return nil }
    let past = recorder
    recorder.begin(node, at: now)
    return (node, past)
  }

  /// Lets the node handle an event; returns nil before the node exists and after its end. The time is read under the
  /// lock, so that the node never sees it go backwards.
  mutating func handle(_ event: Event, moreFollow: Bool = false) -> PendingWork? {
    // Do not compare the node with nil here: that copies it, at each event.
    guard !isOver else { return nil }
    let now = Now.system
    if recorder.isDue(at: now.monotonic), let node { recorder.begin(node, at: now.monotonic) }
    recorder.note(event, at: now, moreFollow: moreFollow)
    guard let effects = node?.handle(event, at: now, moreFollow: moreFollow) else { return nil }
    var outcome = PendingWork(effects: effects)
    for effect in effects { publish(effect, waking: &outcome.wakeups) }
    if !moreFollow, let deadline = node?.nextDeadline, deadline < armed || deadline - armed > AgentState.slack {
      armed = deadline
      outcome.mustArm = true
    }
    return outcome
  }

  /// A timer that is early by more than this is set again. After each ack it would otherwise wake an idle node for a
  /// second ping that is not needed. Setting it at every change would cost a stream of writes more than it saves.
  private static let slack: Duration = .milliseconds(100)

  private func publish(_ effect: Effect, waking wakeups: inout [ChangeSubscription.Wakeup]) {
    switch effect {
    case .publish(let stamp), .retract(let stamp):
      wakeups += published.wakeupsAfterChanging(.value) { $0.stamp = stamp }
    case .readiness(let state): wakeups += published.wakeupsAfterChanging(.readiness) { $0.show(state) }
    case .publishMembers: wakeups += published.wakeupsAfterChanging(.members) { $0.memberChanges += 1 }
    default: break
    }
  }
}
