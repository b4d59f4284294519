// A planted bug: a voter votes at once, and writes its record only now and then. Merely leaving out the sync would not
// show, because the page cache outlives a killed process. The other nodes forget as much, or they would show the voters
// what these have lost, and writes would merely stop.
//
// Violation: repeated
// Options: --voters --seconds 1 --seed 8

extension Node {
  package mutating func handle(_ event: Event, at now: Now, moreFollow: Bool = false) -> [Effect] {
    var effects = handleWithoutBug(event, at: now, moreFollow: moreFollow)
    while let index = effects.firstIndex(where: Self.isPutOff) {
      effects.remove(at: index)
      effects += handleWithoutBug(.stored, at: now, moreFollow: moreFollow)
    }
    return effects
  }

  /// The bootstrap is written, or the cluster would not come back at all.
  private static func isPutOff(_ effect: Effect) -> Bool {
    switch effect {
    case .storeVotes(_, let stamp, _), .store(let stamp, _, _): stamp.generation % 10_000 >= 5
    default: false
    }
  }
}
