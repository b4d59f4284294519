// Writes that a node reads late, because its process or its machine stood still.
//
// Their clients may have given up meanwhile, and written the same or something else on another node. Then the old write would
// come last and win. So it is made only if its client is still there. Rejected: refusing all that waited, for a busy machine
// may stand still for seconds too, while clients are patient.

import NIOCore

/// Decides whether writes that waited while the process stood still are made.
enum LateWrites {
  /// Makes a write that may have waited for long, unless its client has closed the connection.
  static func ask(_ request: RoutedRequest, knownTags: String?, of connection: HTTPConnection) {
    guard let loop = connection.context?.eventLoop else { return }
    let bound = NIOLoopBound(connection, eventLoop: loop)
    loop.scheduleTask(in: recheckDelay) {
      guard bound.value.inputEnded else { return bound.value.ask(request, knownTags: knownTags) }
      // A client that has only finished sending still reads this.
      let httpError = HTTPError(
        .unavailable, "This node stood still while your write waited, and has not made it; send it again.",
        route: request.command.route, form: request.form, retryAfter: 1)
      bound.value.finish(HTTPAnswer(httpError), route: request.command.route)
    }
  }

  /// Time for the loop to look at its sockets again, where the end of the connection waits behind the request.
  private static let recheckDelay: TimeAmount = .milliseconds(10)
}
