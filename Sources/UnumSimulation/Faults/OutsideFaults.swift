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
      let nextHost = (host + 1) % episodes.hosts
      let impersonated = other == host ? nextHost : other
      let sources: [Flood.Source] = [
        .one, .some(100), .many, .neighbour(of: other), .impostor(of: impersonated), .anyHost,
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
        // This episode never ends, because every way of listing addresses is legitimate.
        let behaviour = randomNameServerBehaviour(&episodes.generator)
        episodes.add(.name(behaviour), at: begin)
        return
      case .falseNames: episodes.add(.misname(id, episodes.generator.either(.stale, or: .otherNetwork)), at: begin)
      case .slowNames: episodes.add(.slowNames(id, .milliseconds(episodes.generator.below(6000))), at: begin)
      default: episodes.add(.loseNames(id), at: begin)
      }
      episodes.add(.end(id), at: end)
    }
  }

  private static func randomNameServerBehaviour(_ generator: inout Generator) -> NameServerBehaviour {
    let order: NameServerBehaviour.Order = generator.either(.shuffled, or: .rotated)
    let strays = generator.number(in: 0...40)
    // A server that always lists every address may add any number of unused ones.
    let listsEveryAddress = generator.chance(0.5)
    if listsEveryAddress { return NameServerBehaviour(strays: strays) }
    // A server that omits addresses must vary their order, so that each is listed in the end. It adds at most five
    // unused addresses.
    let fewStrays = strays % 6
    return NameServerBehaviour(order: order, maximumAddresses: generator.number(in: 1...8), strays: fewStrays)
  }

  /// Adds a write whose client waits for copies, sometimes with a concurrent write or a status request.
  private static func addWaitForCopies(
    of value: Int64, on host: Int, at time: Instant, _ episodes: inout EpisodeGenerator
  ) {
    let goal: CopyGoal = episodes.generator.either(.majority, or: .all)
    episodes.add(.write(host, Write(.set(value)).waiting(for: goal)), at: time)
    let nextHost = (host + 1) % episodes.hosts
    if episodes.generator.chance(0.3) { episodes.add(.set(nextHost, value + 1), at: time) }
    // Sometimes ask for the status too, because status polls and waits for copies share a rate limit. `value` is
    // random, so we reuse it to choose the alarms, and whether and when to ask.
    episodes.add(.setAlarms(host, AlarmSet(rawValue: UInt32(value % 4))), at: time)
    if value.isMultiple(of: 3) { episodes.add(.askStatus(host), at: time + .microseconds(value)) }
  }

  private static func planLoad(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    let meanGapSeconds: Int64 =
      switch kind {
      case .noise, .lies: 1
      // One high notify leaves all later generations near the ceiling. A long gap keeps most of a run at low
      // generations.
      case .highNotifies: 60
      default: 3
      }
    episodes.plan(every: meanGapSeconds, lasting: 1) { episodes, begin, _ in
      let host = episodes.randomHost()
      let value = Int64(episodes.generator.below(1000))
      switch kind {
      case .noise: episodes.add(.noise(host), at: begin)
      case .lies: episodes.add(.lie(host), at: begin)
      case .forgeries: episodes.add(.forge(host, as: episodes.randomHost()), at: begin)
      case .highNotifies:
        let below = Int64(episodes.generator.number(in: -1_000_000..<1_000_000))
        episodes.add(.notifyNearCeiling(host, below: below, value), at: begin)
      case .copies: addWaitForCopies(of: value, on: host, at: begin, &episodes)
      case .notifies: episodes.add(.notify(host, ahead: UInt64(episodes.generator.below(3)), value), at: begin)
      default:  // `.writes`
        episodes.add(.set(host, value), at: begin)
        // Sometimes another node gets a write at the same moment.
        let other = episodes.randomHost()
        if episodes.generator.chance(0.3) { episodes.add(.set(other, value + 1), at: begin) }
      }
    }
  }
}
