// A planted bug: a voter votes at once, and skips most writes to its disk. Skipping only the sync would not show,
// because the page cache outlives a killed process. Followers skip their writes too. Otherwise they would show the
// voters the lost stamps after a restart, and the cluster would merely stop accepting writes.
//
// Violation: repeated
// Options: --voters --seconds 1 --seed 8

extension Node {
  package mutating func handle(_ event: Event, at now: Now, moreFollow: Bool = false) -> [Effect] {
    var effects = handleWithoutBug(event, at: now, moreFollow: moreFollow)
    while let index = effects.firstIndex(where: Self.isSkippedStore) {
      effects.remove(at: index)
      effects += handleWithoutBug(.stored, at: now, moreFollow: moreFollow)
    }
    return effects
  }

  /// Only the first five of every 10,000 generations are written. Without the bootstrap, the cluster could not restart.
  private static func isSkippedStore(_ effect: Effect) -> Bool {
    switch effect {
    case .storeVotes(_, let stamp, _), .store(let stamp, _, _): stamp.generation % 10_000 >= 5
    default: false
    }
  }
}
