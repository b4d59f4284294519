internal import UnumCore

/// Plans the faults of processes and machines: restarts, pauses, overload, clocks, disks and keys.
enum HostFaults {
  static func plan(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    switch kind {
    case .pause, .longPause, .busyHost, .clockJump: planStops(kind, &episodes)
    case .refusedHTTP: planRefusals(&episodes)
    case .resets, .halfOpen:
      episodes.plan(every: 5, lasting: 1) { episodes, begin, _ in
        let host = episodes.randomHost()
        episodes.add(kind == .resets ? .reset(host) : .forget(host), at: begin)
      }
    case .idleTimeout:
      // A node uses each of its connections every six seconds.
      episodes.plan(every: 20, lasting: 30) { episodes, begin, end in
        let host = episodes.randomHost()
        episodes.add(.setIdleTimeout(host, .seconds(1 + episodes.generator.below(10))), at: begin)
        episodes.add(.setIdleTimeout(host, nil), at: end)
      }
    case .proxy:
      episodes.plan(every: 20, lasting: 20) { episodes, begin, end in
        let host = episodes.randomHost()
        episodes.add(.proxy(host, true), at: begin)
        episodes.add(.proxy(host, false), at: end)
      }
    case .renumbering:
      episodes.plan(every: 30, lasting: 4) { episodes, begin, end in
        let host = episodes.randomHost()
        episodes.add(.renumber(host), at: begin)
        episodes.add(.detect(host), at: end)
      }
    case .overload: planOverload(&episodes)
    case .duplicateAddress: planDuplicates(&episodes)
    case .brokenDisk, .fullDisk: planDisks(kind, &episodes)
    case .slowDisk, .hangingDisk: planSlowDisks(kind, &episodes)
    case .rotation: planRotations(&episodes)
    default: planRestarts(kind, &episodes)
    }
  }

  private static func planRestarts(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 20, lasting: 10) { episodes, begin, end in
      var targets = [episodes.randomHost()]
      // All end at once, and then all join at once.
      if kind == .restartOfAll { targets = Array(0..<episodes.hosts) }
      if kind == .crashOfMany { targets = (0..<episodes.hosts).filter { _ in episodes.generator.chance(0.7) } }
      for host in targets {
        episodes.add(kind == .leave ? .leave(host) : kind == .vanish ? .vanish(host) : .crash(host), at: begin)
        switch kind {
        case .move: episodes.add(.move(host), at: end)
        case .restartInThePast:
          episodes.add(.turnClock(host, by: .seconds(-episodes.generator.below(86_400))), at: end)
        // Most stay upgraded, so that in the end the cluster is mixed.
        case .upgrade: episodes.add(.upgrade(host, episodes.generator.chance(0.7)), at: end)
        case .clockDrift: episodes.add(.drift(host, Int64(episodes.generator.below(2001) - 1000)), at: end)
        default: break
        }
        episodes.add(.start(host), at: end)
      }
    }
  }

  private static func planStops(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 15, lasting: kind == .longPause ? 30 : 3) { episodes, begin, end in
      let host = episodes.randomHost()
      switch kind {
      case .busyHost:
        episodes.add(.slow(host, .milliseconds(1 + episodes.generator.below(400))), at: begin)
        episodes.add(.slow(host, .zero), at: end)
      case .clockJump:
        episodes.add(.turnClock(host, by: .seconds(episodes.generator.below(864_001) - 432_000)), at: begin)
      default:
        episodes.add(.pause(host), at: begin)
        episodes.add(.resume(host), at: end)
      }
    }
  }

  /// Plans hosts that share one core, which handles from 50 to 2,000 datagrams a second.
  private static func planOverload(_ episodes: inout EpisodeGenerator) {
    episodes.planSwitch(every: 20, lasting: 5) { episodes, id in
      let first = episodes.randomHost()
      let sharers = (0..<episodes.hosts).filter { $0 == first || episodes.generator.chance(0.3) }
      let processor = CPUModel(cores: 1, perDatagram: .microseconds(500 + episodes.generator.below(19_500)))
      return .share(id, processor, among: sharers)
    }
  }

  /// Plans ports that refuse connections: for a while, or until their process ends, even after the faults.
  private static func planRefusals(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 30, lasting: 20) { episodes, begin, end in
      let host = episodes.randomHost()
      episodes.add(.refuseHTTP(host, true), at: begin)
      if episodes.generator.chance(0.5) { episodes.add(.refuseHTTP(host, false), at: end) }
    }
  }

  /// Plans failed and full disks. The process restarts afterwards, or it would take no writes after the faults.
  private static func planDisks(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 40, lasting: 10) { episodes, begin, end in
      let host = episodes.randomHost()
      if kind == .fullDisk {
        episodes.add(.fillDisk(host, true), at: begin)
        // In half of the cases somebody restarts it too early.
        if episodes.generator.chance(0.5) {
          episodes.add(.crash(host), at: begin)
          episodes.add(.start(host), at: begin)
        }
        episodes.add(.fillDisk(host, false), at: end)
      } else {
        episodes.add(.breakDisk(host), at: begin)
      }
      episodes.add(.crash(host), at: end)
      episodes.add(.start(host), at: end)
    }
  }

  /// Plans syncs of 0.1 to 3 s, on one disk or on all; or a sync that succeeds after its node has given up on it.
  private static func planSlowDisks(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    episodes.plan(every: kind == .slowDisk ? 20 : 60, lasting: 5) { episodes, begin, end in
      let milliseconds = kind == .slowDisk ? 100 + episodes.generator.below(2900) : 31_000
      let isShared = kind == .slowDisk && episodes.generator.chance(0.5)
      for host in isShared ? Array(0..<episodes.hosts) : [episodes.randomHost()] {
        episodes.add(.slowDisk(host, .milliseconds(milliseconds)), at: begin)
        episodes.add(.slowDisk(host, .zero), at: end)
      }
    }
  }

  /// Plans key rotations in three steps, each at its own time on each host. In the first episode a cluster that has a
  /// key begins to encrypt with it; later ones bring new keys.
  private static func planRotations(_ episodes: inout EpisodeGenerator) {
    var key = SimulatedKey.first
    var isFirst = true
    episodes.plan(every: 15, lasting: 10) { episodes, begin, end in
      let next = SimulatedKey(key.number + 1)
      let first = [KeyRing([key], mode: .prefer), KeyRing([key])]
      let steps = isFirst ? first : [[key, next], [next, key], [next]].map { KeyRing($0) }
      let time = (end - begin).microseconds / Int64(steps.count)
      for (number, ring) in steps.enumerated() {
        for host in 0..<episodes.hosts {
          let wait = Int64(number) * time + Int64(episodes.generator.below(Int(max(time, 1))))
          if let ring { episodes.add(.rekey(host, ring), at: begin + .microseconds(wait)) }
        }
      }
      if !isFirst { key = next }
      isFirst = false
    }
  }

  /// Plans processes that advertise another's address. They never become members, so each ends with its episode.
  private static func planDuplicates(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 40, lasting: 15) { episodes, begin, end in
      let host = episodes.randomHost()
      let other = episodes.randomHost()
      guard other != host else { return }
      for (advertised, time) in [(other, begin), (nil, end)] as [(Int?, Instant)] {
        episodes.add(.crash(host), at: time)
        episodes.add(.advertise(host, as: advertised), at: time)
        episodes.add(.start(host), at: time)
      }
    }
  }
}
