import NIOCore
import UnumCore

/// Receives a request's result, once and on any thread. Reads and merges use it too, and return their stamp in the
/// `WriteResult`.
package typealias WriteCompletion = @Sendable (Result<WriteResult, StoreError>) -> Void

/// The core's node, and everything else that the node's lock guards.
struct AgentState {
  /// What is left to do after the lock is released.
  struct PendingWork {
    var effects: [Effect] = []
    /// The subscribers to wake for what has just been published.
    var wakeups: [Wakeup] = []
    /// Whether the timer must be set again, because the node's next deadline has moved.
    var mustArmTimer = false

    /// Removes the effect that completes this request, and returns its result; nil if there is none.
    mutating func takeResult(of request: RequestID) -> RequestResult? {
      for index in effects.indices {
        guard case .complete(request, let result) = effects[index] else { continue }
        effects.remove(at: index)
        return result
      }
      return nil
    }
  }

  enum Request {
    /// The log and the history show an accepted write as made here, by this writer.
    case write(Write, by: History.Source)
    /// A linearizable read.
    case read
    case notify
  }

  /// A client that waits for the result of its request.
  struct Client: Sendable {
    let request: Request
    /// Ends a wait for copies early.
    let cancellation: RequestCancellation?
    /// The event loop on which the client goes on, if it has one (see `ResultBatch`).
    let loop: (any EventLoop)?
    let completion: WriteCompletion
    /// The stamp of its write, once that is recorded and waits for copies.
    var accepted: Stamp?

    init(
      _ request: Request, cancellation: RequestCancellation? = nil, on loop: (any EventLoop)? = nil,
      completion: @escaping WriteCompletion
    ) {
      self.request = request
      self.cancellation = cancellation
      self.loop = loop
      self.completion = completion
    }
  }

  /// The state that clients see. It changes under the node's lock, so that they see changes in order.
  let published: StatePublisher
  /// The node; nil before the start.
  var node: Node?
  /// Whether the node has ended. It then handles no more events, but can still be queried.
  var hasEnded = false
  /// When the timer fires, or will fire once it is set.
  var timerDeadline = Instant.distantFuture
  /// How many calls of `Agent.batchRequests` are running.
  var openBatches = 0
  var lastRequestID: UInt64 = 0
  var waiting: [RequestID: Client] = [:]

  /// Lets the node handle an event; returns nil before the node exists and after its end. The time is read under the
  /// lock, so that the node never sees it go backwards.
  mutating func handle(_ event: Event, moreFollow: Bool = false) -> PendingWork? {
    guard !hasEnded, let effects = node?.handle(event, at: .system, moreFollow: moreFollow) else { return nil }
    var work = PendingWork(effects: effects)
    for effect in effects { publish(effect, waking: &work.wakeups) }
    if !moreFollow, let deadline = node?.nextDeadline, mustRescheduleTimer(for: deadline) {
      timerDeadline = deadline
      work.mustArmTimer = true
    }
    return work
  }

  private func mustRescheduleTimer(for deadline: Instant) -> Bool {
    let wouldFireLate = timerDeadline > deadline
    if wouldFireLate { return true }
    let timeTooEarly = deadline - timerDeadline
    return timeTooEarly > AgentState.slack
  }

  /// How much too early the timer may fire before we reschedule it. An ack cancels the retry of its ping, which moves
  /// the deadline later. If we left the timer alone, it would wake an idle node for nothing. But rescheduling at every
  /// small change would slow down a stream of writes.
  private static let slack: Duration = .milliseconds(100)

  private func publish(_ effect: Effect, waking wakeups: inout [Wakeup]) {
    switch effect {
    case .publish(let stamp), .retract(let stamp):
      wakeups += published.changeDeferringWakeups(.value) { $0.stamp = stamp }
    case .publishState(let state): wakeups += published.changeDeferringWakeups(.readiness) { $0.show(state) }
    case .publishMembers: wakeups += published.changeDeferringWakeups(.members) { $0.memberChanges += 1 }
    case .publishStatus(let round): wakeups += published.changeDeferringWakeups(.status) { $0.statusRound = round }
    default: break
    }
  }
}
