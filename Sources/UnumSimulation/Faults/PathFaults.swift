// Faults of paths: cuts, lossy and flapping links, paths that lose large datagrams, and gateways. A gateway is more a
// configuration than a fault, so half of the mappings outlast the faults: a cluster must converge with them too.

internal import UnumCore

/// Plans the faults between some hosts and others.
enum PathFaults {
  static func plan(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    switch kind {
    case .flappingLink: planFlapping(&episodes)
    case .smallPaths: planSmallPaths(&episodes)
    case .portMapping: planMappings(&episodes)
    default:
      episodes.planSwitch(every: 30, lasting: 15) { episodes, id in .impair(id, impairments(of: kind, &episodes)) }
    }
  }

  /// Plans a link that keeps going down and up, each time for 0.1 to 2 s.
  private static func planFlapping(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 30, lasting: 15) { episodes, begin, end in
      let cut = impairments(of: .partialPartition, &episodes)
      var time = begin
      while time < end {
        let id = episodes.nextID()
        episodes.add(.impair(id, cut), at: time)
        time = min(time + .milliseconds(100 + episodes.generator.below(2_000)), end)
        episodes.add(.end(id), at: time)
        time = time + .milliseconds(100 + episodes.generator.below(2_000))
      }
    }
  }

  /// Plans paths that silently lose large datagrams. Any that are active when the faults end stay: nodes must cope.
  private static func planSmallPaths(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 30, lasting: 15) { episodes, begin, end in
      let id = episodes.nextID()
      episodes.add(.impair(id, smallPaths(&episodes)), at: begin)
      if end < episodes.end { episodes.add(.end(id), at: end) }
    }
  }

  /// A size limit on all paths, or on those between some hosts and the others.
  private static func smallPaths(_ episodes: inout EpisodeGenerator) -> [Impairment] {
    // Every path lets through the size that a node falls back to, plus the encryption overhead.
    let least = Wire.safePlainSize + Wire.encryptionOverhead
    let size = least + episodes.generator.below(1201 - least)
    let (some, others) = split(&episodes)
    let all = some + others
    if episodes.generator.chance(0.5) { return [Impairment(from: all, to: all, above: size)] }
    return [Impairment(from: some, to: others, above: size), Impairment(from: others, to: some, above: size)]
  }

  /// All hosts in random order, cut in two at a random place.
  private static func split(_ episodes: inout EpisodeGenerator) -> ([Int], [Int]) {
    var all = Array(0..<episodes.hosts)
    episodes.generator.shuffle(&all)
    let count = 1 + episodes.generator.below(max(episodes.hosts - 1, 1))
    return (Array(all[..<count]), Array(all[count...]))
  }

  private static func impairments(of kind: FaultKind, _ episodes: inout EpisodeGenerator) -> [Impairment] {
    let (some, others) = split(&episodes)
    let all = some + others
    switch kind {
    case .oneWayCut: return [Impairment(from: some, to: others)]
    case .partition: return Impairment.partition([some, others])
    case .manyWayPartition:
      let groups = (0..<3).map { group in all.indices.filter { $0 % 3 == group }.map { all[$0] } }
      return Impairment.partition(groups)
    case .partialPartition:
      // Two hosts lose each other while both reach everyone else.
      return Impairment.partition([[all[0]], [all[min(1, episodes.hosts - 1)]]])
    case .lossyLink: return [Impairment(from: some, to: others, loss: Double(10 + episodes.generator.below(80)) / 100)]
    case .outage: return Impairment.partition(all.map { [$0] })
    case .firewall: return Impairment.partition([some, others], sparesHTTP: true)
    default: preconditionFailure("\(kind) is no impairment")
    }
  }

  private static func planMappings(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 40, lasting: 20) { episodes, begin, end in
      let id = episodes.nextID()
      let host = episodes.randomHost()
      let mapping = episodes.generator.pick(PortMapping.allCases)
      let stays = episodes.generator.chance(0.5)
      episodes.add(.map(id, host, mapping), at: begin)
      if !stays { episodes.add(.end(id), at: end) }
    }
  }
}
