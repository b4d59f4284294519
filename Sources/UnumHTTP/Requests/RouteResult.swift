// A route is one function that never suspends. If it cannot answer at once, it returns what it waits for. So
// `UnumServer` can call it on the event loop, and needs a task only for a client that waits.

/// The result of a route's handler: a response, or work that is still pending.
enum RouteResult: Sendable {
  /// The rest of a route's work.
  typealias Step = @Sendable () throws(HTTPProblem) -> RouteResult

  /// The response.
  case ready(RouteResponse)
  /// Work for the node. The function starts it, and the node calls back once with the next step, on any thread. That is
  /// at once, unless it needs a disk or voters.
  case callback(@Sendable (_ resume: @escaping @Sendable (@escaping Step) -> Void) -> Void)
  /// Work that waits, or that takes too long for the event loop.
  case task(@concurrent @Sendable () async throws(HTTPProblem) -> RouteResult)
}
