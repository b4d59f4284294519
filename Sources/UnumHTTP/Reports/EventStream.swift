// One client's stream of `/watch`. `UnumServer` advances it on its loop, and an application's server in a task.
//
// Nothing is queued for a client. It gets the newest value once it has read what we sent, and never sees values that
// were replaced in between. So a client that does not read costs no more than one that does.

import Unum
import UnumSystem

struct EventStream: Sendable {
  static let mediaType = "text/event-stream"
  /// A comment, which clients ignore.
  private static let heartbeat = StreamPiece(":\n")

  let encoder: EventEncoder
  var position: StreamPosition
  let slot: WatcherRegistry.Slot
  /// Whether the node's access tokens are the same as when the client was authorized.
  let areTokensUnchanged: @Sendable () -> Bool

  /// The changes that wake the stream. They always include readiness, which decides whether the value may be sent.
  var topics: ChangeKinds { position.topics.union(.readiness) }

  /// Whether the stream has another piece without a further change.
  var hasMore: Bool { !position.unsent.isEmpty }

  /// Returns what to send next.
  /// - Without new events: a heartbeat if one is due, or else nil.
  /// - With new events: those events. But if the tokens have changed, cancels the slot and returns nil.
  mutating func nextPiece(isHeartbeatDue: Bool) -> StreamPiece? {
    guard let piece = encoder.advance(&position) else {
      return isHeartbeatDue ? Self.heartbeat : nil
    }
    // Check the tokens after `advance`, so that the client never sees a value written after its token was revoked.
    if areTokensUnchanged() { return piece }
    slot.cancellation.cancel()
    return nil
  }

  /// Writes events until the slot is cancelled, the client disconnects or the node stops.
  @concurrent func write(from node: UnumNode, with write: RouteResponse.Writer) async throws {
    defer { slot.release() }
    let changes = node.changes(of: topics)
    slot.cancellation.whenCancelled(changes.wakeup.finish)
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask { [wakeup = changes.wakeup] in
        do {
          while true {
            try await CancellableTimer.sleep(for: .seconds(HTTPLimits.heartbeatSeconds))
            wakeup.yield()
          }
        } catch {
          // The stream has ended, and cancelled this task.
        }
      }
      defer { tasks.cancelAll() }
      var stream = self
      while await changes.next() {
        // Every wakeup sends at least a heartbeat, so nil means that the tokens have changed.
        guard let piece = stream.nextPiece(isHeartbeatDue: true) else { break }
        try await write(piece.text)
        if stream.hasMore { changes.wakeup.yield() }
      }
    }
  }
}
