// The result of a route's handler: a response, or what the handler waits for. A handler never suspends, so `UnumServer`
// can call it on the event loop. A task is needed only for a slow report such as `/status`, or for a brief wait such as
// that for the node's start.

import Unum

enum ResponseOrWait: Sendable {
  /// Starts a write, a read or a merge on the node, which passes the result to the completion handler.
  typealias Operation = @Sendable (@escaping WriteCompletion) -> Void
  /// The rest of a route's work, given the node's result.
  typealias Step = @Sendable (Result<WriteResult, StoreError>) throws(RouteError) -> ResponseOrWait
  typealias Work = @concurrent @Sendable () async throws(RouteError) -> ResponseOrWait

  case ready(RouteResponse)
  /// An operation to start. The node calls back exactly once, on any thread. It does so immediately, unless it has to
  /// wait for its disk, for voters or for copies.
  case operation(Operation, then: Step)
  /// Work that waits, or that takes too long for the event loop.
  case task(Work)
  case poll(LongPoll)
  /// The head of a response, and the events that are its body.
  indirect case events(RouteResponse, EventStream)
}

/// A request that waits until the node's stamp is above `clientStamp`, the time is up, or the slot is cancelled.
final class LongPoll: Sendable {
  let request: RouteRequest
  let clientStamp: Stamp
  let time: Duration
  /// The request's place among the limited number of watchers. It is cancelled if the client leaves or is evicted.
  let slot: WatcherRegistry.Slot

  init(_ request: RouteRequest, after clientStamp: Stamp, for time: Duration, in slot: WatcherRegistry.Slot) {
    self.request = request
    self.clientStamp = clientStamp
    self.time = time
    self.slot = slot
  }

  func hasUpdate(at node: UnumNode) -> Bool { node.heldStamp > clientStamp }

  /// Waits in the caller's task. Only an application's own server does this; `UnumServer` uses its `Broadcaster`.
  func wait(at node: UnumNode) async {
    defer { slot.release() }
    let changes = node.changes(of: .value)
    slot.cancellation.whenCancelled(changes.wakeup.finish)
    _ = await changes.wait(atMost: time) { hasUpdate(at: node) }
  }
}
