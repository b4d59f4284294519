internal import UnumCore

/// Plans what comes from outside the cluster: name servers, the adversary, and clients.
enum OutsideFaults {
  static func plan(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    switch kind {
    case .flood: planFloods(&episodes)
    case .lostNames, .slowNames, .oddNames, .falseNames: planNames(kind, &episodes)
    default: planLoad(kind, &episodes)
    }
  }

  /// Plans floods. They are short, because each costs as many steps as the rest of the cluster takes in half a minute.
  private static func planFloods(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 20, lasting: 1) { episodes, begin, end in
      let id = episodes.nextID()
      let host = episodes.randomHost()
      let other = episodes.randomHost()
      let sources: [Flood.Source] = [
        .one, .some(100), .many, .neighbour(of: other),
        .impostor(of: other == host ? (host + 1) % episodes.hosts : other),
        .anyHost,
      ]
      let contents: [Flood.Content] = [.short, .introductions, .anything]
      let flood = Flood(
        episodes.generator.pick(sources), episodes.generator.pick(contents))
      episodes.add(.flood(id, host, flood), at: begin)
      episodes.add(.end(id), at: min(end, begin + .milliseconds(500)))
    }
  }

  private static func planNames(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 40, lasting: 20) { episodes, begin, end in
      let id = episodes.nextID()
      switch kind {
      case .oddNames:
        // This does not end: how a name server lists addresses is no fault. A server that omits some addresses may list
        // them later, and one that always lists them all may add any number of unused ones.
        let order: NameServerBehaviour.Order = episodes.generator.chance(0.5) ? .shuffled : .rotated
        let strays = episodes.generator.below(41)
        let naming =
          episodes.generator.chance(0.5)
          ? NameServerBehaviour(strays: strays)
          : NameServerBehaviour(order: order, most: 1 + episodes.generator.below(8), strays: strays % 6)
        return episodes.add(.name(naming), at: begin)
      case .falseNames: episodes.add(.misname(id, episodes.generator.chance(0.5) ? .stale : .foreign), at: begin)
      case .slowNames: episodes.add(.slowNames(id, .milliseconds(episodes.generator.below(6000))), at: begin)
      default: episodes.add(.loseNames(id), at: begin)
      }
      episodes.add(.end(id), at: end)
    }
  }

  private static func planLoad(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    let gap: Int64 =
      switch kind {
      case .noise, .lies: 1
      // After the first high notify every generation is near the ceiling, so that one should come late in most runs.
      case .highNotifies: 60
      default: 3
      }
    episodes.plan(every: gap, lasting: 1) { episodes, begin, _ in
      let host = episodes.randomHost()
      let value = Int64(episodes.generator.below(1000))
      switch kind {
      case .noise: episodes.add(.noise(host), at: begin)
      case .lies: episodes.add(.lie(host), at: begin)
      case .forgeries: episodes.add(.forge(host, as: episodes.randomHost()), at: begin)
      case .highNotifies:
        let below = Int64(episodes.generator.below(2_000_000)) - 1_000_000
        episodes.add(.notifyNearCeiling(host, below: below, value), at: begin)
      case .copies:
        episodes.add(.set(host, value), at: begin)
        if episodes.generator.chance(0.3) { episodes.add(.set((host + 1) % episodes.hosts, value + 1), at: begin) }
        episodes.add(
          .awaitCopies(host, episodes.generator.chance(0.5) ? .majority : .all), at: begin + .microseconds(1))
        // A status shares the rate limit of that wait.
        episodes.add(.setAlarms(host, AlarmSet(rawValue: UInt32(value % 4))), at: begin)
        if value % 3 == 0 { episodes.add(.askStatus(host), at: begin + .microseconds(value)) }
      case .notifies: episodes.add(.notify(host, ahead: UInt64(episodes.generator.below(3)), value), at: begin)
      default:
        episodes.add(.set(host, value), at: begin)
        // Sometimes another node gets a write at the same moment.
        let other = episodes.randomHost()
        if episodes.generator.chance(0.3) { episodes.add(.set(other, value + 1), at: begin) }
      }
    }
  }
}
