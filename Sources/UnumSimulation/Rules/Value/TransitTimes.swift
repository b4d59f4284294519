// How long each stamp was inside datagrams, on its way from its writer to one process.
//
// No node can count that time into a stamp's age, so it is the tolerance of the rules about lost writes: "a network
// delay". We measure it for each stamp and process, because a fixed bound would have to cover the worst faults, and
// would excuse almost anything. The wait in a receiver's socket counts, but not in a long stall.

internal import UnumCore

struct TransitTimes {
  /// There is no entry for a stamp that has come only from a disk or in a notify, so that its age is unknown.
  private var times: [Stamp: Duration] = [:]

  subscript(stamp: Stamp) -> Duration? { times[stamp] }

  mutating func record(_ step: Step) {
    if let start = step.transitStart, let stamp = step.receivedStamp {
      // The first datagram counts, unless the node refused its stamp then.
      let isAdopted = stamp == step.shownStamp && stamp != step.previouslyShown
      if isAdopted || times[stamp] == nil { set(step.time - start, for: stamp) }
    }
    for effect in step.effects {
      if let write = step.ownWrite(acceptedBy: effect) { set(.zero, for: write.stamp) }
    }
  }

  private mutating func set(_ transit: Duration, for stamp: Stamp) {
    times[stamp] = transit
    if let end = stamp.end { times[end] = transit }
  }
}
