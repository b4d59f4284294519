internal import UnumCore

/// Plans the faults of the network as a whole: loss, delay and damage.
enum NetworkFaults {
  static func plan(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    episodes.planSwitch(every: 20, lasting: 10) { episodes, id in .worsen(id, conditions(of: kind, &episodes)) }
  }

  /// Spreads the hosts over three sites, with round trips of up to 160 ms between them. An episode lasts long enough
  /// for the role of proposer to move to another voter.
  static func planSites(_ episodes: inout EpisodeGenerator) {
    episodes.planSwitch(every: 6, lasting: 10) { episodes, id in
      let sitePositions = [0, episodes.generator.below(20), episodes.generator.number(in: 20..<80)]
      var conditions = NetworkConditions.none
      conditions.sites = (0..<episodes.hosts).map { _ in .milliseconds(episodes.generator.pick(sitePositions)) }
      return .worsen(id, conditions)
    }
  }

  private static func conditions(of kind: FaultKind, _ episodes: inout EpisodeGenerator) -> NetworkConditions {
    var conditions = NetworkConditions.none
    let strength = Double(episodes.generator.number(in: 1...100)) / 100
    switch kind {
    case .loss: conditions.loss = 0.5 * strength
    case .burstLoss:
      conditions.burst = 0.01 * strength
      conditions.burstLength = .milliseconds(episodes.generator.number(in: 5..<305))
    case .slowNetwork:
      conditions.delay = .milliseconds(episodes.generator.below(200))
      conditions.jitter = .milliseconds(episodes.generator.below(100))
    case .heavyTail:
      conditions.tail = 0.1 * strength
      conditions.tailDelay = .milliseconds(episodes.generator.number(in: 1...20))
    case .duplication: conditions.duplication = strength
    case .reordering:
      conditions.reordering = strength
      conditions.reorderDelay = .milliseconds(episodes.generator.number(in: 1...100))
    case .corruption: conditions.corruption = 0.3 * strength
    case .truncation: conditions.truncation = 0.3 * strength
    case .replay: conditions.replay = 0.5 * strength
    default: preconditionFailure("\(kind) is no condition of the network")
    }
    return conditions
  }
}
