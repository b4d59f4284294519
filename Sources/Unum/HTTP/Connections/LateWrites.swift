// Writes that a node reads late, because its process or its machine stalled.
//
// Their clients may have given up meanwhile, and written the same or something else on another node. Then the old write
// would come last and win. So we apply it only if its client is still there. Rejected: refusing every write that
// waited, because a busy machine may also stall for seconds while its clients wait patiently.

import NIOCore

/// Decides whether to apply writes that waited during a stall.
enum LateWrites {
  /// Applies a write that may have waited a long time, unless its client has closed the connection.
  static func ask(_ request: RoutedRequest, knownTags: String?, of connection: HTTPConnection) {
    guard let loop = connection.context?.eventLoop else { return }
    let bound = NIOLoopBound(connection, eventLoop: loop)
    loop.scheduleTask(in: recheckDelay) {
      guard bound.value.inputEnded else { return bound.value.ask(request, knownTags: knownTags) }
      // A client that has only finished sending still reads this.
      let httpError = HTTPError(
        .unavailable, "This node stalled while your write waited, and did not apply it; send it again.",
        route: request.command.route, form: request.form, retryAfter: 1)
      bound.value.finish(HTTPAnswer(httpError), route: request.command.route)
    }
  }

  /// Time for the loop to check its sockets again, where the client's close may be queued behind the request.
  private static let recheckDelay: TimeAmount = .milliseconds(10)
}
