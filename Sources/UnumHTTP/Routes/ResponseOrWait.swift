// The result of a route's handler: a response, or what the handler waits for. A handler never suspends, so
// `UnumServer` can call it on the event loop, and needs a task only for a client that waits for a change or a report.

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
}
