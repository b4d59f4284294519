// Which connection to evict for a newcomer when there is no room.
//
// An evicted crowd comes back at once, so the choice must be cheap. All connections are ranked in one go, and the
// ranking lasts until it is used up or a second has passed; a connection that did something since then has lost its
// rank and is passed over. Rejected: scanning all connections for each newcomer, which took ten times as long as
// accepting it.

/// The ranking of one kind of connection. Used only on their loop.
struct EvictionOrder {
  /// A connection's place in the order. The lowest is evicted first.
  struct Rank: Comparable {
    /// Whether its machine has no more than its share. Connections of machines above their share are evicted first,
    /// whatever they are doing, because a machine can open as many as it likes.
    let isWithinShare: Bool
    let standing: ConnectionStanding
    let number: Int

    /// Nil for a connection that must not be evicted, because its client is waiting for us. A connection that waits for
    /// its next turn has asked for a lot at once, so it is protected only within its machine's share.
    init?(_ connection: HTTPConnection, _ limits: HTTPLimits, at tick: Int) {
      guard let place = connection.place else { return nil }
      isWithinShare = place.client.connections <= limits.connectionsPerClient
      guard connection.standing != .busy || connection.isResting && !isWithinShare else { return nil }
      // The first request of a new connection is on its way.
      if case .idle(let since) = connection.standing, connection.output.isUnused, tick - since <= 1 {
        standing = .unfinished(since: since)
      } else {
        standing = connection.standing
      }
      number = place.number
    }

    static func < (left: Rank, right: Rank) -> Bool {
      if left.isWithinShare != right.isWithinShare { return !left.isWithinShare }
      return (left.standing, left.number) < (right.standing, right.number)
    }
  }

  private let kind: RequestCounts.Admission
  /// The ranking. The last entry is evicted first.
  private var ranked: [(rank: Rank, connection: HTTPConnection)] = []
  /// After a search that found nothing to evict, how many newcomers to skip before we search again.
  private var pause = 0

  init(of kind: RequestCounts.Admission) { self.kind = kind }

  /// The connection to evict; nil if all are busy.
  /// - Parameters:
  ///   - tick: the current sweep.
  ///   - isOverShare: whether a machine has more than its share now. Its newest connections are not ranked yet, but
  ///     must be evicted before those of other machines.
  mutating func next(
    among connections: some Collection<HTTPConnection>, _ limits: HTTPLimits, at tick: Int, isOverShare: () -> Bool
  ) -> HTTPConnection? {
    if ranked.last?.rank.isWithinShare == true, isOverShare() { ranked = [] }
    if let connection = nextRanked(limits, at: tick) { return connection }
    guard pause == 0 else {
      pause -= 1
      return nil
    }
    ranked = connections.compactMap { connection in
      guard connection.admission == kind, let rank = Rank(connection, limits, at: tick) else { return nil }
      return (rank, connection)
    }
    ranked.sort { $0.rank > $1.rank }
    // This way we scan sixteen connections per newcomer, however many there are.
    pause = ranked.isEmpty ? connections.count / 16 : 0
    return nextRanked(limits, at: tick)
  }

  /// Discards the ranking, because it is too old.
  mutating func forget() {
    ranked = []
    pause = 0
  }

  private mutating func nextRanked(_ limits: HTTPLimits, at tick: Int) -> HTTPConnection? {
    while let (rank, connection) = ranked.popLast() {
      if Rank(connection, limits, at: tick) == rank { return connection }
    }
    return nil
  }
}
