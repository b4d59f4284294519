// The result of a route's handler: a response, or what the handler waits for. A handler never suspends, so
// `UnumServer` can call it on the event loop, and needs a task only for a report, or while the node starts.

import Unum

enum ResponseOrWait: Sendable {
  /// The rest of a route's work, given the node's result.
  typealias Step = @Sendable (Result<WriteResult, StoreError>) throws(RouteError) -> ResponseOrWait
  typealias Work = @concurrent @Sendable () async throws(RouteError) -> ResponseOrWait

  case ready(RouteResponse)
  /// An operation to start. The node calls back once, on any thread: at once, unless it needs a disk, voters or copies.
  case operation(@Sendable (@escaping WriteCompletion) -> Void, then: Step)
  /// Work that waits, or that takes too long for the event loop.
  case task(Work)
  case poll(LongPoll)
  /// The head of a response, and the events that are its body.
  indirect case events(RouteResponse, EventStream)
}

/// A request that waits until the node's stamp is above `known`, the time is up, or the slot is cancelled.
final class LongPoll: Sendable {
  let request: RouteRequest
  let known: Stamp
  let time: Duration
  let slot: WatcherRegistry.Slot

  init(_ request: RouteRequest, after known: Stamp, for time: Duration, in slot: WatcherRegistry.Slot) {
    self.request = request
    self.known = known
    self.time = time
    self.slot = slot
  }

  func hasNews(at node: UnumNode) -> Bool { node.heldStamp > known }

  /// Waits in the caller's task, for an application's server.
  func wait(at node: UnumNode) async {
    defer { slot.leave() }
    let changes = node.changes(of: .value)
    slot.cancellation.whenCancelled(changes.wakeup.finish)
    _ = await changes.wait(atMost: time) { hasNews(at: node) }
  }
}
