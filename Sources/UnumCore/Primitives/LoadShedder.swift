// What a node does when datagrams come faster than it can handle them.
//
// A socket hands out its oldest datagram first, so a node that is seconds behind would answer only requests that have
// timed out, and be suspected. So its owner drops old datagrams unread, which is many times quicker. As in CoDel (RFC
// 8289), only a standing queue counts: a node that catches up at once loses nothing, nor does the end of a queue.

/// Decides when an overloaded node drops datagrams unread (`DropReason.stale`).
package struct LoadShedder: Sendable {
  /// How many datagrams one read takes from the socket, so that under load they share one system call. With more, one
  /// busy node of `unum local` could hold up the others on its loop.
  package static let batchSize = 16

  /// Since when every read has returned a full batch.
  private var since: Instant?

  package init() {}

  /// Whether to drop what one read has brought.
  /// - Parameter age: how long the newest of these datagrams has waited in the socket.
  package mutating func isStale(count: Int, age: @autoclosure () -> Duration, at now: @autoclosure () -> Instant)
    -> Bool
  {
    guard count == LoadShedder.batchSize else {
      since = nil
      return false
    }
    let age = age()
    let now = now()
    if since == nil || age < LoadShedder.target / 2 { since = now }
    return age > (now - (since ?? now) > LoadShedder.target ? LoadShedder.target : LoadShedder.longestWait)
  }

  /// The longest queueing delay while the node is overloaded: short enough to answer before the probe fails.
  private static let target: Duration = .milliseconds(200)
  /// The longest queueing delay of any full batch. By then members have sent newer pings, and pushed newer news.
  private static let longestWait: Duration = .seconds(1)
}
