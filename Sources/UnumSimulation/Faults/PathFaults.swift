// Faults of paths: cuts, lossy and flapping links, paths that lose large datagrams, and gateways. A gateway (NAT) is a
// normal setup, with which a cluster must converge too. So half of the port mappings remain after the faults.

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
        time = min(time + .milliseconds(episodes.generator.number(in: 100..<2100)), end)
        episodes.add(.end(id), at: time)
        time = time + .milliseconds(episodes.generator.number(in: 100..<2100))
      }
    }
  }

  /// Plans paths that silently lose large datagrams. An episode that is active when the faults end is never repaired,
  /// because nodes must cope with such paths.
  private static func planSmallPaths(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 30, lasting: 15) { episodes, begin, end in
      let id = episodes.nextID()
      episodes.add(.impair(id, smallPaths(&episodes)), at: begin)
      let isRepaired = end < episodes.end
      if isRepaired { episodes.add(.end(id), at: end) }
    }
  }

  /// A size limit on all paths, or on those between some hosts and the others.
  private static func smallPaths(_ episodes: inout EpisodeGenerator) -> [Impairment] {
    // Every path lets through the size that a node falls back to, plus the encryption overhead.
    let minimumSize = Wire.safePlainSize + Wire.encryptionOverhead
    let size = episodes.generator.number(in: minimumSize...1200)
    let (oneSide, otherSide) = split(&episodes)
    let allHosts = oneSide + otherSide
    if episodes.generator.chance(0.5) { return [Impairment(from: allHosts, to: allHosts, above: size)] }
    return [
      Impairment(from: oneSide, to: otherSide, above: size), Impairment(from: otherSide, to: oneSide, above: size),
    ]
  }

  /// All hosts in random order, cut in two at a random place.
  private static func split(_ episodes: inout EpisodeGenerator) -> ([Int], [Int]) {
    var allHosts = Array(0..<episodes.hosts)
    episodes.generator.shuffle(&allHosts)
    let count = 1 + episodes.generator.below(max(episodes.hosts - 1, 1))
    return (Array(allHosts[..<count]), Array(allHosts[count...]))
  }

  private static func impairments(of kind: FaultKind, _ episodes: inout EpisodeGenerator) -> [Impairment] {
    let (oneSide, otherSide) = split(&episodes)
    let allHosts = oneSide + otherSide
    switch kind {
    case .oneWayCut: return [Impairment(from: oneSide, to: otherSide)]
    case .partition: return Impairment.partition([oneSide, otherSide])
    case .manyWayPartition:
      var groups: [[Int]] = [[], [], []]
      for (index, host) in allHosts.enumerated() { groups[index % groups.count].append(host) }
      return Impairment.partition(groups)
    case .partialPartition:
      // Two hosts lose each other while both reach everyone else.
      let firstHost = allHosts[0]
      let secondHost = allHosts[min(1, episodes.hosts - 1)]
      return Impairment.partition([[firstHost], [secondHost]])
    case .lossyLink:
      let lossPercent = episodes.generator.number(in: 10..<90)
      return [Impairment(from: oneSide, to: otherSide, loss: Double(lossPercent) / 100)]
    case .outage: return Impairment.partition(allHosts.map { [$0] })
    case .firewall: return Impairment.partition([oneSide, otherSide], sparesHTTP: true)
    default: preconditionFailure("\(kind) is no impairment")
    }
  }

  private static func planMappings(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 40, lasting: 20) { episodes, begin, end in
      let id = episodes.nextID()
      let host = episodes.randomHost()
      let mapping = episodes.generator.pick(PortMapping.allCases)
      let isPermanent = episodes.generator.chance(0.5)
      episodes.add(.map(id, host, mapping), at: begin)
      if !isPermanent { episodes.add(.end(id), at: end) }
    }
  }
}
