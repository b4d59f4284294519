// The nodes from which we cannot learn the value, though they may know it.
//
// A header may have been damaged on its way, so it counts only when a second one says the same, whichever seed it comes
// from. Each node is an obstacle of its own until we understand it: an upgrade replaces one node after the other, and
// the value is gone only with the last of them. Rejected: remembering the latest obstacle alone (the first seed to be
// replaced would clear the way, while another one still holds the value).

/// The obstacles, at most one for each node.
struct Obstacles: Equatable, Sendable {
  private struct Entry: Equatable, Sendable {
    let obstacle: Obstacle
    /// When the last datagram said so.
    let heard: Instant
  }

  private struct Unconfirmed: Equatable, Sendable {
    let header: Header
    let obstacle: Obstacle
  }

  /// The confirmed obstacles; the latest is last.
  private var list: [Entry] = []
  /// Headers that came once.
  private var unconfirmed: [Unconfirmed] = []

  /// The latest obstacle; nil if there is none.
  var latest: Obstacle? { list.last?.obstacle }

  /// Whether we know first-hand that we cannot understand a seed. This is read for each datagram, and the list is
  /// nearly always empty.
  var isFirstHand: Bool { !list.isEmpty && list.contains { $0.obstacle.why != .heldBack } }

  /// A seed sent a header that makes it an obstacle.
  /// - Returns: whether it counts now, because another one said the same before.
  mutating func received(_ header: Header, _ obstacle: Obstacle, at now: Instant) -> Bool {
    let former = unconfirmed.filter { $0.header == header }
    guard !former.isEmpty else {
      if unconfirmed.count == Obstacles.capacity { unconfirmed.removeFirst() }
      unconfirmed.append(Unconfirmed(header: header, obstacle: obstacle))
      return false
    }
    for one in former { add(one.obstacle, at: now) }
    add(obstacle, at: now)
    return true
  }

  mutating func add(_ obstacle: Obstacle, at now: Instant) {
    list.removeAll { $0.obstacle.node == obstacle.node }
    if list.count == Obstacles.capacity { list.removeFirst() }
    list.append(Entry(obstacle: obstacle, heard: now))
  }

  /// We understand this node, so it is no longer an obstacle, unless it is still held back itself. Seeds with another
  /// key no longer count either: such a seed has the wrong key, or somebody is forging its address.
  /// - Returns: whether it was the last obstacle.
  mutating func understood(_ node: Address, isHeldBack: Bool) -> Bool {
    guard !list.isEmpty else { return false }
    unconfirmed.removeAll { $0.obstacle.node == node }
    list.removeAll {
      $0.obstacle.node == node && !(isHeldBack && $0.obstacle.why == .heldBack) || $0.obstacle.isAboutKeys
    }
    return list.isEmpty
  }

  /// Drops the obstacles that are gone and have said nothing for a minute: a seed may have been replaced at another
  /// address.
  /// - Returns: whether these were the last ones.
  mutating func removeSilent(at now: Instant, isGone: (Obstacle) -> Bool) -> Bool {
    guard !list.isEmpty else { return false }
    list.removeAll { now - $0.heard > .seconds(60) && isGone($0.obstacle) }
    return list.isEmpty
  }

  mutating func removeAll() { list = [] }

  /// Enough for the seeds that a node contacts at once. If there are more, we forget the oldest, which comes again with
  /// its next answer.
  private static let capacity = 8
}
