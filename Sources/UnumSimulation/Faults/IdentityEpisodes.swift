// Plans what may bring a foreign value into a cluster without a name, or split it: emptied disks, a second cluster
// whose addresses are exchanged with ours, and a node that was tried alone before it joins.

internal import UnumCore

/// Three hosts that do not belong to a trial's cluster. They come after its hosts, and are stopped when the faults end.
struct Guests {
  /// The nodes of the second cluster. The first has no seeds, and is the seed of the second.
  let first: Int
  var second: Int { first + 1 }
  /// The node that is tried alone.
  var loner: Int { first + 2 }
  var all: ClosedRange<Int> { first...loner }

  init(after hosts: Int) { first = hosts }
}

enum IdentityEpisodes {
  /// When a node without seeds certainly takes writes, counted from its start.
  private static let startTime: Duration = .seconds(2)
  /// Enough for a write to reach a healthy disk.
  private static let storeTime: Duration = .milliseconds(400)

  static func plan(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    switch kind {
    case .secondCluster: planSecondCluster(&episodes)
    case .triedAlone: planLoner(&episodes)
    default: planEmptiedDisks(&episodes)
    }
  }

  /// Plans restarts with an empty disk, of one host or of most.
  private static func planEmptiedDisks(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 20, lasting: 3) { episodes, begin, end in
      var hosts = [episodes.randomHost()]
      if episodes.generator.chance(0.3) { hosts = (0..<episodes.hosts).filter { _ in episodes.generator.chance(0.7) } }
      for host in hosts {
        episodes.add(.crash(host), at: begin)
        episodes.add(.wipe(host), at: begin)
        episodes.add(.start(host), at: end)
      }
    }
  }

  /// Plans a second cluster with writes of its own. In each episode, one of its hosts and one of ours exchange their
  /// addresses. Both clusters then send to a node of the other, which they take for their lost member.
  private static func planSecondCluster(_ episodes: inout EpisodeGenerator) {
    let guests = Guests(after: episodes.hosts)
    let pair = [guests.first, guests.second]
    let start = Instant(microseconds: 1)
    for guest in pair { episodes.add(.start(guest), at: start) }
    episodes.add(.set(guests.first, 1), at: start + startTime)
    episodes.plan(every: 6, lasting: 2) { episodes, begin, end in
      let host = episodes.randomHost()
      let guest = episodes.generator.pick(pair)
      let swap: [Action] = [.crash(host), .crash(guest), .swapAddresses(host, guest), .start(host), .start(guest)]
      for action in swap { episodes.add(action, at: begin) }
      episodes.add(.set(episodes.generator.pick(pair), Int64(episodes.generator.below(2))), at: end)
    }
    for guest in pair { episodes.add(.crash(guest), at: episodes.end) }
  }

  /// Plans a node that is written alone, and then restarts with one of our hosts as its seed. If it was tried with
  /// `--alone` it has no identity, so only the mark keeps its value out.
  private static func planLoner(_ episodes: inout EpisodeGenerator) {
    let loner = Guests(after: episodes.hosts).loner
    episodes.plan(every: 4, lasting: 8) { episodes, begin, end in
      let joinTime = begin + startTime + storeTime
      guard joinTime < end else { return }
      let alone = Action.configure(loner, seeds: [], startsAlone: episodes.generator.chance(0.7))
      for action in [.wipe(loner), alone, .start(loner)] { episodes.add(action, at: begin) }
      episodes.add(.set(loner, Int64(episodes.generator.below(2))), at: begin + startTime)
      episodes.addRestart(of: loner, after: .configure(loner, seeds: [[episodes.randomHost()]]), at: joinTime)
      episodes.add(.crash(loner), at: end)
    }
  }
}
