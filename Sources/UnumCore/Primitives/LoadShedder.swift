// What a node does when datagrams come faster than it can handle them.
//
// A socket hands out its oldest datagram first, so a node that is seconds behind would respond only to requests that
// have timed out, and be suspected. So the node drops old datagrams unread, which is many times quicker. As in CoDel
// (RFC 8289), the age limit is strict only for a *standing queue*, one that stays long. So a short burst loses
// nothing. The read that empties the queue is never dropped either.

/// Decides when an overloaded node drops datagrams unread (`DropReason.stale`).
package struct LoadShedder: Sendable {
  /// How many datagrams one read takes from the socket, so that under load they share one system call. A larger batch
  /// would let one busy node of `unum local` hold up the other nodes on its event loop.
  package static let batchSize = 16

  /// When the queue was last short, or began to fill; nil if the last read emptied it.
  private var lastShortAt: Instant?

  package init() {}

  /// Whether to drop what one read has brought.
  /// - Parameter age: how long the newest of these datagrams has waited in the socket.
  package mutating func isStale(count: Int, age: @autoclosure () -> Duration, at now: @autoclosure () -> Instant)
    -> Bool
  {
    let isBatchFull = count == LoadShedder.batchSize
    guard isBatchFull else {
      // This read has emptied the queue.
      lastShortAt = nil
      return false
    }
    let age = age()
    let now = now()
    let isQueueShort = age < LoadShedder.targetDelay / 2
    let hasJustFilled = lastShortAt == nil
    if isQueueShort || hasJustFilled { lastShortAt = now }
    let backlogDuration = now - (lastShortAt ?? now)
    let isStandingQueue = backlogDuration > LoadShedder.targetDelay
    let maximumAge = isStandingQueue ? LoadShedder.targetDelay : LoadShedder.maximumDelay
    return age > maximumAge
  }

  /// The longest queueing delay while the node is overloaded: short enough to ack a ping before the probe fails.
  private static let targetDelay: Duration = .milliseconds(200)
  /// The age above which a full batch is dropped even without a standing queue. By then its senders have sent newer
  /// pings and news.
  private static let maximumDelay: Duration = .seconds(1)
}
