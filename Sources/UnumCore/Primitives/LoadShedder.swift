// What a node does when datagrams come faster than it can handle them.
//
// A socket hands out its oldest datagram first, so a node that is seconds behind would respond only to requests that
// have timed out, and be suspected. So the node drops old datagrams unread, which is many times quicker. As in CoDel
// (RFC 8289), only a standing queue counts, which is a queue that stays long. A node that catches up at once drops
// nothing. The read that empties the queue is never dropped either.

/// Decides when an overloaded node drops datagrams unread (`DropReason.stale`).
package struct LoadShedder: Sendable {
  /// How many datagrams one read takes from the socket, so that under load they share one system call. A larger batch
  /// would let one busy node of `unum local` hold up the other nodes on its event loop.
  package static let batchSize = 16

  /// When the standing queue began; nil if the last read did not fill its batch.
  private var backloggedSince: Instant?

  package init() {}

  /// Whether to drop what one read has brought.
  /// - Parameter age: how long the newest of these datagrams has waited in the socket.
  package mutating func isStale(count: Int, age: @autoclosure () -> Duration, at now: @autoclosure () -> Instant)
    -> Bool
  {
    let isBatchFull = count == LoadShedder.batchSize
    guard isBatchFull else {
      // This read has emptied the queue.
      backloggedSince = nil
      return false
    }
    let age = age()
    let now = now()
    let isQueueShort = age < LoadShedder.targetDelay / 2
    if backloggedSince == nil || isQueueShort { backloggedSince = now }
    if let backloggedSince, now - backloggedSince > LoadShedder.targetDelay {
      // The queue is a standing one, so the stricter limit applies.
      return age > LoadShedder.targetDelay
    }
    return age > LoadShedder.maximumDelay
  }

  /// The longest queueing delay while the node is overloaded: short enough to ack a ping before the probe fails.
  private static let targetDelay: Duration = .milliseconds(200)
  /// The age above which a full batch is dropped even without a standing queue. By then its senders have sent newer
  /// pings and news.
  private static let maximumDelay: Duration = .seconds(1)
}
