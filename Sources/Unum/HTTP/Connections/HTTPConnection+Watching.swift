// How a connection waits for a change.
//
// A long poll is a request whose answer comes late: when there is something new, we handle it again, as if it had just
// arrived. A stream is an answer that does not end (`EventStream`). A write that waits for copies is answered by the
// node. In all three cases the connection counts among the watchers meanwhile, and a node may have more watchers than
// ordinary connections.

import NIOCore
import UnumCore

extension HTTPConnection {
  /// The key of this connection in `Watchers`.
  var id: Watchers.Client { ObjectIdentifier(self) }

  /// Lets the client wait, if that is what it asks for.
  /// - Returns: whether the request is taken care of.
  func hold(_ request: RoutedRequest, knownTags: String?) -> Bool {
    guard let context, case .answering(isHead: false, let persistence) = phase, !table.isDraining else { return false }
    let loop = context.eventLoop
    switch request.command {
    case .trace where !limits.showsTraces && context.remoteAddress.flatMap { Address($0) }?.isLoopback != true:
      finish(HTTPAnswer(TraceText.onlyHere(form: request.form)), route: .trace)
    // The write happens at once; only its answer waits.
    case .set where request.copies != nil: return !becomeWatcher(for: request)
    // The client made a mistake, or has a stamp that was given up. No node will ever hold a greater one.
    case .poll(let after, _) where after.generation > table.watchers.ceiling:
      ask(RoutedRequest(command: .get, form: request.form), knownTags: nil)
    case .poll(let after, let time) where time > .zero && backend.published <= after:
      guard becomeWatcher(for: request) else { return true }
      var asked = request
      asked.command = .poll(after: after, for: .zero)
      table.watchers.wait(id, after: after, for: time, on: loop, backend) {
        self.ask(asked, knownTags: knownTags)
      }
    case .watch(let seen, let news):
      guard becomeWatcher(for: request) else { return true }
      counts.count(.watch, .ok)
      let stream = EventStream(
        context, output, isChunked: persistence == .keep, seen: seen, wanted: news)
      stream.begin(table.commonFields)
      table.watchers.add(stream, of: id, on: loop, backend)
    case .get, .poll, .set, .setBody, .notify, .members, .livez, .readyz, .metrics, .summary, .page, .lockedPage,
      .openapi,
      .trace, .options:
      return false
    }
    return true
  }

  /// The client has its answer, and waits no longer.
  func endWaiting() {
    guard admission == .watcher else { return }
    table.watchers.answered(id)
    // If there is no room among the others, it stays a watcher.
    if counts.enter(.admitted, limits) { move(to: .admitted) }
  }

  /// The server is stopping, or the client has finished sending: a poll is answered now, and a stream ends.
  func stopWatching() {
    if admission == .watcher, table.watchers.end(id) { closeAfterWrites() }
  }

  /// The access rules have changed. A watching client must reconnect and send its token again. A client that waits for
  /// copies of its write stays: it was allowed to write.
  func accessChanged() {
    reader.accessChanged()
    if !table.watchers.hasWritten(id) { stopWatching() }
  }

  /// Moves to the watchers, or answers that there are too many.
  private func becomeWatcher(for request: RoutedRequest) -> Bool {
    guard admission != .watcher else { return true }
    guard let place, table.admitWatcher(of: place.client, counts, limits) else {
      var httpError = limits.tooManyWatchers
      (httpError.route, httpError.form) = (request.command.route, request.form)
      finish(HTTPAnswer(httpError), route: httpError.route)
      return false
    }
    move(to: .watcher)
    return true
  }
}
