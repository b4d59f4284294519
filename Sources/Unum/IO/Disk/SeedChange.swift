// What follows from the difference between a node's seeds and those of its last start, which the file `seeds` has.

struct SeedChange {
  let seeds: [String]
  let previous: [String]

  /// Whether the node may now meet a cluster that it could not meet before.
  var addsSeed: Bool { !seeds.allSatisfy(previous.contains) }

  /// Whether this start looks like a trial, and the last one like that of a member.
  var dropsAllSeeds: Bool { seeds.isEmpty && !previous.isEmpty }

  /// Whether the node is sent to other nodes than before, so that its stored members may be another cluster's.
  var replacesAllSeeds: Bool { !seeds.isEmpty && !seeds.contains(where: previous.contains) }
}
